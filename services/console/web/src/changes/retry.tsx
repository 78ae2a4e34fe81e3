import { type RetriedDeadLetter, RetryOutcome, type StoredMessage } from "@admin";
import { Checkbox, Progress } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useEffect, useRef, useState } from "react";
import { admin, once, useInsight } from "../api";
import { keyOfMessage, systemOf } from "../messages/message";
import { Loaded, Notice } from "../parts/states";
import { type Column, PagedTable } from "../parts/table";
import { t } from "../text";
import { Confirm, Outcome } from "./change";

const MAX_LISTED_FAILURES = 1000;
const MANY_REDRIVES = 1000;
/** Of letters that one request may name, and that one dialog keeps in memory. */
export const MAX_NAMED = 1000;
export const MAX_AT_ONCE = 50_000;

/** With several shards, `--max` can take newer letters from one before older ones from the next. */
export const useHasOneShard = () => useInsight("getHealth", {}, once).data?.status?.shards.length === 1;

export const inParts = (letters: StoredMessage[]) =>
  Array.from({ length: Math.ceil(letters.length / MAX_NAMED) }, (_, part) =>
    letters.slice(part * MAX_NAMED, (part + 1) * MAX_NAMED),
  );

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

/** Requests name letters by their places, which others can have after a restore. No `selected`: any will do. */
export function isAmong(selected: StoredMessage[]) {
  const keys = new Set(selected.map(keyOfMessage));
  return (letter?: StoredMessage) => keys.size === 0 || keys.has(keyOfMessage(letter));
}

/** Calls `method` batch after batch. */
export async function* batches(
  method: typeof admin.retryDeadLetters,
  request: ReturnType<typeof retryRequest> & { maxRedrives?: number; maxMessages?: number },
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

/** What the server would do now with each of these letters, or with the oldest that wait. */
async function previewOf(group: string, selected: StoredMessage[], maxRedrives?: number) {
  const results: RetriedDeadLetter[] = [];
  const isMeant = isAmong(selected);
  for (const letters of selected.length > 0 ? inParts(selected) : [[]]) {
    for await (const batch of batches(admin.previewRetryDeadLetters, {
      ...retryRequest(group, letters),
      maxRedrives,
      maxMessages: MAX_NAMED,
    })) {
      results.push(...batch.filter(({ letter }) => isMeant(letter)));
      if (results.length >= MAX_AT_ONCE) return { results, isCut: true };
    }
  }
  return { results, isCut: false };
}

const Failures = ({ of }: { of: RetriedDeadLetter[] }) => (
  <PagedTable rows={of} columns={failureColumns} keyOf={({ letter }) => keyOfMessage(letter)} />
);

interface Props {
  group: string;
  selected: StoredMessage[];
  onSent: () => void;
}

/** Sends the letters of its preview, each named by its place, and so none that has died since. */
export function RetryForm({ group, selected, onSent }: Props) {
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
  const hasOneShard = useHasOneShard();
  const maxRedrives = insists ? MANY_REDRIVES : undefined;
  const preview = useQuery({
    queryKey: ["letters to send", group, maxRedrives],
    queryFn: () => previewOf(group, selected, maxRedrives),
    enabled: !isDone,
    gcTime: 0,
    ...once,
  });
  const results = preview.data?.results ?? [];
  const letters = results.flatMap(({ outcome, letter }) => (outcome === RetryOutcome.RETRIED && letter) || []);
  const staying = results.filter(({ outcome }) => outcome !== RetryOutcome.RETRIED);

  async function run() {
    setTally(nothingYet);
    for (const part of inParts(letters)) {
      const same = (await previewOf(group, part, maxRedrives)).results.flatMap(({ letter }) => letter ?? []);
      if (same.length === 0) continue;
      for await (const batch of batches(admin.retryDeadLetters, { ...retryRequest(group, same), maxRedrives })) {
        if (!isOpen.current) return;
        setTally((before) => tallied(before, batch));
      }
    }
    setDone(true);
    onSent();
  }

  const result = t.retry.result(tally.sent, tally.failed);
  if (isDone) {
    return (
      <Outcome>
        <Notice tone={tally.failed > 0 ? "warning" : "good"} title={result} />
        <Failures of={tally.failures} />
      </Outcome>
    );
  }
  const limits = ["--max", String(letters.length), ...(insists ? ["--max-redrives", String(MANY_REDRIVES)] : [])];
  return (
    <Confirm
      action={preview.data ? t.retry.action(letters.length) : t.retry.label}
      command={
        hasOneShard && selected.length === 0 && letters.length > 0 ? ["dlq", "retry", group, ...limits] : undefined
      }
      disabled={letters.length === 0}
      run={run}
      staysOpen
    >
      <Notice tone="note" title={t.retry.effect(group)}>
        {t.retry.hint} {preview.data?.isCut && t.retry.onlyOldest(results.length)}
      </Notice>
      <Checkbox label={t.retry.insist} checked={insists} onChange={(event) => setInsists(event.target.checked)} />
      {!preview.isSuccess && <Loaded query={preview}>{() => null}</Loaded>}
      {staying.length > 0 && <Notice tone="warning" title={t.retry.staying(staying.length)} />}
      <Failures of={staying} />
      {tally.sent + tally.failed > 0 && (
        <div>
          {result}
          <Progress aria-label={result} value={(100 * (tally.sent + tally.failed)) / letters.length} />
        </div>
      )}
    </Confirm>
  );
}
