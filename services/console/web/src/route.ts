// Everything that a link should restore is in the hash, "#/groups?name=billing", which works under any path of a proxy.
import { useSyncExternalStore } from "react";

export type PageName =
  "overview" | "topics" | "groups" | "clients" | "messages" | "dead-letters" | "waiting" | "cluster" | "access";
export type Params = Partial<Record<string, string>>;

function parse(hash: string): { page: string; params: Params } {
  const [page, query] = hash.slice(2).split("?");
  return { page: page || "overview", params: Object.fromEntries(new URLSearchParams(query)) };
}

function hashOf(page: string, params: Params) {
  const query = new URLSearchParams(
    Object.entries(params).flatMap(([name, value]) => (value ? [[name, value]] : [])),
  ).toString();
  return query ? `#/${page}?${query}` : `#/${page}`;
}

function subscribe(notify: () => void) {
  addEventListener("hashchange", notify);
  return () => removeEventListener("hashchange", notify);
}

export const useRoute = () => parse(useSyncExternalStore(subscribe, () => location.hash));

export const linkTo = (page: PageName, params: Params = {}) => hashOf(page, params);

/** A link to the current page with these parameters changed. An empty value removes its parameter. */
export function linkWith(changes: Params) {
  const { page, params } = parse(location.hash);
  return hashOf(page, { ...params, ...changes });
}

/** Changes parameters without a new entry in the browser's history. */
export function setParams(changes: Params) {
  history.replaceState(null, "", linkWith(changes));
  dispatchEvent(new HashChangeEvent("hashchange"));
}
