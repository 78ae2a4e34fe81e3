import { create } from "@bufbuild/protobuf";
import { type Reading, ReadingSchema } from "@insight";
import type { ReactNode } from "react";
import { t } from "../text";
import { Age, Figure, NameLink } from "./layout";
import { PagedTable } from "./table";

/** The groups of a topic, or the topics of a group. */
export function Readings({
  readings,
  untracked,
  by,
  incomplete,
  empty,
}: {
  readings: Reading[];
  /** The names of those whose progress the server does not know. */
  untracked: string[];
  by: "topic" | "group";
  incomplete: boolean;
  empty: ReactNode;
}) {
  const unknown = untracked.filter((name) => !readings.some((reading) => reading[by] === name));
  return (
    <PagedTable
      rows={[...readings, ...unknown.map((name) => create(ReadingSchema, { [by]: name }))]}
      keyOf={(reading) => reading[by]}
      empty={incomplete ? t.unknown : empty}
      columns={[
        { title: t[by], cell: (reading) => <NameLink page={`${by}s`} name={reading[by]} /> },
        { title: t.filter, cell: ({ filters }) => <bdi className="mono">{filters.join(" · ") || "–"}</bdi> },
        { title: t.lag, number: true, cell: ({ backlog }) => <Figure value={backlog?.lag} incomplete={incomplete} /> },
        { title: t.oldest, number: true, cell: ({ backlog }) => <Age of={backlog?.oldest} incomplete={incomplete} /> },
        {
          title: t.inFlight,
          number: true,
          cell: ({ backlog }) => <Figure value={backlog?.inFlight} incomplete={incomplete} />,
        },
        {
          title: t.waitingRetry,
          number: true,
          cell: ({ backlog }) => <Figure value={backlog?.waitingRetry} incomplete={incomplete} />,
        },
        {
          title: t.doneRate,
          number: true,
          cell: ({ backlog }) => <Figure value={backlog?.doneRate} incomplete={incomplete} short />,
        },
      ]}
    />
  );
}
