import { type Timestamp, timestampMs } from "@bufbuild/protobuf/wkt";
import { ActionIcon, CopyButton, Group, Paper, Stack, Text, Title } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import { Check, Copy } from "lucide-react";
import { Fragment, type ReactNode, useEffect } from "react";
import { type Amount, age, compact, count, exactMoment, moment } from "../format";
import { linkTo, type PageName } from "../route";
import { t } from "../text";

interface Titled {
  title: string;
  actions?: ReactNode;
  children: ReactNode;
}

export function Page({ title, parent, actions, children }: Titled & { parent?: PageName }) {
  useDocumentTitle(`${title} · Fulmar`);
  useEffect(() => {
    scrollTo(0, 0);
  }, []);
  return (
    <Stack>
      <Group justify="space-between" align="end" mih={36}>
        <div>
          {parent && <a href={linkTo(parent)}>‹ {t.pages[parent]}</a>}
          <Title>{title}</Title>
        </div>
        <Group gap="xs">{actions}</Group>
      </Group>
      {children}
    </Stack>
  );
}

export function Card({ title, actions, children }: Partial<Titled>) {
  return (
    <Paper component="section" aria-label={title} withBorder p="md" miw={0}>
      <Stack gap="sm">
        {title && (
          <Group justify="space-between">
            <Title order={2}>{title}</Title>
            {actions}
          </Group>
        )}
        {children}
      </Stack>
    </Paper>
  );
}

/** One key figure; put several into an element of the class "tiles". */
export function Tile({ label, children }: { label: string; children: ReactNode }) {
  return (
    <Paper withBorder px="md" py="sm" role="group" aria-label={label}>
      <Text c="dimmed">{label}</Text>
      <Text fz={26} fw={600} lh={1.3}>
        {children}
      </Text>
    </Paper>
  );
}

/** Labels with their values. Leaves out those without a value. */
export function Facts({ facts }: { facts: [string, ReactNode][] }) {
  return (
    <dl className="facts">
      {facts
        .filter(([, value]) => value !== undefined && value !== "")
        .map(([label, value]) => (
          <Fragment key={label}>
            <dt className="muted wrap">
              <bdi>{label}</bdi>
            </dt>
            <dd>
              <bdi>{value}</bdi>
            </dd>
          </Fragment>
        ))}
    </dl>
  );
}

/** A number that may be unknown, or only a lower bound because a shard is missing. Neither ever looks like 0. */
export function Figure({ value, incomplete, short }: { value?: Amount; incomplete?: boolean; short?: boolean }) {
  if (value === undefined || (incomplete && !value))
    return (
      <span className="muted" title={t.unknown}>
        ?
      </span>
    );
  const text = short ? compact(value) : count(value);
  return incomplete ? <span title={t.atLeast}>≥ {text}</span> : <span>{text}</span>;
}

export function Age({ of, incomplete }: { of?: Timestamp; incomplete?: boolean }) {
  if (!incomplete) return age(of);
  return of ? <span title={t.atLeast}>≥ {age(of)}</span> : <Figure />;
}

export function Time({ of }: { of?: Timestamp }) {
  return of && <time title={exactMoment(timestampMs(of))}>{moment(timestampMs(of))}</time>;
}

const LONGEST_WORD = 24;

/** Text in a narrow place. It wraps between its words, and inside of one only if that is very long. */
export const Phrase = ({ text }: { text: string }) => (
  <bdi className={text.split(" ").some((word) => word.length > LONGEST_WORD) ? "wrap" : "whole-words"}>{text}</bdi>
);

const nameStyle = (name: string) => (name.length <= LONGEST_WORD ? { whiteSpace: "nowrap" } : undefined);

export const Name = ({ name }: { name: string }) => (
  <span className="wrap" style={nameStyle(name)}>
    {name}
  </span>
);

export const NameLink = ({ page, name }: { page: PageName; name: string }) => (
  <a href={linkTo(page, { name })} style={nameStyle(name)}>
    {name}
  </a>
);

export function CopyIcon({ text }: { text: string }) {
  if (!isSecureContext) return null; // browsers offer no clipboard then
  return (
    <CopyButton value={text}>
      {({ copied, copy }) => (
        <ActionIcon variant="default" aria-label={t.copy} title={t.copy} onClick={copy}>
          {copied ? <Check /> : <Copy />}
        </ActionIcon>
      )}
    </CopyButton>
  );
}

/** A line breaks between the parts of a client's id, where that is enough. */
export const ClientId = ({ id }: { id: string }) => (
  <bdi className="mono wrap client-id">
    {id.split(/(?=[@#])/).map((part, index, parts) => (
      <Fragment key={parts.slice(0, index + 1).join("")}>
        {part}
        <wbr />
      </Fragment>
    ))}
  </bdi>
);
