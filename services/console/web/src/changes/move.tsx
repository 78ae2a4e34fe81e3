import type { ResetGroupOffsetRequest, ResetLimit } from "@admin";
import { type Timestamp, timestampDate, timestampFromMs } from "@bufbuild/protobuf/wkt";
import { Code, ConnectError } from "@connectrpc/connect";
import type { Backlog, PreviewResetResponse, QueueMove } from "@insight";
import { Button, Checkbox, NativeSelect, Radio, SimpleGrid, Text, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { admin, insight, once, type RequestOf, useInsight } from "../api";
import { count, fromInputTime, toInputTime } from "../format";
import { Failure, Loaded, Missing, Notice } from "../parts/states";
import { type Column, PagedTable } from "../parts/table";
import { TopicInput } from "../parts/topic-input";
import { t } from "../text";
import { Confirm, Outcome } from "./change";

/** In the place of a topic's name. */
const ALL = "*";
/** A message gets its time before it is written, and a preview counts it only afterwards. */
const WRITE_MS = 300;
export const isRetryTopic = (topic: string) => topic.startsWith("%RETRY%");
const begunIn = (backlog?: Backlog) => (backlog ? backlog.inFlight + backlog.waitingRetry : 0n);

/** `time` is in RFC 3339. A preset such as "an hour ago" fixes it when it is chosen, so the move is the one that was previewed. */
interface Target {
  preset: string;
  time: string;
}

const minutesBack: Partial<Record<string, number>> = { quarter: 15, hour: 60, day: 1440, custom: 0 };

function targetOf(preset: string): Target {
  const minutes = minutesBack[preset];
  return { preset, time: minutes === undefined ? "" : new Date(Date.now() - minutes * 60_000).toISOString() };
}

const targetAt = (time?: Timestamp): Target => ({
  preset: "custom",
  time: time ? timestampDate(time).toISOString() : "",
});

function positionOf({ preset, time }: Target): ResetGroupOffsetRequest["to"] | undefined {
  if (preset === "earliest") return { case: preset, value: true };
  return time ? { case: "time", value: timestampFromMs(Date.parse(time)) } : undefined;
}

const queueName = (move: QueueMove) => `${move.topic} / ${move.shard} / ${move.queue} ${move.clientId}`;
const columns: Column<QueueMove>[] = [
  { title: t.queue, cell: queueName },
  { title: t.offset, number: true, cell: (move) => `${count(move.from)} → ${count(move.to)}` },
  { title: t.move.again, number: true, cell: (move) => count(move.again) },
  { title: t.move.skipped, number: true, cell: (move) => count(move.skipped) },
];

/** A preview counts only finished messages as coming again. A move also repeats the `begun` ones. */
const effectOf = ({ again, skipped }: PreviewResetResponse, begun: bigint) =>
  begun && !again && !skipped ? t.move.onlyBegun : t.move.effect(again, skipped);

/** `left`: how much of the group's lag stays after skipping everything. */
function Effect({ preview, begun, left }: { preview: PreviewResetResponse; begun: bigint; left: bigint }) {
  if (preview.missing.length > 0) return <Missing shards={preview.missing} />;
  return (
    <>
      <Notice tone={preview.skipped || preview.again ? "warning" : "note"} title={effectOf(preview, begun)}>
        {preview.queues.some(({ clientId }) => clientId) && <div>{t.move.ofEachClient}</div>}
        {preview.again > 0 && <div>{t.move.duplicates}</div>}
        {begun > 0 && <div>{t.move.begun(begun)}</div>}
        {left > 0 && <div>{t.move.left(left)}</div>}
        {preview.approximate ? t.move.approximate : t.move.beforeFilters}
      </Notice>
      <details>
        <summary>{t.move.byQueue}</summary>
        <PagedTable rows={preview.queues} columns={columns} keyOf={queueName} />
      </details>
    </>
  );
}

function actionOf(preview?: PreviewResetResponse) {
  if (preview?.skipped && preview.again) return t.move.skipAndReplay(preview.skipped, preview.again);
  if (preview?.skipped) return t.move.skip(preview.skipped);
  return preview?.again ? t.move.replay(preview.again) : t.move.only;
}

/** Moves the group, unless that would now do more than `atMost` allows. Returns what it did. */
async function moveWithin(request: RequestOf<"previewReset">, atMost: ResetLimit[]) {
  try {
    const latest = await insight.previewReset({ ...request, atMost }); // so that no shard moves if another would refuse
    await admin.resetGroupOffset({ ...request, atMost });
    return latest;
  } catch (error) {
    const { code, rawMessage } = ConnectError.from(error);
    throw code === Code.FailedPrecondition ? new Error(`${t.move.outdated} (${rawMessage})`) : error;
  }
}

/** With a single topic, the retries are its own, and go with it. */
function firstChoice(topics: string[]) {
  if (topics.length === 2 && topics.some(isRetryTopic)) return ALL;
  return topics[0] ?? "";
}

export function MoveForm({ group, topics }: { group: string; topics: string[] }) {
  const [topic, setTopic] = useState(firstChoice(topics));
  const [chosen, setChosen] = useState(targetOf(""));
  const [takesLater, setTakesLater] = useState(false);
  const [moved, setMoved] = useState<{ effect: string; wayBack?: Timestamp }>();
  const subject = { group, topic: topic === ALL ? undefined : topic };
  // The end is fixed as a time of the server's clock, so that messages which come later are not skipped.
  const end = useQuery({
    queryKey: ["end", subject, chosen.preset],
    async queryFn() {
      const answer = await insight.previewReset({ ...subject, to: { case: "latest", value: true } });
      await new Promise((wake) => setTimeout(wake, WRITE_MS));
      return answer;
    },
    // Only once: a failed move makes all queries ask again.
    enabled: ({ state }) => topic !== "" && chosen.preset === "latest" && !state.data,
    gcTime: 0,
    ...once,
  });
  const target = chosen.preset === "latest" ? { ...targetAt(end.data?.end), preset: "latest" } : chosen;
  const request = { ...subject, to: positionOf(target) };
  const isComplete = topic !== "" && request.to !== undefined;
  const preview = useInsight("previewReset", request, { enabled: isComplete && !moved, gcTime: 0 });
  const figures = useInsight("explainGroup", { name: group }).data?.figures;
  const readings = figures?.readings.filter((one) => (topic === ALL ? !isRetryTopic(one.topic) : one.topic === topic));
  const skipsAll = target.preset === "latest";
  const begun = skipsAll
    ? 0n
    : (readings ?? []).reduce((sum, { backlog, retries }) => sum + begunIn(backlog) - begunIn(retries), 0n);
  const left = skipsAll && preview.data ? (figures?.backlog?.lag ?? 0n) - preview.data.skipped : 0n;
  const mayGrow = Boolean(preview.data?.again && figures?.consumers && !figures.suspended);

  async function move() {
    const limits = preview.data?.limits ?? [];
    const atMost = mayGrow && takesLater ? limits.map((limit) => ({ ...limit, again: undefined })) : limits;
    const done = await moveWithin(request, atMost);
    setMoved({ effect: effectOf(done, begun), wayBack: done.wayBack });
  }

  function offerWayBack() {
    setChosen(targetAt(moved?.wayBack));
    setMoved(undefined);
  }

  if (moved) {
    return (
      <Outcome
        actions={
          <Button variant="default" onClick={offerWayBack}>
            {t.move.back}
          </Button>
        }
      >
        <Notice tone="good" title={t.move.done}>
          {moved.effect} {t.move.beforeFilters}
        </Notice>
        <Text c="dimmed">{t.move.backHint}</Text>
      </Outcome>
    );
  }
  const force = preview.data?.again && preview.data.skipped ? ["--force"] : [];
  const position = target.time ? ["--time", target.time, ...force] : ["--to", target.preset];
  const choices = topics.length > 1 ? [...topics, { value: ALL, label: t.move.allTopics }] : topics;
  return (
    <Confirm
      action={actionOf(preview.data)}
      command={
        isComplete && topic !== ALL ? ["group", "reset-offset", group, "--topic", topic, ...position] : undefined
      }
      danger={Boolean(preview.data?.skipped)}
      disabled={!preview.isSuccess || preview.data.missing.length > 0}
      run={move}
      staysOpen
    >
      {topics.length > 0 ? (
        <NativeSelect label={t.topic} data={choices} value={topic} onChange={(event) => setTopic(event.target.value)} />
      ) : (
        <TopicInput value={topic} onChange={setTopic} />
      )}
      <Radio.Group label={t.move.continueFrom} value={target.preset} onChange={(preset) => setChosen(targetOf(preset))}>
        <SimpleGrid cols={2} spacing="sm" mt="xs">
          {Object.entries(t.move.presets).map(([value, label]) => (
            <Radio key={value} value={value} label={label} />
          ))}
        </SimpleGrid>
      </Radio.Group>
      {target.preset === "custom" && (
        <TextInput
          type="datetime-local"
          step={1}
          label={t.time}
          defaultValue={toInputTime(target.time)}
          onChange={(event) => setChosen({ preset: "custom", time: fromInputTime(event.target.value) })}
        />
      )}
      {skipsAll && end.error && <Failure error={end.error} retry={() => end.refetch()} />}
      {isComplete && (
        <Loaded query={preview}>{(preview) => <Effect preview={preview} begun={begun} left={left} />}</Loaded>
      )}
      {mayGrow && (
        <Checkbox
          label={t.move.takeLater}
          checked={takesLater}
          onChange={(event) => setTakesLater(event.target.checked)}
        />
      )}
    </Confirm>
  );
}
