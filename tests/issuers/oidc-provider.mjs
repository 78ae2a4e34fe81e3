// oidc-provider with one service, whose access tokens are JWTs. Arguments: port, certificate, key.
import { generateKeyPairSync } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import Provider from "oidc-provider";

const [port, certificate, key] = process.argv.slice(2);
const signing = generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ format: "jwk" });
const provider = new Provider(`https://127.0.0.1:${port}`, {
  jwks: { keys: [signing] },
  clientDefaults: { id_token_signed_response_alg: "ES256", response_types: [], redirect_uris: [] },
  clients: [{ client_id: "shop", client_secret: "the secret of shop", grant_types: ["client_credentials"], token_endpoint_auth_method: "client_secret_post" }],
  features: {
    devInteractions: { enabled: false },
    clientCredentials: { enabled: true },
    resourceIndicators: {
      defaultResource: () => "urn:fulmar",
      getResourceServerInfo: () => ({ audience: "fulmar", scope: "send receive", accessTokenFormat: "jwt", jwt: { sign: { alg: "ES256" } } }),
    },
  },
});
createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, provider.callback()).listen(Number(port), "127.0.0.1");
