import { ConsumeMode, Delivery_State, type Group, type GroupQueueState } from "@admin";
import type { ExplainGroupResponse, Finding, GroupFigures, Obstacle } from "@insight";
import { Button, Text } from "@mantine/core";
import { History, Pause, Play } from "lucide-react";
import { admin, useInsight } from "../api";
import { Change, Confirm } from "../changes/change";
import { DeliverNow, MessageLink, Skip } from "../changes/deliveries";
import { isRetryTopic, MoveForm } from "../changes/move";
import { Remove } from "../changes/remove";
import { EditSettings, SettingsCard } from "../changes/settings";
import { Subscribe } from "../changes/subscriptions";
import { age, count } from "../format";
import { Balances } from "../parts/balance";
import { HistoryCard } from "../parts/charts";
import { Deliveries } from "../parts/deliveries";
import { FindingNotice, keyOfFinding, toneOf } from "../parts/findings";
import { BusiestKeys } from "../parts/keys";
import { Age, Card, Figure, Page, Tile } from "../parts/layout";
import { Losses } from "../parts/losses";
import { Readings } from "../parts/readings";
import { Empty, Loaded, Missing, Notice } from "../parts/states";
import { type Column, PagedTable } from "../parts/table";
import { linkTo } from "../route";
import { t } from "../text";
import { ClientTable } from "./clients";
import { DeadLetterCount, hasUnknownProgress } from "./groups";

interface Props {
  group: Group;
  figures: GroupFigures;
}

/** The one with the most lag first. */
const topicsOf = ({ readings }: GroupFigures) =>
  readings
    .toSorted((a, b) => Number(b.backlog?.lag) - Number(a.backlog?.lag))
    .filter(({ topic, backlog }) => !isRetryTopic(topic) || backlog?.lag || readings.some((one) => one.retries?.lag))
    .map(({ topic }) => topic);

function SuspendOrResume({ group: { name, suspended } }: { group: Group }) {
  const verb = suspended ? "resume" : "suspend";
  return (
    <Change
      label={t[verb].label}
      subject={name}
      needs={{ group: name }}
      variant={suspended ? "filled" : "default"}
      leftSection={suspended ? <Play /> : <Pause />}
    >
      <Confirm
        action={t[verb].action}
        command={["group", verb, name]}
        run={() => admin.updateGroup({ group: { name, suspended: !suspended } })}
      >
        {t[verb].effect}
      </Confirm>
    </Change>
  );
}

function Actions({ group, figures }: Props) {
  return (
    <>
      <Change
        label={t.move.label}
        subject={group.name}
        needs={{ group: group.name, reads: topicsOf(figures) }}
        leftSection={<History />}
      >
        <MoveForm group={group.name} topics={topicsOf(figures)} />
      </Change>
      {!group.suspended && <SuspendOrResume group={group} />}
      <EditSettings of={group} />
      <Remove
        kind="group"
        name={group.name}
        effect={
          figures.incomplete
            ? t.remove.unknownEffect
            : t.remove.groupEffect(figures.backlog?.lag ?? 0, figures.consumers)
        }
      />
    </>
  );
}

const isBroadcast = (group: Group) => group.mode === ConsumeMode.BROADCAST;

/** The message that a cause names, and the ways past it. A classic member can only be moved on. */
function ObstacleActions({ group, cause, obstacle }: { group: Group; cause: Finding; obstacle: Obstacle }) {
  const { topic = "" } = cause.arguments;
  const place = { ...obstacle, topic };
  const { clientId, outSince, attempt } = obstacle;
  return (
    <>
      <MessageLink place={place} />
      {outSince && <DeliverNow group={group.name} topic={topic} state={Delivery_State.HELD} clientId={clientId} />}
      {!outSince && attempt > 0 && <DeliverNow group={group.name} topic={topic} state={Delivery_State.WAITING} />}
      {cause.code !== "queue_unread" && (
        <Skip group={group.name} isBroadcast={isBroadcast(group)} place={place} clientId={clientId} />
      )}
    </>
  );
}

function Remedy({ cause, group }: { cause: Finding; group: Group }) {
  return (
    <>
      {cause.code === "suspended" && <SuspendOrResume group={group} />}
      {cause.obstacle && <ObstacleActions group={group} cause={cause} obstacle={cause.obstacle} />}
      {cause.ofMessages && (
        <Button component="a" variant="default" href={linkTo("topics", { name: cause.arguments.topic })}>
          {t.showTopic}
        </Button>
      )}
      {cause.code === "selects_channels" && (
        <Button
          component="a"
          variant="default"
          href={linkTo("topics", { name: cause.arguments.topic, group: group.name, which: "behind" })}
        >
          {t.channels.show}
        </Button>
      )}
      {(cause.code === "quota" || cause.code === "no_channels") && <EditSettings of={group} />}
    </>
  );
}

