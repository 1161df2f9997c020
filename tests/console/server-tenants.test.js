// A platform with many tenants on `dnc server`: defaults, FTC subscriptions, closing, usage, and a restore.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request } from 'node:http';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';

import { fill, go, launch, press, rowOf, sees, visit } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { PASSWORD, Server } from './support/server.js';

const TENANTS = 120;

test('a platform on one server', async (t) => {
  const server = await Server.launch(t, { behindProxy: true });
  await server.send('', 'POST /setup', { token: server.setupLink.split('/').pop(), name: 'first', password: PASSWORD });
  const admin = (...args) => server.send(server.adminKey, ...args);
  const modes = async (tenant) => {
    const { hours, state_rules: rules } = await admin('GET /dnc/policies', undefined, tenant);
    return [hours, rules];
  };
  const findings = async () => (await server.api('GET', '/dnc/findings')).findings;
  const finding = (code) =>
    until(`there is the finding ${code}`, async () => (await findings()).find((it) => it.code === code));
  const keyOf = async (tenant, role) => (await admin('POST /dnc/keys', { name: role, role }, tenant)).secret;

  await t.test("a new tenant has the first tenant's modes, and all tenants can be changed at once", async () => {
    await server.command('tenant', 'create', 'acme', '--subscribe', 'federal=US');
    assert.deepEqual(await modes('acme'), ['enforce', 'enforce']);
    await server.command('tenant', 'defaults', '--hours', 'report');
    await server.api('POST', '/dnc/tenants', { name: 'bolt' });
    assert.deepEqual(
      [await modes('acme'), await modes('bolt')],
      [
        ['enforce', 'enforce'],
        ['report', 'enforce'],
      ],
    );
    await server.command('policy', 'set', '--hours', 'off', '--state-rules', 'report', '--all-tenants');
    for (const tenant of ['default', 'acme', 'bolt']) assert.deepEqual(await modes(tenant), ['off', 'report']);
    assert.equal((await admin('PATCH /dnc/tenants', { policies: { hours: 'report' } }, 'acme')).status, 400);
    const own = await keyOf('bolt', 'admin');
    assert.equal((await server.send(own, 'PATCH /dnc/tenants', { policies: { hours: 'report' } })).status, 403);
  });

  await t.test('a lapsed FTC subscription is UNKNOWN for its tenant alone', async () => {
    await server.api(
      'POST',
      `/dnc/import?registry=federal&file_name=list.txt&covers=201&list_date=${day()}`,
      '2015550100\n',
    );
    const office = await keyOf('acme', 'compliance');
    const verdict = async (key, number = '2015550101') => (await server.send(key, `GET /dnc/check/${number}`)).verdict;
    const subscribe = (end) =>
      server.send(office, 'PATCH /dnc/settings', { ftc_account_number: 'SAN-7', ftc_expires_on: end });
    await until('the list is active', async () => (await verdict(office)) === 'CLEAR');

    await subscribe(day(-20));
    assert.equal((await finding('ftc_subscription_expiring')).tenant, 'acme');
    assert.equal(await verdict(office), 'CLEAR');
    assert.match(await server.command('report', '--tenant', 'acme'), /SAN-7/);

    await subscribe(day(2));
    assert.equal((await finding('ftc_subscription_expired')).tenant, 'acme');
    assert.deepEqual([await verdict(office), await verdict(server.adminKey)], ['UNKNOWN', 'CLEAR']);
    assert.equal((await subscribe('')).status, 403);
    await subscribe(day(-365));
    assert.deepEqual([await verdict(office), await verdict(office, '2015550100')], ['CLEAR', 'LISTED']);
  });

  await t.test('closing a tenant ends its keys, users and webhooks, and keeps its opt-outs', async () => {
    const dialer = await keyOf('acme', 'telephony');
    await server.send(dialer, 'POST /dnc/suppression', {
      phone_number: '2015550123',
      reason: 'asked',
      added_by: 'agent',
    });
    await admin('POST /dnc/users', { name: 'pat', role: 'admin' }, 'acme');
    await admin(
      'POST /dnc/webhooks',
      { name: 'texts', provider: 'bandwidth', secret: 'user:a password of some length' },
      'acme',
    );
    const usage = async () => (await admin('GET /dnc/usage')).tenants.find((it) => it.tenant === 'acme');
    const counts = (it) => [it.keys, it.users, it.webhooks, it.active_opt_outs, it.closed];
    await until('the checks are counted', async () => (await usage()).listed > 0);
    assert.deepEqual(counts(await usage()), [2, 1, 1, 1, false]);

    assert.match(await server.command('tenant', 'close', 'acme'), /export[^]*--yes/);
    assert.equal((await usage()).closed, false);
    await server.command('tenant', 'close', 'acme', '--yes');
    assert.deepEqual(counts(await usage()), [0, 0, 0, 1, true]);
    assert.equal((await server.send(dialer, 'GET /dnc/check/2015550123')).status, 401);
    const { secret: operator } = await admin('POST /dnc/keys', { name: 'ops', role: 'operator', whole_cluster: true });
    assert.equal((await server.send(operator, 'PATCH /dnc/settings', { suspended: '' }, 'acme')).status, 403);
    assert.match(await server.command('suppress', 'export', '--tenant', 'acme'), /2015550123/);
  });

  await t.test('an upload that declares too many bytes is rejected before they arrive', async () => {
    const headers = { 'x-api-key': server.adminKey, 'content-type': 'text/csv', 'content-length': 3 * 2 ** 30 };
    const upload = request(`${server.url}/api/v1/dnc/scrub`, { method: 'POST', headers });
    upload.flushHeaders();
    const [response] = await once(upload, 'response');
    assert.equal((await json(response)).reason, 'file_too_large');
    upload.destroy();
  });

  const name = (index) => `seller-${String(index).padStart(3, '0')}`;
  for (let index = 0; index < TENANTS; index++) await server.api('POST', '/dnc/tenants', { name: name(index) });

  await t.test('a long table has a filter and pages', async (t) => {
    const tab = await launch();
    t.after(() => tab.context().browser().close());
    await visit(tab, server.url, {}, async () => {
      await fill(tab, { 'Email or username': 'first', Password: PASSWORD });
      await press(tab, 'Sign in');
      await go(tab, 'Tenants');
      await press(tab, 'Next page of Tenants');
      await sees(tab, `101 to ${TENANTS + 3} of`);
      await tab.getByRole('searchbox', { name: 'Filter Tenants' }).fill('Seller 007');
      await sees(tab, '1 to 1 of 1');
      await rowOf(tab, 'Tenants', name(7)).waitFor();
    });
  });

  await t.test('a restore has the changes that the log holds of a large catalog', async (t) => {
    await server.backedUp();
    await admin('POST /dnc/users', { name: 'gone', role: 'reader' }, name(1));
    const [kept, revoked] = [await keyOf(name(1), 'reader'), await keyOf(name(2), 'reader')];
    assert.doesNotMatch(await server.command('backup', 'create', `file://${server.folder}/data/backups`), /error/);
    await admin('POST /dnc/users/gone/delete', {});
    await admin(`POST /dnc/tenants/${name(2)}/close`, {});
    await admin('PATCH /dnc/policies', { consent: 'enforce' }, name(3));
    await admin('POST /dnc/users', { name: 'new', role: 'reader' }, name(4));
    const [file, changed] = [(await server.api('POST', '/cluster/server/recovery-file')).content, Date.now()];
    await until('the log has the changes', async () => Date.parse(await server.backedUp()) > changed);
    await server.kill();

    const restored = await Server.restore(t, file);
    const { users } = await restored.api('GET', '/dnc/users');
    assert.deepEqual(
      users.map((it) => it.name),
      ['first', 'new'],
    );
    assert.deepEqual([users[1].state, users[1].link_expired], ['invited', true]);
    assert.equal((await restored.api('GET', '/dnc/tenants')).tenants.length, TENANTS + 3);
    assert.equal((await restored.send(restored.adminKey, 'GET /dnc/policies', undefined, name(3))).consent, 'enforce');
    const statusOf = async (key) => (await restored.send(key, 'GET /dnc/settings')).status;
    // Until the restore is confirmed, a rejected key gets 503.
    assert.deepEqual([await statusOf(kept), await statusOf(revoked)], [200, 503]);
    assert.ok((await restored.api('GET', `/dnc/tenants/${name(2)}`)).closed);
  });
});
