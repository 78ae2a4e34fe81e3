import { ActionIcon, Box, Group, SegmentedControl, Stack } from "@mantine/core";
import { format } from "jsonc-parser";
import { Download } from "lucide-react";
import { useMemo, useState } from "react";
import { CopyIcon } from "../parts/layout";
import { Pager } from "../parts/table";
import { t } from "../text";
import { download } from "./export";
import { asText, type Bytes } from "./message";

const PAGE_CHARACTERS = 64 << 10;
const PAGE_HEX_BYTES = 4 << 10;
const MAX_INDENTED_CHARACTERS = 1 << 20;
const MAX_DEPTH = 40;

/** Indenting takes time and memory in proportion to the depth. */
const isShallow = (value: unknown, depth = 0): boolean =>
  typeof value !== "object" ||
  value === null ||
  (depth < MAX_DEPTH && Object.values(value).every((inner) => isShallow(inner, depth + 1)));

function isJson(text: string) {
  try {
    return text.length <= MAX_INDENTED_CHARACTERS && /^\s*[[{]/.test(text) && isShallow(JSON.parse(text));
  } catch {
    return false;
  }
}

/** Changes only white space. Parsing and printing would round 64-bit numbers. */
function indented(json: string) {
  let result = "";
  let at = 0;
  for (const { offset, length, content } of format(json, undefined, { tabSize: 2, insertSpaces: true })) {
    result += json.slice(at, offset) + content;
    at = offset + length;
  }
  return result + json.slice(at);
}

function hexDump(bytes: Bytes, from: number) {
  const lines = [];
  for (let at = from; at < Math.min(bytes.length, from + PAGE_HEX_BYTES); at += 16) {
    const row = [...bytes.subarray(at, at + 16)];
    const hex = row.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const letters = row.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${hex.padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}

/** The most fitting one first. */
function viewsOf(bytes: Bytes) {
  const text = asText(bytes);
  if (text === undefined) return ["Hex", "UTF-8", "GBK"];
  return isJson(text) ? ["JSON", "UTF-8", "Hex"] : ["UTF-8", "GBK", "Hex"];
}

function decode(bytes: Bytes, view?: string) {
  if (view === "Hex") return undefined;
  return view === "JSON" ? indented(new TextDecoder().decode(bytes)) : new TextDecoder(view).decode(bytes);
}

function textPage(text: string, page: number) {
  const border = (at: number) => ((text.codePointAt(at - 1) ?? 0) > 0xffff ? at + 1 : at); // never inside a character
  return text.slice(border((page - 1) * PAGE_CHARACTERS), border(page * PAGE_CHARACTERS));
}

export function Body({ bytes, name }: { bytes: Bytes; name: string }) {
  const views = useMemo(() => viewsOf(bytes), [bytes]);
  const [{ view, page }, show] = useState({ view: views[0], page: 1 });
  const text = useMemo(() => decode(bytes, view), [bytes, view]);
  const pages = Math.ceil(text === undefined ? bytes.length / PAGE_HEX_BYTES : text.length / PAGE_CHARACTERS);
  return (
    <Stack gap="xs">
      <Group gap="xs">
        <SegmentedControl
          size="xs"
          mr="auto"
          aria-label={t.showAs}
          data={views}
          value={view}
          onChange={(view) => show({ view, page: 1 })}
        />
        {text !== undefined && <CopyIcon text={text} />}
        <ActionIcon
          variant="default"
          aria-label={t.download}
          title={t.download}
          onClick={() => download(`${name}.bin`, [bytes])}
        >
          <Download />
        </ActionIcon>
      </Group>
      <Box
        component="pre"
        className="block mono"
        role="region"
        aria-label={t.body}
        tabIndex={0}
        style={text === undefined ? { whiteSpace: "pre" } : undefined}
      >
        {text === undefined ? hexDump(bytes, (page - 1) * PAGE_HEX_BYTES) : textPage(text, page)}
      </Box>
      <Pager page={page} pages={pages} onChange={(page) => show({ view, page })} />
    </Stack>
  );
}
