import { Group, Pagination, Table, UnstyledButton } from "@mantine/core";
import { ArrowDown, ChevronsUpDown } from "lucide-react";
import { type ReactNode, useState } from "react";
import { t } from "../text";
import { Phrase } from "./layout";

export const PAGE_ROWS = 50;

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ReactNode;
  number?: boolean;
  /** It is left out if all its cells are empty. */
  isOptional?: boolean;
  /** The order that a click on the heading asks for. */
  order?: string;
}

interface Sorting {
  order: string;
  onChange: (order: string) => void;
}

interface Props<Row> {
  rows: Row[];
  columns: Column<Row>[];
  keyOf: (row: Row) => string;
  empty?: ReactNode;
  sorting?: Sorting;
}

function Heading<Row>({ column: { title, number, order }, sorting }: { column: Column<Row>; sorting?: Sorting }) {
  if (!order || !sorting) return <Table.Th data-number={number}>{title}</Table.Th>;
  const active = order === sorting.order;
  const direction = number ? "descending" : "ascending";
  return (
    <Table.Th data-number={number} aria-sort={active ? direction : "none"}>
      <UnstyledButton className="sort" onClick={() => sorting.onChange(order)}>
        {title}
        {active ? <ArrowDown /> : <ChevronsUpDown opacity={0.5} />}
      </UnstyledButton>
    </Table.Th>
  );
}

const contentOf = (cell: ReactNode) => (cell && typeof cell === "string" ? <Phrase text={cell} /> : cell);

export function DataTable<Row>({ rows, columns, keyOf, empty, sorting }: Props<Row>) {
  // While the pointer is over the rows, they keep their places, so that a refresh cannot redirect a click.
  const [places, setPlaces] = useState<Map<string, number>>();
  if (rows.length === 0) return empty;
  const shown = columns.filter(({ isOptional, cell }) => !isOptional || rows.some(cell));
  const placeOf = (row: Row) => places?.get(keyOf(row)) ?? Number.MAX_SAFE_INTEGER;
  return (
    <Table
      className="rows"
      highlightOnHover
      highlightOnHoverColor="var(--page)"
      borderColor="var(--border)"
      stickyHeader={rows.length > 15}
      stickyHeaderOffset={52}
    >
      <Table.Thead>
        <Table.Tr>
          {shown.map((column) => (
            <Heading key={column.title} column={column} sorting={sorting} />
          ))}
        </Table.Tr>
      </Table.Thead>
      <Table.Tbody
        onPointerEnter={() => setPlaces(new Map(rows.map((row, index) => [keyOf(row), index])))}
        onPointerLeave={() => setPlaces(undefined)}
      >
        {rows
          .toSorted((a, b) => placeOf(a) - placeOf(b))
          .map((row) => (
            <Table.Tr key={keyOf(row)}>
              {shown.map(({ title, number, cell }) => (
                <Table.Td key={title} data-label={title} data-number={number}>
                  {contentOf(cell(row))}
                </Table.Td>
              ))}
            </Table.Tr>
          ))}
      </Table.Tbody>
    </Table>
  );
}

/** Pages count from 1. */
export function Pager({ page, pages, onChange }: { page: number; pages: number; onChange: (page: number) => void }) {
  if (pages <= 1 && page === 1) return null;
  return (
    <Group justify="center">
      <Pagination
        size="sm"
        value={page}
        total={pages}
        onChange={onChange}
        getControlProps={(control) => ({ "aria-label": control === "next" ? t.nextPage : t.previousPage })}
      />
    </Group>
  );
}

/** For rows that are all there, but may be many. */
export function PagedTable<Row>(props: Props<Row>) {
  const [page, setPage] = useState(1);
  return (
    <>
      <DataTable {...props} rows={props.rows.slice((page - 1) * PAGE_ROWS, page * PAGE_ROWS)} />
      <Pager page={page} pages={Math.ceil(props.rows.length / PAGE_ROWS)} onChange={setPage} />
    </>
  );
}
