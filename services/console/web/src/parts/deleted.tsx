// The topics or groups that were deleted and can still be brought back.
import type { Deleted } from "@admin";
import { Checkbox, Group, Text, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { admin } from "../api";
import { Change, Confirm } from "../changes/change";
import { t } from "../text";
import { Card, Time } from "./layout";
import { Notice, State } from "./states";
import { type Column, DataTable, PAGE_ROWS, Pager } from "./table";

const kindOf = ({ isGroup }: Deleted) => (isGroup ? "group" : "topic");
const refOf = ({ name, isGroup, id }: Deleted) => ({ name, isGroup, id });
const commandOf = (verb: string, row: Deleted) => [kindOf(row), verb, row.name, "--id", String(row.id)];

function UndeleteForm({ row }: { row: Deleted }) {
  const [newName, setNewName] = useState(row.name);
  const [takeName, setTakeName] = useState(false);
  return (
    <Confirm
      action={t.deleted.undeleteAs(newName)}
      command={[
        ...commandOf("undelete", row),
        ...(newName === row.name ? [] : ["--as", newName]),
        ...(takeName ? ["--replace"] : []),
      ]}
      run={() => admin.undelete({ ...refOf(row), newName, takeName })}
      disabled={!newName}
    >
      <Text>{t.deleted.effect[kindOf(row)]}</Text>
      <TextInput
        data-autofocus
        label={t.deleted.name}
        value={newName}
        onChange={(event) => setNewName(event.target.value)}
      />
      <Checkbox label={t.deleted.takeName} checked={takeName} onChange={(event) => setTakeName(event.target.checked)} />
    </Confirm>
  );
}

const Actions = ({ row }: { row: Deleted }) => (
  <Group gap="xs" justify="end">
    <Change label={t.deleted.undelete} subject={row.name} needs={{ [kindOf(row)]: row.name }} size="xs">
      <UndeleteForm row={row} />
    </Change>
    <Change label={t.deleted.purge} subject={row.name} needs={{ [kindOf(row)]: row.name }} size="xs">
      <Confirm
        action={t.deleted.purgeNamed(row.name)}
        command={commandOf("purge", row)}
        run={() => admin.purge(refOf(row))}
        danger
      >
        <Notice tone="warning" title={t.remove.final} />
      </Confirm>
    </Change>
  </Group>
);

function KeptUntil({ row: { awaitedShards, keptUntil } }: { row: Deleted }) {
  if (awaitedShards.length > 0) return <State tone="warning">{t.deleted.waitsFor(awaitedShards.join(", "))}</State>;
  return keptUntil ? <Time of={keptUntil} /> : <State tone="warning">{t.deleted.setAside}</State>;
}

const columns: Column<Deleted>[] = [
  { title: t.deleted.name, cell: ({ name }) => name },
  { title: t.deleted.time, cell: ({ time }) => <Time of={time} /> },
  { title: t.deleted.keptUntil, cell: (row) => <KeptUntil row={row} /> },
  { title: "", cell: (row) => <Actions row={row} /> },
];

export function DeletedCard({ kind }: { kind: "topic" | "group" }) {
  const { data } = useQuery({ queryKey: ["listDeleted"], queryFn: () => admin.listDeleted({}) });
  const [wanted, setPage] = useState(1);
  const rows = data?.deleted.filter((row) => kindOf(row) === kind) ?? [];
  if (rows.length === 0) return null;
  const pages = Math.ceil(rows.length / PAGE_ROWS);
  const page = Math.min(wanted, pages);
  return (
    <Card title={t.deleted.title[kind]}>
      <DataTable
        rows={rows.slice((page - 1) * PAGE_ROWS, page * PAGE_ROWS)}
        columns={columns}
        keyOf={({ id }) => String(id)}
      />
      <Pager page={page} pages={pages} onChange={setPage} />
    </Card>
  );
}
