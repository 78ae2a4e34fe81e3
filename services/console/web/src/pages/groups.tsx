import type { GroupFigures } from "@insight";
import { keepPreviousData } from "@tanstack/react-query";
import { useInsight } from "../api";
import { Create } from "../changes/settings";
import { ExportDefinitions } from "../parts/definitions";
import { DeletedCard } from "../parts/deleted";
import { GroupState } from "../parts/findings";
import { Age, Figure, NameLink, Page } from "../parts/layout";
import { RankedTable, useRanking } from "../parts/ranking";
import { Empty, Loaded } from "../parts/states";
import type { Column } from "../parts/table";
import { linkTo } from "../route";
import { t } from "../text";

export const hasUnknownProgress = (group: GroupFigures) => group.incomplete || group.untrackedTopics.length > 0;

export function DeadLetterCount({ group }: { group: GroupFigures }) {
  const figure = <Figure value={group.waitingDeadLetters} incomplete={group.incomplete} />;
  return group.deadLetters > 0 ? <a href={linkTo("dead-letters", { name: group.name })}>{figure}</a> : figure;
}

export const groupColumns: Column<GroupFigures>[] = [
  { title: t.group, order: "name", cell: ({ name }) => <NameLink page="groups" name={name} /> },
  { title: t.state, cell: (group) => <GroupState group={group} /> },
  {
    title: t.lag,
    order: "lag",
    number: true,
    cell: (group) => <Figure value={group.backlog?.lag} incomplete={hasUnknownProgress(group)} />,
  },
  {
    title: t.oldest,
    order: "age",
    number: true,
    cell: (group) => <Age of={group.backlog?.oldest} incomplete={hasUnknownProgress(group)} />,
  },
  {
    title: t.doneRate,
    order: "rate",
    number: true,
    cell: ({ backlog, incomplete }) => <Figure value={backlog?.doneRate} incomplete={incomplete} short />,
  },
  {
    title: t.consumers,
    number: true,
    cell: ({ consumers, incomplete }) => <Figure value={consumers} incomplete={incomplete} />,
  },
  { title: t.deadLetters, number: true, cell: (group) => <DeadLetterCount group={group} /> },
];

export function Groups() {
  const ranking = useRanking("lag");
  const query = useInsight("rankGroups", ranking.request, { placeholderData: keepPreviousData });
  return (
    <Page
      title={t.pages.groups}
      actions={
        <>
          <ExportDefinitions />
          <Create kind="group" />
        </>
      }
    >
      <Loaded query={query}>
        {(answer) => (
          <RankedTable
            ranking={ranking}
            answer={answer}
            rows={answer.groups}
            columns={groupColumns}
            empty={<Empty title={t.noGroups}>{t.noGroupsHint}</Empty>}
          />
        )}
      </Loaded>
      <DeletedCard kind="group" />
    </Page>
  );
}
