import { FindMessagesRequestSchema, type StoredMessage } from "@admin";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import type { MissingShard } from "@insight";
import { useQuery } from "@tanstack/react-query";
import { queries } from "../api";
import { Card } from "../parts/layout";
import { Empty, Loaded, Missing, Notice } from "../parts/states";
import { DataTable } from "../parts/table";
import { t } from "../text";
import { Export } from "./export";
import { messageColumns, type Search, searchPage } from "./list";
import { keyOfMessage, systemOf } from "./message";

const KEPT_ROWS = 200;
const MINUTE = 60_000;

interface Tail {
  rows: StoredMessage[];
  hasGaps: boolean;
  missing: MissingShard[];
}

function storedMs(stored: StoredMessage) {
  const time = systemOf(stored).storeTimestamp;
  return time ? timestampMs(time) : 0;
}

/** Adds the newest page. If that does not reach back to a known message, some were left out. */
async function advance(search: Search, before?: Tail): Promise<Tail> {
  // Looking back only a few minutes keeps a rare filter from reading the whole topic each second. Whole minutes keep
  // the request the same, so that the audit log counts it as a repeat.
  const from = timestampFromMs((Math.floor(Date.now() / MINUTE) - 2) * MINUTE);
  const { found, missing } = await searchPage({
    bodyContains: search.bodyContains,
    find: { ...create(FindMessagesRequestSchema, search.find), from, to: undefined },
  });
  const known = new Set(before?.rows.map(keyOfMessage));
  const fresh = found?.messages.filter((message) => !known.has(keyOfMessage(message))) ?? [];
  const leftOut = found?.more === true && fresh.length === found.messages.length;
  const rows = [...fresh, ...(before?.rows ?? [])].sort((a, b) => storedMs(b) - storedMs(a)).slice(0, KEPT_ROWS);
  return { rows, hasGaps: before !== undefined && (before.hasGaps || leftOut), missing };
}

export function LiveTail({ search }: { search: Search }) {
  const queryKey = ["tail", search];
  const query = useQuery({
    queryKey,
    queryFn: () => advance(search, queries.getQueryData<Tail>(queryKey)),
    refetchInterval: 1000,
    gcTime: 0,
  });
  return (
    <Card title={t.liveMessages} actions={<Export messages={query.data?.rows ?? []} />}>
      <Loaded query={query}>
        {({ rows, hasGaps, missing }) => (
          <>
            <Missing shards={missing} />
            {hasGaps && <Notice tone="note" title={t.tailHasGaps} />}
            <DataTable
              rows={rows}
              columns={messageColumns}
              keyOf={keyOfMessage}
              empty={<Empty title={t.tailWaits} />}
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}
