// Language and time zone change rarely, so a change reloads the page and all other code can treat them as constants.

export const language = (localStorage.getItem("fulmar.language") ?? navigator.language).startsWith("zh")
  ? "zh-CN"
  : "en";
export const usesUtc = localStorage.getItem("fulmar.zone") === "utc";

export function prefer(name: "language" | "zone", value: string) {
  localStorage.setItem(`fulmar.${name}`, value);
  location.reload();
}
