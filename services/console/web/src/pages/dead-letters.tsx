import { DeadLetterState, type StoredMessage } from "@admin";
import { type GroupFigures, RankRequest_Order } from "@insight";
import { Button, Checkbox, Group, SimpleGrid, TextInput } from "@mantine/core";
import { useDebouncedValue, useMap } from "@mantine/hooks";
import { keepPreviousData, useMutation } from "@tanstack/react-query";
import { FilterType } from "@v2/definition";
import { RotateCcw } from "lucide-react";
import { useEffect } from "react";
import { useInsight } from "../api";
import { Change } from "../changes/change";
import { DismissForm } from "../changes/dismiss";
import { MAX_AT_ONCE, RetryForm } from "../changes/retry";
import { Export } from "../messages/export";
import { allMatching, MessageList, messageColumns, type Search, useMessages } from "../messages/list";
import { keyOfMessage, originOf, systemOf } from "../messages/message";
import { GroupState } from "../parts/findings";
import { Card, Figure, NameLink, Page, Tile } from "../parts/layout";
import { RankedTable, useRanking } from "../parts/ranking";
import { Empty, Failure, Loaded, Notice, State } from "../parts/states";
import type { Column } from "../parts/table";
import { linkTo, setParams, useRoute } from "../route";
import { t } from "../text";

const none = <Empty title={t.noDeadLetters}>{t.noDeadLettersHint}</Empty>;

const groupColumns: Column<GroupFigures>[] = [
  { title: t.group, cell: ({ name }) => <NameLink page="dead-letters" name={name} /> },
  { title: t.state, cell: (group) => <GroupState group={group} /> },
  {
    title: t.retry.waiting,
    number: true,
    cell: (group) => <Figure value={group.waitingDeadLetters} incomplete={group.incomplete} />,
  },
  {
    title: t.retry.sentBefore,
    number: true,
    cell: (group) => <Figure value={group.deadLetters - group.waitingDeadLetters} incomplete={group.incomplete} />,
  },
];

export function DeadLetters() {
  const ranking = useRanking("dead");
  const query = useInsight("rankGroups", ranking.request, { placeholderData: keepPreviousData });
  return (
    <Page title={t.deadLetters}>
      <Loaded query={query}>
        {(answer) => (
          <RankedTable ranking={ranking} answer={answer} rows={answer.groups} columns={groupColumns} empty={none} />
        )}
      </Loaded>
    </Page>
  );
}

const isHandled = (letter: StoredMessage) => letter.deadLetterState === DeadLetterState.HANDLED;

function LetterState(letter: StoredMessage) {
  if (!letter.deadLetterState) return <Figure />;
  return isHandled(letter) ? (
    <State tone="good">{t.retry.sentBefore}</State>
  ) : (
    <State tone="warning">{t.retry.waiting}</State>
  );
}

/** Only the list of groups with dead letters has those that were deleted. */
function useFigures(name: string) {
  const listed = useInsight("rankGroups", { filter: name, order: RankRequest_Order.DEAD_LETTERS, max: 1000 });
  const deleted = listed.data?.groups.find((group) => group.name === name && group.deleted);
  const explained = useInsight("explainGroup", { name }, { enabled: listed.isFetched && !deleted });
  return deleted ?? explained.data?.figures;
}

function Deleted({ name }: { name: string }) {
  const link = (
    <Button component="a" variant="default" href={linkTo("topics", { name: `%DLQ%${name}` })}>
      {t.showTopic}
    </Button>
  );
  return (
    <Notice tone="note" title={t.lettersOfDeleted} actions={link}>
      {t.lettersOfDeletedHint}
    </Notice>
  );
}

const filters = { tag: t.tag, sql: t.sqlFilter, text: t.bodyContains };

/** The filter in the address, once the user has stopped typing. */
function useSearch(group: string): { search: Search; isFiltered: boolean; isTyping: boolean } {
  const { params } = useRoute();
  const typed = JSON.stringify([params.tag, params.sql, params.text]);
  const [settled] = useDebouncedValue(typed, 300);
  const [tag, sql, text] = JSON.parse(settled) as (string | null)[];
  const expression = sql || tag;
  const filter = expression ? { type: sql ? FilterType.SQL : FilterType.TAG, expression } : undefined;
  const search = { bodyContains: new TextEncoder().encode(text ?? ""), find: { topic: `%DLQ%${group}`, filter } };
  return { search, isFiltered: Boolean(expression || text), isTyping: typed !== settled };
}

function FilterInputs() {
  const { params } = useRoute();
  return (
    <SimpleGrid cols={{ base: 1, sm: 3 }} verticalSpacing="xs">
      {Object.entries(filters).map(([name, label]) => (
        <TextInput
          key={name}
          label={label}
          value={params[name] ?? ""}
          disabled={name === "tag" && Boolean(params.sql)}
          onChange={(event) => setParams({ [name]: event.target.value })}
        />
      ))}
    </SimpleGrid>
  );
}

/** An export loads longer bodies one at a time, so that they are not all in memory. */
const EXPORT_BODY_BYTES = 4096;

