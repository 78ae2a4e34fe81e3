import type { GroupQueueState } from "@admin";
import { t } from "../text";
import { Card, Figure } from "./layout";
import { type Column, PagedTable } from "./table";

type Part = keyof typeof t.balance.parts;
const parts = Object.keys(t.balance.parts) as Part[];
const alwaysShown: Part[] = ["offered", "acknowledged", "waiting"];

/** What has become of the messages of each topic; in a broadcast group, for each client. */
export function Balances({ queues, incomplete }: { queues: GroupQueueState[]; incomplete: boolean }) {
  if (queues.length === 0) return null;
  const sums = new Map<string, Map<Part, bigint>>();
  for (const { topic, clientId, balance } of queues) {
    const name = clientId ? `${topic} / ${clientId}` : topic;
    const sum = sums.get(name) ?? new Map<Part, bigint>();
    for (const part of parts) sum.set(part, (sum.get(part) ?? 0n) + (balance?.[part] ?? 0n));
    sums.set(name, sum);
  }
  const columns = parts
    .filter((part) => alwaysShown.includes(part) || [...sums.values()].some((sum) => sum.get(part)))
    .map(
      (part): Column<string> => ({
        title: t.balance.parts[part],
        number: true,
        cell: (name) => <Figure value={sums.get(name)?.get(part) ?? 0n} incomplete={incomplete} />,
      }),
    );
  return (
    <Card title={t.balance.title}>
      <PagedTable
        rows={[...sums.keys()]}
        keyOf={String}
        columns={[{ title: t.topic, cell: (name) => <bdi>{name}</bdi> }, ...columns]}
      />
      <span className="muted">
        {t.balance.hint} {queues.some(({ clientId }) => clientId) && t.balance.goneClients}{" "}
        {queues.some(({ balance }) => balance?.unread) && t.balance.unreadHint}
      </span>
    </Card>
  );
}
