import { ActionIcon, Button, useComputedColorScheme, useMantineColorScheme } from "@mantine/core";
import { Moon, Sun } from "lucide-react";
import { language, prefer, usesUtc } from "../preferences";
import { t } from "../text";

/** For the language and the theme. */
export function Switches() {
  const { toggleColorScheme } = useMantineColorScheme();
  const isDark = useComputedColorScheme() === "dark";
  const other = language === "en" ? { code: "zh-CN", name: "中文" } : { code: "en", name: "English" };
  return (
    <>
      <Button variant="default" size="xs" px="xs" lang={other.code} onClick={() => prefer("language", other.code)}>
        {other.name}
      </Button>
      <ActionIcon
        variant="default"
        size={30}
        aria-label={t.switchTheme}
        title={t.switchTheme}
        onClick={toggleColorScheme}
      >
        {isDark ? <Sun /> : <Moon />}
      </ActionIcon>
    </>
  );
}

export const ZoneSwitch = () => (
  <Button
    variant="default"
    size="xs"
    px="xs"
    title={t.switchZone}
    onClick={() => prefer("zone", usesUtc ? "local" : "utc")}
  >
    {usesUtc ? "UTC" : t.localTime}
  </Button>
);
