"""The judge of one team. It knows what was sent and what the listeners saw, and nothing of how Fulmar works.

A team numbers its messages in the order in which it sends them, one at a time. Each check returns its complaints.
"""

import collections
import dataclasses
import itertools
import re

# The parts of a balance, and those of them that only a team's own setting may cause.
LOSSES = ("expired", "dropped", "removed", "compacted", "unexplained")
PARTS = ("acknowledged", "waiting", "filtered", "skipped", "dead", "handedBack", *LOSSES)
# What `group why` says when it knows no better. The year's listeners never hang, and even slow ones move.
NO_CAUSES = {"stalled", "too_slow", "behind", "falling_behind", "catching_up", "measuring", "untracked"}
# The problems of a group that holds messages beyond the retention.
OVERDUE = ("backlog_overdue", "absent_consumer_overdue", "broadcaster_overdue")
NEXT_DELIVERIES = 100  # A quiet tenant's message is among so many.
STALL_SECONDS = 45  # clients ask for routes and send heartbeats every 30 s
HIDDEN_SECONDS = 15  # a classic consumer's failure is in no lag while it waits for its retry
LONGEST_SECONDS = 300  # twice the two minutes for which a filter can hold a group up, and a stall


@dataclasses.dataclass(frozen=True)
class Sent:
    number: int
    topic: str
    tag: str
    message_group: str | None = None


@dataclasses.dataclass
class Judge:
    sent: list[Sent] = dataclasses.field(default_factory=list)  # those that the server has acknowledged
    processed: list[int] = dataclasses.field(default_factory=list)  # by listeners that succeeded, in order of time
    wanted: dict[tuple[str, str], int] = dataclasses.field(default_factory=dict)  # topic and tag -> the first number
    forbidden: set[int] = dataclasses.field(default_factory=set)  # of a deleted topic, or before the group's start
    offered: dict[str, int] = dataclasses.field(default_factory=dict)  # by topic, as last seen
    counted_from: int = 0  # the balances may lack earlier messages
    excused: set[int] = dataclasses.field(default_factory=set)  # a command has said that it costs these
    cancelled: set[int] = dataclasses.field(default_factory=set)  # these were recalled or rolled back
    removable: dict[str, int] = dataclasses.field(default_factory=dict)  # by topic: so many may count as removed
    outlived: set[int] = dataclasses.field(default_factory=set)  # a limit of their topic has ended these
    absent: set[tuple[str, str]] = dataclasses.field(default_factory=set)  # topic and tag, while no member takes them
    postponed: set[int] = dataclasses.field(default_factory=set)  # these were sent before such a time ended

    def owed(self):
        wanted = (one for one in list(self.sent) if one.number >= self.wanted.get((one.topic, one.tag), one.number + 1))
        return [one for one in wanted if one.number not in self.excused]

    def unannounced(self, topic, before, announced):
        """A command has said that it skips so many messages of the topic, all with lower numbers than `before`."""
        processed = set(self.processed)
        missing = [one.number for one in self.owed() if one.topic == topic and one.number < before]
        missing = [number for number in missing if number not in processed]
        return [f"the command has announced {announced}, but {some(missing)} are missing"] * (len(missing) > announced)

    def outlive(self, topic, unseen_from):
        """The team's own limit ends all that the topic has got so far. No member has run since the given number."""
        numbers = {one.number for one in self.sent if one.topic == topic}
        self.excused |= numbers
        self.outlived |= {number for number in numbers if number >= unseen_from}
        self.removable[topic] = len(numbers)

    def allow_removal(self, topic):
        """The retention may remove the messages that nobody has asked for, and count them."""
        unwanted = [one for one in self.sent if one.topic == topic and (topic, one.tag) not in self.wanted]
        self.removable[topic] = 2 * len(unwanted)  # a client's retry can store a message twice

    def postpone(self, topic, tag):
        """Later messages may overtake these, if they come again afterwards."""
        self.absent.add((topic, tag))

    def end_postponement(self, topic, tag):
        self.postponed |= {one.number for one in self.sent if (one.topic, one.tag) == (topic, tag)}
        self.absent.remove((topic, tag))

    def recount(self, number):
        """The balances have gone back, or have missed some messages before this one."""
        self.offered.clear()
        self.counted_from = number

    def message_groups(self):
        """The numbers that are owed in each."""
        groups = collections.defaultdict(list)
        for one in self.owed():
            if one.message_group:
                groups[one.topic, one.message_group].append(one.number)
        return groups

    def broken(self):
        """What no later delivery can put right."""
        complaints = []
        if strangers := sorted(self.forbidden.intersection(self.processed)):
            complaints.append(f"messages from before the names were used again have come: {some(strangers)}")
        if cancelled := sorted(self.cancelled.intersection(self.processed)):
            complaints.append(f"messages that were recalled or rolled back have come: {some(cancelled)}")
        if outlived := sorted(self.outlived.intersection(self.processed)):
            complaints.append(f"messages have come although their topic's limit had ended them: {some(outlived)}")
        first = {number: place for place, number in reversed(list(enumerate(self.processed)))}
        late = self.postponed | {one.number for one in list(self.sent) if (one.topic, one.tag) in self.absent}
        for name, numbers in self.message_groups().items():
            for earlier, later in itertools.pairwise(number for number in numbers if number not in late):
                if earlier in first and first.get(later, first[earlier]) < first[earlier]:
                    complaints.append(f"message {later} has overtaken {earlier}: {self.story(name, earlier)}")
        return complaints

    def outstanding(self, before):
        """What must still happen to the messages with lower numbers than `before`."""
        last = {number: place for place, number in enumerate(self.processed)}
        missing = collections.defaultdict(list)
        for one in self.owed():
            if one.number < before and one.number not in last:
                missing[one.topic].append(one.number)
        complaints = [f"messages of {topic} are missing: {some(numbers)}" for topic, numbers in missing.items()]
        # Whatever follows a duplicate must come again too. Otherwise, the message group could have ended there.
        for name, numbers in self.message_groups().items():
            for earlier, later in itertools.pairwise(number for number in numbers if number < before):
                if later in last and last[later] < last.get(earlier, -1):
                    complaints.append(f"message {earlier} came again, but {later} did not: {self.story(name, earlier)}")
        return complaints

    def story(self, name, around):
        numbers = self.message_groups()[name]
        near = numbers[max(numbers.index(around) - 2, 0) : numbers.index(around) + 4]
        return f"listeners saw {[number for number in self.processed if number in near]} of {'/'.join(name)}"

    def miscounted(self, balances):
        """What is wrong with these balances at any time. It remembers them for the next call."""
        complaints = []
        for balance in balances:
            topic, offered = balance["topic"], balance["offered"]
            if offered != sum(balance[part] for part in PARTS) + balance.get("unread", 0):
                complaints.append(f"the balance does not add up: {balance}")
            allowed = {"removed": self.removable.get(topic, 0)}
            if any(balance[part] > allowed.get(part, 0) for part in LOSSES):
                complaints.append(f"the balance shows losses: {balance}")
            if offered < self.offered.get(topic, 0):
                complaints.append(f"the balance had offered {self.offered[topic]} before: {balance}")
            self.offered[topic] = offered
        return complaints

    def unsettled(self, balances):
        """What is wrong with these balances once nothing is sent, and everything is processed."""
        complaints = [f"messages still wait: {balance}" for balance in balances if balance["waiting"]]
        ended = {one["topic"]: one["acknowledged"] + one["dead"] + one["handedBack"] for one in balances}
        counted = (one.topic for one in self.owed() if one.number >= self.counted_from)
        for topic, count in collections.Counter(counted).items():
            if ended.get(topic, 0) < count:
                complaints.append(
                    f"listeners have processed {count} messages of {topic}, but the balance is {balances}"
                )
        return complaints


