import { Code, ConnectError } from "@connectrpc/connect";
import type { MissingShard } from "@insight";
import { Button, Group, Loader, Stack, Text } from "@mantine/core";
import { CircleCheck, CircleHelp, Inbox, Info, OctagonAlert, TriangleAlert } from "lucide-react";
import { createContext, type ReactNode, useContext } from "react";
import { moment } from "../format";
import { useSession } from "../session";
import { t } from "../text";

const icons = {
  good: <CircleCheck />,
  note: <Info />,
  warning: <TriangleAlert />,
  bad: <OctagonAlert />,
  unknown: <CircleHelp />,
};
export type Tone = keyof typeof icons;

/** A state always has an icon and a word, never only a color. */
export const State = ({ tone, children }: { tone: Tone; children: ReactNode }) => (
  <span className="state" data-tone={tone}>
    {icons[tone]}
    {children}
  </span>
);

export function Notice({
  tone,
  title,
  actions,
  children,
}: {
  tone: Tone;
  title: ReactNode;
  actions?: ReactNode;
  children?: ReactNode;
}) {
  return (
    <div className="notice" data-tone={tone} role={tone === "bad" ? "alert" : undefined}>
      {icons[tone]}
      <Stack gap={2} flex="1 1 240px" className="wrap">
        <Text fw={600}>{title}</Text>
        {children && <div>{children}</div>}
      </Stack>
      {actions && <Group gap="xs">{actions}</Group>}
    </div>
  );
}

export function Empty({ title, children }: { title: string; children?: ReactNode }) {
  return (
    <Stack align="center" ta="center" gap={4} py="lg">
      <Inbox className="muted" style={{ width: 28, height: 28 }} strokeWidth={1.5} />
      <Text fw={600}>{title}</Text>
      <Text c="dimmed" maw={520}>
        {children}
      </Text>
    </Stack>
  );
}

const headings: Partial<Record<Code, string>> = {
  [Code.NotFound]: t.errors.notFound,
  [Code.PermissionDenied]: t.errors.denied,
  [Code.InvalidArgument]: t.errors.invalid,
  [Code.ResourceExhausted]: t.errors.busy,
};

export function isUnanswered(error: unknown) {
  const { code, cause } = ConnectError.from(error);
  return cause instanceof TypeError || code === Code.Unavailable || code === Code.DeadlineExceeded;
}

/** A translated heading above the server's own words. */
export function Failure({ error, retry }: { error: unknown; retry?: () => void }) {
  const { code, rawMessage, cause } = ConnectError.from(error);
  const title = isUnanswered(error) ? t.errors.unreachable : (headings[code] ?? t.errors.other);
  return (
    <Notice
      tone="bad"
      title={title}
      actions={
        retry && (
          <Button variant="default" onClick={retry}>
            {t.tryAgain}
          </Button>
        )
      }
    >
      {!(cause instanceof TypeError) && rawMessage}
    </Notice>
  );
}

/** `isExplained`: a notice above names the cause, so this is only a line. */
export function Missing({ shards, isExplained }: { shards: MissingShard[]; isExplained?: boolean }) {
  if (shards.length === 0) return null;
  const title = t.missing(
    shards
      .map(({ shard }) => shard)
      .sort()
      .join(", "),
  );
  if (isExplained) return <Text c="dimmed">{`${title} ${t.missingFigures}`}</Text>;
  return (
    <Notice tone="warning" title={title}>
      {t.missingHint} <span className="muted">({[...new Set(shards.map(({ why }) => why))].join("; ")})</span>
    </Notice>
  );
}

/** For lists of messages from all topics, of which the server shows such a user only a part. */
export const OnlyOwnTopics = () => (useSession().mayAdminister ? null : <Text c="dimmed">{t.onlyOwnTopics}</Text>);

interface Query<Data> {
  data?: Data;
  dataUpdatedAt: number;
  error: Error | null;
  refetch: () => unknown;
}

/** True inside of data whose refresh has failed, so that one outage makes one notice. */
const Stale = createContext(false);

/** Shows a query's data, or why there is none. If a refresh fails, the last data stays, in gray and with its time. */
export function Loaded<Data>({ query, children }: { query: Query<Data>; children: (data: Data) => ReactNode }) {
  const { data, error } = query;
  const isReported = useContext(Stale);
  const failure = error && <Failure error={error} retry={() => query.refetch()} />;
  if (data === undefined)
    return (
      failure ?? (
        <Group justify="center" py="xl" c="dimmed" role="status" aria-busy>
          <Loader size="xs" />
          {t.loading}
        </Group>
      )
    );
  return (
    <>
      {!isReported && failure}
      {!isReported && error && <Text c="dimmed">{t.staleSince(moment(query.dataUpdatedAt))}</Text>}
      <Stack className={error ? "stale" : undefined}>
        <Stale value={isReported || error !== null}>{children(data)}</Stale>
      </Stack>
    </>
  );
}
