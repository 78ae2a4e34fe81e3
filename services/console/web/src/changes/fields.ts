// The settings of topics and groups. One row makes the line on the page, the input, the request and the flag of fulmarctl.
import type { RateQuota, ShardRetention } from "@admin";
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
  /** What applies, in words, where the setting alone does not say it. */
  inForce?: (text: string, json: JsonObject, server: ServerLimits) => string | undefined;
}

/** Of each shard. */
export interface ServerLimits {
  quotas: RateQuota[];
  retentions: ShardRetention[];
}

const units = Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 });

/** "90s", "1d12h", "1.5h" or "0" in milliseconds. */
export function parseDuration(text: string) {
  if (text === "0") return 0;
  const amounts = text
    .trim()
    .match(new RegExp(`^${units.map(([name]) => `(?:(\\d{1,9}(?:\\.\\d+)?)${name})?`).join("")}$`));
  if (!amounts?.[0]) return undefined;
  // Rounded up, so that no short time becomes the 0 that turns a limit off.
  return Math.ceil(
    Number(units.reduce((ms, [, size], index) => ms + Number(amounts[index + 1] ?? 0) * size, 0).toFixed(4)),
  );
}

const binaryUnits = ["KiB", "MiB", "GiB", "TiB"].map((name, index) => [name, 1024n ** BigInt(index + 1)] as const);

/** "65536", "10GiB", "1.5Gi" or "60G" in bytes. */
function parseSize(text: string) {
  const [, whole, fraction = "", name = ""] = text.match(/^(\d{1,18})(?:\.(\d{1,9}))?([a-zA-Z]*)$/) ?? [];
  const binary = binaryUnits.find(([unit]) =>
    [unit, unit.slice(0, 2)].some((one) => one.toLowerCase() === name.toLowerCase()),
  );
  const power = ["", "k", "M", "G", "T"].indexOf(name);
  if (!whole || (!binary && power < 0) || (fraction && !name)) return undefined;
  const divisor = 10n ** BigInt(fraction.length);
  const bytes = (BigInt(whole + fraction) * (binary?.[1] ?? 1000n ** BigInt(power)) + divisor - 1n) / divisor;
  return bytes < 2n ** 63n ? String(bytes) : undefined;
}

const limit: Kind = {
  show: (json) => String(json ?? 0),
  parse: (text) => (/^\d{1,18}$/.test(text) ? text : undefined),
  hint: t.hints.limit,
};
const size: Kind = {
  show(json) {
    const bytes = BigInt(String(json ?? 0));
    const unit = binaryUnits.toReversed().find(([, size]) => bytes > 0 && bytes % size === 0n);
    return unit ? `${bytes / unit[1]}${unit[0]}` : String(bytes);
  },
  parse: parseSize,
  hint: t.hints.size,
};
const toggle: Kind = { show: (json) => (json ? "on" : "off"), parse: (text) => text === "on", choices: ["off", "on"] };
const names: Kind = {
  show: (json) => (Array.isArray(json) ? json.join(",") : ""),
  parse: (text) => (/^[\w.-]+(,[\w.-]+)*$/.test(text) ? text.split(",") : undefined),
  hint: t.hints.names,
};
const positive: Kind = {
  show: limit.show,
  parse: (text) => (/^[1-9]\d{0,8}$/.test(text) ? text : undefined),
  hint: t.hints.positive,
};

