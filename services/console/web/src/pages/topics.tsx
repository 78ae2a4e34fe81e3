import { TopicType } from "@admin";
import type { TopicFigures } from "@insight";
import { keepPreviousData } from "@tanstack/react-query";
import { useInsight } from "../api";
import { wordsFor } from "../changes/fields";
import { Create } from "../changes/settings";
import { ExportDefinitions } from "../parts/definitions";
import { DeletedCard } from "../parts/deleted";
import { Figure, NameLink, Page } from "../parts/layout";
import { RankedTable, useRanking } from "../parts/ranking";
import { Empty, Loaded } from "../parts/states";
import type { Column } from "../parts/table";
import { t } from "../text";

const figure = (field: "queues" | "messages" | "inRate" | "groups" | "lag") => ({
  number: true,
  cell: (topic: TopicFigures) => (
    <Figure value={topic[field]} incomplete={topic.incomplete} short={field === "inRate"} />
  ),
});

const columns: Column<TopicFigures>[] = [
  { title: t.topic, order: "name", cell: ({ name }) => <NameLink page="topics" name={name} /> },
  { title: t.fields.type, cell: ({ type }) => wordsFor(TopicType[type]?.toLowerCase() ?? "") },
  { title: t.queues, ...figure("queues") },
  { title: t.storedMessages, order: "messages", ...figure("messages") },
  { title: t.inRate, order: "rate", ...figure("inRate") },
  { title: t.pages.groups, ...figure("groups") },
  { title: t.largestLag, order: "lag", ...figure("lag") },
];

export function Topics() {
  const ranking = useRanking("name");
  const query = useInsight("rankTopics", ranking.request, { placeholderData: keepPreviousData });
  return (
    <Page
      title={t.pages.topics}
      actions={
        <>
          <ExportDefinitions />
          <Create kind="topic" />
        </>
      }
    >
      <Loaded query={query}>
        {(answer) => (
          <RankedTable
            ranking={ranking}
            answer={answer}
            rows={answer.topics}
            columns={columns}
            empty={<Empty title={t.noTopics}>{t.noTopicsHint}</Empty>}
          />
        )}
      </Loaded>
      <DeletedCard kind="topic" />
    </Page>
  );
}
