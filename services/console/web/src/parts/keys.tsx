import type { Reading } from "@insight";
import { count } from "../format";
import { t } from "../text";
import { Card, NameLink } from "./layout";
import { PagedTable } from "./table";

/** The keys that have a fair group's backlog. Their names come from producers, so they are shown only as plain text. */
export function BusiestKeys({ readings }: { readings: Reading[] }) {
  const rows = readings.flatMap(({ topic, keys }) => keys.map((one) => ({ ...one, topic })));
  if (rows.length === 0) return null;
  return (
    <Card title={t.busiestKeys.title}>
      <PagedTable
        rows={rows}
        keyOf={({ topic, key }) => `${topic} ${key}`}
        columns={[
          {
            title: t.busiestKeys.key,
            cell: ({ key }) => (key ? <bdi>{key}</bdi> : <span className="muted">{t.busiestKeys.none}</span>),
          },
          { title: t.topic, cell: ({ topic }) => <NameLink page="topics" name={topic} /> },
          { title: t.busiestKeys.waiting, number: true, cell: ({ waiting }) => count(waiting) },
          { title: t.busiestKeys.atWork, number: true, cell: ({ atWork }) => count(atWork) },
        ]}
      />
    </Card>
  );
}
