import { type Delivery, Delivery_State } from "@admin";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Backlog } from "@insight";
import { Group, Text } from "@mantine/core";
import { useInsight } from "../api";
import { DeliverNow, keyOfPlace, Skip } from "../changes/deliveries";
import { age, count, span } from "../format";
import { t } from "../text";
import { Card, ClientId, Time } from "./layout";
import { type Column, DataTable } from "./table";

const SHOWN = 10;

export function stateOf({ state, since, due }: Delivery) {
  if (state === Delivery_State.UNSPECIFIED) return t.deliveries.notBegun;
  if (state === Delivery_State.FETCHED) return t.deliveries.fetched;
  if (state === Delivery_State.HELD) return t.deliveries.heldFor(age(since).replaceAll(" ", "\u00a0"));
  return t.deliveries.dueIn(span(((due ? timestampMs(due) : 0) - Date.now()) / 1000));
}

/** The messages that a group has begun and not finished, with what can be done about them. */
export function Deliveries({
  group,
  isBroadcast,
  backlog,
}: {
  group: string;
  isBroadcast: boolean;
  backlog?: Backlog;
}) {
  const { data } = useInsight("listDeliveries", { group, max: SHOWN });
  if (!data?.total) return null;
  const columns: Column<Delivery>[] = [
    { title: t.topic, cell: ({ topic }) => topic },
    { title: t.place, cell: ({ shard, queue, offset }) => t.inQueue(shard, queue, offset) },
    { title: t.stored, cell: ({ stored }) => <Time of={stored} /> },
    { title: t.state, cell: stateOf },
    { title: t.deliveries.attempt, number: true, cell: ({ attempt }) => (attempt ? count(attempt) : "–") },
    {
      title: t.clientId,
      cell: ({ clientId }) => (clientId ? <ClientId id={clientId} /> : "–"),
    },
    {
      title: t.actions,
      cell: (delivery) =>
        delivery.isNext && (
          <Skip
            size="compact-xs"
            group={group}
            isBroadcast={isBroadcast}
            place={delivery}
            clientId={delivery.clientId}
          />
        ),
    },
  ];
  const hasHeld = data.deliveries.some(({ state }) => state === Delivery_State.HELD);
  const hasWaiting =
    data.deliveries.some(({ state }) => state === Delivery_State.WAITING) ||
    (data.total > SHOWN && Boolean(backlog?.waitingRetry));
  return (
    <Card
      title={t.deliveries.title}
      actions={
        <Group gap="xs">
          {data.missing.length === 0 && <Text c="dimmed">{t.inAll(data.total)}</Text>}
          {hasHeld && <DeliverNow size="xs" group={group} state={Delivery_State.HELD} />}
          {hasWaiting && <DeliverNow size="xs" group={group} state={Delivery_State.WAITING} />}
        </Group>
      }
    >
      <DataTable
        rows={data.deliveries}
        columns={columns}
        keyOf={(delivery) => `${keyOfPlace(delivery)}/${delivery.clientId}`}
      />
      {hasHeld && (
        <Text size="xs" c="dimmed">
          {t.deliveries.heldHint}
        </Text>
      )}
    </Card>
  );
}
