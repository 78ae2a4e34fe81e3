import { AppShell, Box, Burger, Button, Group, Stack, Text } from "@mantine/core";
import { useDisclosure, useMediaQuery } from "@mantine/hooks";
import { Clock, Gauge, KeyRound, Layers, Mail, MailX, Plug, Server, Users } from "lucide-react";
import type { ComponentType } from "react";
import { Access } from "../pages/access";
import { Clients } from "../pages/clients";
import { Cluster } from "../pages/cluster";
import { DeadLetters, DeadLettersOfGroup } from "../pages/dead-letters";
import { GroupPage } from "../pages/group";
import { Groups } from "../pages/groups";
import { Messages } from "../pages/messages";
import { Overview, useVerdict } from "../pages/overview";
import { TopicPage } from "../pages/topic";
import { Topics } from "../pages/topics";
import { Waiting } from "../pages/waiting";
import { Empty, State } from "../parts/states";
import { seesOnlyOwn } from "../rights";
import { linkTo, linkWith, type PageName, useRoute } from "../route";
import { logOut, useSession } from "../session";
import { t } from "../text";
import { Search } from "./search";
import { Switches, ZoneSwitch } from "./switches";

/** `One` takes over if the URL has a name. */
const places: { page: PageName; Icon: ComponentType; All: ComponentType; One?: ComponentType<{ name: string }> }[] = [
  { page: "overview", Icon: Gauge, All: Overview },
  { page: "topics", Icon: Layers, All: Topics, One: TopicPage },
  { page: "groups", Icon: Users, All: Groups, One: GroupPage },
  { page: "clients", Icon: Plug, All: Clients },
  { page: "messages", Icon: Mail, All: Messages },
  { page: "dead-letters", Icon: MailX, All: DeadLetters, One: DeadLettersOfGroup },
  { page: "waiting", Icon: Clock, All: Waiting },
  { page: "cluster", Icon: Server, All: Cluster },
  { page: "access", Icon: KeyRound, All: Access },
];

function usePlaces() {
  return seesOnlyOwn(useSession()) ? places.filter(({ page }) => page !== "cluster") : places;
}

function CurrentPage() {
  const { page, params } = useRoute();
  const place = usePlaces().find((place) => place.page === page);
  if (!place) return <Empty title={t.errors.notFound} />;
  return params.name && place.One ? <place.One key={params.name} name={params.name} /> : <place.All />;
}

function Health() {
  const verdict = useVerdict();
  return (
    verdict && (
      <a href={linkTo("overview")}>
        <State tone={verdict.tone}>{verdict.word}</State>
      </a>
    )
  );
}

function Account() {
  const { hasUsers, user, readOnly, version } = useSession();
  return (
    <Stack gap="xs" mt="auto" p="xs" align="start">
      <Group gap="xs" hiddenFrom="sm">
        <ZoneSwitch />
        <Switches />
      </Group>
      {readOnly && (
        <a href={linkTo("access")} title={t.readOnlyHint}>
          <State tone="note">{t.readOnly}</State>
        </a>
      )}
      {!hasUsers && (
        <a href={linkTo("access")} title={t.noUsers}>
          <State tone="warning">{t.openAccess}</State>
        </a>
      )}
      {hasUsers && !user && <a href={linkWith({ login: "1" })}>{t.login.in}</a>}
      {user && (
        <Group gap="xs" className="wrap">
          {user}
          <Button variant="default" size="compact-xs" onClick={logOut}>
            {t.login.out}
          </Button>
        </Group>
      )}
      <Group gap="xs" fz="xs" c="dimmed">
        <div>Fulmar {version}</div>
        <a href="licenses.txt">{t.licenses}</a>
      </Group>
    </Stack>
  );
}

export function Shell() {
  const current = useRoute().page;
  const shown = usePlaces();
  const [isMenuOpen, menu] = useDisclosure();
  const isNarrow = useMediaQuery("(width < 48em)");
  return (
    <AppShell
      header={{ height: 52 }}
      navbar={{ width: 208, breakpoint: "sm", collapsed: { mobile: !isMenuOpen } }}
      padding={{ base: "sm", sm: "lg" }}
    >
      <AppShell.Header>
        <Group h="100%" px="md" gap="sm" wrap="nowrap">
          <Burger hiddenFrom="sm" size="sm" aria-label={t.menu} opened={isMenuOpen} onClick={menu.toggle} />
          <Group gap="xs" w={{ md: 200 }} flex="none">
            <img src="icon.svg" alt="" width={28} height={28} />
            <Text fz={17} fw={600} visibleFrom="sm">
              Fulmar
            </Text>
          </Group>
          <Search />
          <Group gap="xs" ml="auto" flex="none" visibleFrom="sm">
            <Box mr="xs">
              <Health />
            </Box>
            <ZoneSwitch />
            <Switches />
          </Group>
        </Group>
      </AppShell.Header>
      <AppShell.Navbar p="xs" inert={isNarrow && !isMenuOpen}>
        {shown.map(({ page, Icon }) => (
          <a
            key={page}
            className="place"
            href={linkTo(page)}
            aria-current={page === current ? "page" : undefined}
            onClick={menu.close}
          >
            <Icon />
            {t.pages[page]}
          </a>
        ))}
        <Account />
      </AppShell.Navbar>
      <AppShell.Main>
        <Box maw={1600} mx="auto">
          <CurrentPage />
        </Box>
      </AppShell.Main>
    </AppShell>
  );
}
