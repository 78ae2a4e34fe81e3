// The settings of topics and groups. One row makes the line on the page, the input, the request and the flag of fulmarctl.
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import { t } from "../text";

/** Converts between the JSON of the API and the text that fulmarctl takes. `parse` returns nothing for a wrong text. */
interface Kind {
  show: (json?: JsonValue) => string;
  parse: (text: string) => JsonValue | undefined;
  hint?: string;
  choices?: (keyof typeof t.choices)[];
}

export interface Field {
  flag: keyof typeof t.fields;
  path: [string, string?];
  kind: Kind;
  /** A change can remove messages, or keep them from being delivered. */
  risky?: boolean;
}

const units = Object.entries({ h: 3_600_000, m: 60_000, s: 1000, ms: 1 });

/** "90s", "15m" or "0" in milliseconds. */
export function parseDuration(text: string) {
  if (text === "0") return 0;
  const [, amount, name] = text.trim().match(/^(\d{1,9})([a-z]+)$/) ?? [];
  const unit = units.find(([unit]) => unit === name);
  return unit && Number(amount) * unit[1];
}

const limit: Kind = {
  show: (json) => String(json ?? 0),
  parse: (text) => (/^\d{1,18}$/.test(text) ? text : undefined),
  hint: t.hints.limit,
};
const positive: Kind = {
  show: limit.show,
  parse: (text) => (/^[1-9]\d{0,8}$/.test(text) ? text : undefined),
  hint: t.hints.positive,
};

const duration: Kind = {
  show(json) {
    const ms = Math.round(Number.parseFloat(String(json ?? 0)) * 1000);
    const unit = units.find(([, size]) => ms % size === 0);
    return ms && unit ? `${ms / unit[1]}${unit[0]}` : "0";
  },
  parse(text) {
    const ms = parseDuration(text);
    return ms === undefined ? undefined : `${ms / 1000}s`;
  },
  hint: t.hints.duration,
};

const durations: Kind = {
  show: (json) => (Array.isArray(json) ? json.map(duration.show).join(",") : ""),
  parse(text) {
    const all = text.split(",").map(duration.parse);
    return all.every((one) => one !== undefined) ? all : undefined;
  },
  hint: t.hints.durations,
};

const choice = (prefix: string, choices: Kind["choices"]): Kind => ({
  show: (json) =>
    String(json ?? "")
      .slice(prefix.length)
      .toLowerCase()
      .replaceAll("_", "-"),
  parse: (text) => prefix + text.toUpperCase().replaceAll("-", "_"),
  choices,
});

const quota: Field[] = [
  { flag: "quota-messages", path: ["quota", "messages"], kind: limit },
  { flag: "quota-bytes", path: ["quota", "bytes"], kind: limit },
];

export const fields: Record<"topic" | "group", Field[]> = {
  topic: [
    {
      flag: "type",
      path: ["type"],
      kind: choice("TOPIC_TYPE_", ["normal", "fifo", "delay", "transaction", "priority", "mixed"]),
    },
    { flag: "queues", path: ["queues"], kind: positive },
    { flag: "durability", path: ["durability"], kind: choice("DURABILITY_", ["sync", "async"]), risky: true },
    { flag: "dedup-window", path: ["dedupWindow"], kind: duration },
    { flag: "retention-time", path: ["retention", "time"], kind: duration, risky: true },
    { flag: "message-ttl", path: ["messageTtl"], kind: duration, risky: true },
    { flag: "retention-messages", path: ["retention", "messages"], kind: limit, risky: true },
    { flag: "retention-bytes", path: ["retention", "bytes"], kind: limit, risky: true },
    { flag: "max-messages", path: ["capacity", "messages"], kind: limit, risky: true },
    {
      flag: "overflow",
      path: ["capacity", "overflow"],
      kind: choice("OVERFLOW_", ["reject", "slow-down", "drop-oldest", "drop-newest", "drop-idle", "archive"]),
      risky: true,
    },
    ...quota,
  ],
  group: [
    { flag: "mode", path: ["mode"], kind: choice("CONSUME_MODE_", ["clustering", "broadcast"]), risky: true },
    { flag: "order", path: ["order"], kind: choice("DELIVERY_ORDER_", ["concurrent", "fifo"]) },
    { flag: "max-attempts", path: ["maxAttempts"], kind: positive },
    { flag: "retry-delays", path: ["retryDelays"], kind: durations },
    ...quota,
    { flag: "from", path: ["from"], kind: choice("START_FROM_", ["earliest", "latest"]) },
  ],
};

const objectAt = (json: JsonObject, name: string) => (json[name] ?? {}) as JsonObject;

export const textOf = ({ path: [outer, inner], kind }: Field, json: JsonObject) =>
  kind.show(inner ? objectAt(json, outer)[inner] : json[outer]);

export function setText({ path: [outer, inner], kind }: Field, text: string, json: JsonObject) {
  const value = kind.parse(text) ?? null;
  json[outer] = inner ? { ...objectAt(json, outer), [inner]: value } : value;
}

/** A setting's text, for people. */
export function wordsFor(text: string) {
  const choices: Partial<Record<string, string>> = t.choices;
  if (text === "") return t.byDefault;
  return text === "0" ? t.notSet : (choices[text] ?? text.replaceAll(",", ", "));
}
