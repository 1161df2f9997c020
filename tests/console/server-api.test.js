// What the browser does not show of `dnc server`: users across tenants, failed FTC downloads, and moving in and out.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';

import { Cluster, day, dnc, freeAddress, until } from './support/cluster.js';
import { ftcMock, fullList, LOGIN } from './support/ftc.js';
import { PASSWORD, Server, temporaryFolder } from './support/server.js';

async function stopGracefully({ child }) {
  child.kill('SIGTERM');
  assert.equal((await child.ended)[0], 0, child.said);
}

test('a server behind a proxy', async (t) => {
  const server = await Server.launch(t, { behindProxy: true });
  const statusOf = async (...request) => (await server.send(...request)).status;
  const signIn = (name, password = PASSWORD) => server.send('', 'POST /session/sign-in', { name, password });
  async function join(name, role, tenant, existing = false) {
    const { link } = await server.send(server.adminKey, 'POST /dnc/users', { name, role, existing }, tenant);
    const json = { token: link.split('/').pop(), password: PASSWORD };
    assert.equal(await statusOf('', 'POST /session/password', json), 204);
    assert.equal(await statusOf('', 'POST /session/password', json), 401);
    return (await signIn(name)).token;
  }

  await t.test('requires a key, and its setup link works once', async () => {
    assert.equal(await statusOf('', 'GET /dnc/check/2125550100'), 401);
    const json = { token: server.setupLink.split('/').pop(), name: 'first', password: PASSWORD };
    assert.equal(await statusOf('', 'POST /setup', { ...json, token: '' }), 401);
    assert.equal(await statusOf('', 'POST /setup', json), 200);
    for (const token of [json.token, '']) assert.equal(await statusOf('', 'POST /setup', { ...json, token }), 401);
  });

  await t.test('ends a session at sign-out, at a password reset or change, and when its user is disabled', async () => {
    let token = await join('agent', 'telephony');
    for (const end of [
      () => server.send('', 'POST /session/sign-out', { token }),
      () => join('agent', 'telephony', '', true),
      async () => {
        const change = (current) =>
          statusOf('', 'POST /session/password-change', {
            name: 'agent',
            current_password: current,
            password: PASSWORD,
          });
        assert.deepEqual([await change('a guess'), await change(PASSWORD)], [401, 204]);
      },
      () => server.command('user', 'disable', 'agent'),
    ]) {
      assert.equal(await statusOf(token, 'GET /dnc/check/2125550100'), 200);
      await end();
      assert.equal(await statusOf('', 'POST /session/extend', { token }), 204);
      assert.equal(await statusOf(token, 'GET /dnc/check/2125550100'), 401);
      ({ token } = await signIn('Agent'));
    }
    assert.equal(token, undefined);
    assert.equal((await signIn('first', 'wrong')).detail, (await signIn('nobody')).detail);
  });

  await t.test('limits guessing without locking out a known browser', async () => {
    const attempt = (password, cookie = '') =>
      server.fetch('/api/v1/session/sign-in', {
        method: 'POST',
        headers: { 'content-type': 'application/json', cookie },
        body: JSON.stringify({ name: 'first', password }),
      });
    const [cookie] = (await attempt(PASSWORD)).headers.get('set-cookie').split(';');
    await until('the attempts are used up', async () => (await attempt('a guess')).status === 429);
    assert.equal((await attempt('a guess', cookie)).status, 401);
    assert.equal((await attempt(PASSWORD, cookie)).status, 200);
  });

  await server.api('PATCH', '/dnc/policies', { hours: 'report' });
  const ftc = await ftcMock(t, [fullList(212, 5), fullList(646, 5)]);
  /** The result of the sync that a request starts. */
  async function synced(...request) {
    const { sync_id: id } = await server.api(...request);
    return until('the sync ends', async () => {
      const { running, syncs } = await server.api('GET', '/dnc/registries/federal/syncs');
      return !running && syncs.find((it) => it.sync_id === id);
    });
  }
  const connect = (login) => synced('PUT', '/dnc/registries/federal/ftc', { ...login, url: ftc.url });
  const syncAgain = () => synced('POST', '/dnc/registries/federal/sync');

  await t.test('does not retry a rejected FTC login', async () => {
    await assert.rejects(connect({ ...LOGIN, password: 'two\nlines' }), /control character/);
    assert.match((await connect({ ...LOGIN, password: 'wrong' })).message, /LoginFailed/);
    assert.equal((await syncAgain()).status, 'failed');
    assert.deepEqual(ftc.calls, ['Login']);
  });

  await t.test('keeps the old list and date of an area code whose download is damaged', async () => {
    assert.equal((await connect({ ...LOGIN, all_area_codes: true })).records_added, 40_000);
    assert.equal((await server.api('GET', '/dnc/check/7185550101')).unknown_cause, 'not_covered');
    ftc.files = [fullList(212, 1, [5550101]), fullList(646, 1, [5550101])];
    ftc.files[1].content = ftc.files[1].content.subarray(0, 9_000);
    assert.match((await syncAgain()).message, /area codes not updated: 646;/);
    assert.equal((await syncAgain()).status, 'failed');
    assert.match(await server.command('check', '2125550101'), new RegExp(`LISTED[^]*${day(1)}`));
    assert.match(await server.command('check', '6465550000'), new RegExp(`LISTED[^]*${day(5)}`));
    assert.equal(ftc.calls.filter((it) => it === 'GetDNCFileByUrl').length, 4);
  });

  await t.test("keeps a tenant's admin and an operator from other users and from the keys", async () => {
    const { secret: operator } = await server.api('POST', '/dnc/keys', {
      name: 'ops',
      role: 'operator',
      whole_cluster: true,
    });
    await server.api('POST', '/dnc/tenants', { name: 'acme' });
    const owner = await join('owner', 'admin', 'acme');
    assert.deepEqual(
      (await server.send(owner, 'GET /dnc/users')).users.map((it) => it.name),
      ['owner'],
    );
    assert.equal(await statusOf(owner, 'DELETE /dnc/users/first'), 404);
    assert.equal(await statusOf(owner, 'POST /dnc/users', { name: 'first', role: 'admin', existing: true }), 404);
    const reset = await server.api('POST', '/dnc/users', { name: 'owner', role: 'admin', existing: true });
    assert.equal(reset.user.tenant, 'acme');
    assert.equal(
      await statusOf(server.adminKey, 'POST /dnc/users', { name: 'first', role: 'admin', existing: true }),
      409,
    );
    assert.equal(await statusOf(owner, 'GET /dnc/users'), 401);
    for (const key of [await join('owner', 'admin', 'acme', true), operator]) {
      assert.equal(await statusOf(key, 'POST /dnc/users', { name: 'x', role: 'admin', cluster_wide: true }), 403);
      assert.equal(await statusOf(key, 'POST /cluster/server/recovery-file'), 403);
      assert.equal(await statusOf(key, 'PUT /cluster/server/location', { location: server.folder }), 403);
      assert.equal(await statusOf(key, 'PUT /cluster/alerts', { console_url: 'https://dnc.example' }), 403);
    }
  });
});

