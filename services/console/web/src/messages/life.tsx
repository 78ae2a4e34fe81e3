import { MessageInGroup_State, type MessageTrace, type TraceEvent, TraceKind } from "@admin";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import { Anchor, Group, Paper, Text, Timeline } from "@mantine/core";
import { type ReactNode, useState } from "react";
import { useInsight } from "../api";
import { exactMoment } from "../format";
import { NameLink } from "../parts/layout";
import { Loaded, Missing, State, type Tone } from "../parts/states";
import { t } from "../text";
import { topicOf } from "./message";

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
  waits: boolean;
}

function Story({ label, title, events, filters = [], waits }: StoryProps) {
  const last = events.at(-1);
  return (
    <Paper withBorder p="sm" role="group" aria-label={label}>
      <Group justify="space-between">
        <Text fw={600} className="wrap">
          {title}
        </Text>
        {last ? (
          <State tone={tones[last.kind] ?? "note"}>{t.events[last.kind]}</State>
        ) : (
          <State tone={waits ? "note" : "unknown"}>{waits ? t.notYetDelivered : t.noDelivery}</State>
        )}
      </Group>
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
export function Life({ messageId, topic }: { messageId: string; topic: string }) {
  const traces = useInsight("searchTraces", { messageId });
  const readings = useInsight("explainTopic", { name: topic }).data?.readings ?? [];
  return (
    <Loaded query={traces}>
      {({ found, missing }) => {
        const events = eventsByGroup(found?.traces ?? []);
        const groups = [...new Set([...events.keys(), ...readings.map(({ group }) => group).sort()])];
        const states = found?.traces.flatMap((trace) => trace.groups) ?? [];
        return (
          <>
            <Missing shards={missing} />
            {groups.map((group) => (
              <Story
                key={group}
                label={group || t.producer}
                title={group ? <NameLink page="groups" name={group} /> : t.producer}
                events={events.get(group) ?? []}
                filters={readings.find((reading) => reading.group === group)?.filters}
                waits={states.some((one) => one.group === group && one.state === MessageInGroup_State.WAITING)}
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
