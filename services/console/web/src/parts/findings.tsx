import { type Finding, Finding_Severity, type GroupFigures } from "@insight";
import { Button, Code } from "@mantine/core";
import type { ReactNode } from "react";
import { span } from "../format";
import { linkTo } from "../route";
import { t } from "../text";
import { limits } from "../text/limits";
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
  const words = t.findings[finding.code];
  if (!words) return [finding.text, finding.remedy];
  const names = Object.entries(t.namesInFindings).flatMap(([name, sentence]) => (values[name] ? [sentence] : []));
  const [limit, advice] = limits[values.limit ?? ""] ?? [];
  return [
    [words[0], ...names, limit],
    [words[1], advice],
  ].map((sentences) => fill(sentences.filter(Boolean).join(" ")));
}

const withCode = (text = "") =>
  text.split("`").map((part, index) => (index % 2 ? <Code key={part}>{part}</Code> : part));

export const keyOfFinding = ({ code, arguments: named }: Finding) =>
  [
    code,
    named.topic,
    named.shard,
    named.log,
    named.endpoint,
    named.replica,
    named.group,
    named.client,
    named.reason,
  ].join();

interface Props {
  finding: Finding;
  actions?: ReactNode;
  children?: ReactNode;
}

export function FindingNotice({ finding, actions, children }: Props) {
  const [text, remedy] = wordsOf(finding);
  return (
    <Notice tone={toneOf(finding)} title={text} actions={actions}>
      {withCode(remedy?.replace(/^./, (first) => first.toUpperCase()))}
      {children}
    </Notice>
  );
}

/** The pages where a problem with messages is solved. */
function placesOf({ code, ofMessages, arguments: { topic, group, reason } }: Finding): [string, string][] {
  if (!ofMessages) return [];
  if (code.endsWith("_transactions")) return [[t.showTransactions, linkTo("waiting")]];
  if (code === "dead_letters") return [[t.showDeadLetters, linkTo("dead-letters")]];
  if (code === "more_topics") return [[t.allGroups, linkTo("groups")]];
  // A refused call may name what does not exist.
  if (/NOT_FOUND|NOT_EXIST|ILLEGAL_TOPIC|ILLEGAL_CONSUMER_GROUP/.test(reason ?? "") || code === "clients_refused")
    return [];
  const places: [string, string][] = topic ? [[t.showTopic, linkTo("topics", { name: topic })]] : [];
  return group ? [...places, [t.showGroup, linkTo("groups", { name: group })]] : places;
}

/** One notice for each cause, with what follows from it. `shows` leaves some causes out. */
export function Problems({ all, shows = () => true }: { all: Finding[]; shows?: (problem: Finding) => boolean }) {
  return all.map((problem, index) => {
    if (problem.partOf !== undefined || !shows(problem)) return null;
    const parts = all.filter(({ partOf }) => partOf === index);
    const links = placesOf(problem).map(([label, href]) => (
      <Button key={href} component="a" variant="default" href={href}>
        {label}
      </Button>
    ));
    return (
      <FindingNotice key={keyOfFinding(problem)} finding={problem} actions={links.length > 0 && links}>
        {parts.length > 0 && (
          <ul className="parts muted">
            {parts.map((part) => (
              <li key={keyOfFinding(part)}>{wordsOf(part)[0]}</li>
            ))}
          </ul>
        )}
      </FindingNotice>
    );
  });
}

export function labelOf({ code }: Finding) {
  const labels: Partial<Record<string, string>> = t.causes;
  return labels[code] ?? code;
}

export function GroupState({ group }: { group: GroupFigures }) {
  const [cause] = group.causes;
  if (group.deleted) return <State tone="note">{t.groupDeleted}</State>;
  if (cause) return <State tone={toneOf(cause)}>{labelOf(cause)}</State>;
  if (group.incomplete) return <State tone="unknown">{t.unknown}</State>;
  if (group.waitingDeadLetters > 0) return <State tone="note">{t.hasDeadLetters}</State>;
  return <State tone="good">{group.consumers > 0 ? t.keepsUp : t.idle}</State>;
}
