"""The judge of the year accepts what Fulmar may do, and finds each planted fault."""

import unittest

from judge import (
    HIDDEN_SECONDS,
    LONGEST_SECONDS,
    NEXT_DELIVERIES,
    OVERDUE,
    PARTS,
    STALL_SECONDS,
    Judge,
    Sent,
    Stall,
    misdirected,
    misjudged,
    starved,
    unreported,
)


def judge_of(processed, message_group="k", **more):
    """Messages 0 to 3 were sent to the topic t, and are all wanted."""
    sent = [Sent(number, "t", "a", message_group) for number in range(4)]
    return Judge(sent, processed, **{"wanted": {("t", "a"): 0}, **more})


def complaints(judge):
    return "; ".join(judge.broken() + judge.outstanding(4))


def balance(**parts):
    return [{"topic": "t", "offered": sum(parts.values()), **dict.fromkeys(PARTS, 0), **parts}]


class JobsTest(unittest.TestCase):
    def test_a_starved_tenant_is_found(self):
        flood, others = range(NEXT_DELIVERIES), range(1000, 2000)
        self.assertEqual(starved([*others, *flood[1:], *flood[1:], 500, 0, 500], flood, {500}), [])
        self.assertIn("message 500 of a quiet tenant", "".join(starved([*flood, 500], flood, {500})))

    def test_only_the_killing_message_may_die(self):
        self.assertEqual(misjudged([7], 7, 5, 5), [])
        self.assertIn("used up their attempts: 8", "".join(misjudged([7, 8], 7, 5, 5)))
        self.assertIn("no dead letter", "".join(misjudged([], 7, 5, 5)))
        self.assertIn("has ended 6", "".join(misjudged([7], 7, 6, 5)))


class DeliveriesTest(unittest.TestCase):
    def test_duplicates_are_allowed_if_all_later_messages_come_again(self):
        for processed in ([0, 1, 2, 3], [0, 1, 1, 2, 3], [0, 1, 2, 1, 2, 3], [0, 1, 2, 1, 3, 2, 3]):
            self.assertEqual(complaints(judge_of(processed)), "", processed)

    def test_messages_without_a_message_group_may_come_in_any_order(self):
        self.assertEqual(complaints(judge_of([3, 1, 2, 0, 1], message_group=None)), "")

    def test_a_missing_message_is_found(self):
        self.assertIn("are missing: 2", complaints(judge_of([0, 1, 3])))

    def test_only_wanted_messages_are_owed(self):
        self.assertEqual(complaints(judge_of([2, 3, 0], wanted={("t", "a"): 2})), "")
        self.assertEqual(complaints(judge_of([], wanted={("t", "b"): 0, ("u", "a"): 0})), "")

    def test_later_messages_may_still_be_on_their_way(self):
        self.assertEqual(judge_of([0, 1]).outstanding(2), [])

    def test_a_message_group_that_ends_on_an_older_message_is_found(self):
        self.assertIn("2 came again, but 3 did not", complaints(judge_of([0, 1, 2, 3, 2])))

    def test_so_is_one_that_would_have_ended_so_without_later_messages(self):
        self.assertIn("1 came again, but 2 did not", complaints(judge_of([0, 1, 2, 1, 3])))

    def test_a_message_that_overtakes_is_found_although_a_repeat_has_put_the_end_right(self):
        self.assertIn("2 has overtaken 1", complaints(judge_of([0, 2, 1, 2, 3])))

    def test_a_message_of_an_earlier_group_or_topic_is_found(self):
        judge = judge_of([2, 3, 1], wanted={("t", "a"): 2}, forbidden={0, 1})
        self.assertIn("used again have come: 1", complaints(judge))

    def test_a_message_that_was_taken_back_is_found(self):
        self.assertIn("rolled back have come: 7", complaints(judge_of([0, 1, 7, 2, 3], cancelled={7, 8})))

    def test_a_command_may_cost_only_what_it_has_announced(self):
        self.assertEqual(judge_of([0, 3]).unannounced("t", 4, 2), [])
        self.assertIn("announced 1, but 1, 2 are missing", judge_of([0, 3]).unannounced("t", 4, 1)[0])
        self.assertIn("are missing: 2", complaints(judge_of([0, 3], excused={1})))

    def test_a_limit_excuses_only_what_its_topic_had_got(self):
        judge = judge_of([0], wanted={("t", "a"): 0, ("u", "a"): 0})
        judge.outlive("t", unseen_from=2)
        self.assertEqual(complaints(judge), "")
        judge.sent += [Sent(4, "t", "a"), Sent(5, "u", "a")]
        self.assertEqual(judge.outstanding(6), ["messages of t are missing: 4", "messages of u are missing: 5"])

    def test_a_message_that_has_survived_its_limit_is_found(self):
        judge = judge_of([0, 1, 3])
        judge.outlive("t", unseen_from=2)
        self.assertIn("had ended them: 3", complaints(judge))


class PostponementTest(unittest.TestCase):
    def judge_of(self, processed):
        """No member took message 1 for a while."""
        judge = judge_of(processed, wanted={("t", "a"): 0, ("t", "b"): 0})
        judge.sent[1] = Sent(1, "t", "b", "k")
        judge.postpone("t", "b")
        return judge

    def test_it_may_come_late_if_the_later_ones_come_again(self):
        judge = self.judge_of([0, 2, 3, 1, 2, 3])
        self.assertEqual(complaints(judge), "")
        judge.end_postponement("t", "b")
        self.assertEqual(complaints(judge), "")

    def test_it_must_come(self):
        self.assertIn("are missing: 1", complaints(self.judge_of([0, 2, 3])))

    def test_its_message_group_may_not_end_on_it(self):
        self.assertIn("1 came again, but 2 did not", complaints(self.judge_of([0, 2, 3, 1])))

    def test_the_others_keep_their_order(self):
        self.assertIn("2 has overtaken 0", complaints(self.judge_of([2, 0, 1, 2, 3])))

    def test_it_excuses_no_later_message(self):
        judge = self.judge_of([0, 1, 2, 3, 5, 4, 5])
        judge.end_postponement("t", "b")
        judge.sent += [Sent(4, "t", "b", "k"), Sent(5, "t", "a", "k")]
        self.assertIn("5 has overtaken 4", complaints(judge))