const heldLimit: Kind = { ...limit, parse: (text) => (/^(\d{1,6}|1000000)$/.test(text) ? text : undefined) };
const fairKey: Kind = {
  show: (json) => String(json || "message-group"),
  parse: (text) => (/^[\w.][\w.-]{0,126}$/.test(text) ? text : undefined),
  hint: t.hints.fairKey,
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

const objectAt = (json: JsonObject, name: string) => (json[name] ?? {}) as JsonObject;
const isCompacted = (topic: JsonObject) => objectAt(topic, "retention").latestOfKey === true;

/** Shards may differ. Nothing if none has a limit. */
const ofShards = (texts: string[]) =>
  texts.some((text) => text !== "0") ? [...new Set(texts)].map(wordsFor).join(" / ") : undefined;

function retentionTime(text: string, topic: JsonObject, { retentions }: ServerLimits) {
  if (text !== "0") return undefined;
  if (isCompacted(topic)) return t.inForce.untilReplaced;
  const time = ofShards(retentions.map(({ serverTime }) => duration.show(String(serverTime?.seconds ?? 0))));
  return time && (/^%(DLQ|RETRY)%/.test(String(topic.name)) ? t.inForce.inherited(time) : t.inForce.ofServer(time));
}

function retentionBytes(text: string, topic: JsonObject, { retentions }: ServerLimits) {
  const bytes = ofShards(retentions.map(({ serverBytes }) => size.show(String(serverBytes))));
  return bytes && !isCompacted(topic) ? t.inForce.logLimit(wordsFor(text), bytes) : undefined;
}

const defaultQuota =
  (part: "messages" | "bytes", kind: Kind): Field["inForce"] =>
  (text, _, { quotas }) => {
    const rate = ofShards(quotas.map((quota) => kind.show(String(quota[part] ?? 0))));
    return text === "0" && rate ? t.inForce.ofServer(rate) : undefined;
  };

const quota: Field[] = [
  { flag: "quota-messages", path: ["quota", "messages"], kind: limit, inForce: defaultQuota("messages", limit) },
  { flag: "quota-bytes", path: ["quota", "bytes"], kind: size, inForce: defaultQuota("bytes", size) },
];

export const fields: Record<"topic" | "group", Field[]> = {
  topic: [
    {
      flag: "type",
      path: ["type"],
      kind: choice("TOPIC_TYPE_", ["normal", "fifo", "delay", "transaction", "priority", "mixed", "lite"]),
    },
    { flag: "queues", path: ["queues"], kind: positive },
    { flag: "durability", path: ["durability"], kind: choice("DURABILITY_", ["sync", "async"]), risky: true },
    { flag: "replication", path: ["replication"], kind: choice("REPLICATION_", ["quorum", "leader"]), risky: true },
    { flag: "shards", path: ["shards"], kind: names },
    { flag: "dedup-window", path: ["dedupWindow"], kind: duration },
    {
      flag: "fair-key",
      path: ["fairKey"],
      kind: fairKey,
      inForce: (text, topic) => (topic.fairKey ? t.inForce.property(text) : undefined),
    },
    { flag: "retention-time", path: ["retention", "time"], kind: duration, risky: true, inForce: retentionTime },
    { flag: "message-ttl", path: ["messageTtl"], kind: duration, risky: true },
    { flag: "retention-messages", path: ["retention", "messages"], kind: limit, risky: true },
    { flag: "retention-bytes", path: ["retention", "bytes"], kind: size, risky: true, inForce: retentionBytes },
    { flag: "keep-unconsumed", path: ["retention", "unconsumed"], kind: duration, risky: true },
    { flag: "compact", path: ["retention", "latestOfKey"], kind: toggle, risky: true },
    { flag: "max-messages", path: ["capacity", "messages"], kind: limit, risky: true },
    { flag: "max-bytes", path: ["capacity", "bytes"], kind: size, risky: true },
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
    {
      flag: "order",
      path: ["order"],
      kind: choice("DELIVERY_ORDER_", ["concurrent", "fifo", "fair"]),
      inForce: (text) => (text ? undefined : t.inForce.byTopic),
    },
    { flag: "max-per-key", path: ["maxPerKey"], kind: heldLimit },
    {
      flag: "max-per-member",
      path: ["maxPerMember"],
      kind: heldLimit,
      inForce: (text) => (text === "0" ? t.inForce.byPace : undefined),
    },
    {
      flag: "channels",
      path: ["channels"],
      kind: choice("CHANNEL_MODE_", ["shared", "exclusive", "all"]),
      risky: true,
    },
    { flag: "max-attempts", path: ["maxAttempts"], kind: positive },
    {
      flag: "retry-delays",
      path: ["retryDelays"],
      kind: durations,
      inForce: (text, group) => (group.defaultRetryDelays ? t.inForce.defaultDelays(wordsFor(text)) : undefined),
    },
    ...quota,
    {
      flag: "from",
      path: ["from"],
      kind: choice("START_FROM_", ["earliest", "latest"]),
      inForce: (text, group) => (text === "earliest" && !group.earliestWasChosen ? t.inForce.defaultStart : undefined),
    },
    { flag: "suspended", path: ["suspended"], kind: toggle, risky: true },
  ],
};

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
