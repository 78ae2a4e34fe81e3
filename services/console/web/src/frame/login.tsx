import { Button, Center, Group, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useInputState } from "@mantine/hooks";
import { useMutation } from "@tanstack/react-query";
import { Notice } from "../parts/states";
import { logIn, useSession } from "../session";
import { t } from "../text";
import { Switches } from "./switches";

export function Login() {
  const { user, needsTls } = useSession();
  const [accessKey, setAccessKey] = useInputState("");
  const [secret, setSecret] = useInputState("");
  const login = useMutation({ mutationFn: () => logIn(accessKey.trim(), secret) });
  return (
    <Center component="main" mih="100vh" p="md">
      <Paper withBorder p="xl" w={400}>
        <Stack
          component="form"
          onSubmit={(event) => {
            event.preventDefault();
            login.mutate();
          }}
        >
          <Group gap="xs">
            <img src="icon.svg" alt="" width={32} height={32} />
            <Title mr="auto">Fulmar</Title>
            <Switches />
          </Group>
          <Text c="dimmed">{t.login.hint}</Text>
          {user && <Notice tone="warning" title={t.login.mayNotView(user)} />}
          {needsTls && <Notice tone="warning" title={t.login.needsTls} />}
          <TextInput
            label={t.login.accessKey}
            autoComplete="username"
            autoFocus
            value={accessKey}
            onChange={setAccessKey}
          />
          <TextInput
            label={t.login.secret}
            type="password"
            autoComplete="current-password"
            value={secret}
            onChange={setSecret}
          />
          {login.error && (
            <Notice tone="bad" title={t.login.failed}>
              {login.error.message}
            </Notice>
          )}
          <Button type="submit" disabled={needsTls} loading={login.isPending}>
            {t.login.in}
          </Button>
        </Stack>
      </Paper>
    </Center>
  );
}
