// Signing in through an OpenID Connect issuer: the code flow with PKCE. The ID token then goes with each call, and
// the server checks it as it does any other token.
import * as oauth from "oauth4webapi";
import { jsonOf } from "./answers";

/** As POST /session lists it. The endpoints are empty while the server has not reached the issuer. */
export interface Issuer {
  name: string;
  url: string;
  client: string;
  scope: string;
  authorizationEndpoint: string;
  tokenEndpoint: string;
  /** The issuer wants a client secret, which only the server has, so requests for tokens go through the server. */
  isRelayed?: boolean;
}

interface Attempt {
  issuer: Issuer;
  state: string;
  nonce: string;
  verifier: string;
  hash: string; // the page that was asked for
}

interface SignedIn {
  issuer: Issuer;
  idToken: string;
  refreshToken?: string;
  renewAt: number; // as Date.now()
}

// One proxy may serve the consoles of several clusters under different paths.
const ATTEMPT = `fulmar.attempt:${location.pathname}`;
const SIGNED_IN = `fulmar.signedIn:${location.pathname}`;
const REDIRECT = location.origin + location.pathname;
const RETRY_MS = 10_000;

// Those that the server accepts. Without this list, the library accepts only RS256.
const ALGORITHMS = ["RS", "PS", "ES"].flatMap((kind) => [256, 384, 512].map((bits) => `${kind}${bits}`));

const serverOf = (issuer: Issuer) => ({
  issuer: issuer.url,
  token_endpoint: issuer.tokenEndpoint,
  id_token_signing_alg_values_supported: ALGORITHMS,
});
const clientOf = (issuer: Issuer) => ({ client_id: issuer.client });
const stored = (): SignedIn | null => JSON.parse(localStorage.getItem(SIGNED_IN) ?? "null");
const store = (signedIn: SignedIn) => localStorage.setItem(SIGNED_IN, JSON.stringify(signedIn));

async function throughServer(issuer: Issuer, request: RequestInit) {
  const response = await fetch(`session/token?issuer=${issuer.name}`, request);
  const { message } = await jsonOf(response.clone());
  if (message) throw new Error(message); // of the server; the issuer's refusals have other fields
  return response;
}

function requestOptions(issuer: Issuer): oauth.TokenEndpointRequestOptions {
  const options = { signal: AbortSignal.timeout(RETRY_MS) };
  if (!issuer.isRelayed) return options;
  return { ...options, [oauth.customFetch]: (_, request) => throughServer(issuer, request) };
}

function keep(issuer: Issuer, tokens: oauth.TokenEndpointResponse, refreshToken?: string) {
  const claims = oauth.getValidatedIdTokenClaims(tokens);
  if (!claims || !tokens.id_token) throw new Error("The issuer has sent no ID token.");
  const renewAt = Date.now() + (claims.exp - claims.iat) * 1000 * 0.75;
  store({ issuer, idToken: tokens.id_token, refreshToken: tokens.refresh_token ?? refreshToken, renewAt });
}

/** Leaves the page for the issuer, which sends the browser back. */
export async function beginSignIn(issuer: Issuer) {
  const attempt: Attempt = {
    issuer,
    state: oauth.generateRandomState(),
    nonce: oauth.generateRandomNonce(),
    verifier: oauth.generateRandomCodeVerifier(),
    hash: location.hash,
  };
  const url = new URL(issuer.authorizationEndpoint);
  const parameters = {
    response_type: "code",
    client_id: issuer.client,
    redirect_uri: REDIRECT,
    scope: issuer.scope,
    state: attempt.state,
    nonce: attempt.nonce,
    code_challenge: await oauth.calculatePKCECodeChallenge(attempt.verifier),
    code_challenge_method: "S256",
  };
  for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
  sessionStorage.setItem(ATTEMPT, JSON.stringify(attempt));
  location.assign(url);
}

/** If the issuer has just sent the browser back, fetches the tokens and returns true. Throws what the issuer refuses. */
export async function finishSignIn() {
  const answer = new URL(location.href);
  const attempt: Attempt | null = JSON.parse(sessionStorage.getItem(ATTEMPT) ?? "null");
  if (!attempt || !answer.searchParams.has("state")) return false;
  sessionStorage.removeItem(ATTEMPT);
  history.replaceState(null, "", REDIRECT + attempt.hash);
  const [server, client] = [serverOf(attempt.issuer), clientOf(attempt.issuer)];
  try {
    const code = oauth.validateAuthResponse(server, client, answer, attempt.state);
    const response = await oauth.authorizationCodeGrantRequest(
      server,
      client,
      oauth.None(),
      code,
      REDIRECT,
      attempt.verifier,
      requestOptions(attempt.issuer),
    );
    const expected = { expectedNonce: attempt.nonce, requireIdToken: true };
    keep(attempt.issuer, await oauth.processAuthorizationCodeResponse(server, client, response, expected));
  } catch (error) {
    const isOfIssuer = error instanceof oauth.AuthorizationResponseError || error instanceof oauth.ResponseBodyError;
    throw isOfIssuer ? new Error(error.error_description ?? error.error) : error;
  }
  return true;
}

const isDue = (signedIn: SignedIn | null) => signedIn?.refreshToken !== undefined && Date.now() >= signedIn.renewAt;

// If that fails, the token that is there counts until its end.
async function renew() {
  const before = stored();
  if (!before?.refreshToken || !isDue(before)) return; // another tab was faster
  const [server, client] = [serverOf(before.issuer), clientOf(before.issuer)];
  const response = await oauth
    .refreshTokenGrantRequest(server, client, oauth.None(), before.refreshToken, requestOptions(before.issuer))
    .then((answer) => oauth.processRefreshTokenResponse(server, client, answer))
    .catch(() => undefined);
  if (stored()?.idToken !== before.idToken) return; // logged out meanwhile
  if (response?.id_token) keep(before.issuer, response, before.refreshToken);
  else store({ ...before, renewAt: Date.now() + RETRY_MS });
}

/** The ID token, renewed if its time has come. Issuers may accept a refresh token only once, so tabs take turns. */
export async function tokenOfSignIn() {
  if (isDue(stored())) await navigator.locks.request(SIGNED_IN, renew);
  return stored()?.idToken;
}

export const forgetSignIn = () => localStorage.removeItem(SIGNED_IN);
