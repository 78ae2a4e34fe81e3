import { createContext, useContext } from "react";

/** The answer to POST /session. Before a login, it has only the first two fields. */
export interface Session {
  hasUsers: boolean;
  needsTls: boolean;
  user?: string;
  token?: string;
  mayView?: boolean;
  mayAdminister?: boolean;
  maySend?: boolean;
  readOnly?: boolean;
  version?: string;
}

export const SessionContext = createContext<Session>({ hasUsers: true, needsTls: false });
export const useSession = () => useContext(SessionContext);

// One proxy may serve the consoles of several clusters under different paths.
const TOKEN = `fulmar.token:${location.pathname}`;

export function authorization() {
  const token = localStorage.getItem(TOKEN);
  return token ? `Bearer ${token}` : undefined;
}

const post = (authorization?: string) =>
  fetch("session", { method: "POST", headers: authorization ? { authorization } : {} });

async function sessionIn(response: Response): Promise<Session> {
  const body = await response.json();
  if (!response.ok) throw new Error(body.message);
  return body;
}

export async function loadSession(): Promise<Session> {
  const response = await post(authorization());
  if (response.status !== 401) return sessionIn(response);
  localStorage.removeItem(TOKEN);
  const anonymous = await post();
  return anonymous.status === 401 ? { hasUsers: true, needsTls: false } : sessionIn(anonymous);
}

export async function logIn(accessKey: string, secret: string) {
  const bytes = new TextEncoder().encode(`${accessKey}:${secret}`);
  const session = await sessionIn(await post(`Basic ${btoa(String.fromCharCode(...bytes))}`));
  localStorage.setItem(TOKEN, session.token ?? "");
  location.reload();
}

export function logOut() {
  localStorage.removeItem(TOKEN);
  location.reload();
}
