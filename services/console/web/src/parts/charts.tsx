import type { History } from "@insight";
import { SegmentedControl, Text, useComputedColorScheme } from "@mantine/core";
import { useElementSize } from "@mantine/hooks";
import { keepPreviousData } from "@tanstack/react-query";
import { useEffect, useRef } from "react";
import UPlot from "uplot";
import { type RequestOf, useInsight } from "../api";
import { compact, moment } from "../format";
import { linkTo, setParams, useRoute } from "../route";
import { t } from "../text";
import { palettes, theme } from "../theme";
import { Card } from "./layout";
import { Empty, Loaded } from "./states";

type Palette = typeof palettes.light;
type Line = { field: "inRate" | "doneRate" | "lag"; color: keyof Palette };

const rateLines: Line[] = [
  { field: "inRate", color: "accent" },
  { field: "doneRate", color: "good" },
];
const lagLines: Line[] = [{ field: "lag", color: "warning" }];
// Whole steps of 1, 2 and 5, because labels have one decimal: a line at 1,250 would read 1.3K.
const steps = Array.from({ length: 16 }, (_, power) => [1, 2, 5].map((step) => step * 10 ** power)).flat();
const isKnown = (value: number) => !Number.isNaN(value);

/** The last `seconds`, from the first known point on. Unknown points become gaps. */
function dataOf(history: History, lines: Line[], seconds: number): UPlot.AlignedData {
  const first = Math.max(history.lag.findIndex(isKnown), history.lag.length - seconds / history.stepSeconds);
  const times = history.lag.map((_, index) => Number(history.firstSecond) + index * history.stepSeconds);
  return [
    times.slice(first),
    ...lines.map(({ field }) => history[field].slice(first).map((value) => (isKnown(value) ? value : null))),
  ];
}

function showSelectedMessages(plot: UPlot, topic?: string) {
  const { left, width } = plot.select;
  const timeAt = (position: number) => new Date(plot.posToVal(position, "x") * 1000).toISOString();
  if (topic && width > 4) location.assign(linkTo("messages", { topic, from: timeAt(left), to: timeAt(left + width) }));
}

/** The legend shows the point under the pointer, and otherwise the newest one. */
function legend(format: (value: number) => string): UPlot.Series.Value {
  return (plot, _value, series, index) => {
    const shown = index ?? Array.from(plot.data[1] ?? []).findLastIndex((value) => value !== null);
    const value = plot.data[series]?.[shown];
    return typeof value === "number" ? format(value) : "–";
  };
}

function optionsOf(lines: Line[], palette: Palette, width: number, topic?: string): UPlot.Options {
  const axis = { stroke: palette.muted, font: `11px ${theme.fontFamily}`, ticks: { show: false } };
  const clock = (second: number, withSeconds: boolean) => moment(second * 1000).slice(11, withSeconds ? 19 : 16);
  return {
    width,
    height: 180,
    cursor: { y: false, sync: { key: "time" }, drag: { x: topic !== undefined, setScale: false } },
    hooks: { setSelect: [(plot) => showSelectedMessages(plot, topic)] },
    scales: { y: { range: (_plot, _min, max) => [0, Math.max(1, max * 1.1)] } },
    axes: [
      {
        ...axis,
        size: 28,
        space: 90,
        grid: { show: false },
        values: (_plot, ticks, _axis, _space, step) => ticks.map((tick) => clock(tick, step < 60)),
      },
      {
        ...axis,
        size: 44,
        incrs: steps,
        grid: { stroke: palette.border, width: 1 },
        values: (_plot, ticks) => ticks.map(compact),
      },
    ],
    series: [
      { label: t.time, value: legend((second) => clock(second, true)) },
      ...lines.map(
        ({ field, color }): UPlot.Series => ({
          label: t[field],
          stroke: palette[color],
          fill: `${palette[color]}14`,
          width: 2,
          points: { show: false },
          value: legend(compact),
        }),
      ),
    ],
  };
}

function Chart({
  history,
  lines,
  seconds,
  topic,
}: {
  history: History;
  lines: Line[];
  seconds: number;
  topic?: string;
}) {
  const palette = palettes[useComputedColorScheme()];
  const { ref, width } = useElementSize();
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<UPlot>(null);
  useEffect(() => {
    if (!box.current || width === 0) return;
    plot.current = new UPlot(optionsOf(lines, palette, width, topic), [[], ...lines.map(() => [])], box.current);
    return () => {
      plot.current?.destroy();
      plot.current = null;
    };
  }, [lines, palette, width, topic]);
  useEffect(() => plot.current?.setData(dataOf(history, lines, seconds)));
  return (
    <div ref={ref} className="chart" role="img" aria-label={lines.map(({ field }) => t[field]).join(", ")}>
      <div ref={box} />
    </div>
  );
}

/** Rates and lag over time. With `topic`, dragging over a chart lists the messages of that time. */
export function HistoryCard({ of, topic }: { of?: RequestOf<"getHistory">["of"]; topic?: string }) {
  const { range = "900" } = useRoute().params;
  const seconds = Number(range);
  const query = useInsight("getHistory", { of, day: seconds > 3600 }, { placeholderData: keepPreviousData });
  const ranges = Object.entries(t.ranges).map(([value, label]) => ({ value, label }));
  return (
    <Card
      title={t.history}
      actions={
        <SegmentedControl
          size="xs"
          aria-label={t.time}
          data={ranges}
          value={range}
          onChange={(range) => setParams({ range })}
        />
      }
    >
      <Loaded query={query}>
        {({ history, missing }) =>
          history && history.inRate.filter(isKnown).length > 1 ? (
            <>
              <div className="pair">
                <Chart history={history} lines={rateLines} seconds={seconds} topic={topic} />
                {history.lag.some(isKnown) && (
                  <Chart history={history} lines={lagLines} seconds={seconds} topic={topic} />
                )}
              </div>
              {missing.length > 0 && <Text c="dimmed">{t.missing(missing.map(({ shard }) => shard).join(", "))}</Text>}
            </>
          ) : (
            <Empty title={t.noHistory}>{t.noHistoryHint}</Empty>
          )
        }
      </Loaded>
    </Card>
  );
}
