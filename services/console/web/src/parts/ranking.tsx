// Lists of topics and groups. The server filters, sorts and pages them, as the URL says.
import { type MissingShard, RankRequest_Order as Order } from "@insight";
import { Group, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { ListFilter } from "lucide-react";
import type { ReactNode } from "react";
import { setParams, useRoute } from "../route";
import { t } from "../text";
import { Card } from "./layout";
import { Empty, Missing } from "./states";
import { type Column, DataTable, PAGE_ROWS, Pager } from "./table";

const orders: Partial<Record<string, Order>> = {
  name: Order.NAME,
  rate: Order.RATE,
  lag: Order.LAG,
  messages: Order.MESSAGES,
  age: Order.AGE,
  dead: Order.DEAD_LETTERS,
};

export function useRanking(defaultOrder: string) {
  const { filter = "", order = defaultOrder, page: pageText = "" } = useRoute().params;
  const page = Math.max(1, Number.parseInt(pageText, 10) || 1);
  const [settledFilter] = useDebouncedValue(filter.trim(), 150);
  return {
    filter,
    order,
    page,
    request: { filter: settledFilter, order: orders[order], max: PAGE_ROWS, skip: (page - 1) * PAGE_ROWS },
  };
}

interface Props<Row> {
  ranking: ReturnType<typeof useRanking>;
  answer: { total: number; missing: MissingShard[] };
  rows: Row[];
  columns: Column<Row>[];
  empty: ReactNode;
}

export function RankedTable<Row extends { name: string }>({
  ranking: { filter, order, page },
  answer,
  rows,
  columns,
  empty,
}: Props<Row>) {
  const isPartial = answer.missing.length > 0;
  const nothing = filter ? <Empty title={t.nothingFound}>{t.filterHint}</Empty> : empty;
  return (
    <>
      <Missing shards={answer.missing} />
      <Card>
        <Group justify="space-between" wrap="nowrap">
          <TextInput
            flex="0 1 280px"
            aria-label={t.filterByName}
            placeholder={t.filterByName}
            leftSection={<ListFilter />}
            value={filter}
            onChange={(event) => setParams({ filter: event.target.value, page: "" })}
          />
          <Text c="dimmed" flex="none">
            {!isPartial && t.inAll(answer.total)}
          </Text>
        </Group>
        <DataTable
          rows={rows}
          columns={columns}
          keyOf={(row) => row.name}
          sorting={{ order, onChange: (order) => setParams({ order, page: "" }) }}
          empty={isPartial ? <Empty title={t.unknown} /> : nothing}
        />
        <Pager
          page={page}
          pages={Math.ceil(answer.total / PAGE_ROWS)}
          onChange={(page) => setParams({ page: String(page) })}
        />
      </Card>
    </>
  );
}
