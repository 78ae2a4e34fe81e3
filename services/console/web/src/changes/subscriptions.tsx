import { StartFrom, type Subscription } from "@admin";
import { Autocomplete, type AutocompleteProps, Radio, Stack, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useQuery } from "@tanstack/react-query";
import { Plus } from "lucide-react";
import { useState } from "react";
import { admin, once, useInsight } from "../api";
import { Loaded, Missing, Notice } from "../parts/states";
import { TopicInput } from "../parts/topic-input";
import { t } from "../text";
import { Change, Confirm, Outcome } from "./change";

interface Names {
  group: string;
  topic: string;
}

/** Those of a group or of a topic. Listing those of a topic reads all others too, so it is not repeated. */
export function useSubscriptions(of: Partial<Names>) {
  async function listAll() {
    const all: Subscription[] = [];
    let page = "";
    do {
      const { subscriptions, nextPage } = await admin.listSubscriptions({ ...of, page });
      all.push(...subscriptions);
      page = nextPage;
    } while (page);
    return all;
  }
  return useQuery({ queryKey: ["subscriptions", of], queryFn: listAll, ...once }).data ?? [];
}

function GroupInput(props: AutocompleteProps) {
  const [filter] = useDebouncedValue(props.value, 150);
  const { data } = useInsight("rankGroups", { filter, max: 8 }, once);
  const names = data?.groups.map(({ name }) => name).filter((name) => name !== props.value);
  return <Autocomplete label={t.group} data={names} {...props} />;
}

function Result({ title, unconfirmed }: { title: string; unconfirmed: string }) {
  return (
    <Outcome>
      <Notice tone="good" title={title} />
      {unconfirmed && (
        <Notice tone="warning" title={t.remove.unconfirmed}>
          {unconfirmed}
        </Notice>
      )}
    </Outcome>
  );
}

const starts = { byGroup: StartFrom.UNSPECIFIED, earliest: StartFrom.EARLIEST, latest: StartFrom.LATEST };
type Start = keyof typeof starts;

function SubscribeForm(given: Partial<Names>) {
  const [typed, setTyped] = useState("");
  const [start, setStart] = useState<Start>("byGroup");
  const [result, setResult] = useState<{ created: boolean; unconfirmed: string }>();
  const { group = typed, topic = typed } = given;
  const Input = given.group ? TopicInput : GroupInput;
  async function run() {
    setResult(await admin.createSubscription({ group, topic, start: { case: "from", value: starts[start] } }));
  }

  if (result) {
    const title = (result.created ? t.subscribe.done : t.subscribe.exists)(group, topic);
    return <Result title={title} unconfirmed={result.unconfirmed} />;
  }
  return (
    <Confirm
      action={t.subscribe.action}
      command={
        typed ? ["subscription", "create", group, topic, ...(starts[start] ? ["--from", start] : [])] : undefined
      }
      disabled={!typed}
      run={run}
      staysOpen
    >
      <Input value={typed} onChange={(name) => setTyped(name.trim())} />
      <Radio.Group label={t.subscribe.start} value={start} onChange={(value) => setStart(value as Start)}>
        <Stack gap="xs" mt="xs">
          {Object.entries(t.subscribe.starts).map(([value, label]) => (
            <Radio key={value} value={value} label={label} />
          ))}
        </Stack>
      </Radio.Group>
      <Notice tone="note" title={t.subscribe.effect} />
    </Confirm>
  );
}

/** For a group's page or a topic's page. The dialog asks for the other name. */
export const Subscribe = (given: Partial<Names>) => (
  <Change
    label={t.subscribe.label}
    subject={given.group ?? given.topic}
    needs={{ some: "group", group: given.group, reads: given.topic ? [given.topic] : [] }}
    size="xs"
    leftSection={<Plus />}
  >
    <SubscribeForm {...given} />
  </Change>
);

function FiltersForm({ group, topic, filters }: Subscription) {
  const declared = (sql: boolean) => filters.find((one) => one.declared && one.sql === sql)?.expression ?? "";
  const [typed, setTyped] = useState({ tags: declared(false), sql: declared(true) });
  const [result, setResult] = useState<{ unconfirmed: string }>();
  if (result) return <Result title={t.setFilters.done(group, topic)} unconfirmed={result.unconfirmed} />;
  const [tags, sql] = [typed.tags.trim(), typed.sql.trim()];
  const options = [...(tags ? ["--tag", tags] : []), ...(sql ? ["--sql", sql] : [])];
  return (
    <Confirm
      action={t.setFilters.action}
      command={["subscription", "update", group, topic, ...(options.length > 0 ? options : ["--from-members"])]}
      run={async () => setResult(await admin.setSubscriptionFilters({ group, topic, tags, sql }))}
      staysOpen
    >
      <TextInput
        label={t.setFilters.tags}
        placeholder="paid || refund"
        value={typed.tags}
        onChange={(event) => setTyped({ ...typed, tags: event.currentTarget.value })}
      />
      <TextInput
        label={t.setFilters.sql}
        placeholder="amount > 100"
        value={typed.sql}
        onChange={(event) => setTyped({ ...typed, sql: event.currentTarget.value })}
      />
      <Notice tone="warning" title={t.setFilters.effect}>
        {t.setFilters.skips}
      </Notice>
    </Confirm>
  );
}

export const SetFilters = ({ subscription }: { subscription: Subscription }) => (
  <Change
    label={t.setFilters.label}
    subject={`${subscription.group} · ${subscription.topic}`}
    needs={{ group: subscription.group, reads: [subscription.topic] }}
    size="compact-xs"
  >
    <FiltersForm {...subscription} />
  </Change>
);

function UnsubscribeForm({ group, topic }: Names) {
  const [result, setResult] = useState<{ unconfirmed: string }>();
  const preview = useInsight("explainGroup", { name: group }, { enabled: !result });
  if (result) return <Result title={t.unsubscribe.done(group, topic)} unconfirmed={result.unconfirmed} />;
  return (
    <Confirm
      action={t.unsubscribe.action}
      command={["subscription", "delete", group, topic, "--force"]}
      disabled={!preview.isSuccess}
      run={async () => setResult(await admin.deleteSubscription({ group, topic }))}
      danger
      staysOpen
    >
      <Loaded query={preview}>
        {({ figures, missing }) => (
          <>
            <Missing shards={missing} />
            <Notice tone="warning" title={t.remove.final}>
              {missing.length > 0
                ? t.remove.unknownEffect
                : t.unsubscribe.effect(figures?.readings.find((one) => one.topic === topic)?.backlog?.lag ?? 0)}{" "}
              {Boolean(figures?.consumers) && t.unsubscribe.inUse}
            </Notice>
          </>
        )}
      </Loaded>
    </Confirm>
  );
}

export const Unsubscribe = (names: Names) => (
  <Change
    label={t.unsubscribe.label}
    subject={`${names.group} · ${names.topic}`}
    needs={{ group: names.group }}
    size="compact-xs"
  >
    <UnsubscribeForm {...names} />
  </Change>
);
