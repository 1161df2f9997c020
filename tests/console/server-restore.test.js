// A server and its replacement never both allow calls.

import assert from 'node:assert/strict';
import { cpSync, mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { test } from 'node:test';

import { day, until } from './support/cluster.js';
import { Server, temporaryFolder } from './support/server.js';

const NUMBER = '2015550122';
const optOut = (server) =>
  server.api('POST', '/dnc/suppression', { phone_number: NUMBER, reason: 'asked', added_by: 'agent-7' });
const verdict = async (server) => (await server.api('GET', `/dnc/check/${NUMBER}`)).verdict;
const tokenOf = (server) => server.setupLink.split('/').pop();
const isRecording = async (server) =>
  (await verdict(server)) === 'LISTED' && /LISTED/.test(await server.command('audit', 'history', NUMBER));

/** A server with a backup on `disk`, and its recovery file. */
async function backedUpServer(t, disk, options) {
  const server = await Server.launch(t, options);
  await server.api('PATCH', '/dnc/policies', { hours: 'off', state_rules: 'off' });
  await server.api(
    'POST',
    `/dnc/import?registry=federal&file_name=list.txt&list_date=${day()}&covers=201`,
    '2015550100',
  );
  await server.restarts(() => server.api('PUT', '/cluster/server/location', { location: disk }));
  await server.backedUp();
  return [server, (await server.api('POST', '/cluster/server/recovery-file')).content];
}

async function restore(server, content, location, { confirms = true } = {}) {
  const token = tokenOf(server);
  await server.restarts(() => server.api('POST', '/setup', { token, recovery_file: content, location }));
  await until('it is restored', async () => (await server.api('POST', '/setup', { token })).state === 'open');
  if (confirms) await server.api('POST', '/cluster/backups/take-over');
}

test('a server allows no call without its backup disk, and its last opt-out reaches its replacement', async (t) => {
  const [disk, away, behindProxy] = [temporaryFolder(), temporaryFolder(), true];
  const [old, content] = await backedUpServer(t, disk, { behindProxy });
  renameSync(disk, away);
  await old.command(...`exempt grant 2015550100 --basis purchase --since ${day()} --granted-by crm`.split(' '));
  await optOut(old);
  assert.equal((await old.send(old.adminKey, 'PUT /cluster/server/location', { location: old.folder })).status, 409);
  await old.kill();

  const replacement = await Server.launch(t, { behindProxy });
  await restore(replacement, content, away);
  assert.notEqual(await verdict(replacement), 'LISTED');

  const returned = await Server.launch(t, { folder: old.folder, behindProxy, awaited: /ready: data/ });
  assert.equal((await returned.api('GET', '/dnc/check/2015550123')).verdict, 'UNKNOWN');
  assert.equal(await verdict(returned), 'LISTED');
  // A backup write that was in progress can have created the path again.
  rmSync(disk, { recursive: true, force: true });
  symlinkSync(away, disk);
  await until('the last opt-out is applied', async () => (await verdict(replacement)) === 'LISTED');
  await until('it knows that it was replaced', async () => {
    assert.equal((await returned.api('GET', '/dnc/check/2015550123')).verdict, 'UNKNOWN');
    return (await returned.fetch('/readyz')).status === 503;
  });
  assert.equal((await replacement.api('GET', '/dnc/check/2015550123')).verdict, 'CLEAR');

  await until('the exemption is reported', async () =>
    /exemptions/.test((await replacement.api('GET', '/cluster/server')).problem),
  );

  const { location } = await replacement.api('GET', '/cluster/server');
  await Promise.all([returned.kill(), replacement.kill()]);
  rmSync(away, { recursive: true });
  const alone = await Server.launch(t, {
    folder: replacement.folder,
    behindProxy,
    variables: { DNC_ABANDON_BACKUPS: location },
    awaited: /ready: data/,
  });
  await alone.backedUp();
  await until('checks are recorded again', () => isRecording(alone));
});

test('a restore from a copy of the backups', async (t) => {
  const [disk, copy, clone] = [temporaryFolder(), temporaryFolder(), temporaryFolder()];
  const [[old, content], replacement] = await Promise.all([backedUpServer(t, disk), Server.launch(t)]);

  await t.test('is refused while the old server runs', async () => {
    const step = { token: tokenOf(replacement), recovery_file: content };
    assert.equal((await replacement.send('', 'POST /setup', step)).reason, 'server_still_running');
    assert.equal((await old.send('', 'POST /setup/lineage', { sealed: 'A'.repeat(80) })).status, 401);
    assert.equal(await verdict(old), 'CLEAR');
  });
  const { key, secret } = await old.api('POST', '/dnc/keys', { name: 'dialer', role: 'telephony' });
  const createdAt = Date.now();
  await until('the key is backed up', async () => Date.parse(await old.backedUp()) > createdAt);
  old.child.kill('SIGSTOP');
  cpSync(disk, copy, { recursive: true });
  old.child.kill('SIGCONT');
  await old.command('key', 'revoke', key.id);
  await old.kill();
  cpSync(old.folder, clone, { recursive: true });
  await restore(replacement, content, copy);
  await optOut(replacement);
  const keyStatus = async () => (await replacement.send(secret, 'GET /dnc/check/2015550123')).status;
  assert.equal(await keyStatus(), 200);

  for (const [name, options] of [
    ['at its old address', { folder: old.folder, http: old.http }],
    ['when its URL leads to the new one', { folder: clone, variables: { DNC_URL: replacement.url } }],
  ]) {
    await t.test(`stops an old server that returns ${name}`, async (t) => {
      const returned = await Server.launch(t, { ...options, awaited: /^/ });
      await until('it knows that it was replaced', async () => {
        const result = await returned.send(old.adminKey, `GET /dnc/check/${NUMBER}`).catch(() => ({}));
        assert.notEqual(result.verdict, 'CLEAR');
        return result.verdict && returned.child.said.includes('this cluster was replaced');
      });
      await until('its revocation of a key is applied', async () => (await keyStatus()) === 401);
    });
  }

  await t.test('can replace a dead backup disk without a shell', async () => {
    renameSync(copy, temporaryFolder());
    // A backup that is being written does this.
    mkdirSync(new URL(`${(await replacement.api('GET', '/cluster/server')).location}/backups`), { recursive: true });
    assert.ok((await replacement.api('GET', '/cluster/server')).disconnected);
    const move = { location: temporaryFolder(), abandon_current: true };
    await replacement.restarts(() => replacement.api('PUT', '/cluster/server/location', move));
    await replacement.backedUp();
    await until('checks are recorded again', () => isRecording(replacement));
  });
});

test('a server that was restored from a stale copy stops calls when the old one returns with more opt-outs', async (t) => {
  const [disk, copy, moved] = [temporaryFolder(), temporaryFolder(), temporaryFolder()];
  // The new server cannot read the old one's disk, as on another machine.
  const variables = { DNC_SYNC__PLACES: `file://${copy},file://${moved}` };
  const [[old, content], replacement] = await Promise.all([backedUpServer(t, disk), Server.launch(t, { variables })]);
  const { location } = await old.api('GET', '/cluster/server');
  old.child.kill('SIGSTOP');
  cpSync(disk, copy, { recursive: true });
  old.child.kill('SIGCONT');
  await optOut(old);
  await old.api('POST', '/dnc/suppression/rules', { type: 'prefix', pattern: '201777', description: 'a', author: 'b' });
  await old.kill();
  await restore(replacement, content, copy);
  assert.equal(await verdict(replacement), 'CLEAR');

  const returned = await Server.launch(t, { folder: old.folder, http: old.http, awaited: /^/ });
  const storage = () => replacement.api('GET', '/cluster/server');
  const command = await until('the opt-out is reported', async () => (await storage()).missing_changes_command);
  assert.match(
    (await storage()).missing_changes,
    /opt-outs or exemptions \(1\).*lists, rules or settings.*the new rule/,
  );
  assert.equal(await verdict(replacement), 'UNKNOWN');
  await returned.kill();
  cpSync(new URL(location), moved, { recursive: true });
  await replacement.command(...command.replace('/DIRECTORY', moved).split(' ').slice(1));
  await replacement.api('POST', '/cluster/backups/take-over');
  assert.equal(await verdict(replacement), 'LISTED');
  assert.equal((await replacement.api('GET', '/dnc/check/2015550123')).verdict, 'CLEAR');
  await until('the notice is gone', async () => !(await storage()).missing_changes);
});

test('a restore is refused while the old server runs, although its URL leads to the new one', async (t) => {
  const replacement = await Server.launch(t);
  const old = await Server.launch(t, { variables: { DNC_URL: replacement.url } });
  const { content } = await old.api('POST', '/cluster/server/recovery-file');
  const step = { token: tokenOf(replacement), recovery_file: content, location: temporaryFolder() };
  const failsWith = (reason) =>
    until(reason, async () => (await replacement.send('', 'POST /setup', step)).reason === reason);
  await failsWith('server_still_running');
  await old.kill();
  await failsWith('location_unusable');
});

test("a stale copy at the old location's path does not hide a key that was revoked later", async (t) => {
  const [disk, copy] = [temporaryFolder(), temporaryFolder()];
  // As on two machines, the same path leads each server to its own disk.
  const path = '/proc/self/cwd/disk';
  const [folder, otherFolder] = [disk, copy].map((target) => {
    const folder = temporaryFolder();
    symlinkSync(target, `${folder}/disk`);
    return folder;
  });
  const [[old, content], replacement] = await Promise.all([
    backedUpServer(t, path, { folder }),
    Server.launch(t, { folder: otherFolder }),
  ]);
  const { key } = await old.api('POST', '/dnc/keys', { name: 'ops', role: 'operator', whole_cluster: true });
  const created = Date.now();
  await until('the key is backed up', async () => Date.parse(await old.backedUp()) > created);
  old.child.kill('SIGSTOP');
  cpSync(disk, copy, { recursive: true });
  old.child.kill('SIGCONT');
  await old.api('DELETE', `/dnc/keys/${key.id}`);
  await old.kill();
  await restore(replacement, content);

  await Server.launch(t, { folder, http: old.http, awaited: /^/ });
  const notice = async () => (await replacement.api('GET', '/cluster/server')).missing_changes;
  assert.match(await until('the revocation is reported', notice), /API keys/);
  assert.equal(await verdict(replacement), 'UNKNOWN');
});

test('an old server that returns before the confirmation undoes no revocation, and its rotated key is named', async (t) => {
  const [disk, copy] = [temporaryFolder(), temporaryFolder()];
  const [[old, content], replacement] = await Promise.all([backedUpServer(t, disk), Server.launch(t)]);
  const { key } = await old.api('POST', '/dnc/keys', { name: 'ops', role: 'operator', whole_cluster: true });
  const created = Date.now();
  await until('the key is backed up', async () => Date.parse(await old.backedUp()) > created);
  old.child.kill('SIGSTOP');
  cpSync(disk, copy, { recursive: true });
  old.child.kill('SIGCONT');
  for (const number of ['2015550100', NUMBER]) {
    await old.command(...`exempt grant ${number} --basis purchase --since ${day()} --granted-by crm`.split(' '));
  }
  await old.command('key', 'rotate', key.id);
  await old.kill();
  await restore(replacement, content, copy, { confirms: false });
  await replacement.command('exempt', 'revoke', '2015550100', '--reason', 'asked');

  await Server.launch(t, { folder: old.folder, http: old.http, awaited: /^/ });
  const storage = () => replacement.api('GET', '/cluster/server');
  assert.match(
    await until('the key is reported', async () => (await storage()).missing_changes),
    /rotation of the API key ops/,
  );
  await replacement.api('POST', '/cluster/backups/take-over');
  assert.equal((await replacement.api('GET', '/dnc/check/2015550100')).verdict, 'LISTED');
  assert.match(await replacement.command('exempt', 'revoke', NUMBER, '--reason', 'asked'), /1 exemption/);
});
