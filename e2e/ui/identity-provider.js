// Runs `oidc-provider` over HTTPS. The harness sets OIDC_LIBRARIES to the directory that has it.

const crypto = require("node:crypto");
const { once } = require("node:events");
const https = require("node:https");
const { CLIENT_SECRET, MANY_GROUPS, PROXY } = require("./sign-in-support.js");
const { ADDRESS } = require("./support.js");

const ISSUER = `https://${ADDRESS}:7443`;

const newKey = () => ({ kid: crypto.randomUUID(), ...crypto.generateKeyPairSync("rsa", { modulusLength: 2048 }) });

// Anyone can sign in, and is in 200 groups, the last of which has the same name.
const claimsOf = (sub) => ({ sub, email: `${sub}@example.com`, email_verified: true, groups: [...MANY_GROUPS, sub] });

// Signs what the provider never would.
function signToken({ kid, privateKey, publicKey }, account, changes = {}, alg = "RS256") {
  const iat = Math.floor(Date.now() / 1000);
  const claims = { iss: ISSUER, aud: "taskstore", iat, exp: iat + 3600, ...claimsOf(account), ...changes };
  const signed = [{ alg, kid }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  const sign = {
    RS256: () => crypto.sign("sha256", Buffer.from(signed), privateKey),
    HS256: () =>
      crypto
        .createHmac("sha256", publicKey.export({ type: "spki", format: "pem" }))
        .update(signed)
        .digest(),
    none: () => Buffer.alloc(0),
  };
  return `${signed}.${sign[alg]().toString("base64url")}`;
}

// Returns a function that stops the provider.
async function startProvider(tls, key) {
  const { default: Provider } = await import(require.resolve("oidc-provider", { paths: [process.env.OIDC_LIBRARIES] }));
  const provider = new Provider(ISSUER, {
    clients: [{ client_id: "taskstore", client_secret: CLIENT_SECRET, redirect_uris: [`${PROXY}/oauth2/callback`] }],
    jwks: { keys: [{ ...key.privateKey.export({ format: "jwk" }), kid: key.kid }] },
    cookies: { keys: [CLIENT_SECRET] },
    claims: { openid: ["sub", "groups"], email: ["email", "email_verified"] },
    conformIdTokenClaims: false,
    findAccount: (_, accountId) => ({ accountId, claims: () => claimsOf(accountId) }),
  });
  // Its development pages would load a font from the internet.
  provider.use((context, next) => {
    context.set("Content-Security-Policy", "style-src 'unsafe-inline'");
    return next();
  });
  const server = https.createServer(tls, provider.callback());
  await once(server.listen(new URL(ISSUER).port, ADDRESS), "listening");
  return () => new Promise((resolve) => server.close(resolve).closeAllConnections());
}

module.exports = { ISSUER, newKey, signToken, startProvider };
