import { t } from "./text";

/** The JSON of the server's answer. A proxy may answer in its place, with a page of its own. */
export async function jsonOf(response: Response) {
  try {
    return await response.json();
  } catch {
    throw new Error(t.login.foreignAnswer(`${response.status} ${response.statusText}`.trim()));
  }
}
