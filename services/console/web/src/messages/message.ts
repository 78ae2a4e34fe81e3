import type { StoredMessage } from "@admin";
import { create } from "@bufbuild/protobuf";
import { Code, ConnectError } from "@connectrpc/connect";
import type { MissingShard } from "@insight";
import { Encoding, SystemPropertiesSchema } from "@v2/definition";
import { insight } from "../api";
import { linkWith } from "../route";
import { t } from "../text";

/** How much of each body a list asks for. */
export const EXCERPT_BYTES = 200;
const MAX_UNPACKED_BYTES = 16 << 20;

export type Bytes = Uint8Array<ArrayBuffer>;

export const systemOf = (stored?: StoredMessage) => stored?.message?.systemProperties ?? create(SystemPropertiesSchema);
export const topicOf = (stored?: StoredMessage) => stored?.message?.topic?.name ?? "";
/** The topic that a retry or a dead letter came from. The archive names it in a property. */
export const originOf = (stored: StoredMessage) =>
  systemOf(stored).deadLetterQueue?.topic || (stored.message?.userProperties.ARCHIVE_TOPIC ?? "");
export const bodyOf = (stored: StoredMessage) => (stored.message?.body ?? new Uint8Array()) as Bytes;
export const isPacked = (stored: StoredMessage) => systemOf(stored).bodyEncoding === Encoding.GZIP;

/** Tells apart the copies of a message, which have the same id. */
export const placeOf = (stored?: StoredMessage) =>
  [topicOf(stored), stored?.shard, systemOf(stored).queueId, systemOf(stored).queueOffset].join("/");
export const keyOfMessage = (stored?: StoredMessage) => `${placeOf(stored)}/${systemOf(stored).messageId}`;
export const linkToMessage = (stored: StoredMessage) =>
  linkWith({ message: systemOf(stored).messageId, at: placeOf(stored) });

export const missingError = (missing: MissingShard[]) =>
  new ConnectError(t.missing(missing.map(({ shard }) => shard).join(", ")), Code.Unavailable);

/** The message with its whole body: the copy at `place` if that is still there, otherwise the oldest in its topic. */
export async function loadMessage(messageId: string, place = "") {
  const [topic] = place.split("/");
  const { found, missing } = await insight.searchMessages({ find: { messageId, topic } });
  const message = found?.messages.find((copy) => placeOf(copy) === place) ?? found?.messages.at(-1);
  if (message) return message;
  if (missing.length > 0) throw missingError(missing);
  throw new ConnectError(topic ? t.messageGoneFrom(topic) : t.messageGone, Code.NotFound);
}

/** Nothing unless the bytes are UTF-8 without control characters. `isCut`: they may end inside a character. */
export function asText(bytes: Bytes, isCut = false) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isCut });
    return /[^\P{Cc}\t\n\r]/u.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

export function excerptOf(stored: StoredMessage) {
  if (isPacked(stored)) return t.packedBody;
  return asText(bodyOf(stored), bodyOf(stored).length < stored.bodyBytes) ?? t.binaryBody;
}

/** Unpacks gzip and zlib. Nothing for other formats, damaged bytes, or more than 16 MiB. */
export async function unpack(packed: Bytes): Promise<Bytes | undefined> {
  const reader = new Blob([packed])
    .stream()
    .pipeThrough(new DecompressionStream(packed[0] === 0x1f ? "gzip" : "deflate"))
    .getReader();
  const parts: Bytes[] = [];
  try {
    for (let size = 0; size <= MAX_UNPACKED_BYTES;) {
      const { value } = await reader.read();
      if (!value) return new Uint8Array(await new Blob(parts).arrayBuffer());
      parts.push(value);
      size += value.length;
    }
    await reader.cancel();
  } catch {
    // The caller shows the packed bytes.
  }
  return undefined;
}
