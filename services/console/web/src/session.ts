import { createContext, useContext } from "react";
import { jsonOf } from "./answers";
import { finishSignIn, forgetSignIn, type Issuer, tokenOfSignIn } from "./sign-in";
import { t } from "./text";

/** The patterns of a user with the right `manage`. */
export interface Team {
  topics: string[];
  groups: string[];
  pub: string[];
  sub: string[];
  deny: { pub: string[]; sub: string[]; groups: string[] };
}

/** The answer to POST /session. Before a login, it has only the first three fields. */
export interface Session {
  hasUsers: boolean;
  needsTls: boolean;
  issuers?: Issuer[];
  user?: string;
  token?: string;
  mayView?: boolean;
  mayAdminister?: boolean;
  maySend?: boolean;
  team?: Team | null;
  readOnly?: boolean;
  version?: string;
  /** Not from the server: why a sign-in or a stored login has just failed. */
  failure?: string;
}

export const SessionContext = createContext<Session>({ hasUsers: true, needsTls: false });
export const useSession = () => useContext(SessionContext);

// One proxy may serve the consoles of several clusters under different paths.
const TOKEN = `fulmar.token:${location.pathname}`;

/** Many proxies refuse longer headers. */
const USUAL_HEADER_BYTES = 8000;

export async function authorization() {
  const token = localStorage.getItem(TOKEN) || (await tokenOfSignIn());
  return token ? `Bearer ${token}` : undefined;
}

const post = (authorization?: string, query = "") =>
  fetch(`session${query}`, { method: "POST", headers: authorization ? { authorization } : {} });

function forgetLogin() {
  localStorage.removeItem(TOKEN);
  forgetSignIn();
}

async function sessionIn(response: Response): Promise<Session> {
  const body = await jsonOf(response);
  if (!response.ok) throw new Error(body.message);
  return body;
}

async function sessionWithoutLogin(failure?: string): Promise<Session> {
  const response = await post();
  return { ...(response.status === 401 ? { hasUsers: true, needsTls: false } : await sessionIn(response)), failure };
}

export async function loadSession(): Promise<Session> {
  const signsIn = await finishSignIn().catch((error: Error) => error);
  if (signsIn instanceof Error) return sessionWithoutLogin(signsIn.message);
  if (signsIn) localStorage.removeItem(TOKEN);
  const header = await authorization();
  const response = post(header, signsIn ? "?login=1" : "");
  const session = await response.then(sessionIn).catch((error: Error) => error);
  if (!(session instanceof Error)) return session;
  const status = (await response.catch(() => undefined))?.status ?? 0;
  if (status === 401) {
    forgetLogin();
    return sessionWithoutLogin(signsIn ? session.message : undefined);
  }
  if (!header) throw session;
  // If the same call works without the token, the token is at fault, or somebody cannot check it just now.
  const isLarge = header.length > USUAL_HEADER_BYTES;
  const anonymous = await sessionWithoutLogin(
    isLarge ? `${session.message} ${t.login.largeToken(header.length)}` : session.message,
  );
  if (status >= 400 && status < 500 && status !== 429) forgetLogin();
  return anonymous;
}

export async function logIn(accessKey: string, secret: string) {
  const bytes = new TextEncoder().encode(`${accessKey}:${secret}`);
  const session = await sessionIn(await post(`Basic ${btoa(String.fromCharCode(...bytes))}`));
  forgetSignIn();
  localStorage.setItem(TOKEN, session.token ?? "");
  location.reload();
}

export function logOut() {
  forgetLogin();
  location.reload();
}
