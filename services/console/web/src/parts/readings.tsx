import { create } from "@bufbuild/protobuf";
import { type Reading, ReadingSchema } from "@insight";
import { Button, Group } from "@mantine/core";
import type { ReactNode } from "react";
import { isRetryTopic } from "../changes/move";
import { SetFilters, Unsubscribe, useSubscriptions } from "../changes/subscriptions";
import { linkTo } from "../route";
import { t } from "../text";
import { Age, Figure, NameLink } from "./layout";
import { PagedTable } from "./table";

/** The groups of a topic, or the topics of a group. */
export function Readings({
  of,
  readings,
  untracked,
  incomplete,
  empty,
}: {
  of: { topic: string } | { group: string };
  readings: Reading[];
  /** The names of those whose progress the server does not know. */
  untracked: string[];
  incomplete: boolean;
  empty: ReactNode;
}) {
  const by = "group" in of ? "topic" : "group";
  // A broadcast group has no progress before its first client. Fulmar's own group is left out, as in the readings.
  const subscriptions = useSubscriptions(of).filter(({ group }) => !group.endsWith("FULMAR_REDRIVE"));
  const subscribed = subscriptions.map((subscription) => subscription[by]);
  const tracked = new Set(readings.map((reading) => reading[by]));
  const unknown = [...new Set([...untracked, ...subscribed])].filter((name) => !tracked.has(name));
  const hasSubscription = (reading: Reading) =>
    !isRetryTopic(reading.topic) && (tracked.has(reading[by]) || subscribed.includes(reading[by]));
  function actionsFor(reading: Reading) {
    const stored = subscriptions.find((subscription) => subscription[by] === reading[by]);
    return (
      <Group gap="xs">
        {reading.selectsChannels && (
          <Button
            component="a"
            variant="default"
            size="compact-xs"
            href={linkTo("topics", { name: reading.topic, group: reading.group })}
          >
            {t.channels.title}
          </Button>
        )}
        {stored && !reading.selectsChannels && <SetFilters subscription={stored} />}
        <Unsubscribe group={reading.group} topic={reading.topic} />
      </Group>
    );
  }
  return (
    <PagedTable
      rows={[...readings, ...unknown.map((name) => create(ReadingSchema, { ...of, [by]: name }))]}
      keyOf={(reading) => reading[by]}
      empty={incomplete ? t.unknown : empty}
      columns={[
        { title: t[by], cell: (reading) => <NameLink page={`${by}s`} name={reading[by]} /> },
        { title: t.filter, cell: ({ filters }) => <bdi className="mono">{filters.join(" · ") || "–"}</bdi> },
        { title: t.lag, number: true, cell: ({ backlog }) => <Figure value={backlog?.lag} incomplete={incomplete} /> },
        { title: t.oldest, number: true, cell: ({ backlog }) => <Age of={backlog?.oldest} incomplete={incomplete} /> },
        {
          title: t.inFlight,
          number: true,
          cell: ({ backlog }) => <Figure value={backlog?.inFlight} incomplete={incomplete} />,
        },
        {
          title: t.waitingRetry,
          number: true,
          cell: ({ backlog }) => <Figure value={backlog?.waitingRetry} incomplete={incomplete} />,
        },
        {
          title: t.doneRate,
          number: true,
          cell: ({ backlog }) => <Figure value={backlog?.doneRate} incomplete={incomplete} short />,
        },
        { title: t.actions, cell: (reading) => hasSubscription(reading) && actionsFor(reading) },
      ]}
    />
  );
}
