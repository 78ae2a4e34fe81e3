import { Delivery_State } from "@admin";
import type { Client, Client_Membership } from "@insight";
import { Group, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData } from "@tanstack/react-query";
import { ListFilter } from "lucide-react";
import type { ReactNode } from "react";
import { admin, useInsight } from "../api";
import { Change, Confirm } from "../changes/change";
import { DeliverNow } from "../changes/deliveries";
import { Card, ClientId, Figure, NameLink, Page, Phrase } from "../parts/layout";
import { Empty, Loaded, Missing, Notice } from "../parts/states";
import { type Column, PagedTable } from "../parts/table";
import { setParams, useRoute } from "../route";
import { t } from "../text";

const MOST_CLIENTS = 1000;

/** A client has one row for each of its groups, and one if it sends. */
interface Row {
  client: Client;
  membership?: Client_Membership;
  incomplete?: boolean;
}

const rowsOf = (client: Client, group: string): Row[] => [
  ...(!group && (client.produces || client.memberships.length === 0) ? [{ client }] : []),
  ...client.memberships.filter((one) => !group || one.group === group).map((membership) => ({ client, membership })),
];

const listOf = (words: string[]) => words.join(", ") || "–";

function roleOf({ client, membership }: Row) {
  const kinds: Partial<Record<string, string>> = t.connected.kinds;
  if (membership) return kinds[membership.kind] ?? t.connected.consumer;
  return client.produces ? t.producer : "–";
}

/** Each with its filter, and with the number of queues that a classic member has to itself. */
function topicsOf({ client, membership }: Row) {
  if (!membership) return client.sendsTo;
  return membership.topics.map(({ name, filter }) => {
    const topic = filter && filter !== "*" ? `${name} (${filter})` : name;
    const queues = membership.queues.filter((queue) => queue.topic === name).length;
    return queues > 0 ? t.connected.withQueues(topic, queues) : topic;
  });
}

function ClientActions({ client: { id, classic }, membership }: Row) {
  const givesBack = membership && membership.holds > 0 && membership.queues.length === 0;
  return (
    <Group gap="xs">
      {givesBack && <DeliverNow size="compact-xs" group={membership.group} state={Delivery_State.HELD} clientId={id} />}
      <Change label={t.connected.disconnect} subject={id} size="compact-xs">
        <Confirm
          action={t.connected.disconnectIt}
          command={["client", "disconnect", "--", id]}
          run={() => admin.disconnectClient({ clientId: id })}
        >
          <Notice tone="note" title={t.connected.comesBack}>
            {classic ? t.connected.classicEffect : t.connected.effect}
          </Notice>
        </Confirm>
      </Change>
    </Group>
  );
}

const groupColumn: Column<Row> = {
  title: t.group,
  cell: ({ client, membership }) =>
    membership ? (
      <NameLink page="groups" name={membership.group} />
    ) : (
      listOf(client.producerGroups.map((name) => `${t.producerGroup}: ${name}`))
    ),
};

/** Two facts in one cell, so that the table fits without breaking words. */
const Pair = ({ first, second }: { first: ReactNode; second: string[] }) => (
  <div>
    {first}
    <Text size="xs" c="dimmed">
      <Phrase text={second.filter(Boolean).join(", ")} />
    </Text>
  </div>
);

const libraryOf = ({ language, version, classic }: Client) => [
  `${language} ${version}`.trim(),
  classic ? t.connected.classic : "",
];

const columns: Column<Row>[] = [
  {
    title: t.clientId,
    cell: ({ client }) => <Pair first={<ClientId id={client.id} />} second={client.addresses} />,
  },
  { title: t.user, cell: ({ client }) => listOf(client.users) },
  { title: t.role, cell: (row) => <Pair first={<Phrase text={roleOf(row)} />} second={libraryOf(row.client)} /> },
  groupColumn,
  { title: t.pages.topics, cell: (row) => listOf(topicsOf(row)) },
  {
    title: t.connected.holds,
    number: true,
    cell: ({ membership, incomplete }) =>
      membership ? <Figure value={membership.holds} incomplete={incomplete} /> : "–",
  },
  { title: t.actions, cell: (row) => <ClientActions {...row} /> },
];

/** Of one group, whose page names the missing shards itself, or of all. */
export function ClientTable({ group = "", filter, empty }: { group?: string; filter?: string; empty: ReactNode }) {
  const query = useInsight("listClients", { group, filter, max: MOST_CLIENTS }, { placeholderData: keepPreviousData });
  return (
    <Loaded query={query}>
      {({ clients, more, missing }) => (
        <>
          {!group && <Missing shards={missing} />}
          <PagedTable
            key={filter}
            rows={clients
              .flatMap((client) => rowsOf(client, group))
              .map((row) => ({ ...row, incomplete: missing.length > 0 }))}
            columns={columns.filter((column) => !group || column !== groupColumn)}
            keyOf={({ client, membership }) => `${client.id}/${membership?.group}`}
            empty={missing.length > 0 ? <Empty title={t.unknown} /> : empty}
          />
          {clients.length > 0 && (
            <Text size="xs" c="dimmed">
              {t.connected.holdsHint}
            </Text>
          )}
          {more && <Text c="dimmed">{t.connected.more(MOST_CLIENTS)}</Text>}
        </>
      )}
    </Loaded>
  );
}

export function Clients() {
  const { filter = "" } = useRoute().params;
  const [settled] = useDebouncedValue(filter, 200);
  return (
    <Page title={t.pages.clients}>
      <Card>
        <TextInput
          maw={360}
          aria-label={t.connected.filter}
          placeholder={t.connected.filter}
          leftSection={<ListFilter />}
          value={filter}
          onChange={(event) => setParams({ filter: event.target.value })}
        />
        <ClientTable filter={settled} empty={<Empty title={filter ? t.nothingFound : t.connected.none} />} />
        <Text size="xs" c="dimmed">
          {t.connected.hint}
        </Text>
      </Card>
    </Page>
  );
}
