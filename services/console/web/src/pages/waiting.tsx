import { Resolution, type StoredMessage, type Transaction } from "@admin";
import { Button, Group } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { admin, useInsight } from "../api";
import { Change, Confirm } from "../changes/change";
import { firstMatching, messageColumns, topicColumn } from "../messages/list";
import { keyOfMessage } from "../messages/message";
import { Card, NameLink, Page, Time } from "../parts/layout";
import { Empty, Loaded, Missing, OnlyOwnTopics, State } from "../parts/states";
import { type Column, DataTable, PAGE_ROWS, PagedTable } from "../parts/table";
import { TopicInput } from "../parts/topic-input";
import { linkWith, setParams, useRoute } from "../route";
import { t } from "../text";

const MAX_DELAYED = 200;
const resolutions = [
  ["commit", Resolution.COMMIT],
  ["rollback", Resolution.ROLLBACK],
  ["recheck", Resolution.CHECK_AGAIN],
] as const;

function Decisions({ transaction: { id, topic } }: { transaction: Transaction }) {
  return (
    <Group gap={6} justify="end">
      {resolutions.map(([verb, resolution]) => (
        <Change key={verb} label={t[verb].label} subject={`${topic} · ${id}`} size="compact-xs">
          <Confirm
            action={t[verb].action}
            command={["transaction", verb === "recheck" ? "resume" : verb, id]}
            danger={verb === "rollback"}
            run={() => admin.resolveTransaction({ id, resolution })}
          >
            {t[verb].effect}
          </Confirm>
        </Change>
      ))}
    </Group>
  );
}

const transactionColumns: Column<Transaction>[] = [
  {
    title: t.stored,
    cell: ({ messageId, sent, topic }) => (
      <a href={linkWith({ message: messageId, at: topic })}>
        <Time of={sent} />
      </a>
    ),
  },
  { title: t.topic, cell: ({ topic }) => topic && <NameLink page="topics" name={topic} /> },
  { title: t.key, cell: ({ keys }) => <bdi>{keys.join(", ")}</bdi> },
  {
    title: t.state,
    cell: ({ parked }) => <State tone={parked ? "warning" : "note"}>{parked ? t.parked : t.undecided}</State>,
  },
  { title: t.checks, number: true, cell: ({ checks }) => checks },
  { title: t.actions, number: true, cell: (transaction) => <Decisions transaction={transaction} /> },
];

function Transactions({ topic }: { topic?: string }) {
  const { page } = useRoute().params;
  const query = useInsight("searchTransactions", { topic, page, max: PAGE_ROWS });
  return (
    <Card title={t.transactions}>
      <Loaded query={query}>
        {({ found, missing }) => (
          <>
            <Missing shards={missing} />
            <DataTable
              rows={found?.transactions ?? []}
              columns={transactionColumns}
              keyOf={({ id }) => id}
              empty={missing.length === 0 && <Empty title={t.noTransactions}>{t.noTransactionsHint}</Empty>}
            />
            {found?.nextPage && (
              <Button component="a" variant="default" mx="auto" href={linkWith({ page: found.nextPage })}>
                {t.nextPage}
              </Button>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}

const delayedColumns: Column<StoredMessage>[] = messageColumns.toSpliced(
  1,
  0,
  { title: t.due, cell: ({ due }) => <Time of={due} /> },
  topicColumn,
);

function Delayed({ topic }: { topic?: string }) {
  const query = useQuery({
    queryKey: ["delayed", topic],
    queryFn: ({ signal }) => firstMatching({ delayed: true, find: { topic, maxMessages: MAX_DELAYED } }, signal),
  });
  return (
    <Card title={t.delayedMessages}>
      <Loaded query={query}>
        {({ found, missing }) => (
          <>
            <Missing shards={missing} />
            <PagedTable
              rows={found?.messages ?? []}
              columns={delayedColumns}
              keyOf={keyOfMessage}
              empty={missing.length === 0 && !found?.more && <Empty title={t.noDelayed}>{t.noDelayedHint}</Empty>}
            />
            {found?.more && <span className="muted">{t.moreDelayed}</span>}
          </>
        )}
      </Loaded>
    </Card>
  );
}

function TopicFilter({ topic = "" }: { topic?: string }) {
  const [typed, setTyped] = useState(topic);
  const choose = (topic: string) => setParams({ topic, page: "" });
  return (
    <TopicInput
      label={undefined}
      aria-label={t.topic}
      placeholder={t.allTopics}
      value={typed}
      onChange={setTyped}
      onOptionSubmit={choose}
      onBlur={() => choose(typed)}
      onKeyUp={(event) => event.key === "Enter" && choose(typed)}
    />
  );
}

export function Waiting() {
  const { topic } = useRoute().params;
  return (
    <Page title={t.pages.waiting} actions={<TopicFilter key={topic} topic={topic} />}>
      {!topic && <OnlyOwnTopics />}
      <Transactions topic={topic} />
      <Delayed topic={topic} />
    </Page>
  );
}
