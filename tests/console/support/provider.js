// A cluster with TLS that requires sign-in, and a real OpenID provider for it, both on loopback.

import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';

import Provider from 'oidc-provider';

import { dnc, freeAddress, until } from './cluster.js';

const [AUDIENCE, SECRET] = ['urn:dnc', 'a secret: with/odd+characters'];
const page = (body) =>
  `<!doctype html><title>Company sign-in</title><link rel="icon" href="data:,"><h1>Company</h1>${body}`;

/** Any name signs in. The part before the @ is its group. */
async function interact(provider, request, response) {
  const { params } = await provider.interactionDetails(request, response);
  if (request.method === 'GET') {
    const form = '<form method="post"><label>Email<input name="email"></label><button>Continue</button></form>';
    return response.setHeader('content-type', 'text/html').end(page(form));
  }
  const accountId = new URLSearchParams(await text(request)).get('email');
  if (!accountId)
    return provider.interactionFinished(request, response, { error: 'access_denied', error_description: 'canceled' });
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  grant.addResourceScope(AUDIENCE, 'api');
  return provider.interactionFinished(request, response, {
    login: { accountId },
    consent: { grantId: await grant.save() },
  });
}

function configuration(consoleUrl, state) {
  const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' });
  return {
    clients: [
      {
        client_id: 'dnc-console',
        client_secret: SECRET,
        grant_types: ['authorization_code', 'refresh_token'],
        redirect_uris: [`${consoleUrl}/`],
        post_logout_redirect_uris: [`${consoleUrl}/`],
      },
    ],
    jwks: { keys: [{ ...key, kid: 'one', use: 'sig', alg: 'RS256' }] },
    cookies: { keys: ['a test'] },
    pkce: { required: () => true },
    claims: { email: ['email'], profile: ['name'] },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
    extraTokenClaims: (_, { accountId }) => ({ email: accountId, groups: [accountId.split('@')[0]] }),
    issueRefreshToken: () => true,
    rotateRefreshToken: true,
    ttl: {
      AccessToken: () => state.lifetime,
      Grant: 3600,
      IdToken: 3600,
      Interaction: 3600,
      RefreshToken: 3600,
      Session: 3600,
    },
    features: {
      devInteractions: { enabled: false },
      revocation: { enabled: true },
      resourceIndicators: {
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ scope: 'api', audience: AUDIENCE, accessTokenFormat: 'jwt' }),
      },
      rpInitiatedLogout: {
        logoutSource(context, form) {
          context.body = page(
            `${form}<button form="op.logoutForm" name="logout" value="yes">Sign out everywhere</button>`,
          );
        },
      },
    },
  };
}

/** `groups` maps the provider's groups to roles. The result's `lifetime` is that of new tokens, in seconds. */
export async function clusterWithProvider(groups) {
  const folder = mkdtempSync(join(tmpdir(), 'dnc-console-'));
  const run = async (...args) => {
    const child = dnc(args, folder);
    assert.equal((await child.ended)[0], 0, child.said);
  };
  await run('cert', 'ca', '--out', 'ca', '--cluster', 'test');
  for (const role of ['meta', 'node', 'router'])
    await run(
      'cert',
      'issue',
      '--ca',
      'ca',
      '--role',
      role,
      '--name',
      `${role}-1`,
      '--host',
      '127.0.0.1',
      '--out',
      role,
    );

  const at = {};
  for (const name of 'meta metaRaft metaHttp node nodeRaft nodeHttp grpc http metrics provider'.split(' '))
    at[name] = await freeAddress();
  const state = { url: `https://${at.http}`, lifetime: 600, events: [] };
  const issuer = `https://${at.provider}`;
  const provider = new Provider(issuer, configuration(state.url, state));
  provider.on('grant.success', ({ oidc }) => state.events.push(oidc.params.grant_type));
  provider.on('grant.revoked', () => state.events.push('revoked'));
  const [cert, key] = ['cert', 'key'].map((name) => readFileSync(join(folder, `router/${name}.pem`)));
  const serve = provider.callback();
  const server = createServer({ cert, key }, (request, response) =>
    request.url.startsWith('/interaction/') ? interact(provider, request, response) : serve(request, response),
  );
  await once(server.listen(at.provider.split(':')[1], '127.0.0.1'), 'listening');

  writeFileSync(join(folder, 'secret'), `${SECRET}\n`);
  await run('key', 'generate', '--out', 'admin.key');
  const settings = {
    meta: `id = 1
      listen = "${at.meta}"
      raft_listen = "${at.metaRaft}"
      http_listen = "${at.metaHttp}"
      voters = ["1=${at.meta}/${at.metaRaft}"]
      shards = 2
      replication = 1
      initial_nodes = 1`,
    node: `meta = ["${at.meta}"]
      listen = "${at.node}"
      raft_listen = "${at.nodeRaft}"
      http_listen = "${at.nodeHttp}"`,
    router: `meta = ["${at.meta}"]
      grpc_listen = "${at.grpc}"
      http_listen = "${at.http}"
      metrics_listen = "${at.metrics}"
      deadline_ms = 8000
      write_deadline_ms = 12000
      authentication = "required"
      admin_key_file = "admin.key"
      [jwt]
      jwks = "${issuer}/jwks"
      issuer = "${issuer}"
      audience = "${AUDIENCE}"
      ca_file = "ca/ca.pem"
      client_id = "dnc-console"
      client_secret_file = "secret"
      authorization_params = { resource = "${AUDIENCE}" }
      role_claim = "groups"
      [jwt.role_map]
      ${Object.entries(groups)
        .map(([group, role]) => `${group} = "${role}"`)
        .join('\n')}`,
  };
  const children = Object.entries(settings).map(([role, own]) => {
    const tls = `[tls]\ncert = "${role}/cert.pem"\nkey = "${role}/key.pem"\nca = "ca/ca.pem"`;
    writeFileSync(join(folder, `${role}.toml`), `${own}\n${tls}\n`);
    return dnc([role, '--config', `${role}.toml`], folder);
  });
  state.stop = async () => {
    for (const child of children) child.kill('SIGKILL');
    server.close().closeAllConnections();
    await Promise.all(children.map((child) => child.ended));
    rmSync(folder, { recursive: true, force: true });
  };
  await until('the router is ready', async () => {
    for (const child of children) assert.equal(child.exitCode, null, child.said);
    return (await fetch(`http://${at.metrics}/readyz`).catch(() => ({}))).ok;
  }).catch((error) => state.stop().then(() => Promise.reject(error)));
  state.adminKey = readFileSync(join(folder, 'admin.key'), 'utf8').trim();
  return state;
}
