import { MessageStage, type StoredMessage } from "@admin";
import { Code, ConnectError } from "@connectrpc/connect";
import { Drawer, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { once } from "../api";
import { bytes } from "../format";
import { Facts, NameLink, Time } from "../parts/layout";
import { Loaded, Notice } from "../parts/states";
import { setParams, useRoute } from "../route";
import { useSession } from "../session";
import { t } from "../text";
import { Body } from "./body";
import { Life } from "./life";
import { bodyOf, isPacked, loadMessage, systemOf, topicOf, unpack } from "./message";

function Envelope({ stored }: { stored: StoredMessage }) {
  const system = systemOf(stored);
  const isQueued = stored.stage === MessageStage.IN_QUEUE;
  return (
    <Facts
      facts={[
        [
          t.messageId,
          <span key="id" className="mono">
            {system.messageId}
          </span>,
        ],
        [t.topic, <NameLink key="topic" page="topics" name={topicOf(stored)} />],
        [t.originalTopic, system.deadLetterQueue?.topic],
        [t.key, system.keys.join(", ")],
        [t.tag, system.tag],
        [t.messageGroup, system.messageGroup],
        [t.channel, system.liteTopic],
        [t.priority, system.priority],
        [t.stored, <Time key="stored" of={system.storeTimestamp} />],
        [t.due, stored.stage === MessageStage.HALF ? undefined : stored.due && <Time key="due" of={stored.due} />],
        [
          t.place,
          isQueued ? t.inQueue(stored.shard, system.queueId, system.queueOffset ?? 0n) : t.stages[stored.stage],
        ],
        [t.sentFrom, system.bornHost],
        [t.size, bytes(stored.bodyBytes)],
      ]}
    />
  );
}

async function loadWithBody(id: string, place?: string) {
  const stored = await loadMessage(id, place);
  return {
    stored,
    body: isPacked(stored) ? await unpack(bodyOf(stored)) : bodyOf(stored),
    properties: Object.entries(stored.message?.userProperties ?? {}).sort(),
  };
}

function Details({ id, place }: { id: string; place?: string }) {
  const query = useQuery({
    queryKey: ["message", id, place],
    queryFn: () => loadWithBody(id, place),
    gcTime: 0,
    ...once,
  });
  const { mayAdminister } = useSession();
  if (!mayAdminister && !place && query.error && ConnectError.from(query.error).code === Code.NotFound)
    return (
      <Notice tone="note" title={t.notInOwnTopics}>
        {t.onlyOwnTopics}
      </Notice>
    );
  return (
    <Loaded query={query}>
      {({ stored, body, properties }) => (
        <>
          <Envelope stored={stored} />
          {!body && <Notice tone="note" title={t.cannotUnpack} />}
          <Body bytes={body ?? bodyOf(stored)} name={id} />
          {properties.length > 0 && (
            <>
              <Title order={3}>{t.properties}</Title>
              <Facts facts={properties} />
            </>
          )}
          <Title order={3}>{t.life}</Title>
          <Life stored={stored} />
        </>
      )}
    </Loaded>
  );
}

/** Opens over any page whose URL names a message. */
export function MessageDrawer() {
  const { message, topic, at = topic } = useRoute().params;
  return (
    <Drawer
      opened={message !== undefined}
      onClose={() => setParams({ message: "", at: "" })}
      position="right"
      size={660}
      title={t.message}
      overlayProps={{ backgroundOpacity: 0.3 }}
    >
      {message && <Details key={`${message} ${at}`} id={message} place={at} />}
    </Drawer>
  );
}
