import type { StoredMessage } from "@admin";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { admin, once } from "../api";
import { keyOfMessage } from "../messages/message";
import { Loaded, Notice } from "../parts/states";
import { t } from "../text";
import { Confirm, Outcome } from "./change";
import { inParts, isAmong, MAX_AT_ONCE, MAX_NAMED, retryRequest, useHasOneShard } from "./retry";

/** Without `selected`, it is for the oldest that wait. Returns those that it has dismissed, or would. */
async function dismiss(group: string, selected: StoredMessage[], dryRun: boolean) {
  const letters: StoredMessage[] = [];
  for (const part of selected.length > 0 ? inParts(selected) : [[]]) {
    let page = "";
    do {
      const answer = await admin.dismissDeadLetters({
        ...retryRequest(group, part),
        maxMessages: MAX_NAMED,
        dryRun,
        page,
      });
      letters.push(...answer.letters);
      page = answer.nextPage;
    } while (page && letters.length < MAX_AT_ONCE);
  }
  return letters.filter(isAmong(selected));
}

/** Without those that were sent again or dismissed. */
async function stillWaiting(group: string, letters: StoredMessage[]) {
  const waiting = new Set((await dismiss(group, letters, true)).map(keyOfMessage));
  return letters.filter((letter) => waiting.has(keyOfMessage(letter)));
}

interface Props {
  group: string;
  selected: StoredMessage[];
  onDismissed: () => void;
}

/** Dismisses the letters of its preview, and so none that has died since. */
export function DismissForm({ group, selected, onDismissed }: Props) {
  const hasOneShard = useHasOneShard();
  const [dismissed, setDismissed] = useState<number>();
  const preview = useQuery({
    queryKey: ["letters to dismiss", group],
    queryFn: () => dismiss(group, selected, true),
    enabled: dismissed === undefined,
    gcTime: 0,
    ...once,
  });
  const letters = preview.data ?? [];
  async function run() {
    const same = await stillWaiting(group, letters);
    setDismissed(same.length > 0 ? (await dismiss(group, same, false)).length : 0);
    onDismissed();
  }

  if (dismissed !== undefined) {
    return (
      <Outcome>
        <Notice tone="good" title={t.dismiss.result(dismissed)} />
      </Outcome>
    );
  }
  return (
    <Confirm
      action={preview.data ? t.dismiss.action(letters.length) : t.dismiss.label}
      command={
        hasOneShard && selected.length === 0 && letters.length > 0
          ? ["dlq", "dismiss", group, "--max", String(letters.length)]
          : undefined
      }
      disabled={letters.length === 0}
      run={run}
      danger
      staysOpen
    >
      <Notice tone="note" title={t.dismiss.effect}>
        {t.dismiss.hint} {letters.length >= MAX_AT_ONCE && t.retry.onlyOldest(letters.length)}
      </Notice>
      {!preview.isSuccess && <Loaded query={preview}>{() => null}</Loaded>}
    </Confirm>
  );
}
