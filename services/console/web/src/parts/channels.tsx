import { type Delivery, Delivery_State } from "@admin";
import { type Channel, type Reading, ListChannelsRequest_Which as Which } from "@insight";
import { Button, Group, NativeSelect, Stack, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { ListFilter } from "lucide-react";
import { useState } from "react";
import { useInsight } from "../api";
import { MessageLink, Skip } from "../changes/deliveries";
import { count } from "../format";
import { setParams, useRoute } from "../route";
import { t } from "../text";
import { stateOf } from "./deliveries";
import { Card, ClientId, Name } from "./layout";
import { Empty, Loaded, Missing } from "./states";
import { type Column, DataTable } from "./table";

const SHOWN = 20;
const kinds: Partial<Record<string, Which>> = { subscribed: Which.SUBSCRIBED, behind: Which.BEHIND };

interface Selection {
  topic: string;
  group: string;
  search: string;
  which?: Which;
}

function subscribersOf({ subscribers }: Channel) {
  if (subscribers.length === 0) return "–";
  return (
    <Stack gap={0}>
      {[...new Set(subscribers)].map((id) => (id ? <ClientId key={id} id={id} /> : t.channels.notBackYet))}
    </Stack>
  );
}

function nextOf({ next }: Channel) {
  if (!next) return "–";
  const attempt = next.attempt ? [`${t.deliveries.attempt} ${next.attempt}`] : [];
  return [t.channels.offset(next.offset), stateOf(next), ...attempt].join(" · ");
}

function actionsFor(group: string, next?: Delivery) {
  if (!next || next.state === Delivery_State.UNSPECIFIED) return null;
  return (
    <Group gap="xs">
      <MessageLink size="compact-xs" variant="default" place={next} />
      <Skip size="compact-xs" group={group} isBroadcast={false} place={next} clientId={next.clientId} />
    </Group>
  );
}

function columnsFor(group: string, mostCounted: bigint): Column<Channel>[] {
  const figure = (value: bigint) => `${count(value)}${value === mostCounted ? "+" : ""}`;
  const stored: Column<Channel>[] = [
    { title: t.channel, cell: ({ name }) => <Name name={name} /> },
    { title: t.queue, number: true, cell: ({ queue }) => count(queue) },
    { title: t.storedMessages, number: true, cell: ({ messages }) => figure(messages) },
  ];
  if (!group) return stored;
  return [
    ...stored,
    { title: t.lag, number: true, cell: ({ lag }) => figure(lag) },
    { title: t.channels.subscribers, cell: subscribersOf },
    { title: t.channels.next, cell: nextOf },
    { title: t.actions, cell: ({ next }) => actionsFor(group, next), isOptional: true },
  ];
}

function ChannelPages(selection: Selection) {
  // The server pages only forward, so these are the starts of the pages that have led here.
  const [pages, setPages] = useState<string[]>([]);
  const query = useInsight("listChannels", { ...selection, max: SHOWN, page: pages.at(-1) });
  return (
    <Loaded query={query}>
      {({ channels, nextPage, mostCounted, missing }) => (
        <>
          <Missing shards={missing} isExplained />
          <DataTable
            rows={channels}
            columns={columnsFor(selection.group, mostCounted)}
            keyOf={({ name }) => name}
            empty={missing.length === 0 && <Empty title={nextPage ? t.nothingSoFar : t.nothingFound} />}
          />
          {(pages.length > 0 || nextPage) && (
            <Group justify="center">
              <Button variant="default" disabled={pages.length === 0} onClick={() => setPages(pages.slice(0, -1))}>
                {t.previousPage}
              </Button>
              <Button variant="default" disabled={!nextPage} onClick={() => setPages([...pages, nextPage])}>
                {t.nextPage}
              </Button>
            </Group>
          )}
        </>
      )}
    </Loaded>
  );
}

/** The channels of a lite topic, and where one of its groups stands in each. */
export function Channels({ topic, readings }: { topic: string; readings: Reading[] }) {
  const { filter = "", group = "", which = "stored" } = useRoute().params;
  const [search] = useDebouncedValue(filter.trim(), 150);
  const selects = readings.some((reading) => reading.group === group && reading.selectsChannels);
  const selection = { topic, group, search, which: selects ? kinds[which] : undefined };
  return (
    <Card title={t.channels.title}>
      <Group>
        <TextInput
          flex="0 1 280px"
          aria-label={t.filterByName}
          placeholder={t.filterByName}
          leftSection={<ListFilter />}
          value={filter}
          onChange={(event) => setParams({ filter: event.target.value })}
        />
        <NativeSelect
          aria-label={t.group}
          value={group}
          data={[{ value: "", label: t.channels.chooseGroup }, ...readings.map((reading) => reading.group).sort()]}
          onChange={(event) => setParams({ group: event.target.value })}
        />
        {selects && (
          <NativeSelect
            aria-label={t.channels.which}
            value={which}
            data={Object.entries(t.channels.kinds).map(([value, label]) => ({ value, label }))}
            onChange={(event) => setParams({ which: event.target.value })}
          />
        )}
      </Group>
      <ChannelPages key={JSON.stringify(selection)} {...selection} />
    </Card>
  );
}
