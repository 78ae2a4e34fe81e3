// The audit log keeps requests in protobuf's text format, cut after 1,000 characters. This puts them into words.
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import { fields, textOf, wordsFor } from "../changes/fields";
import { moment } from "../format";
import { t } from "../text";
import { Phrase } from "./layout";

const TOKEN = /(\w+) \{|\}|(\w+): (?:"((?:[^"\\]|\\.)*)"|([^\s"]+))/g;
const LISTS = ["shards", "retryDelays", "deliveries", "only"];
const camelCase = (name: string) => name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());

/** Bytes beyond ASCII are written in octal. */
function unescaped(text: string) {
  const bytes = text.replace(/\\([0-7]{3}|.)/g, (_, what: string) =>
    what.length === 3 ? String.fromCharCode(Number.parseInt(what, 8)) : what.replace(/[nrt]/, " "),
  );
  return new TextDecoder().decode(Uint8Array.from(bytes, (letter) => letter.charCodeAt(0)));
}

/** As in the API's JSON, but with durations and times as seconds. */
function parse(tokens: Iterator<RegExpExecArray>): JsonObject {
  const object: JsonObject = {};
  for (let next = tokens.next(); !next.done && next.value[0] !== "}"; next = tokens.next()) {
    const [, outer, inner, quoted, word = ""] = next.value;
    const name = camelCase(outer ?? inner ?? "");
    let value: JsonValue = quoted === undefined ? word !== "false" && word : unescaped(quoted);
    if (outer) {
      const part = parse(tokens);
      const isTime = Object.keys(part).every((key) => key === "seconds" || key === "nanos");
      value = isTime ? Number(part.seconds ?? 0) + Number(part.nanos ?? 0) / 1e9 : part;
    }
    object[name] = LISTS.includes(name) ? [...((object[name] ?? []) as JsonValue[]), value] : value;
  }
  return object;
}

const isObject = (value?: JsonValue): value is JsonObject => typeof value === "object" && !Array.isArray(value);

function settingsIn(kind: "topic" | "group", json: JsonObject) {
  const isGiven = ([outer, inner]: [string, string?]) => {
    const value = json[outer];
    return (inner ? isObject(value) && inner in value : value !== undefined) === true;
  };
  const given = fields[kind].filter(({ path }) => isGiven(path));
  return [String(json.name), ...given.map((field) => `${t.fields[field.flag]}: ${wordsFor(textOf(field, json))}`)];
}

const labels: Partial<Record<string, string>> = {
  group: t.group,
  topic: t.topic,
  to: t.topic,
  tags: t.tag,
  offset: t.offset,
  shard: t.shard,
  clientId: t.clientId,
  newName: t.deleted.name,
};
const meanings: Partial<Record<string, string>> = t.requests.meanings;

/** Nothing for what only steers the call, such as its page. */
function factsIn(request: JsonObject, isCut: boolean) {
  return Object.entries(request).flatMap(([name, value]) => {
    if ((name === "topic" || name === "group") && isObject(value)) return settingsIn(name, value);
    if (Array.isArray(value)) return `${isCut ? "≥ " : ""}${t.requests.messages(value.length)}`;
    if (name === "time") return `${t.time}: ${moment(Number(value) * 1000)}`;
    if (["name", "id", "node", "level"].includes(name)) return String(value);
    const label = name === "to" && "shard" in request ? t.replica : labels[name];
    if (label) return value ? `${label}: ${value}` : [];
    return meanings[value === "true" ? name : String(value)] ?? [];
  });
}

export function callOf(method: string) {
  const calls: Partial<Record<string, string>> = t.requests.calls;
  const name = method.split("/").at(-1) ?? "";
  return calls[name] ?? name;
}

/** A click shows the request as the log has it. Calls of classic tools have only that. */
export function Request({ method, request }: { method: string; request: string }) {
  if (!request) return null;
  const isOwn = method.startsWith("/fulmar.admin.");
  const facts = isOwn ? factsIn(parse(request.matchAll(TOKEN)), request.length >= 1000) : [];
  return (
    <details>
      <summary>
        <Phrase text={facts.join(" · ") || t.requests.details} />
      </summary>
      <bdi className="mono wrap muted">{`${method.split("/").at(-1)} ${request}`}</bdi>
    </details>
  );
}