class Stall:
    """Judges one wait for the group, which began at the time `now`."""

    def __init__(self, now):
        self.began = self.explained = self.shown = self.reported = now
        self.left = None

    def verdict(self, now, causes, left=None, is_hidden=False, seems_well=False, back_since=0.0):
        """Why the wait has been too long, if it has. `causes` are the codes that `group why` gives now.

        `left` is what the team still waits for. A group for which that has changed does not stand still.
        `is_hidden`: it waits for messages, although the lag is 0. `seems_well`: `cluster health` has no complaint.
        `back_since`: when a killed server last served again. The two minutes of a filter start over with each leader.
        """
        if not seems_well or self.left != left:
            self.reported = now
        if now - self.reported > STALL_SECONDS:
            return f"`cluster health` has said for {STALL_SECONDS} s that all is well, and `group why` says {causes}"
        if not is_hidden or self.left != left:
            self.shown = now
        if now - self.shown > HIDDEN_SECONDS:
            return f"the lag has been 0 for {HIDDEN_SECONDS} s"
        if set(causes) - NO_CAUSES or self.left not in (None, left):
            self.explained = now
        self.left = left
        if now - self.explained > STALL_SECONDS:
            return f"nothing has moved for {STALL_SECONDS} s, and `group why` has named no cause, but says {causes}"
        if now - max(self.began, back_since) > LONGEST_SECONDS:
            return f"nothing has helped in {LONGEST_SECONDS} s, and `group why` says {causes}"
        return None


def starved(processed, flood, quiet):
    """What is wrong with this order, if the quiet tenants' messages were stored behind the flood of a busy one."""
    order = list(dict.fromkeys(number for number in processed if number in flood or number in quiet))
    late = {number: order.index(number) for number in sorted(quiet) if order.index(number) >= NEXT_DELIVERIES}
    return [f"message {number} of a quiet tenant came after {place} others" for number, place in late.items()]


def misjudged(dead, killer, crashes, most_crashes):
    """What is wrong with these dead letters, after the message `killer` has ended so many consumers."""
    innocent = sorted(set(dead) - {killer})
    return (
        [f"innocent messages have used up their attempts: {some(innocent)}"] * bool(innocent)
        + [f"the message {killer} kills its consumers, but is no dead letter"] * (killer not in dead)
        + [f"the message {killer} has ended {crashes} consumers"] * (crashes > most_crashes)
    )


def unreported(health, group):
    """What is wrong with this answer of `cluster health` while the group holds messages beyond the retention."""
    overdue = [one for one in health.get("problems", ()) if one["code"] in OVERDUE]
    is_named = any(names(f"{one['text']} {one['arguments']}", group) for one in overdue)
    return [f"{group} holds messages beyond the retention, but `cluster health` does not say so"] * (not is_named)


def misdirected(error, group):
    """What is wrong with the error of a send that was refused because the group's backlog fills the disk."""
    return [f"the refusal does not name {group}: {error}"] * (not names(error, group))


def names(text, group):
    return group in re.findall(r"[\w-]+", text)


def some(numbers):
    return ", ".join(map(str, numbers[:8])) + (f" and {len(numbers) - 8} more" if len(numbers) > 8 else "")