test('opt-outs and the audit log move from dnc dev to dnc server, and on to a cluster', async (t) => {
  const folder = temporaryFolder();
  const dev = await Cluster.start(['dev', '--data-dir', 'data'], folder);
  t.after(() => dev.kill());
  await dev.load('federal', ['2015550100']);
  await dev.optOut('2015550121');
  await stopGracefully(dev);

  const server = await Server.launch(t, { folder, behindProxy: true });
  await server.backedUp();
  await server.api('POST', '/dnc/suppression', { phone_number: '2015550122', reason: 'asked', added_by: 'agent-7' });
  await stopGracefully(server);
  const unsecured = dnc(['dev', '--data-dir', 'data'], folder);
  assert.notEqual((await unsecured.ended)[0], 0);
  assert.match(unsecured.said, /dnc server/);

  const at = [];
  while (at.length < 6) at.push(await freeAddress());
  const listen = (first) => ({ DNC_LISTEN: at[first], DNC_RAFT_LISTEN: at[first + 1], DNC_HTTP_LISTEN: at[first + 2] });
  const members = [
    dnc(['meta', '--data-dir', 'meta'], folder, {
      ...listen(0),
      DNC_ID: '1',
      DNC_VOTERS: `1=${at[0]}/${at[1]}`,
      DNC_SHARDS: '2',
      DNC_REPLICATION: '1',
      DNC_INITIAL_NODES: '1',
    }),
    dnc(['node', '--data-dir', 'node', '--meta', at[0]], folder, listen(3)),
  ];
  const [grpc, http, location] = [await freeAddress(), await freeAddress(), `file://${join(folder, 'data')}`];
  members.push(
    dnc(['router', '--meta', at[0], '--grpc-listen', grpc, '--http-listen', http], folder, {
      DNC_BACKUP__PLACE: `${location}/backups`,
      DNC_BACKUP__KEY_FILE: 'data/backup.key',
      DNC_AUDIT__PLACE: `${location}/audit`,
      DNC_AUDIT__KEY_FILE: 'data/audit.key',
      DNC_SECRET_KEY_FILE: 'data/secret.key',
    }),
  );
  t.after(() => members.forEach((it) => it.kill('SIGKILL')));
  async function succeeds(...args) {
    let child;
    await until(args.join(' '), async () => {
      for (const member of members) assert.equal(member.exitCode, null, member.said);
      child = dnc(args, folder, { DNC_ROUTER: `http://${grpc}` });
      return (await child.ended)[0] === 0;
    }).catch((cause) => assert.fail(`${cause.message}\n${child?.said}`));
    return child.said;
  }
  await succeeds('backup', 'restore', `${location}/backups`, '--latest', '--with-keys', '--replaces');
  await succeeds('backup', 'take-over');
  const cluster = Object.assign(new Cluster(), { url: `http://${http}` });
  for (const number of ['2015550121', '2015550122']) {
    assert.equal(await cluster.verdict(number), 'LISTED');
    assert.match(await succeeds('audit', 'history', number), /agent-7/);
  }
  assert.equal(await cluster.verdict('2015550123'), 'CLEAR');
});