class OverdueTest(unittest.TestCase):
    def health(self, code, group):
        return {"problems": [{"code": code, "text": f"The group {group} holds 2 MiB.", "arguments": {}}]}

    def test_health_must_name_the_group_under_that_code(self):
        self.assertEqual(unreported(self.health(OVERDUE[0], "go-service"), "go-service"), [])
        for wrong in ({}, self.health("removing", "go-service"), self.health(OVERDUE[0], "cargo-service")):
            self.assertIn("does not say so", unreported(wrong, "go-service")[0])

    def test_a_refusal_must_name_the_group(self):
        self.assertEqual(misdirected("the backlog of 'audit' fills the disk", "audit"), [])
        self.assertIn("does not name audit", misdirected("the disk is full", "audit")[0])


class BalanceTest(unittest.TestCase):
    def test_a_balance_that_agrees_is_accepted(self):
        judge, right = judge_of([0, 1, 2, 3]), balance(acknowledged=2, dead=1, handedBack=1, filtered=5)
        self.assertEqual(judge.miscounted(right) + judge.unsettled(right), [])

    def test_parts_that_do_not_add_up_are_found(self):
        self.assertIn("does not add up", judge_of([]).miscounted([balance(waiting=4)[0] | {"offered": 5}])[0])

    def test_a_loss_is_found(self):
        self.assertIn("shows losses", judge_of([]).miscounted(balance(removed=1))[0])

    def test_a_limit_excuses_only_removals_from_its_topic_and_no_more_than_it_had(self):
        judge = judge_of([])
        judge.outlive("t", unseen_from=0)
        self.assertEqual(judge.miscounted(balance(removed=4)), [])
        for wrong in (balance(expired=4), [balance(removed=4)[0] | {"topic": "u"}], balance(removed=5)):
            self.assertIn("shows losses", judge.miscounted(wrong)[0])

    def test_only_messages_that_nobody_has_asked_for_may_be_removed_unasked(self):
        judge = judge_of([])
        judge.sent.append(Sent(4, "t", "b"))
        judge.allow_removal("t")
        self.assertEqual(judge.miscounted(balance(removed=1)), [])
        self.assertIn("shows losses", judge.miscounted(balance(removed=3))[0])

    def test_offered_may_not_shrink(self):
        judge = judge_of([])
        judge.miscounted(balance(waiting=4))
        self.assertIn("had offered 4 before", judge.miscounted(balance(acknowledged=3))[0])

    def test_nothing_may_wait_in_the_end(self):
        self.assertIn("still wait", judge_of([0, 1, 2, 3]).unsettled(balance(acknowledged=4, waiting=1))[0])

    def test_processed_messages_must_be_counted_as_such(self):
        for wrong in (balance(acknowledged=3, filtered=1), []):
            self.assertIn("have processed 4", judge_of([0, 1, 2, 3]).unsettled(wrong)[0])


class StallTest(unittest.TestCase):
    def test_a_wait_needs_a_cause(self):
        for causes in ([], ["stalled"]):
            self.assertIsNone(Stall(0).verdict(STALL_SECONDS, causes))
            self.assertIn("no cause", Stall(0).verdict(STALL_SECONDS + 1, causes))

    def test_the_time_counts_from_the_last_cause(self):
        stall = Stall(0)
        self.assertIsNone(stall.verdict(100, ["waits_for_member"]))
        self.assertIsNone(stall.verdict(100 + STALL_SECONDS, []))
        self.assertIn("no cause", stall.verdict(101 + STALL_SECONDS, []))

    def test_the_time_counts_from_the_last_movement(self):
        stall = Stall(0)
        self.assertIsNone(stall.verdict(10, [], ["41 wait"]))
        self.assertIsNone(stall.verdict(50, [], ["8 wait"]))
        self.assertIn("no cause", stall.verdict(51 + STALL_SECONDS, [], ["8 wait"]))

    def test_no_cause_excuses_a_lag_of_0_while_messages_are_missing(self):
        stall = Stall(0)
        self.assertIsNone(stall.verdict(10, ["retries"], ["8 wait"], is_hidden=True))
        self.assertIn("has been 0", stall.verdict(11 + HIDDEN_SECONDS, ["retries"], ["8 wait"], is_hidden=True))

    def test_all_is_not_well_while_messages_stand_still(self):
        stall = Stall(0)
        self.assertIsNone(stall.verdict(10, ["retries"], ["8 wait"], seems_well=True))
        self.assertIn("all is well", stall.verdict(11 + STALL_SECONDS, ["retries"], ["8 wait"], seems_well=True))

    def test_no_cause_excuses_a_wait_for_ever(self):
        self.assertIn("nothing has helped", Stall(0).verdict(LONGEST_SECONDS + 1, ["waits_for_member"]))

    def test_the_longest_wait_starts_over_with_a_new_leader(self):
        stall = Stall(0)
        self.assertIsNone(stall.verdict(200 + LONGEST_SECONDS, ["waits_for_member"], back_since=200))
        self.assertIn("nothing has helped", stall.verdict(201 + LONGEST_SECONDS, ["waits_for_member"], back_since=200))


if __name__ == "__main__":
    unittest.main()
