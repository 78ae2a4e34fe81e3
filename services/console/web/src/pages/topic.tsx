import { type DescribeTopicResponse, type QueueState, type Topic, TopicType } from "@admin";
import type { TopicFigures } from "@insight";
import { Button } from "@mantine/core";
import { Mail } from "lucide-react";
import { useInsight } from "../api";
import { isRetryTopic } from "../changes/move";
import { Remove } from "../changes/remove";
import { Send } from "../changes/send";
import { EditSettings, SettingsCard } from "../changes/settings";
import { Subscribe } from "../changes/subscriptions";
import { count } from "../format";
import { Channels } from "../parts/channels";
import { HistoryCard } from "../parts/charts";
import { FindingNotice } from "../parts/findings";
import { Card, Figure, Page, Tile } from "../parts/layout";
import { Losses } from "../parts/losses";
import { Readings } from "../parts/readings";
import { Empty, Loaded, Missing, Notice } from "../parts/states";
import { type Column, PagedTable } from "../parts/table";
import { seesOnlyOwn } from "../rights";
import { linkTo } from "../route";
import { useSession } from "../session";
import { t } from "../text";

const queueName = ({ shard, queue }: QueueState) => `${shard} / ${queue}`;
const queueColumns: Column<QueueState>[] = [
  { title: t.queue, cell: queueName },
  { title: t.firstOffset, number: true, cell: (queue) => count(queue.minOffset) },
  { title: t.nextOffset, number: true, cell: (queue) => count(queue.nextOffset) },
];

function Actions({ topic, figures }: { topic: Topic; figures?: TopicFigures }) {
  const effect =
    figures && !figures.incomplete ? t.remove.topicEffect(figures.messages, figures.groups) : t.remove.unknownEffect;
  return (
    <>
      <Button component="a" href={linkTo("messages", { topic: topic.name })} leftSection={<Mail />}>
        {t.browseMessages}
      </Button>
      <Send topic={topic.name} />
      <EditSettings of={topic} />
      <Remove kind="topic" name={topic.name} effect={effect} />
    </>
  );
}

function Warnings({ description: { topic, dropped, movingFrom } }: { description: DescribeTopicResponse }) {
  const problems = useInsight("getHealth", {}).data?.problems;
  const full = problems?.find((problem) => problem.code === "topic_full" && problem.arguments.topic === topic?.name);
  return (
    <>
      {full && <FindingNotice finding={full} />}
      {dropped > 0 && <Notice tone="warning" title={t.dropped(dropped)} />}
      {movingFrom.map(({ shard, waitsFor }) => (
        <Notice key={shard} tone="note" title={t.movingFrom(shard)}>
          {waitsFor}
        </Notice>
      ))}
    </>
  );
}

export function TopicPage({ name }: { name: string }) {
  const query = useInsight("explainTopic", { name });
  const topic = query.data?.description?.topic;
  const isTeam = seesOnlyOwn(useSession());
  const { data } = query;
  const others = data?.figures ? data.figures.groups - data.readings.length - data.untrackedGroups.length : 0;
  return (
    <Page title={name} parent="topics" actions={topic && <Actions topic={topic} figures={query.data?.figures} />}>
      <Loaded query={query}>
        {({ description, figures, readings, untrackedGroups, missing, defaultQuotas }) => (
          <>
            <Missing shards={missing} />
            {description && <Warnings description={description} />}
            <div className="tiles">
              <Tile label={t.inRate}>
                <Figure value={figures?.inRate} incomplete={figures?.incomplete} short />
              </Tile>
              <Tile label={t.storedMessages}>
                <Figure value={figures?.messages} incomplete={figures?.incomplete} short />
              </Tile>
              <Tile label={t.largestLag}>
                <Figure value={figures?.lag} incomplete={figures?.incomplete} short />
              </Tile>
              <Tile label={t.queues}>
                <Figure value={figures?.queues} incomplete={figures?.incomplete} />
              </Tile>
            </div>
            <Losses losses={figures?.losses ?? []} by="group" />
            {topic?.type === TopicType.LITE && <Channels topic={name} readings={readings} />}
            <HistoryCard of={{ case: "topic", value: name }} topic={name} />
            <Card title={t.pages.groups} actions={!isRetryTopic(name) && <Subscribe topic={name} />}>
              <Readings
                of={{ topic: name }}
                readings={readings}
                untracked={untrackedGroups}
                incomplete={missing.length > 0}
                empty={<Empty title={isTeam ? t.noOwnReaders : t.noReaders}>{t.noGroupsHint}</Empty>}
              />
              {isTeam && others > 0 && <span className="muted">{t.otherTeamsGroups(others)}</span>}
            </Card>
            {description?.topic && (
              <div className="pair">
                <SettingsCard
                  of={description.topic}
                  server={{ quotas: defaultQuotas, retentions: description.shardRetentions }}
                />
                <Card title={t.queues}>
                  <PagedTable rows={description.queues} columns={queueColumns} keyOf={queueName} />
                </Card>
              </div>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}
