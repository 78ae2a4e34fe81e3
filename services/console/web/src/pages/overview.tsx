import { Finding_Severity, RankRequest_Order, type Totals } from "@insight";
import { Text } from "@mantine/core";
import { useInsight } from "../api";
import { Send } from "../changes/send";
import { HistoryCard } from "../parts/charts";
import { labelOf, Problems } from "../parts/findings";
import { Card, Figure, Page, Tile } from "../parts/layout";
import { Empty, Loaded, Missing, Notice, type Tone } from "../parts/states";
import { DataTable } from "../parts/table";
import { seesOnlyOwn } from "../rights";
import { linkTo } from "../route";
import { useSession } from "../session";
import { t } from "../text";
import { Shards } from "./cluster";
import { groupColumns } from "./groups";

/** Is all well? Nothing while that is not known yet. */
export function useVerdict(): { tone: Tone; word: string; sentence: string } | undefined {
  const { data, error } = useInsight("getHealth", {});
  const isTeam = seesOnlyOwn(useSession());
  if (error) return { tone: "unknown", ...t.verdicts.unknown };
  if (!data) return undefined;
  if (data.allIsWell) return { tone: "good", ...(isTeam ? t.verdicts.wellForTeam : t.verdicts.well) };
  const ofServers = data.problems.find(({ ofMessages }) => !ofMessages)?.severity;
  if (ofServers === Finding_Severity.DOWN) return { tone: "bad", ...t.verdicts.down };
  if (ofServers === Finding_Severity.DEGRADED) return { tone: "warning", ...t.verdicts.degraded };
  // A shard has not reported its figures.
  if (data.problems.some(({ code }) => code === "archives_unknown")) return { tone: "unknown", ...t.verdicts.unknown };
  const worst = data.problems.find(({ ofMessages }) => ofMessages);
  // A team is not told whether the servers are healthy.
  const ofTeam = isTeam && { sentence: t.verdicts.ofTeam };
  if (worst?.severity) return { tone: "warning", word: labelOf(worst), sentence: t.verdicts.messages, ...ofTeam };
  if (data.troubledGroups > 0) return { tone: "warning", ...t.verdicts.behind(data.troubledGroups), ...ofTeam };
  if (worst) return { tone: "note", word: labelOf(worst), sentence: t.verdicts.notes };
  return { tone: "unknown", ...t.verdicts.unknown };
}

function Tiles({ totals, incomplete }: { totals?: Totals; incomplete: boolean }) {
  const isTeam = seesOnlyOwn(useSession());
  const figure = (value?: number | bigint) => <Figure value={value} incomplete={incomplete} short />;
  return (
    <div className="tiles">
      <Tile label={t.inRate}>{figure(totals?.inRate)}</Tile>
      <Tile label={t.doneRate}>{figure(totals?.doneRate)}</Tile>
      <Tile label={t.lag}>
        <a href={linkTo("groups")}>{figure(totals?.lag)}</a>
      </Tile>
      <Tile label={t.deadLetters}>
        <a href={linkTo("dead-letters")}>{figure(totals?.waitingDeadLetters)}</a>
      </Tile>
      {!isTeam && (
        <Tile label={t.delayed}>
          <a href={linkTo("waiting")}>{figure(totals?.delayed)}</a>
        </Tile>
      )}
      <Tile label={t.pages.topics}>
        <a href={linkTo("topics")}>{figure(totals?.topics)}</a>
      </Tile>
    </div>
  );
}

export function Overview() {
  const verdict = useVerdict();
  const isTeam = seesOnlyOwn(useSession());
  const health = useInsight("getHealth", {});
  const problems = health.data?.problems ?? [];
  const slowest = useInsight("rankGroups", { order: RankRequest_Order.AGE, max: 5 });
  return (
    <Page title={t.pages.overview}>
      {verdict && problems.length === 0 && <Notice tone={verdict.tone} title={verdict.sentence} />}
      {verdict && problems.length > 0 && <Text fw={600}>{verdict.sentence}</Text>}
      <Problems all={problems} />
      <Loaded query={slowest}>
        {({ groups, totals, missing }) => (
          <>
            <Missing shards={missing} isExplained={verdict?.tone === "bad"} />
            {!isTeam && totals?.topics === 0 && missing.length === 0 && (
              <Notice tone="note" title={t.noTopics} actions={<Send topic="hello" />}>
                {t.noTopicsHint}
              </Notice>
            )}
            <Tiles totals={totals} incomplete={missing.length > 0} />
            <Card title={t.slowestGroups} actions={<a href={linkTo("groups")}>{t.allGroups}</a>}>
              <DataTable
                rows={groups}
                columns={groupColumns}
                keyOf={({ name }) => name}
                empty={missing.length > 0 ? t.unknown : <Empty title={t.noGroups}>{t.noGroupsHint}</Empty>}
              />
            </Card>
            {!isTeam && <HistoryCard />}
            {!isTeam && health.data?.status && <Shards status={health.data.status} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}
