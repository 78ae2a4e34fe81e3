import type { StoredMessage } from "@admin";
import { create } from "@bufbuild/protobuf";
import { SearchMessagesRequestSchema } from "@insight";
import { Button, Text } from "@mantine/core";
import { useInfiniteQuery } from "@tanstack/react-query";
import { type ReactNode, useEffect } from "react";
import { insight, once, type RequestOf } from "../api";
import { bytes } from "../format";
import { NameLink, Time } from "../parts/layout";
import { Empty, Loaded, Missing } from "../parts/states";
import { type Column, DataTable, PAGE_ROWS } from "../parts/table";
import { t } from "../text";
import { EXCERPT_BYTES, excerptOf, keyOfMessage, linkToMessage, missingError, systemOf, topicOf } from "./message";

export type Search = RequestOf<"searchMessages">;

const Short = ({ text }: { text?: string }) =>
  text ? (
    <bdi className="excerpt" style={{ minWidth: `${Math.min(text.length + 1, 16)}ch` }}>
      {text}
    </bdi>
  ) : null;

export const topicColumn: Column<StoredMessage> = {
  title: t.topic,
  cell: (stored) => <NameLink page="topics" name={topicOf(stored)} />,
};

export const messageColumns: Column<StoredMessage>[] = [
  {
    title: t.stored,
    cell: (stored) => (
      <a href={linkToMessage(stored)}>
        <Time of={systemOf(stored).storeTimestamp} />
      </a>
    ),
  },
  { title: t.key, cell: (stored) => <Short text={systemOf(stored).keys.join(", ")} /> },
  { title: t.tag, cell: (stored) => <Short text={systemOf(stored).tag} /> },
  {
    title: t.channel,
    cell: (stored) => systemOf(stored).liteTopic && <Short text={systemOf(stored).liteTopic} />,
    isOptional: true,
  },
  { title: t.body, cell: (stored) => <bdi className="excerpt mono">{excerptOf(stored)}</bdi> },
  { title: t.size, number: true, cell: (stored) => bytes(stored.bodyBytes) },
];

interface PageOptions {
  page?: string;
  bodyBytes?: number;
  signal?: AbortSignal;
}

/** One page of a search, the newest first, with only the beginning of each body. It may be empty. */
export function searchPage(search: Search, { page = "", bodyBytes = EXCERPT_BYTES, signal }: PageOptions = {}) {
  const { find, bodyContains, delayed } = create(SearchMessagesRequestSchema, search);
  return insight.searchMessages(
    {
      bodyContains,
      delayed,
      newestFirst: true,
      find: find && { ...find, page, maxMessages: find.maxMessages || PAGE_ROWS, bodyBytes },
    },
    { signal },
  );
}

/** The first page that has messages, lacks a shard or is the last. */
export async function firstMatching(search: Search, signal: AbortSignal) {
  for (let page = ""; ;) {
    const answer = await searchPage(search, { page, signal });
    if (!answer.found?.nextPage || answer.found.messages.length > 0 || answer.missing.length > 0) return answer;
    page = answer.found.nextPage;
  }
}

/** All pages of a search, but at most about `most` messages. Fails if a shard is missing. */
export async function allMatching({ find, ...search }: Search, most: number, options?: PageOptions) {
  const messages: StoredMessage[] = [];
  const inLongPages = { ...search, find: { ...find, maxMessages: 1000 } } as Search;
  let page = "";
  do {
    const { found, missing } = await searchPage(inLongPages, { ...options, page });
    if (missing.length > 0) throw missingError(missing);
    messages.push(...(found?.messages ?? []));
    page = found?.nextPage ?? "";
  } while (page && messages.length < most);
  return { messages, isCut: page !== "" };
}

export function useMessages(search: Search) {
  const query = useInfiniteQuery({
    queryKey: ["messages", search],
    queryFn: ({ pageParam, signal }) => searchPage(search, { page: pageParam, signal }),
    initialPageParam: "",
    getNextPageParam: ({ found }) => found?.nextPage || undefined,
    ...once,
  });
  // A page ends by its work, so the search goes on until it has something to show.
  const { hasNextPage, isFetching, isError, fetchNextPage } = query;
  const last = query.data?.pages.at(-1);
  useEffect(() => {
    if (hasNextPage && !isFetching && !isError && last?.found?.messages.length === 0) void fetchNextPage();
  }, [hasNextPage, isFetching, isError, last, fetchNextPage]);
  return { query, messages: query.data?.pages.flatMap(({ found }) => found?.messages ?? []) ?? [] };
}

export function MessageList({
  list: { query, messages },
  columns,
  empty,
}: {
  list: ReturnType<typeof useMessages>;
  columns: Column<StoredMessage>[];
  empty: ReactNode;
}) {
  const last = query.data?.pages.at(-1);
  const missing = query.data?.pages.find((page) => page.missing.length > 0)?.missing ?? [];
  return (
    <Loaded query={query}>
      {() => (
        <>
          <Missing shards={missing} />
          <DataTable
            rows={messages}
            columns={columns}
            keyOf={keyOfMessage}
            empty={
              last?.found?.more || missing.length > 0 ? (
                <Empty title={missing.length > 0 ? t.unknown : t.nothingSoFar} />
              ) : (
                empty
              )
            }
          />
          {query.hasNextPage && (
            <Button
              variant="default"
              mx="auto"
              loading={query.isFetchingNextPage}
              onClick={() => query.fetchNextPage()}
            >
              {t.olderMessages}
            </Button>
          )}
          {!query.hasNextPage && last?.found?.more && (
            <Text c="dimmed" ta="center">
              {t.narrowSearch}
            </Text>
          )}
        </>
      )}
    </Loaded>
  );
}
