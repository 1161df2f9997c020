// The findings of `dnc server` can be dealt with in the console, and its alerts arrive.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

import { zipSync } from 'fflate';

import { answer, downloaded, go, launch, press, sees, visit } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { ftcMock, fullList, LOGIN } from './support/ftc.js';
import { mailServer } from './support/mail.js';
import { Server, temporaryFolder } from './support/server.js';

/** The request that does what a command does. */
const ROUTES = {
  'backup confirm-key': 'POST /api/v1/cluster/backups/confirm-key',
  'backup reinstate': 'POST /api/v1/cluster/backups/reinstate',
  'backup restore': 'POST /api/v1/cluster/backups/restore',
  'backup take-over': 'POST /api/v1/cluster/backups/take-over',
  'backup ': 'POST /api/v1/cluster/backups/confirm',
  'cluster confirm-clock': 'POST /api/v1/cluster/clock/confirm',
  'exempt import': 'POST /api/v1/dnc/exemptions/upload',
  import: 'POST /api/v1/dnc/import',
  'key rotate': 'POST /api/v1/dnc/keys/{id}/rotate',
  'policy accept-attempt-gap': 'PATCH /api/v1/dnc/policies',
  'policy export': 'GET /api/v1/dnc/policies/law',
  'policy import': 'POST /api/v1/dnc/policies/law/import',
  'policy set': 'PATCH /api/v1/dnc/tenants',
  'reassigned export': 'GET /api/v1/dnc/reassigned/due',
  'registry create': 'POST /api/v1/dnc/registries',
  'registry show': 'GET /api/v1/dnc/registries/{id}/syncs',
  'registry update': 'PATCH /api/v1/dnc/registries/{id}',
  'registry versions': 'POST /api/v1/dnc/registries/{id}/versions/{version}/activate',
  'rollout set': 'PUT /api/v1/dnc/rollout/{name}',
  'sync ': 'POST /api/v1/dnc/registries/{id}/sync',
  'tenant update': 'PATCH /api/v1/dnc/tenants/{name}',
  'tenant usage': 'GET /api/v1/dnc/usage',
  'webhook list': 'GET /api/v1/dnc/webhooks',
  'webhook log': 'GET /api/v1/dnc/webhooks/{name}/deliveries',
  'webhook resume': 'PATCH /api/v1/dnc/webhooks/{name}',
  'webhook resync': 'POST /api/v1/dnc/webhooks/{name}/resync',
  'webhook skip': 'POST /api/v1/dnc/webhooks/{name}/skip',
};
/** Advice that `dnc server` replaces with its own, or whose state only a cluster can have. */
const CLUSTER_ONLY = [
  'audit status',
  'audit verify',
  'backup start-fresh',
  'cluster confirm-recovery',
  'dev',
  'doctor shows',
];

function sources(directory, pattern) {
  const root = join(import.meta.dirname, '../../router', directory);
  const names = readdirSync(root, { recursive: true }).filter((name) => pattern.test(name));
  return names.map((name) => readFileSync(join(root, name), 'utf8').split('#[cfg(test)]\nmod tests {')[0]).join('\n');
}

