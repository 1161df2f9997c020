// A router that needs keys.

import assert from 'node:assert/strict';

import { answer, choose, fill, go, lookUp, pagesOf, press, rowOf, sees, verdictIs } from './support/browser.js';
import { until } from './support/cluster.js';
import { suite } from './support/suite.js';

const shared = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100']);
  await cluster.callAnyTime();
  return cluster.addRouter({ keys: true });
});
const test = (name, hash, work) => shared.test(name, hash, work, { failing: /401/ });

async function signIn(tab, key) {
  await fill(tab, { 'API key': key });
  await press(tab, 'Sign in');
}

const stored = (tab) =>
  tab.evaluate(() => ({
    session: JSON.stringify(sessionStorage).match(/dnck_\w+/g) ?? [],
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
  await go(tab, 'Look up a number');
  await tab.reload();
  await lookUp(tab, '2015550100');
  await verdictIs(tab, 'LISTED');
  assert.deepEqual(await stored(tab), { session: [adminKey], local: 0, cookie: '' });
  assert.ok(![tab.url(), ...addresses].some((address) => address.includes(adminKey)));

  await press(tab, 'Sign out');
  await sees(tab, 'Sign in to dnc');
  assert.deepEqual((await stored(tab)).session, []);
  assert.doesNotMatch(await tab.innerText('body'), /555/);
});

test('a router that needs no key asks for none', '', async (tab, cluster) => {
  await tab.goto(cluster.url);
  await sees(tab, 'Sign-in is not required');
  assert.equal(await tab.getByRole('button', { name: /Sign/ }).count(), 0);
});

test('a tenant is made, and a key for it is made, rotated and revoked', '#/tenants', async (tab) => {
  await signIn(tab, shared.router.adminKey);
  await press(tab, 'Create a tenant');
  await answer(tab, 'Create tenant', { 'Tenant name': 'Acme', 'National DNC list': '201, 202' });
  await rowOf(tab, 'Tenants', 'acme', 'National DNC list: 201 and 202').waitFor();
  await press(tab, 'Lists of acme');
  await answer(tab, 'Save', { 'National DNC list': 'all' });
  await rowOf(tab, 'Tenants', 'acme', 'all area codes').waitFor();
  await press(tab, 'Suspend acme');
  await answer(tab, 'Suspend', { Reason: 'unpaid' });
  await rowOf(tab, 'Tenants', 'acme', 'Suspended').waitFor();
  await press(tab, 'Resume acme');
  await sees(tab, 'acme is active');

  await go(tab, 'People and keys');
  await tab.getByRole('link', { name: 'API keys' }).click();
  await choose(tab, 'Tenant', 'acme');
  await press(tab, 'Create a key');
  await answer(tab, 'Create key', { 'Key name': 'dialer' });
  const headers = { 'x-api-key': await tab.innerText('.snippet pre') };
  const status = async () => (await shared.router.fetch('/api/v1/dnc/check/2015550100', { headers })).status;
  assert.equal(await status(), 200);
  const key = rowOf(tab, 'Keys', 'dialer', 'Agent', 'acme');
  const old = rowOf(tab, 'Keys', await key.locator('code').innerText());

  await press(old, 'Rotate dialer');
  await press(tab.getByRole('dialog'), 'Rotate');
  await tab.locator('.snippet pre').filter({ hasNotText: headers['x-api-key'] }).waitFor();
  await tab.getByRole('button', { name: 'Revoke dialer' }).nth(1).waitFor();
  await press(old, 'Revoke dialer');
  await press(tab.getByRole('dialog'), 'Revoke');
  await sees(tab, 'Revoked the key for dialer');
  assert.equal(await status(), 401);
});

test(
  "an agent's key opens one screen, loads no other page's code, and records its own name",
  '#/keys',
  async (tab, cluster) => {
    const { secret } = await cluster.api('POST', '/dnc/keys', { name: 'maria', role: 'telephony' });
    await shared.router.knows(secret);
    await signIn(tab, secret);
    await lookUp(tab, '2015550123');
    assert.deepEqual(await pagesOf(tab), ['Look up a number']);
    await press(tab, 'Add to internal DNC list');
    await verdictIs(tab, 'LISTED');
    await sees(tab, 'Asked not to be called');
    assert.equal((await cluster.api('GET', '/dnc/suppression?number=2015550123')).suppressions[0].added_by, 'maria');
    const loaded = await tab.evaluate(() => performance.getEntriesByType('resource').map(({ name }) => name));
    assert.deepEqual(
      loaded.filter((name) => /\/pages\/(?!check|sign-in)|uPlot.esm/.test(name)),
      [],
    );
  },
);

test('a new tab needs no key, and signing out applies to all tabs', '', async (tab) => {
  await signIn(tab, shared.router.adminKey);
  await go(tab, 'Rules');
  const second = await tab.context().newPage();
  await second.goto(`${shared.router.url}/#/rules`);
  await sees(second, 'No rules yet');
  await press(second, 'Sign out');
  await sees(tab, 'Sign in to dnc');
  assert.deepEqual((await stored(tab)).session, []);
  await second.close();
});

test('a key that is revoked signs out at its next request', '', async (tab, cluster) => {
  const { secret, key } = await cluster.api('POST', '/dnc/keys', { name: 'brief', role: 'telephony' });
  await shared.router.knows(secret);
  await signIn(tab, secret);
  await lookUp(tab, '2015550150');
  await verdictIs(tab, 'CLEAR');
  await cluster.api('DELETE', `/dnc/keys/${key.id}`);
  await press(tab, 'Look up');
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
  const tenant = tab.getByRole('combobox', { name: 'Tenant' });
  await tenant.selectOption('again');
  await tab.route('**/dnc/suppression?*', (route) => route.fulfill({ status: 401, json: {} }), { times: 1 });
  await tab.getByRole('link', { name: 'Internal DNC list', exact: true }).click();
  await sees(tab, 'Your API key is no longer valid');
  await signIn(tab, shared.router.adminKey);
  await sees(tab, 'Add a number');
  assert.equal(await tenant.inputValue(), 'again');
});
