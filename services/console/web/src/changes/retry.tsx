import { type RetriedDeadLetter, RetryOutcome, type StoredMessage } from "@admin";
import { Checkbox, Progress } from "@mantine/core";
import { useEffect, useRef, useState } from "react";
import { admin } from "../api";
import { keyOfMessage, systemOf } from "../messages/message";
import { Notice } from "../parts/states";
import { type Column, PagedTable } from "../parts/table";
import { t } from "../text";
import { Confirm, Outcome } from "./change";

const MAX_LISTED_FAILURES = 1000;
const MANY_REDRIVES = 1000;

/** Without `letters`, it is for all that were not sent yet. */
export function retryRequest(group: string, letters: StoredMessage[]) {
  return {
    group,
    progressNamespace: group.slice(0, Math.max(0, group.indexOf("%"))),
    only: letters.map((letter) => ({
      shard: letter.shard,
      queue: systemOf(letter).queueId,
      offset: systemOf(letter).queueOffset,
    })),
  };
}

/** Calls `method` batch after batch. */
export async function* batches(
  method: typeof admin.retryDeadLetters,
  request: ReturnType<typeof retryRequest> & { maxRedrives?: number },
) {
  let page = "";
  do {
    const { results, nextPage } = await method({ ...request, page });
    yield results;
    page = nextPage;
  } while (page);
}

const nothingYet = { sent: 0, failed: 0, failures: [] as RetriedDeadLetter[] };

function tallied(before: typeof nothingYet, results: RetriedDeadLetter[]) {
  const failures = results.filter(({ outcome }) => outcome !== RetryOutcome.RETRIED);
  return {
    sent: before.sent + results.length - failures.length,
    failed: before.failed + failures.length,
    failures: [...before.failures, ...failures].slice(0, MAX_LISTED_FAILURES),
  };
}

const failureColumns: Column<RetriedDeadLetter>[] = [
  { title: t.messageId, cell: ({ letter }) => <bdi className="mono">{systemOf(letter).messageId}</bdi> },
  {
    title: t.reason,
    cell: ({ outcome, error }) => error || (outcome === RetryOutcome.HELD_BACK ? t.retry.heldBack : t.retry.sentBefore),
  },
];

export function RetryForm({ group, waiting, selected }: { group: string; waiting: number; selected: StoredMessage[] }) {
  const [tally, setTally] = useState(nothingYet);
  const [isDone, setDone] = useState(false);
  const [insists, setInsists] = useState(false);
  const isOpen = useRef(true);
  useEffect(
    () => () => {
      isOpen.current = false;
    },
    [],
  );
  const total = selected.length || waiting;

  async function run() {
    setTally(({ sent }) => ({ ...nothingYet, sent }));
    for await (const results of batches(admin.retryDeadLetters, {
      ...retryRequest(group, selected),
      maxRedrives: insists ? MANY_REDRIVES : undefined,
    })) {
      if (!isOpen.current) return;
      setTally((before) => tallied(before, results));
    }
    setDone(true);
  }

  const result = t.retry.result(tally.sent, tally.failed);
  if (isDone) {
    return (
      <Outcome>
        <Notice tone={tally.failed > 0 ? "warning" : "good"} title={result} />
        <PagedTable rows={tally.failures} columns={failureColumns} keyOf={({ letter }) => keyOfMessage(letter)} />
      </Outcome>
    );
  }
  const command = ["dlq", "retry", group, ...(insists ? ["--max-redrives", String(MANY_REDRIVES)] : [])];
  return (
    <Confirm action={t.retry.action(total)} command={selected.length > 0 ? undefined : command} run={run} staysOpen>
      <Notice tone="note" title={t.retry.effect(group)}>
        {t.retry.hint}
      </Notice>
      <Checkbox label={t.retry.insist} checked={insists} onChange={(event) => setInsists(event.target.checked)} />
      {tally.sent + tally.failed > 0 && (
        <div>
          {result}
          <Progress aria-label={result} value={(100 * (tally.sent + tally.failed)) / total} />
        </div>
      )}
    </Confirm>
  );
}
