import { createContext, useContext } from "react";
import { finishSignIn, forgetSignIn, type Issuer, tokenOfSignIn } from "./sign-in";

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
  readOnly?: boolean;
  version?: string;
  /** Not from the server: why signing in through an issuer has just failed. */
  failure?: string;
}

export const SessionContext = createContext<Session>({ hasUsers: true, needsTls: false });
export const useSession = () => useContext(SessionContext);

// One proxy may serve the consoles of several clusters under different paths.
const TOKEN = `fulmar.token:${location.pathname}`;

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
  const body = await response.json();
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
  const response = await post(await authorization(), signsIn ? "?login=1" : "");
  if (response.status !== 401) return sessionIn(response);
  forgetLogin();
  return sessionWithoutLogin(signsIn ? (await response.json()).message : undefined);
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
