import {
  type MessageTrace,
  MessageInGroup_State as Standing,
  type StoredMessage,
  type TraceEvent,
  TraceKind,
} from "@admin";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import { Anchor, Group, Paper, Text, Timeline } from "@mantine/core";
import { type ReactNode, useState } from "react";
import { useInsight } from "../api";
import { exactMoment } from "../format";
import { NameLink } from "../parts/layout";
import { Loaded, Missing, OnlyOwnTopics, State, type Tone } from "../parts/states";
import { t } from "../text";
import { systemOf, topicOf } from "./message";

const tones: Partial<Record<TraceKind, Tone>> = {
  [TraceKind.STORED]: "good",
  [TraceKind.RELEASED]: "good",
  [TraceKind.ACKNOWLEDGED]: "good",
  [TraceKind.DEAD_LETTERED]: "bad",
  [TraceKind.GIVEN_UP]: "bad",
  [TraceKind.EXPIRED]: "warning",
  [TraceKind.RESCHEDULED]: "warning",
  [TraceKind.HANDED_BACK]: "warning",
  [TraceKind.SKIPPED]: "warning",
};

/** The event that gives each end its words and its tone. */
const ends: Partial<Record<Standing, TraceKind>> = {
  [Standing.ACKNOWLEDGED]: TraceKind.ACKNOWLEDGED,
  [Standing.FILTERED]: TraceKind.FILTERED,
  [Standing.EXPIRED]: TraceKind.EXPIRED,
  [Standing.DEAD]: TraceKind.DEAD_LETTERED,
  [Standing.HANDED_BACK]: TraceKind.HANDED_BACK,
  [Standing.SKIPPED]: TraceKind.SKIPPED,
};

/** Retries and dead letters name the topic that they were first sent to. */
const firstTopicOf = (stored?: StoredMessage) =>
  systemOf(stored).deadLetterQueue?.topic ||
  (topicOf(stored).startsWith("%") && stored?.message?.userProperties.RETRY_TOPIC) ||
  topicOf(stored);

function storedMsOf({ message }: MessageTrace) {
  const time = systemOf(message).storeTimestamp;
  return time ? timestampMs(time) : 0;
}

/** A copy that is still open counts, and otherwise the newest one. `traces` has the oldest first. */
function standingOf(group: string, traces: MessageTrace[]) {
  const all = traces.flatMap(({ groups }) => groups.filter((one) => one.group === group).map(({ state }) => state));
  return (
    [Standing.IN_FLIGHT, Standing.WAITING_FOR_RETRY, Standing.WAITING].find((one) => all.includes(one)) ?? all.at(-1)
  );
}

const msOf = ({ time }: TraceEvent) => (time ? timestampMs(time) : 0);

/** The events of all copies, by group; those of the producer under "". Storing a retry or a dead letter is not the producer's doing. */
function eventsByGroup(traces: MessageTrace[]) {
  const events = traces.flatMap(({ message, events }) =>
    events.filter(({ group }) => group || !topicOf(message).startsWith("%")),
  );
  const byGroup = new Map<string, TraceEvent[]>();
  for (const event of events.toSorted((a, b) => msOf(a) - msOf(b))) {
    if (!event.group.endsWith("FULMAR_REDRIVE")) byGroup.set(event.group, [...(byGroup.get(event.group) ?? []), event]);
  }
  return byGroup;
}

const itemOf = (event: TraceEvent) => (
  <Timeline.Item key={`${msOf(event)} ${event.kind} ${event.attempt} ${event.clientId}`}>
    <Text lh={1} mb={4}>
      {t.events[event.kind]}
      {event.kind === TraceKind.DELIVERED && ` · ${t.attempt(event.attempt)}`}
    </Text>
    <Text size="xs" c="dimmed" className="wrap">
      {exactMoment(msOf(event))}
      {event.clientId && " · "}
      <bdi>{event.clientId}</bdi>
    </Text>
  </Timeline.Item>
);

