import { Button, Center, Divider, Group, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useInputState } from "@mantine/hooks";
import { useMutation } from "@tanstack/react-query";
import { Notice } from "../parts/states";
import { logIn, useSession } from "../session";
import { beginSignIn } from "../sign-in";
import { t } from "../text";
import { Switches } from "./switches";

export function Login() {
  const { user, needsTls, issuers = [], failure } = useSession();
  const [accessKey, setAccessKey] = useInputState("");
  const [secret, setSecret] = useInputState("");
  const login = useMutation({ mutationFn: () => logIn(accessKey.trim(), secret) });
  const signIn = useMutation({ mutationFn: beginSignIn });
  const error = login.error?.message ?? signIn.error?.message ?? failure;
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
          {user && <Notice tone="warning" title={t.login.mayNotView(user)} />}
          {needsTls && <Notice tone="warning" title={t.login.needsTls} />}
          {error && (
            <Notice tone="bad" title={t.login.failed}>
              {error}
            </Notice>
          )}
          {issuers.map((issuer) =>
            issuer.authorizationEndpoint ? (
              <Button key={issuer.name} disabled={needsTls} onClick={() => signIn.mutate(issuer)}>
                {t.login.through(issuer.name)}
              </Button>
            ) : (
              <Notice key={issuer.name} tone="warning" title={t.login.issuerAway(issuer.name)} />
            ),
          )}
          {issuers.length > 0 && <Divider label={t.login.or} />}
          <Text c="dimmed">{t.login.hint}</Text>
          <TextInput
            label={t.login.accessKey}
            autoComplete="username"
            autoFocus={issuers.length === 0}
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
          <Button
            type="submit"
            variant={issuers.length > 0 ? "default" : "filled"}
            disabled={needsTls}
            loading={login.isPending}
          >
            {t.login.in}
          </Button>
        </Stack>
      </Paper>
    </Center>
  );
}
