import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { ConnectError, Code as RpcCode } from "@connectrpc/connect";
import { Button, SimpleGrid, Text, Textarea, TextInput } from "@mantine/core";
import { Code } from "@v2/definition";
import { Send as SendIcon } from "lucide-react";
import { useState } from "react";
import { admin, messaging } from "../api";
import { Notice } from "../parts/states";
import { TopicInput } from "../parts/topic-input";
import { linkWith } from "../route";
import { t } from "../text";
import { Change, Confirm, Outcome, useCloseDialog } from "./change";
import { parseDuration } from "./fields";

const blank = {
  topic: "",
  body: "",
  key: "",
  tag: "",
  messageGroup: "",
  channel: "",
  delay: "",
  priority: "",
  properties: "",
};
type Draft = typeof blank;

const propertyLines = (draft: Draft) => draft.properties.split("\n").filter((line) => line.trim());
const newId = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0"))
    .join("")
    .toUpperCase();

/** If the server cannot tell, the send will say what is wrong. */
const isMissing = (name: string) =>
  admin.describeTopic({ name }).then(
    () => false,
    (error) => ConnectError.from(error).code === RpcCode.NotFound,
  );

async function send(draft: Draft, messageId: string) {
  const delay = parseDuration(draft.delay);
  const message = {
    topic: { name: draft.topic },
    body: new TextEncoder().encode(draft.body),
    userProperties: Object.fromEntries(propertyLines(draft).map((line) => line.split(/=(.*)/, 2))),
    systemProperties: {
      messageId,
      keys: draft.key ? [draft.key] : [],
      tag: draft.tag || undefined,
      messageGroup: draft.messageGroup || undefined,
      liteTopic: draft.channel || undefined,
      priority: draft.priority ? Number(draft.priority) : undefined,
      deliveryTimestamp: delay ? timestampFromMs(Date.now() + delay) : undefined,
    },
  };
  const { status, entries } = await messaging.sendMessage({ messages: [message] });
  if (status?.code !== Code.OK) throw new Error(status?.message);
  // The protocol has no status for a dropped message. It has no offset, and unlike a delayed one, no handle either.
  return entries.some(({ offset, recallHandle }) => offset < 0 && !recallHandle) ? "dropped" : "stored";
}

function commandOf(draft: Draft) {
  const flags = {
    key: draft.key,
    tag: draft.tag,
    "message-group": draft.messageGroup,
    channel: draft.channel,
    delay: draft.delay,
    priority: draft.priority,
  };
  const options = [...Object.entries(flags), ...propertyLines(draft).map((line) => ["property", line])].flatMap(
    ([flag, value]) => (value ? (value.startsWith("-") ? [`--${flag}=${value}`] : [`--${flag}`, value]) : []),
  );
  const needsFile = draft.body.length > 200 || draft.body === "-"; // which would mean standard input
  if (needsFile) options.push("--file", "BODY");
  const words = needsFile ? [draft.topic] : [draft.topic, draft.body];
  return words.some((word) => word.startsWith("-"))
    ? ["send", ...options, "--", ...words]
    : ["send", ...words, ...options];
}

function SendForm({ topic }: { topic: string }) {
  const close = useCloseDialog();
  const [draft, setDraft] = useState({ ...blank, topic });
  const [id] = useState(newId); // the same for a second try, so that a dedup window recognizes it
  const [result, setResult] = useState<"stored" | "dropped">();
  const [missingTopic, setMissingTopic] = useState<string>();
  const createsTopic = missingTopic === draft.topic;
  const bind = (name: keyof Draft) => ({
    label: t[name],
    value: draft[name],
    onChange: (event: { target: { value: string } }) => setDraft({ ...draft, [name]: event.target.value }),
  });
  const wrongDelay = draft.delay !== "" && parseDuration(draft.delay) === undefined;
  const wrongProperties = propertyLines(draft).some((line) => line.indexOf("=") < 1);

  async function run() {
    if (!createsTopic && (await isMissing(draft.topic))) return setMissingTopic(draft.topic);
    setResult(await send(draft, id).finally(() => setMissingTopic(undefined))); // a failed send may have created it
  }

  if (result === "dropped") {
    return (
      <Outcome>
        <Notice tone="warning" title={t.send.dropped}>
          {t.send.droppedHint(draft.topic)}
        </Notice>
      </Outcome>
    );
  }
  if (result) {
    return (
      <Outcome
        actions={
          <Button variant="default" component="a" href={linkWith({ message: id, at: draft.topic })} onClick={close}>
            {t.showMessage}
          </Button>
        }
      >
        <Notice tone="good" title={t.send.done}>
          <span className="mono">{id}</span>
        </Notice>
      </Outcome>
    );
  }
  return (
    <Confirm
      action={createsTopic ? t.send.createAndSend : t.send.action}
      command={commandOf(draft)}
      disabled={!draft.topic || !draft.body || wrongDelay || wrongProperties}
      run={run}
      staysOpen
    >
      <TopicInput value={draft.topic} onChange={(topic) => setDraft({ ...draft, topic })} />
      <Textarea {...bind("body")} data-autofocus rows={5} resize="vertical" classNames={{ input: "mono" }} />
      <SimpleGrid cols={{ base: 2, xs: 3 }} verticalSpacing="xs">
        <TextInput {...bind("key")} />
        <TextInput {...bind("tag")} />
        <TextInput {...bind("messageGroup")} />
        <TextInput {...bind("channel")} />
        <TextInput {...bind("delay")} error={wrongDelay && t.hints.duration} />
        <TextInput {...bind("priority")} type="number" min={0} />
      </SimpleGrid>
      <Textarea
        {...bind("properties")}
        placeholder={t.send.propertiesHint}
        error={wrongProperties && t.send.propertiesHint}
      />
      <Text c="dimmed">{t.send.effect}</Text>
      {createsTopic && (
        <Notice tone="warning" title={t.send.noTopic(draft.topic)}>
          {t.send.noTopicHint}
        </Notice>
      )}
    </Confirm>
  );
}

export const Send = ({ topic = "" }: { topic?: string }) => (
  <Change label={t.send.label} needs={{ sendsTo: topic }} leftSection={<SendIcon />}>
    <SendForm topic={topic} />
  </Change>
);
