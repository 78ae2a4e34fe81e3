import type { StoredMessage } from "@admin";
import { create } from "@bufbuild/protobuf";
import { SearchMessagesRequestSchema } from "@insight";
import { Button, Text } from "@mantine/core";
import { useInfiniteQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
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

/** One page of a search, the newest first, with only the beginning of each body. */
export function searchPage(search: Search, page = "") {
  const { find, bodyContains, delayed } = create(SearchMessagesRequestSchema, search);
  return insight.searchMessages({
    bodyContains,
    delayed,
    newestFirst: true,
    find: find && { ...find, page, maxMessages: find.maxMessages || PAGE_ROWS, bodyBytes: EXCERPT_BYTES },
  });
}

/** All pages of a search, but at most about `most` messages. Fails if a shard is missing. */
export async function allMatching({ find, ...search }: Search, most: number) {
  const messages: StoredMessage[] = [];
  let page = "";
  do {
    const { found, missing } = await searchPage({ ...search, find: { ...find, maxMessages: 1000 } } as Search, page);
    if (missing.length > 0) throw missingError(missing);
    messages.push(...(found?.messages ?? []));
    page = found?.nextPage ?? "";
  } while (page && messages.length < most);
  return { messages, isCut: page !== "" };
}

export function useMessages(search: Search) {
  const query = useInfiniteQuery({
    queryKey: ["messages", search],
    queryFn: ({ pageParam }) => searchPage(search, pageParam),
    initialPageParam: "",
    getNextPageParam: ({ found }) => found?.nextPage || undefined,
    ...once,
  });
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
