import { type Finding, Finding_Severity, type GroupFigures } from "@insight";
import { Code } from "@mantine/core";
import type { ReactNode } from "react";
import { span } from "../format";
import { t } from "../text";
import { Notice, State, type Tone } from "./states";

const tones = {
  [Finding_Severity.NOTE]: "note",
  [Finding_Severity.DEGRADED]: "warning",
  [Finding_Severity.DOWN]: "bad",
} as const;
export const toneOf = (finding: Finding): Tone => tones[finding.severity];

/** The text and the remedy, translated by the code if the catalog has it, and otherwise in the server's English. */
function wordsOf(finding: Finding) {
  const values: Partial<Record<string, string>> = {
    ...finding.arguments,
    duration: span(Number(finding.arguments.seconds ?? 0)),
  };
  const fill = (template: string) => template.replace(/\{(\w+)\}/g, (_, name: string) => values[name] ?? "");
  return t.findings[finding.code]?.map(fill) ?? [finding.text, finding.remedy];
}

const withCode = (text = "") =>
  text.split("`").map((part, index) => (index % 2 ? <Code key={part}>{part}</Code> : part));

export function FindingNotice({ finding, actions }: { finding: Finding; actions?: ReactNode }) {
  const [text, remedy] = wordsOf(finding);
  return (
    <Notice tone={toneOf(finding)} title={text} actions={actions}>
      {withCode(remedy?.replace(/^./, (first) => first.toUpperCase()))}
    </Notice>
  );
}

export function GroupState({ group }: { group: GroupFigures }) {
  const [cause] = group.causes;
  const labels: Partial<Record<string, string>> = t.causes;
  if (cause) return <State tone={toneOf(cause)}>{labels[cause.code] ?? cause.code}</State>;
  if (group.incomplete) return <State tone="unknown">{t.unknown}</State>;
  if (group.waitingDeadLetters > 0) return <State tone="note">{t.hasDeadLetters}</State>;
  return <State tone="good">{group.consumers > 0 ? t.keepsUp : t.idle}</State>;
}
