import { type Timestamp, timestampMs } from "@bufbuild/protobuf/wkt";
import { language, usesUtc } from "./preferences";

export type Amount = number | bigint;

const whole = new Intl.NumberFormat(language);
const short = new Intl.NumberFormat(language, { notation: "compact", maximumFractionDigits: 1 });
const timeZone = usesUtc ? "UTC" : undefined;
// Swedish writes dates as 2027-01-31 14:05:09, which nobody misreads.
const dateAndTime = new Intl.DateTimeFormat("sv", { dateStyle: "short", timeStyle: "medium", timeZone });

export const count = (value: Amount) => whole.format(value);
export const compact = (value: Amount) => short.format(value);
export const moment = (ms: number) => dateAndTime.format(ms);
export const exactMoment = (ms: number) => `${moment(ms)}.${String(ms % 1000).padStart(3, "0")}`;

export function bytes(value: Amount) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Number(value) || 1) / 10));
  return `${count(Number((Number(value) / 1024 ** power).toFixed(1)))} ${units[power]}`;
}

const spans = (
  [
    ["day", 86400],
    ["hour", 3600],
    ["minute", 60],
    ["second", 1],
  ] as const
).map(([unit, size]) => ({
  size,
  format: new Intl.NumberFormat(language, { style: "unit", unit, maximumFractionDigits: 0 }).format,
}));

/** In the largest unit that fits twice: "90 sec", "3 min". */
export function span(seconds: number) {
  const unit = spans.find(({ size }) => seconds >= 2 * size || size === 1);
  return unit ? unit.format(Math.floor(Math.max(0, seconds) / unit.size)) : "";
}

export const age = (time?: Timestamp) => (time ? span((Date.now() - timestampMs(time)) / 1000) : "–");

/** Between times in RFC 3339 and the values of a datetime-local input, which are in the chosen time zone. */
export const toInputTime = (time = "") =>
  Number.isNaN(Date.parse(time)) ? "" : moment(Date.parse(time)).replace(" ", "T");
export const fromInputTime = (value: string): string => new Date(usesUtc ? `${value}Z` : value).toJSON() ?? "";

/** A command line that can be pasted into a shell. */
export const commandLine = (words: string[]) =>
  ["fulmarctl", ...words]
    .map((word) => (/^[\w%.,:=@/-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`))
    .join(" ");
