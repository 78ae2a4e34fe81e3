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
import { Card, Figure, NameLink, Page } from "../parts/layout";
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

const Words = ({ of }: { of: string[] }) => <bdi className="wrap">{of.join(", ") || "–"}</bdi>;

function roleOf({ client, membership }: Row) {
  const kinds: Partial<Record<string, string>> = t.connected.kinds;
  if (membership) return kinds[membership.kind] ?? t.connected.consumer;
  return client.produces ? t.producer : "–";
}

const topicsOf = ({ client, membership }: Row) =>
  membership?.topics.map(({ name, filter }) => (filter && filter !== "*" ? `${name} (${filter})` : name)) ??
  client.sendsTo;

function Queues({ client, membership }: Row) {
  if (!membership) return "–";
  if (!client.classic) return t.connected.anyQueue;
  return (
    <Words
      of={membership.queues
        .map(({ topic, shard, queue }) => `${topic}/${shard}/${queue}`)
        .filter((name) => !name.startsWith("%RETRY%"))}
    />
  );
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
      <Words of={client.producerGroups.map((name) => `${t.producerGroup}: ${name}`)} />
    ),
};

const columns: Column<Row>[] = [
  { title: t.clientId, cell: ({ client }) => <bdi className="mono wrap">{client.id}</bdi> },
  { title: t.address, cell: ({ client }) => client.addresses.join(", ") || "–" },
  { title: t.user, cell: ({ client }) => <Words of={client.users} /> },
  {
    title: t.connected.library,
    cell: ({ client: { language, version, classic } }) => (
      <Words of={[`${language} ${version}`.trim(), classic ? t.connected.classic : ""].filter(Boolean)} />
    ),
  },
  { title: t.role, cell: roleOf },
  groupColumn,
  { title: t.pages.topics, cell: (row) => <Words of={topicsOf(row)} /> },
  { title: t.queues, cell: (row) => <Queues {...row} /> },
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