/** Fails rather than pass off a part of them as all. */
async function allLetters(search: Search, options?: { bodyBytes: number }) {
  const { messages, isCut } = await allMatching(search, MAX_AT_ONCE, options);
  if (isCut) throw new Error(t.tooManyLetters(MAX_AT_ONCE));
  return messages;
}

export function DeadLettersOfGroup({ name }: { name: string }) {
  const figures = useFigures(name);
  const { search, isFiltered, isTyping } = useSearch(name);
  const list = useMessages(search);
  // New dead letters and new states appear without polling the list itself.
  const counts = figures?.deadLetters ? `${figures.waitingDeadLetters}/${figures.deadLetters}` : undefined;
  useEffect(() => {
    if (counts) void list.query.refetch({ cancelRefetch: false });
  }, [counts, list.query.refetch]);
  // A ticked letter stays selected when newer ones push it out of the list.
  const ticked = useMap<string, StoredMessage>();
  // No action may take letters that the filter hides.
  const { tag, sql, text } = useRoute().params;
  // biome-ignore lint/correctness/useExhaustiveDependencies: it runs because the filter has changed
  useEffect(() => ticked.clear(), [tag, sql, text]);
  const selected = [...ticked.values()];
  const waiting = Number(figures?.waitingDeadLetters ?? 0);
  // With a filter, an action on all letters would surprise.
  const mayAct = !isTyping && waiting > 0 && (selected.length > 0 || !isFiltered);
  const selectAll = useMutation({
    mutationFn: async () => (await allLetters(search)).filter((letter) => !isHandled(letter)),
    onSuccess: (letters) => {
      for (const letter of letters) ticked.set(keyOfMessage(letter), letter);
    },
  });

  const tick = (letter: StoredMessage) => (
    <Checkbox
      size="xs"
      aria-label={`${t.select} ${systemOf(letter).messageId}`}
      disabled={isHandled(letter)}
      checked={ticked.has(keyOfMessage(letter))}
      onChange={({ target }) =>
        target.checked ? ticked.set(keyOfMessage(letter), letter) : ticked.delete(keyOfMessage(letter))
      }
    />
  );
  const columns: Column<StoredMessage>[] = [
    { title: t.select, cell: tick },
    ...messageColumns,
    {
      title: t.originalTopic,
      cell: (letter) => originOf(letter) && <NameLink page="topics" name={originOf(letter)} />,
    },
    { title: t.state, cell: LetterState },
  ];
  const needs = { topic: `%DLQ%${name}` };
  const sendAgain = (
    <Change
      label={selected.length > 0 ? t.retry.selected : t.retry.label}
      subject={name}
      needs={needs}
      variant="filled"
      leftSection={<RotateCcw />}
      disabled={!mayAct || figures?.deleted}
    >
      <RetryForm group={name} selected={selected} onSent={() => ticked.clear()} />
    </Change>
  );
  const listActions = (
    <Group gap="xs">
      {isFiltered && list.messages.length > 0 && (
        <Button variant="default" size="xs" loading={selectAll.isPending} onClick={() => selectAll.mutate()}>
          {t.selectMatching}
        </Button>
      )}
      {selected.length > 0 ? (
        <Export messages={selected} />
      ) : (
        <Export
          messages={list.messages}
          loadAll={list.query.hasNextPage ? () => allLetters(search, { bodyBytes: EXPORT_BODY_BYTES }) : undefined}
        />
      )}
    </Group>
  );
  return (
    <Page
      title={name}
      parent="dead-letters"
      actions={
        <>
          {selected.length > 0 && (
            <Button variant="default" onClick={() => ticked.clear()}>
              {t.retry.unselect(selected.length)}
            </Button>
          )}
          <Change
            label={selected.length > 0 ? t.dismiss.selected : t.dismiss.label}
            subject={name}
            needs={needs}
            disabled={!mayAct}
          >
            <DismissForm group={name} selected={selected} onDismissed={() => ticked.clear()} />
          </Change>
          {sendAgain}
        </>
      }
    >
      {figures?.deleted && <Deleted name={name} />}
      <div className="tiles">
        <Tile label={t.retry.waiting}>
          <Figure value={figures?.waitingDeadLetters} incomplete={figures?.incomplete} />
        </Tile>
        <Tile label={t.retry.sentBefore}>
          <Figure
            value={figures && figures.deadLetters - figures.waitingDeadLetters}
            incomplete={figures?.incomplete}
          />
        </Tile>
        <Tile label={t.consumers}>
          <Figure value={figures?.consumers} incomplete={figures?.incomplete} />
        </Tile>
      </div>
      <Card title={t.newestFirst} actions={!isTyping && listActions}>
        {selectAll.error && <Failure error={selectAll.error} />}
        {figures?.deadLetters === 0n && !figures.incomplete ? (
          none
        ) : (
          <>
            <FilterInputs />
            <MessageList list={list} columns={columns} empty={isFiltered ? <Empty title={t.nothingFound} /> : none} />
          </>
        )}
      </Card>
    </Page>
  );
}
