import type { ResetGroupOffsetRequest } from "@admin";
import { type Timestamp, timestampDate, timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { PreviewResetResponse, QueueMove } from "@insight";
import { Button, NativeSelect, Radio, SimpleGrid, Text, TextInput } from "@mantine/core";
import { useState } from "react";
import { admin, insight, useInsight } from "../api";
import { count, fromInputTime, toInputTime } from "../format";
import { Loaded, Missing, Notice } from "../parts/states";
import { type Column, PagedTable } from "../parts/table";
import { TopicInput } from "../parts/topic-input";
import { t } from "../text";
import { Confirm, Outcome } from "./change";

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
  if (preset === "earliest" || preset === "latest") return { case: preset, value: true };
  return time ? { case: "time", value: timestampFromMs(Date.parse(time)) } : undefined;
}

const queueName = (move: QueueMove) => `${move.shard} / ${move.queue} ${move.clientId}`;
const columns: Column<QueueMove>[] = [
  { title: t.queue, cell: queueName },
  { title: t.offset, number: true, cell: (move) => `${count(move.from)} → ${count(move.to)}` },
  { title: t.move.again, number: true, cell: (move) => count(move.again) },
  { title: t.move.skipped, number: true, cell: (move) => count(move.skipped) },
];

/** A preview counts only finished messages as coming again. A move also repeats the `begun` ones. */
const effectOf = ({ again, skipped }: PreviewResetResponse, begun: bigint) =>
  begun && !again && !skipped ? t.move.onlyBegun : t.move.effect(again, skipped);

function Effect({ preview, begun }: { preview: PreviewResetResponse; begun: bigint }) {
  if (preview.missing.length > 0) return <Missing shards={preview.missing} />;
  return (
    <>
      <Notice tone={preview.skipped > 0 ? "warning" : "note"} title={effectOf(preview, begun)}>
        {begun > 0 && <div>{t.move.begun(begun)}</div>}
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
  if (preview?.skipped) return t.move.skip(preview.skipped);
  return preview?.again ? t.move.replay(preview.again) : t.move.only;
}

/** `from` is a time to propose. */
export function MoveForm({ group, topics, from }: { group: string; topics: string[]; from?: Timestamp }) {
  const [topic, setTopic] = useState(topics[0] ?? "");
  const [target, setTarget] = useState(from ? targetAt(from) : targetOf(""));
  const [moved, setMoved] = useState<{ effect: string; wayBack?: Timestamp }>();
  const request = { group, topic, to: positionOf(target) };
  const isComplete = topic !== "" && request.to !== undefined;
  const preview = useInsight("previewReset", request, { enabled: isComplete && !moved, gcTime: 0 });
  const figures = useInsight("explainGroup", { name: group }).data?.figures;
  const backlog = figures?.readings.find((reading) => reading.topic === topic)?.backlog;
  const begun = backlog && target.preset !== "latest" ? backlog.inFlight + backlog.waitingRetry : 0n;

  async function move() {
    const latest = await insight.previewReset(request);
    await admin.resetGroupOffset(request);
    setMoved({ effect: effectOf(latest, begun), wayBack: latest.wayBack });
  }

  function offerWayBack() {
    setTarget(targetAt(moved?.wayBack));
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
          {moved.effect}
        </Notice>
        <Text c="dimmed">{t.move.backHint}</Text>
      </Outcome>
    );
  }
  return (
    <Confirm
      action={actionOf(preview.data)}
      command={
        isComplete
          ? [
              "group",
              "reset-offset",
              group,
              "--topic",
              topic,
              ...(target.time ? ["--time", target.time] : ["--to", target.preset]),
            ]
          : undefined
      }
      danger={Boolean(preview.data?.skipped)}
      disabled={!preview.isSuccess || preview.data.missing.length > 0}
      run={move}
      staysOpen
    >
      {topics.length > 0 ? (
        <NativeSelect label={t.topic} data={topics} value={topic} onChange={(event) => setTopic(event.target.value)} />
      ) : (
        <TopicInput value={topic} onChange={setTopic} />
      )}
      <Radio.Group label={t.move.continueFrom} value={target.preset} onChange={(preset) => setTarget(targetOf(preset))}>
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
          onChange={(event) => setTarget({ preset: "custom", time: fromInputTime(event.target.value) })}
        />
      )}
      {isComplete && <Loaded query={preview}>{(preview) => <Effect preview={preview} begun={begun} />}</Loaded>}
    </Confirm>
  );
}