/** Many attempts would push the other groups out of sight, so only the first event and the last two show at first. */
function Events({ events }: { events: TraceEvent[] }) {
  const [showsAll, setShowsAll] = useState(false);
  const items = events.map(itemOf);
  const between = events.length - 3;
  if (between > 1 && !showsAll) {
    items.splice(
      1,
      between,
      <Timeline.Item key="more">
        <Anchor component="button" display="block" lh={1} c="var(--accent)" onClick={() => setShowsAll(true)}>
          {t.moreEvents(between)}
        </Anchor>
      </Timeline.Item>,
    );
  }
  return (
    <Timeline className="events" mt="sm" bulletSize={12} lineWidth={2} active={items.length}>
      {items}
    </Timeline>
  );
}

interface StoryProps {
  label: string;
  title: ReactNode;
  events: TraceEvent[];
  filters?: string[];
  standing?: Standing;
  hasExpired: boolean;
  /** The copy in the first topic is removed, or this user may not read it. */
  lacksOriginal: boolean;
}

/** Where the message stands now. The last event does not tell that: the group may have been moved since. */
function Badge({ events, standing, hasExpired, lacksOriginal }: StoryProps) {
  const last = events.at(-1)?.kind;
  if (standing === Standing.WAITING && hasExpired) return <State tone="warning">{t.expiredWaiting}</State>;
  const isGivenUp = standing === Standing.DEAD && last === TraceKind.GIVEN_UP;
  const kind = standing === undefined || isGivenUp ? last : ends[standing];
  if (kind !== undefined) return <State tone={tones[kind] ?? "note"}>{t.events[kind]}</State>;
  const words: Partial<Record<Standing, string>> = t.standings;
  if (standing === undefined) return <State tone="unknown">{lacksOriginal ? t.unknown : t.noDelivery}</State>;
  return <State tone={standing === Standing.UNKNOWN ? "unknown" : "note"}>{words[standing]}</State>;
}

function Story(props: StoryProps) {
  const { label, title, events, filters = [], standing } = props;
  const last = events.at(-1);
  return (
    <Paper withBorder p="sm" role="group" aria-label={label}>
      <Group justify="space-between">
        <Text fw={600} className="wrap">
          {title}
        </Text>
        <Badge {...props} />
      </Group>
      {standing === Standing.UNKNOWN && (
        <Text size="xs" c="dimmed">
          {t.unknownEndHint}
        </Text>
      )}
      {last && <Events events={events} />}
      {(!last || last.kind === TraceKind.FILTERED) && filters.some((filter) => filter !== "*") && (
        <Text size="xs" c="dimmed" className="wrap">
          {t.filter}: <bdi>{filters.join(", ")}</bdi>
        </Text>
      )}
    </Paper>
  );
}

/** What each group of the topic has done with a message, including the groups that have not received it. */
export function Life({ stored }: { stored: StoredMessage }) {
  const topic = firstTopicOf(stored);
  const query = useInsight("searchTraces", { messageId: systemOf(stored).messageId });
  const { readings = [], description } = useInsight("explainTopic", { name: topic }).data ?? {};
  const ttl = description?.topic?.messageTtl;
  return (
    <Loaded query={query}>
      {({ found, missing }) => {
        // Messages of other topics may have the same id.
        const traces = (found?.traces ?? [])
          .filter(({ message }) => firstTopicOf(message) === topic)
          .toSorted((a, b) => storedMsOf(a) - storedMsOf(b));
        const events = eventsByGroup(traces);
        const groups = [...new Set([...events.keys(), ...readings.map(({ group }) => group).sort()])];
        const isOld =
          ttl !== undefined && traces.every((one) => storedMsOf(one) + 1000 * Number(ttl.seconds) < Date.now());
        return (
          <>
            <Missing shards={missing} />
            <OnlyOwnTopics />
            {groups.map((group) => (
              <Story
                key={group}
                label={group || t.producer}
                title={group ? <NameLink page="groups" name={group} /> : t.producer}
                events={events.get(group) ?? []}
                filters={readings.find((reading) => reading.group === group)?.filters}
                standing={standingOf(group, traces)}
                lacksOriginal={!traces.some(({ message }) => topicOf(message) === topic)}
                hasExpired={isOld && readings.some((reading) => reading.group === group && reading.hasExpired)}
              />
            ))}
            <Text size="xs" c="dimmed">
              {t.traceHint}
            </Text>
          </>
        );
      }}
    </Loaded>
  );
}
