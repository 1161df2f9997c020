// The life of an account on `dnc server`: resets, the second factor, email, and what the audit log shows of it.

import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

import { answer, fill, launch, press, sees, visit } from './support/browser.js';
import { until } from './support/cluster.js';
import { mailServer } from './support/mail.js';
import { PASSWORD, Server } from './support/server.js';

const OTHER_PASSWORD = 'walnut harbor cassette';
const STEP_MS = 30_000;

/** An authenticator app (RFC 6238), independent of the server's library. Each call returns a later step's code. */
function authenticator(secret) {
  const bits = [...secret].map((it) => 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'.indexOf(it).toString(2).padStart(5, '0'));
  const key = Buffer.from(
    bits
      .join('')
      .match(/.{8}/g)
      .map((it) => parseInt(it, 2)),
  );
  let step = 0;
  return () => {
    step = Math.max(step + 1, Math.floor(Date.now() / STEP_MS));
    const counter = Buffer.alloc(8);
    counter.writeBigUInt64BE(BigInt(step));
    const hash = createHmac('sha1', key).update(counter).digest();
    return String((hash.readUInt32BE(hash[19] & 15) & 0x7fffffff) % 1e6).padStart(6, '0');
  };
}

const tokenOf = (link) => link.split('/').pop();
const codeOf = (response) => response.reason ?? response.status;

test('accounts on a server that faces the internet', async (t) => {
  const mail = await mailServer(t);
  const variables = { SSL_CERT_FILE: mail.ca, DNC_URL: 'https://dnc.example.com' };
  const server = await Server.launch(t, { behindProxy: true, variables });
  const admin = (...request) => server.send(server.adminKey, ...request);
  const session = (route, json) => server.send('', `POST /session/${route}`, json);
  const signIn = (name, more = {}) => session('sign-in', { name, password: PASSWORD, ...more });
  const works = async (token) => (await server.send(token, 'GET /dnc/check/2125550100')).status === 200;
  const accept = (link, more = {}) => session('password', { token: tokenOf(link), password: PASSWORD, ...more });
  async function join(name, tenant, role = 'admin') {
    assert.equal((await accept((await admin('POST /dnc/users', { name, role }, tenant)).link)).status, 204);
    return (await signIn(name)).token;
  }
  async function enroll(name) {
    const { secret } = await session('second-factor-secret', { name });
    const app = authenticator(secret);
    const { recovery_codes: spares } = await session('second-factor', {
      name,
      password: PASSWORD,
      secret,
      new_code: app(),
    });
    return { app, spares };
  }
  const records = async (event, tenant) =>
    (await admin(`GET /dnc/audit/records?kind=changes&cluster=${!tenant}`, undefined, tenant)).records.filter(
      (it) => it.event === event,
    );
  for (const name of ['acme', 'bolt']) await server.api('POST', '/dnc/tenants', { name });

  await t.test('a name that a tenant took first does not become a cluster-wide admin', async () => {
    const squatter = await join('cto', 'acme');
    const { link: spare } = await admin('POST /dnc/users', { name: 'spare', role: 'reader' }, 'acme');
    for (const name of ['cto', 'spare']) {
      assert.equal(
        (await admin('POST /dnc/users', { name, role: 'admin', existing: true, cluster_wide: true })).status,
        201,
      );
    }
    assert.equal(await works(squatter), false);
    assert.equal((await signIn('cto')).status, 401);
    assert.equal((await accept(spare)).status, 401);
  });

  await t.test('an invitation lands only in the tenant that it names, and a deleted name is free again', async () => {
    const token = await join('pat', 'acme');
    const invite = (existing) => admin('POST /dnc/users', { name: 'pat', role: 'admin', existing }, 'bolt');
    assert.equal(codeOf(await invite(true)), 'user_in_other_tenant');
    for (const route of ['POST /dnc/users/pat/reset', 'POST /dnc/users/pat/delete'])
      assert.equal(codeOf(await admin(route, {}, 'bolt')), 'user_in_other_tenant');
    assert.ok(await works(token));
    await admin('DELETE /dnc/users/pat');
    assert.equal(codeOf(await admin('POST /dnc/users/pat/reset', {})), 'user_disabled');
    await server.command('user', 'delete', 'pat');
    assert.equal(await works(token), false);
    const { user, link, url } = await invite(false);
    assert.deepEqual([user.tenant, url], ['bolt', variables.DNC_URL + link]);
  });

  await t.test("an admin's reset ends a stolen password and second factor", async () => {
    await join('robbed', 'acme');
    const { app } = await enroll('robbed');
    const { token } = await signIn('robbed', { code: app() });
    assert.ok(await works(token));
    const { link } = await admin('POST /dnc/users/robbed/reset', {});
    assert.equal(await works(token), false);
    assert.equal(codeOf(await signIn('robbed')), 'wrong_password');
    for (const password of ['passwordpassword', 'qwertyuiopasdfgh'])
      assert.equal((await accept(link, { password })).status, 400);
    assert.equal((await accept(link)).status, 204);
    assert.ok(await works((await signIn('robbed')).token));
  });

  await t.test('each code of a second factor works once', async () => {
    const before = await join('careful', 'acme');
    const { app, spares } = await enroll('careful');
    assert.equal(await works(before), false);
    for (let count = 0; count < 12; count++) assert.equal(codeOf(await signIn('careful')), 'code_required');
    for (const code of [app(), spares[0]]) {
      assert.deepEqual(
        [codeOf(await signIn('careful', { code })), codeOf(await signIn('careful', { code }))],
        [200, 'wrong_code'],
      );
    }
  });

  await t.test('a required second factor is set up at the next sign-in, in that tenant alone', async (t) => {
    const [own, other] = [await join('bolt-admin', 'bolt'), await join('acme-admin', 'acme')];
    const change = (json) => server.send(own, 'PATCH /dnc/sign-in-policy', json);
    assert.equal((await change({ require_second_factor: true, cluster_wide: true })).status, 403);
    assert.equal((await change({ disable_passwords: true })).status, 409);
    assert.equal(codeOf(await change({ require_second_factor: true })), 'own_sign_in_excluded');
    assert.equal((await admin('PATCH /dnc/sign-in-policy', { require_second_factor: true }, 'bolt')).status, 200);
    assert.deepEqual([await works(own), await works(other), await works(server.adminKey)], [false, true, true]);

    const tab = await launch();
    t.after(() => tab.context().browser().close());
    await visit(tab, server.url, { failing: /401|409/ }, async () => {
      await fill(tab, { 'Email or username': 'bolt-admin', Password: PASSWORD });
      await press(tab, 'Sign in');
      const app = authenticator((await tab.getByRole('dialog').locator('code').innerText()).replaceAll(' ', ''));
      await answer(tab, 'Turn on', { 'Code that the app shows': app() });
      await press(tab, 'I saved them');
      await answer(tab, 'Continue', { 'Code from the app, or a recovery code': app() });
      await tab.getByRole('link', { name: 'Your account' }).click();
      await sees(tab, 'You have 10 recovery codes left');
    });
  });

  await t.test('a reset by email goes to a verified address, and needs the second factor', async () => {
    const [name, unverified] = ['only@example.com', 'unverified@example.com'];
    assert.equal(codeOf(await session('password-reset', { name })), 'mail_off');
    await join(unverified, 'acme');
    const settings = { smtp_url: `smtp://${mail.host}`, smtp_user: 'dnc', smtp_password: 'mail secret' };
    const addresses = {
      console_url: 'https://other.example',
      sender: 'dnc@example.com',
      recipients: ['ops@example.com'],
    };
    await server.api('PUT', '/cluster/alerts', { ...settings, ...addresses });
    const mailed = (text) =>
      until(
        'the email arrives',
        () => mail.messages.find((it) => it.includes(text))?.match(/https:\/\/dnc\.example\.com\S+/)[0],
      );

    assert.equal((await admin('POST /dnc/users', { name, role: 'admin', cluster_wide: true })).mailed_to, name);
    assert.equal((await accept(await mailed('asks you to choose'))).status, 204);
    const { app, spares } = await enroll(name);
    for (const it of [unverified, 'nobody@example.com', name])
      assert.deepEqual(await session('password-reset', { name: it }), { status: 204 });
    const link = await mailed('choose a new password');
    const { token } = await signIn(name, { code: app() });
    assert.equal(codeOf(await accept(link, { password: OTHER_PASSWORD })), 'code_required');
    assert.ok(await works(token));
    assert.equal((await accept(link, { password: OTHER_PASSWORD, code: spares[0] })).status, 204);
    assert.equal(codeOf(await accept(link, { code: spares[1] })), 'invalid_link');
    assert.equal(await works(token), false);
    assert.ok(await works((await signIn(name, { password: OTHER_PASSWORD, code: spares[1] })).token));
    assert.ok(!mail.messages.some((it) => it.includes(unverified)));
    await until('requests are limited', async () => (await session('password-reset', { name })).status === 429);
  });

  await t.test('guessing is limited by address, and cannot fill the audit log', async () => {
    await server.api('POST', '/dnc/tenants', { name: 'cove' });
    await join('target', 'cove');
    const attempt = (address, name, password = 'a guess') =>
      server.fetch('/api/v1/session/sign-in', {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'x-forwarded-for': `203.0.113.1, ${address}` },
        body: JSON.stringify({ name, password }),
      });
    let names = 0;
    await until('the address is limited', async () => (await attempt('198.51.100.7', `name${names++}`)).status === 429);
    for (let count = 0; count < 30; count++) assert.equal((await attempt('198.51.100.7', 'target')).status, 429);
    const response = await attempt('198.51.100.8', 'target', PASSWORD);
    assert.deepEqual([response.status, response.headers.get('strict-transport-security')], [200, 'max-age=31536000']);
    const [user] = (await admin('GET /dnc/users')).users.filter((it) => it.name === 'target');
    assert.equal(user.sign_ins.at(-1).address, '198.51.100.8');
    assert.equal(user.last_sign_in_at, user.sign_ins.at(-1).started_at);

    await admin('PATCH /dnc/settings', { require_tenant: true });
    await server.fetch('/api/v1/cluster/server/recovery-file', {
      method: 'POST',
      headers: { 'x-api-key': server.adminKey },
    });
    const [download] = await until('the download is recorded', async () => {
      const found = await records('recovery_file_downloaded');
      return found.length && found;
    });
    assert.deepEqual([download.key_kind, download.client_address], ['admin_key', '127.0.0.1']);
    assert.equal((await records('sign_in_policy_set', 'bolt'))[0].details.require_second_factor, 'true');
    const failures = await records('sign_in_failed', 'cove');
    assert.deepEqual(
      failures.map((it) => [it.details.user, it.client_address]),
      Array(10).fill(['target', '198.51.100.7']),
    );
  });
});

test('a setup link expires, and never comes back after the setup', async (t) => {
  let server = await Server.launch(t);
  const { folder } = server;
  const setUp = ({ setupLink }) =>
    server.send('', 'POST /setup', { token: tokenOf(setupLink), name: 'first', password: PASSWORD });
  const findings = async () => (await server.api('GET', '/dnc/findings')).findings.map((it) => it.code);
  /** Starts the server again as if an hour had passed. */
  async function restartLater(awaited) {
    await server.kill();
    const file = join(folder, 'data/server.json');
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), link_expires_ms: 1 }));
    server = await Server.launch(t, { folder, awaited });
  }
  await until('the open link is a finding', async () => (await findings()).includes('setup_link_open'));

  const expired = server;
  await restartLater();
  assert.equal((await setUp(expired)).status, 401);
  const used = server;
  assert.equal((await setUp(used)).status, 200);
  assert.match(await server.command('user', 'delete', 'first'), /deleted/i);

  await restartLater(/ready:[^]*https:/);
  assert.equal((await setUp(used)).status, 401);
  assert.ok(!(await findings()).includes('setup_link_open'));
  assert.doesNotMatch(server.child.said, /\/setup\//);
});
