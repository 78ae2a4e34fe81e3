import { DeadLetterState, type StoredMessage, StoredMessageSchema } from "@admin";
import { toJsonString } from "@bufbuild/protobuf";
import { base64Encode } from "@bufbuild/protobuf/wire";
import { timestampDate } from "@bufbuild/protobuf/wkt";
import { Button, Menu } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { Download } from "lucide-react";
import { Failure } from "../parts/states";
import { t } from "../text";
import { csvLine } from "./csv";
import { asText, bodyOf, isPacked, loadMessage, originOf, placeOf, systemOf, topicOf, unpack } from "./message";

export function download(name: string, parts: BlobPart[]) {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

const letterStates = {
  [DeadLetterState.UNSPECIFIED]: "",
  [DeadLetterState.WAITING]: "waiting",
  [DeadLetterState.HANDLED]: "handled",
};

/** The cells `encoding` and `body`, for the body as its consumer gets it. */
async function bodyCells(stored: StoredMessage) {
  const bytes = isPacked(stored) ? await unpack(bodyOf(stored)) : bodyOf(stored);
  if (!bytes) return ["compressed+base64", base64Encode(bodyOf(stored))];
  const text = asText(bytes);
  return text === undefined ? ["base64", base64Encode(bytes)] : ["text", text];
}

async function csvRow(stored: StoredMessage) {
  const { messageId, storeTimestamp, tag = "", keys, messageGroup = "", liteTopic = "" } = systemOf(stored);
  return csvLine([
    messageId,
    topicOf(stored),
    storeTimestamp ? timestampDate(storeTimestamp).toISOString() : "",
    tag,
    keys.join(" "),
    JSON.stringify(stored.message?.userProperties),
    ...(await bodyCells(stored)),
    messageGroup,
    originOf(stored),
    letterStates[stored.deadLetterState] ?? "",
    liteTopic,
  ]);
}

const formats = {
  // Without the byte order mark, Excel does not read UTF-8.
  csv: {
    head: "\ufeffid,topic,stored,tag,keys,properties,encoding,body,message_group,original_topic,state,channel\r\n",
    line: csvRow,
  },
  jsonl: { head: "", line: (stored: StoredMessage) => `${toJsonString(StoredMessageSchema, stored)}\n` },
};

async function exportAs(format: keyof typeof formats, messages: StoredMessage[]) {
  const parts: BlobPart[] = [formats[format].head];
  for (const listed of messages) {
    const whole =
      bodyOf(listed).length < listed.bodyBytes
        ? await loadMessage(systemOf(listed).messageId, placeOf(listed))
        : listed;
    parts.push(new Blob([await formats[format].line(whole)]));
  }
  download(`messages.${format}`, parts);
}

interface ExportProps {
  messages: StoredMessage[];
  /** Finds all messages, of which `messages` are only the first. */
  loadAll?: () => Promise<StoredMessage[]>;
}

export function Export({ messages, loadAll }: ExportProps) {
  const { mutate, isPending, error } = useMutation({
    mutationFn: async (format: keyof typeof formats) => exportAs(format, loadAll ? await loadAll() : messages),
  });
  if (messages.length === 0) return null;
  return (
    <>
      <Menu position="bottom-end" shadow="md" withInitialFocusPlaceholder={false}>
        <Menu.Target>
          <Button variant="default" size="xs" leftSection={<Download />} loading={isPending}>
            {loadAll ? t.exportAll : t.export(messages.length)}
          </Button>
        </Menu.Target>
        <Menu.Dropdown>
          <Menu.Item onClick={() => mutate("csv")}>CSV</Menu.Item>
          <Menu.Item onClick={() => mutate("jsonl")}>JSON Lines</Menu.Item>
        </Menu.Dropdown>
      </Menu>
      {error && <Failure error={error} />}
    </>
  );
}
