import { type CSSVariablesResolver, colorsTuple, createTheme } from "@mantine/core";
import { t } from "./text";

/** Every text color has a contrast of at least 5:1 on the page and on cards. */
export const palettes = {
  light: {
    page: "#f5f7fa",
    card: "#ffffff",
    border: "#dce2e9",
    text: "#17212b",
    muted: "#566372",
    accent: "#0b6a9e",
    good: "#1b7444",
    warning: "#8f5a00",
    bad: "#be2d2d",
  },
  dark: {
    page: "#0f151c",
    card: "#18212b",
    border: "#2b3745",
    text: "#e4eaf0",
    muted: "#9aa8b7",
    accent: "#62b8ea",
    good: "#5cc98e",
    warning: "#e8b04a",
    bad: "#f58585",
  },
};

const { light, dark } = palettes;
const overlay = {
  defaultProps: { closeButtonProps: { "aria-label": t.close } },
  classNames: { title: "overlay-title" },
};

export const theme = createTheme({
  fontFamily:
    '-apple-system, "Segoe UI", Inter, Roboto, "PingFang SC", "Microsoft YaHei", "Noto Sans CJK SC", sans-serif',
  fontSizes: { md: "0.875rem" },
  headings: {
    fontWeight: "600",
    sizes: { h1: { fontSize: "1.375rem" }, h2: { fontSize: "0.9375rem" }, h3: { fontSize: "0.875rem" } },
  },
  defaultRadius: 6,
  respectReducedMotion: true,
  primaryColor: "accent",
  colors: {
    accent: colorsTuple(light.accent),
    bad: colorsTuple(light.bad),
    dark: [
      dark.text,
      "#c3cdd8",
      dark.muted,
      "#748394",
      dark.border,
      "#263240",
      "#1e2935",
      dark.card,
      dark.page,
      "#0a0f14",
    ],
  },
  components: { Modal: overlay, Drawer: overlay },
});

function variablesOf(palette: typeof light) {
  return {
    ...Object.fromEntries(Object.entries(palette).map(([name, color]) => [`--${name}`, color])),
    "--mantine-color-text": palette.text,
    "--mantine-color-dimmed": palette.muted,
    "--mantine-color-placeholder": palette.muted,
    "--mantine-color-anchor": palette.accent,
    "--mantine-color-error": palette.bad,
    "--mantine-color-accent-filled-hover": "#095a86",
    "--mantine-color-bad-filled-hover": "#a32525",
  };
}

export const variables: CSSVariablesResolver = () => ({
  variables: {},
  light: variablesOf(light),
  dark: variablesOf(dark),
});
