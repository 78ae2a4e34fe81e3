import type { ResetGroupOffsetRequest } from "@admin";
import { timestampDate, timestampFromMs } from "@bufbuild/protobuf/wkt";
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

function Effect({ preview }: { preview: PreviewResetResponse }) {
  if (preview.missing.length > 0) return <Missing shards={preview.missing} />;
  return (
    <>
      <Notice tone={preview.skipped > 0 ? "warning" : "note"} title={t.move.effect(preview.again, preview.skipped)}>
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

export function MoveForm({ group, topics }: { group: string; topics: string[] }) {
  const [topic, setTopic] = useState(topics[0] ?? "");
  const [target, setTarget] = useState(targetOf(""));
  const [moved, setMoved] = useState<PreviewResetResponse>();
  const request = { group, topic, to: positionOf(target) };
  const isComplete = topic !== "" && request.to !== undefined;
  const preview = useInsight("previewReset", request, { enabled: isComplete && !moved, gcTime: 0 });

  async function move() {
    const latest = await insight.previewReset(request);
    await admin.resetGroupOffset(request);
    setMoved(latest);
  }

  function offerWayBack() {
    setTarget({ preset: "custom", time: moved?.wayBack ? timestampDate(moved.wayBack).toISOString() : "" });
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
          {t.move.effect(moved.again, moved.skipped)}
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
      {isComplete && <Loaded query={preview}>{(preview) => <Effect preview={preview} />}</Loaded>}
    </Confirm>
  );
}
