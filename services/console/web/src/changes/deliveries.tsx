// Remedies for single messages. Each names the deliveries of its preview, so it touches none that has come since.
import { SettleDeliveriesRequest_Action as Action, type Delivery, Delivery_State } from "@admin";
import { type Timestamp, timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import { Code, ConnectError } from "@connectrpc/connect";
import { Button, type ButtonProps, Checkbox, Radio, Stack } from "@mantine/core";
import { useState } from "react";
import { admin, insight, once, useInsight } from "../api";
import { EXCERPT_BYTES, excerptOf, linkToMessage, placeOf, systemOf } from "../messages/message";
import { Facts } from "../parts/layout";
import { Loaded, Missing, Notice } from "../parts/states";
import { t } from "../text";
import { Change, Confirm, Outcome } from "./change";

const MOST_DELIVERIES = 10_000;
const ANY_NUMBER = 2n ** 63n - 1n;
const fresh = { ...once, gcTime: 0 };

export interface Place {
  topic: string;
  shard: string;
  queue: number;
  offset: bigint;
  stored?: Timestamp;
}

export const keyOfPlace = ({ topic, shard, queue, offset }: Place) => [topic, shard, queue, offset].join("/");

/** Figures name only a message's place, so that reading it takes the usual right. */
function useMessageAt(place: Place) {
  const { topic, stored } = place;
  const to = stored && timestampFromMs(timestampMs(stored) + 1);
  const find = { topic, from: stored, to, maxMessages: 1000, bodyBytes: EXCERPT_BYTES };
  const { data } = useInsight("searchMessages", { find }, { ...once, enabled: stored !== undefined });
  return data?.found?.messages.find((message) => placeOf(message) === keyOfPlace(place));
}

export function MessageLink({ place, ...looks }: { place: Place } & ButtonProps) {
  const message = useMessageAt(place);
  return (
    message && (
      <Button component="a" href={linkToMessage(message)} {...looks}>
        {t.showMessage}
      </Button>
    )
  );
}

interface Selection {
  group: string;
  state: Delivery_State;
  topic?: string;
  /** An empty one stands for the clients that are gone. */
  clientId?: string;
}

function commandOf({ group, state, topic, clientId }: Selection) {
  if (clientId === "") return undefined;
  const which = state === Delivery_State.WAITING ? "--waiting" : "--held";
  return [
    "group",
    "deliver-now",
    group,
    which,
    ...(topic ? ["--topic", topic] : []),
    ...(clientId ? [`--client=${clientId}`] : []),
  ];
}

function DeliverNowForm(selection: Selection) {
  const { group, state, clientId } = selection;
  const [settled, setSettled] = useState<{ count: number; of: number }>();
  const preview = useInsight("listDeliveries", { ...selection, max: MOST_DELIVERIES }, { ...fresh, enabled: !settled });
  const listed = preview.data?.deliveries ?? [];
  const deliveries = listed.filter((delivery) => clientId === undefined || delivery.clientId === clientId);
  async function run() {
    const answer = await admin.settleDeliveries({ group, action: Action.DELIVER_NOW, deliveries });
    setSettled({ count: answer.settled, of: deliveries.length });
  }

  if (settled) {
    return (
      <Outcome>
        <Notice tone="good" title={t.deliveries.delivered(settled.count)}>
          {t.deliveries.unlessExpired} {settled.count < settled.of && t.deliveries.changed(settled.of - settled.count)}
        </Notice>
      </Outcome>
    );
  }
  return (
    <Confirm
      action={t.deliveries.deliver(deliveries.length)}
      command={commandOf(selection)}
      disabled={deliveries.length === 0}
      run={run}
      staysOpen
    >
      <Loaded query={preview}>
        {({ missing, total }) => (
          <>
            <Missing shards={missing} />
            <Notice tone="note" title={t.deliveries.onlyThese}>
              {state === Delivery_State.WAITING ? t.deliveries.waitingEffect : t.deliveries.heldEffect}{" "}
              {t.deliveries.unlessExpired} {total > listed.length && t.retry.onlyOldest(listed.length)}
            </Notice>
          </>
        )}
      </Loaded>
    </Confirm>
  );
}

export function DeliverNow({ size, ...selection }: Selection & Pick<ButtonProps, "size">) {
  const label = selection.state === Delivery_State.WAITING ? t.deliveries.retryNow : t.deliveries.giveBack;
  return (
    <Change
      label={label}
      subject={selection.clientId || selection.group}
      needs={{ group: selection.group }}
      size={size}
    >
      <DeliverNowForm {...selection} />
    </Change>
  );
}

interface SkipProps {
  group: string;
  isBroadcast: boolean;
  place: Place;
  clientId: string;
}

const requestFor = ({ group, isBroadcast, place, clientId }: SkipProps) => ({
  group,
  topic: place.topic,
  clientId: isBroadcast ? clientId : "",
  max: MOST_DELIVERIES,
});

function SkipChoice({ group, isBroadcast, listed }: { group: string; isBroadcast: boolean; listed: Delivery }) {
  const [delivery, setDelivery] = useState(listed);
  const [keeps, setKeeps] = useState(true);
  // A classic member keeps fetching while it is stuck, so under traffic no number would hold.
  const isFetched = listed.state === Delivery_State.FETCHED;
  const [takesLater, setTakesLater] = useState(isFetched);
  const [settled, setSettled] = useState<number>();
  const message = useMessageAt(delivery);
  const { topic, shard, queue, offset, clientId, heldBehind } = delivery;
  async function run() {
    const action = keeps ? Action.DEAD_LETTER : Action.SKIP;
    const deliveries = [takesLater ? { ...delivery, heldBehind: ANY_NUMBER } : delivery];
    try {
      setSettled((await admin.settleDeliveries({ group, action, deliveries })).settled);
    } catch (error) {
      if (ConnectError.from(error).code !== Code.FailedPrecondition) throw error;
      const { deliveries } = await insight.listDeliveries(
        requestFor({ group, isBroadcast, place: delivery, clientId }),
      );
      const now = deliveries.find((one) => keyOfPlace(one) === keyOfPlace(delivery));
      if (!now || now.heldBehind <= heldBehind) throw error;
      setDelivery({ ...delivery, heldBehind: now.heldBehind });
      throw new Error(t.deliveries.moreBehind);
    }
  }

  if (settled !== undefined) {
    const done = keeps ? t.deliveries.isDead : t.deliveries.isSkipped;
    return (
      <Outcome>
        <Notice tone={settled ? "good" : "note"} title={settled ? done : t.deliveries.hasEnded} />
      </Outcome>
    );
  }
  const place = ["--topic", topic, "--shard", shard, "--queue", String(queue), "--offset", String(offset)];
  return (
    <Confirm
      action={keeps ? t.deliveries.makeDead : t.deliveries.skipOne}
      command={[
        "group",
        "skip",
        group,
        ...place,
        ...(isBroadcast ? [`--client=${clientId}`] : []),
        ...(keeps ? ["--dead-letter"] : []),
      ]}
      danger={!keeps}
      run={run}
      staysOpen
    >
      <Facts
        facts={[
          [t.topic, topic],
          [t.channel, message && systemOf(message).liteTopic],
          [t.place, t.inQueue(shard, queue, offset)],
          [t.clientId, clientId],
          [t.messageId, message && systemOf(message).messageId],
          [t.key, message && systemOf(message).keys.join(", ")],
          [t.body, message && excerptOf(message)],
        ]}
      />
      <Radio.Group
        label={t.deliveries.whatBecomes}
        value={String(keeps)}
        onChange={(value) => setKeeps(value === "true")}
      >
        <Stack gap="xs" mt="xs">
          <Radio value="true" label={t.deliveries.keep} />
          <Radio value="false" label={t.deliveries.drop} />
        </Stack>
      </Radio.Group>
      <Notice
        tone={heldBehind ? "warning" : "note"}
        title={heldBehind ? t.deliveries.behind(heldBehind) : takesLater ? t.deliveries.noneYet : t.deliveries.onlyThis}
      >
        {heldBehind > 0 && isFetched && `${t.deliveries.evenFinished} `}
        {heldBehind > 0 && `${t.deliveries.behindHint} ${t.deliveries.unlessExpired}`}{" "}
        {isFetched && t.deliveries.orderedHint}
      </Notice>
      {(isFetched || heldBehind > 0) && (
        <Checkbox
          label={t.deliveries.takeLater}
          checked={takesLater}
          onChange={(event) => setTakesLater(event.target.checked)}
        />
      )}
    </Confirm>
  );
}

function SkipForm(props: SkipProps) {
  const { group, isBroadcast, place } = props;
  // The list must not change under the open dialog, also not after its own action.
  const [delivery, setDelivery] = useState<Delivery>();
  const preview = useInsight("listDeliveries", requestFor(props), { ...fresh, enabled: !delivery });
  const found = preview.data?.deliveries.find((one) => keyOfPlace(one) === keyOfPlace(place) && one.isNext);
  if (found && !delivery) setDelivery({ ...found, stored: found.stored ?? place.stored });
  if (delivery) return <SkipChoice group={group} isBroadcast={isBroadcast} listed={delivery} />;
  return (
    <Loaded query={preview}>
      {({ missing }) => (
        <Outcome>
          {missing.length > 0 ? <Missing shards={missing} /> : <Notice tone="note" title={t.deliveries.hasEnded} />}
        </Outcome>
      )}
    </Loaded>
  );
}

export function Skip({ size, ...props }: SkipProps & Pick<ButtonProps, "size">) {
  return (
    <Change label={t.deliveries.skip} subject={props.group} needs={{ group: props.group }} size={size}>
      <SkipForm {...props} />
    </Change>
  );
}