function DeadLetterNotice({ figures: { name, waitingDeadLetters } }: { figures: GroupFigures }) {
  const link = (
    <Button component="a" variant="default" href={linkTo("dead-letters", { name })}>
      {t.showDeadLetters}
    </Button>
  );
  return (
    <Notice tone="note" title={t.failedForGood(waitingDeadLetters)} actions={link}>
      {t.failedForGoodHint}
    </Notice>
  );
}

/** Then its unfinished messages come first. Those of a healthy group change all the time, and would make the page jump. */
const isInTrouble = ({ causes }: GroupFigures) => causes.some((cause) => toneOf(cause) !== "note");

function Diagnosis({ group, figures }: Props) {
  const { backlog, causes, incomplete, waitingDeadLetters } = figures;
  const isPartial = hasUnknownProgress(figures);
  return (
    <>
      {causes.length === 0 && !incomplete && !waitingDeadLetters && (
        <Notice tone="good" title={backlog?.lag ? t.groupKeepsUp : t.nothingWaits} />
      )}
      {causes.map((cause) => (
        <FindingNotice key={keyOfFinding(cause)} finding={cause} actions={<Remedy cause={cause} group={group} />} />
      ))}
      {isInTrouble(figures) && <Deliveries group={group.name} isBroadcast={isBroadcast(group)} backlog={backlog} />}
      {waitingDeadLetters > 0 && <DeadLetterNotice figures={figures} />}
      <div className="tiles">
        <Tile label={t.lag}>
          <Figure value={backlog?.lag} incomplete={isPartial} short />
        </Tile>
        <Tile label={t.oldest}>
          <Age of={backlog?.oldest} incomplete={isPartial} />
        </Tile>
        <Tile label={t.inRate}>
          <Figure value={backlog?.inRate} incomplete={isPartial} short />
        </Tile>
        <Tile label={t.doneRate}>
          <Figure value={backlog?.doneRate} incomplete={isPartial} short />
        </Tile>
        <Tile label={t.consumers}>
          <Figure value={figures.consumers} incomplete={incomplete} />
        </Tile>
        <Tile label={t.deadLetters}>
          <DeadLetterCount group={figures} />
        </Tile>
      </div>
      <BusiestKeys readings={figures.readings} />
      <Losses losses={figures.losses} by="topic" />
      {figures.untrackedTopics.length === 0 && (
        <HistoryCard
          of={{ case: "group", value: group.name }}
          topic={topicsOf(figures).find((topic) => !isRetryTopic(topic))}
        />
      )}
      <Card title={t.pages.topics} actions={<Subscribe group={group.name} />}>
        <Readings
          of={{ group: group.name }}
          readings={figures.readings}
          untracked={figures.untrackedTopics}
          incomplete={incomplete}
          empty={<Empty title={t.noReadings}>{t.noConsumersHint}</Empty>}
        />
        {isBroadcast(group) && <Text c="dimmed">{t.furthestBehind}</Text>}
      </Card>
    </>
  );
}

const queueName = ({ topic, shard, queue, clientId }: GroupQueueState) => `${topic} / ${shard} / ${queue} ${clientId}`;
const queueColumns: Column<GroupQueueState>[] = [
  { title: t.queue, cell: queueName },
  { title: t.cursor, number: true, cell: (queue) => count(queue.cursor) },
  { title: t.nextOffset, number: true, cell: (queue) => count(queue.nextOffset) },
  { title: t.lag, number: true, cell: (queue) => count(queue.lag) },
  { title: t.inFlight, number: true, cell: (queue) => count(queue.inFlight) },
  { title: t.oldest, number: true, cell: (queue) => age(queue.oldestUnconsumed) },
];

function Details({ answer: { description, defaultQuotas, figures, missing } }: { answer: ExplainGroupResponse }) {
  if (!description?.group) return null;
  const { group, queues } = description;
  return (
    <>
      <Balances queues={queues} incomplete={missing.length > 0} />
      <Card title={t.consumers}>
        <ClientTable group={group.name} empty={<Empty title={t.causes.no_consumers}>{t.noConsumersHint}</Empty>} />
      </Card>
      {figures && !isInTrouble(figures) && (
        <Deliveries group={group.name} isBroadcast={isBroadcast(group)} backlog={figures.backlog} />
      )}
      <SettingsCard of={group} server={{ quotas: defaultQuotas, retentions: [] }} />
      {queues.length > 0 && (
        <Card title={t.queues}>
          <PagedTable
            rows={queues.toSorted((a, b) => Number(b.lag - a.lag))}
            columns={queueColumns}
            keyOf={queueName}
          />
        </Card>
      )}
    </>
  );
}

export function GroupPage({ name }: { name: string }) {
  const query = useInsight("explainGroup", { name });
  const group = query.data?.description?.group;
  const figures = query.data?.figures;
  return (
    <Page title={name} parent="groups" actions={group && figures && <Actions group={group} figures={figures} />}>
      <Loaded query={query}>
        {(answer) => (
          <>
            <Missing shards={answer.missing} />
            {group && figures && <Diagnosis group={group} figures={figures} />}
            <Details answer={answer} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
