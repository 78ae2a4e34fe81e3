// Which changes the page offers. The server decides again, by the same rules: see services/admin/team.h.
import type { Session, Team } from "./session";
import { t } from "./text";

/** What a team needs for a change. An administrator needs none of it. */
interface Names {
  /** It manages this topic, and this group. */
  topic?: string;
  group?: string;
  /** It manages something of this kind; the dialog asks for the name. */
  some?: "topic" | "group";
  /** It may read one of these topics. */
  reads?: string[];
}
export type Need = "mayAdminister" | { sendsTo: string } | Names;

/** In a pattern, * stands for any text. */
function matches(pattern: string, name: string) {
  const [first = "", ...parts] = pattern.split("*");
  const last = parts.pop();
  if (last === undefined) return name === first;
  let at = first.length;
  for (const part of parts) {
    const found = name.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return name.startsWith(first) && name.slice(at).endsWith(last);
}

const allows = (granted: string[], denied: string[], name: string) =>
  granted.some((pattern) => matches(pattern, name)) && !denied.some((pattern) => matches(pattern, name));

const groupOfCopies = (topic: string) => /^%(?:DLQ|RETRY)%(.*)/.exec(topic)?.[1];
const hasGroup = (team: Team, group: string) => allows(team.groups, team.deny.groups, group);

function hasTopic(team: Team, topic: string) {
  const group = groupOfCopies(topic);
  if (group === undefined) return allows(team.topics, [...team.deny.pub, ...team.deny.sub], topic);
  return hasGroup(team, group) && allows(["*"], team.deny.sub, topic);
}

const mayRead = (team: Team, topic: string) =>
  allows(team.sub, team.deny.sub, topic) || (groupOfCopies(topic) !== undefined && hasTopic(team, topic));

/** Why the user cannot make a change. Nothing: they can. */
export function refusalOf(session: Session, need: Need) {
  if (session.readOnly) return t.readOnlyHint;
  const { team } = session;
  if (need !== "mayAdminister" && "sendsTo" in need) {
    if (!session.maySend) return t.lacksRight.maySend;
    return team && need.sendsTo && !allows(team.pub, team.deny.pub, need.sendsTo) ? t.lacksRight.pub : undefined;
  }
  if (session.mayAdminister) return undefined;
  if (!team || need === "mayAdminister") return t.lacksRight.mayAdminister;
  const { topic, group, some, reads } = need;
  if ((topic && !hasTopic(team, topic)) || (some === "topic" && team.topics.length === 0)) return t.lacksRight.topic;
  if ((group && !hasGroup(team, group)) || (some === "group" && team.groups.length === 0)) return t.lacksRight.group;
  return reads?.length && !reads.some((one) => mayRead(team, one)) ? t.lacksRight.sub : undefined;
}

/** The server shows such a user only their own topics and groups, and nothing about the cluster. */
export const seesOnlyOwn = ({ mayView, team }: Session) => !mayView && Boolean(team);
