import { type Group, GroupSchema, type Topic, TopicSchema } from "@admin";
import { fromJson, isMessage, type JsonObject, toJson } from "@bufbuild/protobuf";
import { NativeSelect, SimpleGrid, TextInput } from "@mantine/core";
import { Plus, Settings2 } from "lucide-react";
import { useState } from "react";
import { admin } from "../api";
import { Card, Facts, Time } from "../parts/layout";
import { Notice } from "../parts/states";
import { linkTo } from "../route";
import { t } from "../text";
import { Change, Confirm } from "./change";
import { type Field, fields, type ServerLimits, setText, textOf, wordsFor } from "./fields";

interface Subject {
  kind: "topic" | "group";
  /** Missing for a new one. */
  current?: JsonObject;
}

function subjectOf(of: Topic | Group): Required<Subject> {
  if (isMessage(of, TopicSchema)) return { kind: "topic", current: toJson(TopicSchema, of) as JsonObject };
  return { kind: "group", current: toJson(GroupSchema, of) as JsonObject };
}

function save({ kind, current }: Subject, json: JsonObject) {
  if (kind === "topic")
    return (current ? admin.updateTopic : admin.createTopic)({ topic: fromJson(TopicSchema, json) });
  return (current ? admin.updateGroup : admin.createGroup)({ group: fromJson(GroupSchema, json) });
}

interface Entry {
  field: Field;
  before: string;
  text: string;
}

const isWrong = ({ field, before, text }: Entry) => text !== before && field.kind.parse(text) === undefined;

function FieldInput({ entry, onChange }: { entry: Entry; onChange: (text: string) => void }) {
  const { flag, kind } = entry.field;
  const common = {
    label: t.fields[flag],
    value: entry.text,
    onChange: (event: { target: { value: string } }) => onChange(event.target.value),
  };
  if (!kind.choices)
    return (
      <TextInput {...common} placeholder={entry.before ? undefined : t.byDefault} error={isWrong(entry) && kind.hint} />
    );
  const values = entry.before ? kind.choices : ["", ...kind.choices];
  return <NativeSelect {...common} data={values.map((value) => ({ value, label: wordsFor(value) }))} />;
}

/** Sends only what was changed, so it does not undo what somebody else has changed meanwhile. */
function SettingsForm({ kind, current }: Subject) {
  const [name, setName] = useState(String(current?.name ?? ""));
  const [typed, setTyped] = useState<Partial<Record<string, string>>>({});
  const entries = fields[kind].map((field): Entry => {
    const before = current ? textOf(field, current) : "";
    return { field, before, text: typed[field.flag] ?? before };
  });
  const changes = entries.filter((entry) => entry.text !== entry.before && !isWrong(entry));
  const isRisky = current && changes.some(({ field }) => field.risky);

  async function run() {
    const json: JsonObject = { name };
    for (const { field, text } of changes) setText(field, text, json);
    await save({ kind, current }, json);
    if (!current) location.assign(linkTo(`${kind}s`, { name }));
  }

  return (
    <Confirm
      action={current ? t.changeSettings(changes.length) : t.create[kind]}
      command={[
        kind,
        current ? "update" : "create",
        name,
        ...changes.flatMap(({ field, text }) => [`--${field.flag}`, text]),
      ]}
      disabled={!name || entries.some(isWrong) || (current && changes.length === 0)}
      danger={isRisky}
      run={run}
    >
      {!current && (
        <TextInput
          data-autofocus
          label={t.name}
          value={name}
          onChange={(event) => setName(event.target.value.trim())}
        />
      )}
      <SimpleGrid cols={{ base: 1, xs: 2 }} verticalSpacing="xs">
        {entries.map((entry) => (
          <FieldInput
            key={entry.field.flag}
            entry={entry}
            onChange={(text) => setTyped({ ...typed, [entry.field.flag]: text.replaceAll(" ", "") })}
          />
        ))}
      </SimpleGrid>
      <span className="muted">{t.hints.all}</span>
      {current && changes.length > 0 && (
        <Notice tone={isRisky ? "warning" : "note"} title={isRisky ? t.riskySettings : t.takesEffect}>
          {changes.some(({ field, text }) => field.flag === "compact" && text === "off") && t.endOfCompaction}
          <Facts
            facts={changes.map(({ field, before, text }) => [
              t.fields[field.flag],
              `${wordsFor(before)} → ${wordsFor(text)}`,
            ])}
          />
        </Notice>
      )}
    </Confirm>
  );
}

export const Create = ({ kind }: Subject) => (
  <Change label={t.create[kind]} needs={{ some: kind }} variant="filled" leftSection={<Plus />}>
    <SettingsForm kind={kind} />
  </Change>
);

export const EditSettings = ({ of }: { of: Topic | Group }) => (
  <Change label={t.settings} subject={of.name} needs={{ [subjectOf(of).kind]: of.name }} leftSection={<Settings2 />}>
    <SettingsForm {...subjectOf(of)} />
  </Change>
);

export function SettingsCard({ of, server }: { of: Topic | Group; server: ServerLimits }) {
  const { kind, current } = subjectOf(of);
  const facts = fields[kind].map((field): [string, string] => {
    const text = textOf(field, current);
    return [t.fields[field.flag], field.inForce?.(text, current, server) ?? wordsFor(text)];
  });
  return (
    <Card title={t.settings}>
      <Facts facts={[...facts, [t.created, <Time key="created" of={of.created} />]]} />
    </Card>
  );
}
