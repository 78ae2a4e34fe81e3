// Every change goes the same way: a button opens a dialog, which says what will happen and has a button that names the effect.
import { Button, type ButtonProps, Group, Modal, Stack, Text, Tooltip } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { Children, createContext, createElement, type ReactNode, useContext, useState } from "react";
import { queries } from "../api";
import { commandLine } from "../format";
import { CopyIcon } from "../parts/layout";
import { Failure, isUnanswered } from "../parts/states";
import { type Need, refusalOf } from "../rights";
import { useSession } from "../session";
import { t } from "../text";

/** Browsers would break a line after the dashes of an option. */
const withWholeOptions = (line: string) =>
  Children.toArray(
    line
      .split(/(?<= )(--[a-z-]{1,30})/)
      .map((part, index) => (index % 2 ? createElement("span", { className: "no-wrap" }, part) : part)),
  );

interface Dialog {
  title: string;
  content: ReactNode;
}

const ShowDialog = createContext<(dialog?: Dialog) => void>(() => {});

/** Owns the open dialog, so that it stays even if a refresh removes the button that opened it. */
export function Dialogs({ children }: { children: ReactNode }) {
  const [dialog, show] = useState<Dialog>();
  return (
    <ShowDialog value={show}>
      {children}
      <Modal
        opened={dialog !== undefined}
        onClose={() => show(undefined)}
        title={dialog?.title}
        size={600}
        closeOnClickOutside={false}
        transitionProps={{ duration: 0 }}
      >
        {dialog?.content}
      </Modal>
    </ShowDialog>
  );
}

export function useCloseDialog() {
  const show = useContext(ShowDialog);
  return () => show(undefined);
}

interface ChangeProps extends ButtonProps {
  label: string;
  subject?: string;
  needs?: Need;
}

/** A button that opens its children in a dialog, or says why this user cannot make the change. */
export function Change({ label, subject, needs = "mayAdminister", children, ...button }: ChangeProps) {
  const show = useContext(ShowDialog);
  const refusal = refusalOf(useSession(), needs);
  if (refusal) {
    return (
      <Tooltip label={refusal} multiline maw={280} events={{ hover: true, focus: true, touch: true }}>
        <Button {...button} data-disabled aria-disabled>
          {label}
        </Button>
      </Tooltip>
    );
  }
  return (
    <Button
      variant="default"
      {...button}
      onClick={() => show({ title: subject ? `${label} · ${subject}` : label, content: children })}
    >
      {label}
    </Button>
  );
}

interface ConfirmProps {
  /** Names the effect: "Skip 12,400 messages". */
  action: string;
  /** The arguments of fulmarctl that do the same. */
  command?: string[];
  run: () => Promise<unknown>;
  /** The dialog goes on to show a result. */
  staysOpen?: boolean;
  danger?: boolean;
  disabled?: boolean;
  children: ReactNode;
}

export function Confirm({ action, command, run, staysOpen, danger, disabled, children }: ConfirmProps) {
  const close = useCloseDialog();
  const change = useMutation({ mutationFn: run, onSettled: () => void setTimeout(() => queries.invalidateQueries()) });
  return (
    <Stack
      component="form"
      onSubmit={(event) => {
        event.preventDefault();
        change.mutate(undefined, { onSuccess: staysOpen ? undefined : close });
      }}
    >
      {children}
      {command && (
        <div>
          <Text size="xs" c="dimmed" mb={4}>
            {t.sameCommand}
          </Text>
          <Group gap="xs" wrap="nowrap">
            <pre className="block mono" style={{ flex: 1 }}>
              {withWholeOptions(commandLine(command))}
            </pre>
            <CopyIcon text={commandLine(command)} />
          </Group>
        </div>
      )}
      {change.error && <Failure error={change.error} />}
      {change.error && isUnanswered(change.error) && <Text c="dimmed">{t.mayStillHappen}</Text>}
      <Group justify="end" gap="xs">
        <Button variant="default" onClick={close}>
          {t.cancel}
        </Button>
        <Button type="submit" color={danger ? "bad" : undefined} disabled={disabled} loading={change.isPending}>
          {action}
        </Button>
      </Group>
    </Stack>
  );
}

/** What a dialog shows after its change. */
export function Outcome({ actions, children }: { actions?: ReactNode; children: ReactNode }) {
  const close = useCloseDialog();
  return (
    <Stack role="status">
      {children}
      <Group justify="end" gap="xs">
        {actions}
        <Button autoFocus onClick={close}>
          {t.done}
        </Button>
      </Group>
    </Stack>
  );
}