test('every command that a finding advises has its request in the console', () => {
  const findings = sources('services/operate/src', /^(findings\/(?!tests)\w+|restores|clocks)\.rs$/);
  const text = findings.replace(/^ *\/\/.*/gm, '').replace(/\\\n */g, '');
  const commands = new Set(
    [...text.matchAll(/\bdnc ([a-z-]+(?: [a-z][a-z-]*| (?=\{))?)/g)].map(([, command]) => command),
  );
  const scripts = sources('console/assets', /\.js$/);
  assert.ok(commands.size > 25, [...commands].join());
  const lacking = [...commands].filter((it) => !CLUSTER_ONLY.includes(it) && !scripts.includes(`'${ROUTES[it]}'`));
  assert.deepEqual(lacking, []);
});

test('an admin gets through a lost backup disk, a warning and a demand letter in the browser', async (t) => {
  const [first, disk, tab] = [await Server.launch(t), temporaryFolder(), await launch()];
  t.after(() => tab.context().browser().close());
  await first.api('PATCH', '/dnc/policies', { hours: 'off', state_rules: 'off' });
  await first.api('POST', `/dnc/import?registry=federal&file_name=a.txt&list_date=${day()}&covers=201`, '2015550100');
  await first.restarts(() => first.api('PUT', '/cluster/server/location', { location: disk }));
  await first.kill();
  renameSync(disk, temporaryFolder());
  const server = await Server.launch(t, { folder: first.folder, awaited: /ready: data/ });
  const verdict = async () => (await server.api('GET', '/dnc/check/2015550123')).verdict;

  // The Overview cannot count violations without the archive.
  await visit(tab, server.url, { failing: /409/ }, async () => {
    await tab.evaluate((key) => sessionStorage.setItem('session', JSON.stringify({ key })), server.adminKey);
    await tab.reload();
    await go(tab, 'Overview');
    assert.equal(await verdict(), 'UNKNOWN');
    await press(tab, 'Allow calls now');
    await tab.getByLabel('No other server was restored').check();
    await answer(tab, 'Allow calls');
    assert.equal(await verdict(), 'CLEAR');

    await tab.getByRole('button', { name: /^Acknowledge.*No one is notified/ }).click();
    await answer(tab, 'Acknowledge', { Reason: 'We use Prometheus' });
    await sees(tab, 'We use Prometheus');
    assert.match(await server.command('doctor'), /info: no one is notified.*\n.*acknowledged by .*We use Prometheus/);

    await go(tab, 'Evidence');
    await press(tab, 'Place a hold');
    await answer(tab, 'Place hold', { 'Case or letter': 'Letter of May 3' });
    assert.equal((await server.api('GET', '/dnc/audit')).policy.hold, 'Letter of May 3');

    await go(tab, 'Integrations');
    assert.equal(await downloaded(tab, 'Download ca.crt'), readFileSync(join(server.folder, 'data/ca.crt'), 'utf8'));
  });
});

test('trouble at the FTC or with one mailbox stops nothing else', async (t) => {
  const mail = await mailServer(t);
  const server = await Server.launch(t, { variables: { SSL_CERT_FILE: mail.ca, DNC_SYNC__PAUSE_MS: '10' } });
  const name = `${day(3)}_943_1B4E28BA.txt`;
  const empty = { area: 943, name: `${name}.zip`, content: Buffer.from(zipSync({ [name]: new Uint8Array() })) };
  const ftc = await ftcMock(t, [fullList(212, 3), empty]);
  const syncs = async () => (await server.api('GET', '/dnc/registries/federal/syncs')).syncs;
  async function sync(start = () => server.api('POST', '/dnc/registries/federal/sync', {})) {
    const { length } = await syncs();
    await start();
    return until('the sync ends', async () => (await syncs()).length > length && JSON.stringify((await syncs())[0]));
  }

  await t.test('a fault is retried, and a new area code may be empty', async () => {
    ftc.faults = ['Server was unable to process request.'];
    const result = await sync(() => server.api('PUT', '/dnc/registries/federal/ftc', { ...LOGIN, url: ftc.url }));
    assert.match(result, /"done".*943: no registered numbers yet/);
    assert.equal((await server.api('GET', '/dnc/check/9435550123')).verdict, 'UNKNOWN');
    assert.match(await sync(), /no newer list/);
  });
  await t.test('a lasting fault is quoted, and an odd result code keeps the password', async () => {
    ftc.faults = Array(5).fill('Maintenance');
    assert.match(await sync(), /Maintenance/);
    ftc.loginCode = 'InvalidRequest';
    assert.match(await sync(), /did not process the login/);
    ftc.loginCode = '';
    assert.match(await sync(), /no newer list/);
  });
  await t.test('a file without an area code names the option for it', async () => {
    const whole = `${day(1)}_Global_1B4E28BA.txt`;
    const content = Buffer.from(zipSync({ [whole]: Buffer.from('212,5550100\n646,5550100\n') }));
    ftc.files = [{ area: 'Global', name: `${whole}.zip`, content }];
    assert.match(await sync(), /--all-area-codes/);
  });
  await t.test('the summary reaches the other recipient, with its figures', async () => {
    await server.api('PUT', '/cluster/alerts', {
      console_url: server.url,
      smtp_url: `smtp://${mail.host}`,
      smtp_user: 'dnc',
      smtp_password: 'mail secret',
      sender: 'dnc@example.com',
      recipients: ['gone@example.com', 'manager@example.com'],
    });
    const summary = await until('the summary arrives', () => mail.messages[0]);
    assert.match(summary, /Scrubs in the last 24 hours: 0\. New opt-outs: 0\. Text replies to review: 0\..* days: 0\./);
    assert.match(summary, /Days left: 2\d on the National DNC list/);
    await until('the address is reported', async () => /gone@example.com/.test(await server.command('doctor')));
  });
});
