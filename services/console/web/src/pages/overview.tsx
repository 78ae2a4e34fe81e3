import { Finding_Severity, RankRequest_Order, type Totals } from "@insight";
import { useInsight } from "../api";
import { Send } from "../changes/send";
import { HistoryCard } from "../parts/charts";
import { FindingNotice } from "../parts/findings";
import { Card, Figure, Page, Tile } from "../parts/layout";
import { Empty, Loaded, Missing, Notice, type Tone } from "../parts/states";
import { DataTable } from "../parts/table";
import { linkTo } from "../route";
import { t } from "../text";
import { Shards } from "./cluster";
import { groupColumns } from "./groups";

const useSlowestGroups = () => useInsight("rankGroups", { order: RankRequest_Order.AGE, max: 5 });

/** Is all well? Nothing while that is not known yet. */
export function useVerdict(): { tone: Tone; word: string; sentence: string } | undefined {
  const health = useInsight("getHealth", {});
  const groups = useSlowestGroups();
  const worst = health.data?.problems[0]?.severity;
  if (health.error) return { tone: "unknown", ...t.verdicts.unknown };
  if (worst === Finding_Severity.DOWN) return { tone: "bad", ...t.verdicts.down };
  if (worst === Finding_Severity.DEGRADED) return { tone: "warning", ...t.verdicts.degraded };
  if (groups.error || groups.data?.missing.length) return { tone: "unknown", ...t.verdicts.unknown };
  if (!health.data || !groups.data?.totals) return undefined;
  const { troubledGroups, waitingDeadLetters } = groups.data.totals;
  if (troubledGroups > 0) return { tone: "warning", ...t.verdicts.behind(troubledGroups) };
  if (waitingDeadLetters > 0) return { tone: "note", ...t.verdicts.deadLetters(waitingDeadLetters) };
  return { tone: "good", ...t.verdicts.well };
}

function Tiles({ totals, incomplete }: { totals?: Totals; incomplete: boolean }) {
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
      <Tile label={t.delayed}>
        <a href={linkTo("waiting")}>{figure(totals?.delayed)}</a>
      </Tile>
      <Tile label={t.pages.topics}>
        <a href={linkTo("topics")}>{figure(totals?.topics)}</a>
      </Tile>
    </div>
  );
}

export function Overview() {
  const verdict = useVerdict();
  const health = useInsight("getHealth", {});
  const slowest = useSlowestGroups();
  return (
    <Page title={t.pages.overview}>
      {verdict && <Notice tone={verdict.tone} title={verdict.sentence} />}
      {health.data?.problems.map((problem) => (
        <FindingNotice key={problem.text} finding={problem} />
      ))}
      <Loaded query={slowest}>
        {({ groups, totals, missing }) => (
          <>
            <Missing shards={missing} />
            {totals?.topics === 0 && missing.length === 0 && (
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
            <HistoryCard />
            {health.data?.status && <Shards status={health.data.status} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}
