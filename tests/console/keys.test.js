// A router that needs keys.

import assert from 'node:assert/strict';

import { check, fill, go, press, rowOf, sees, verdictIs } from './support/browser.js';
import { until } from './support/cluster.js';
import { suite } from './support/suite.js';

const shared = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100']);
  return cluster.addRouter({ keys: true });
});
const test = (name, hash, work) => shared.test(name, hash, work, { failing: /40[13]/ });

async function signIn(tab, key) {
  await fill(tab, { 'API key': key });
  await press(tab, 'Sign in');
}

const stored = (tab) =>
  tab.evaluate(() => ({
    session: Object.values(sessionStorage).sort(),
    local: localStorage.length,
    cookie: document.cookie,
  }));

test('a key is asked for, is kept in the tab alone, and is gone after signing out', '', async (tab) => {
  const { adminKey } = shared.router;
  const addresses = [];
  tab.on('request', (request) => addresses.push(request.url()));
  await signIn(tab, 'dnck_wrong');
  await tab.locator('.note.bad').waitFor();
  await signIn(tab, adminKey);
  await tab.getByLabel('Phone numbers').waitFor();
  await tab.reload();
  await check(tab, '2015550100');
  await verdictIs(tab, 'LISTED');
  assert.deepEqual(await stored(tab), { session: ['default', adminKey], local: 0, cookie: '' });
  assert.ok(![tab.url(), ...addresses].some((address) => address.includes(adminKey)));

  await press(tab, 'Sign out');
  await sees(tab, 'An API key is required');
  assert.deepEqual((await stored(tab)).session, []);
  assert.doesNotMatch(await tab.innerText('body'), /555/);
});

test('a router that needs no key asks for none', '', async (tab, cluster) => {
  await tab.goto(cluster.url);
  await tab.getByLabel('Phone numbers').waitFor();
  assert.equal(await tab.getByRole('button', { name: /Sign/ }).count(), 0);
});

test('a tenant is made, and a key for it is made, rotated and revoked', '#/keys', async (tab) => {
  await signIn(tab, shared.router.adminKey);
  await fill(tab, { 'Tenant name': 'acme', 'Subscribe to registries': 'federal' });
  await press(tab, 'Create tenant');
  await rowOf(tab, 'Tenants', 'acme', 'federal: all').waitFor();
  await tab.getByRole('banner').getByLabel('Tenant').selectOption('acme');

  await fill(tab, { 'Key name': 'dialer' });
  await press(tab, 'Create key');
  const headers = { 'x-api-key': await tab.innerText('.secret') };
  const status = async () => (await shared.router.fetch('/api/v1/dnc/check/2015550100', { headers })).status;
  assert.equal(await status(), 200);
  const key = rowOf(tab, 'Keys', 'dialer', 'telephony', 'acme');
  const old = rowOf(tab, 'Keys', await key.locator('code').innerText());

  await press(old, 'Rotate dialer');
  await press(tab.getByRole('dialog'), 'Rotate');
  await tab.locator('.secret').filter({ hasNotText: headers['x-api-key'] }).waitFor();
  await tab.getByRole('button', { name: 'Revoke dialer' }).nth(1).waitFor();
  await press(old, 'Revoke dialer');
  await press(tab.getByRole('dialog'), 'Revoke');
  await sees(tab, 'Revoked the key for dialer');
  assert.equal(await status(), 401);
});

test('a key that lacks a permission gets a sentence, and can do what it may', '', async (tab, cluster) => {
  const { secret } = await cluster.api('POST', '/dnc/keys', { name: 'agent', role: 'telephony' });
  await shared.router.knows(secret);
  await signIn(tab, secret);
  await check(tab, '2015550100');
  await verdictIs(tab, 'LISTED');
  for (const page of ['Lists', 'Opt-outs', 'Cluster', 'Keys and tenants', 'Live']) {
    await go(tab, page);
    await sees(tab, 'Your key does not allow this');
  }
  await sees(tab, 'Streaming');
  await cluster.optOut('2015550123');
  await rowOf(tab, 'Events', '+12015550123').waitFor();
});

test('a key that is revoked signs out at its next request', '', async (tab, cluster) => {
  const { secret, key } = await cluster.api('POST', '/dnc/keys', { name: 'brief', role: 'telephony' });
  await shared.router.knows(secret);
  await signIn(tab, secret);
  await check(tab, '2015550150');
  await verdictIs(tab, 'CLEAR');
  await cluster.api('DELETE', `/dnc/keys/${key.id}`);
  await press(tab, 'Check');
  await sees(tab, 'Your API key is no longer valid');
  assert.doesNotMatch(await tab.innerText('body'), /CLEAR/);
  assert.deepEqual((await stored(tab)).session, []);
});

test('who has to sign in again goes on for the same tenant', '', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/tenants', { name: 'again' });
  await until('the tenant is known', async () => {
    const headers = { 'x-api-key': shared.router.adminKey };
    return (await shared.router.fetch('/api/v1/dnc/tenants/again', { headers })).ok;
  });
  await signIn(tab, shared.router.adminKey);
  const tenant = tab.getByRole('banner').getByLabel('Tenant');
  await tenant.selectOption('again');
  await tab.route('**/dnc/suppression?*', (route) => route.fulfill({ status: 401, json: {} }), { times: 1 });
  await tab.getByRole('link', { name: 'Opt-outs' }).click();
  await sees(tab, 'Your API key is no longer valid');
  await signIn(tab, shared.router.adminKey);
  await sees(tab, 'Add an opt-out');
  assert.equal(await tenant.inputValue(), 'again');
});
