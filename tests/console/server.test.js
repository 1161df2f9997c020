// The life of `dnc server` in the browser alone: from its first start to the restore of a lost disk.

import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { test } from 'node:test';

import {
  answer,
  choose,
  downloaded,
  drop,
  fill,
  go,
  launch,
  lookUp,
  pagesOf,
  press,
  rowOf,
  sees,
  verdictIs,
  visit,
  ZONE,
} from './support/browser.js';
import { until } from './support/cluster.js';
import { ftcMock, fullList, LOGIN } from './support/ftc.js';
import { mailServer } from './support/mail.js';
import { PASSWORD, Server, temporaryFolder } from './support/server.js';

const NEW_PASSWORD = { 'New password': PASSWORD, 'Repeat the password': PASSWORD };
const [ADMIN, AGENT] = ['manager@example.com', 'agent+7@example.com'];
/** Requests fail while the server restarts. */
const RESTARTS = { failing: /ERR_|409/ };

async function signIn(tab, name) {
  await fill(tab, { 'Email or username': name, Password: PASSWORD });
  await press(tab, 'Sign in');
}

async function optOut(tab, number) {
  await lookUp(tab, number);
  await press(tab, 'Add to internal DNC list');
  await verdictIs(tab, 'LISTED');
}

test('a server is set up, warns by email, loses its disk, and is restored with every opt-out', async (t) => {
  const [ftc, mail, tab] = [await ftcMock(t, [fullList(212, 27)]), await mailServer(t), await launch()];
  t.after(() => tab.context().browser().close());
  const lost = await Server.launch(t, { variables: { SSL_CERT_FILE: mail.ca } });
  let recoveryFile;

  await visit(tab, lost.setupLink, RESTARTS, async () => {
    await fill(tab, { 'Company name': 'Acme Solar LLC', 'Email or username': ADMIN, ...NEW_PASSWORD });
    await press(tab, 'Create admin');
    await sees(tab, 'Backups are not safe yet');
    const company = await lost.api('GET', '/dnc/settings');
    assert.deepEqual([company.company_name, company.time_zone], ['Acme Solar LLC', ZONE]);

    await go(tab, 'Health');
    await rowOf(tab, 'Nodes', 'serving').waitFor();
    assert.doesNotMatch(await tab.innerText('main'), /Shards with a leader|Rebalancing/);

    await go(tab, 'Get started');
    await press(tab, 'Download from the FTC automatically');
    await sees(tab, 'has not been run against the FTC');
    await tab.getByLabel('I agree to the certification').check();
    await tab.getByRole('dialog').getByText('More options').click();
    await answer(tab, 'Connect', {
      'Organization ID': LOGIN.organization_id,
      'Downloader password': LOGIN.password,
      'Address of the service': ftc.url,
    });
    await sees(tab, /^Last download from the FTC/);

    await go(tab, 'Alerts');
    await press(tab, 'Set up alerts');
    await choose(tab, 'Encryption', 'smtp');
    await answer(tab, 'Save', {
      'Send email to': ADMIN,
      'Send email from': 'dnc@example.com',
      'Mail server': mail.host,
      'Mail username': 'dnc',
      'Mail password': 'mail secret',
    });
    await sees(tab, 'Saved.');
    await press(tab, 'Send a test');
    await sees(tab, 'The test was sent');

    await go(tab, 'People and keys');
    await press(tab, 'Invite a person');
    await answer(tab, 'Create link', { 'Email or username': AGENT });
    const invitation = await tab.locator('.snippet pre').innerText();
    await press(tab, 'Sign out');
    await tab.goto(invitation);
    await fill(tab, NEW_PASSWORD);
    await press(tab, 'Save and sign in');
    await optOut(tab, '212-555-0123');
    assert.deepEqual(await pagesOf(tab), ['Look up a number']);
    await tab.getByRole('link', { name: 'Your account' }).click();
    await press(tab, 'Change password');
    await answer(tab, 'Save', { 'Current password': PASSWORD, ...NEW_PASSWORD });
    await sees(tab, 'Your password is changed');

    await signIn(tab, ADMIN);
    await go(tab, 'Scrub leads');
    await drop(tab, 'leads.csv', 'Name,Phone\nListed,2125550000\nOpted out,2125550123\nNew,2125550124\n');
    await press(tab, 'Scrub');
    assert.equal(await downloaded(tab, 'Download clean.csv'), 'Name,Phone\nNew,2125550124\n');
    const warning = await until('the email arrives', () =>
      mail.messages.find((it) => it.includes('will be blocked when the National DNC list expires')),
    );
    assert.ok(warning.includes(lost.url), warning);

    const otherDisk = temporaryFolder('/dev/shm');
    await go(tab, 'Backups');
    await downloaded(tab, 'Download the recovery file');
    await press(tab, 'Change the location');
    await answer(tab, 'Move and restart', { 'Folder on another disk, or S3 bucket': otherDisk });
    await sees(tab, 'cannot be restored without the current recovery file');
    recoveryFile = await downloaded(tab, 'Download the recovery file');
    await sees(tab, 'Backups are current');
    await go(tab, 'Look up a number');
    await optOut(tab, '212-555-0124');
    const acknowledged = Date.now();
    await go(tab, 'Backups');
    await until(
      'the backup is current',
      async () => Date.parse(await tab.locator('.status time').getAttribute('datetime')) > acknowledged,
    );
  });
  await lost.kill();
  rmSync(lost.folder, { recursive: true });

  const replacement = await Server.launch(t);
  await visit(tab, replacement.setupLink, RESTARTS, async () => {
    await tab.getByText('Restore a lost server instead').click();
    await drop(tab, 'dnc-recovery.json', recoveryFile);
    await tab.getByLabel('The old server is lost').check();
    await press(tab, 'Restore');
    await tab.getByRole('link', { name: 'Sign in' }).click();
    await signIn(tab, ADMIN);
    await go(tab, 'Alerts');
    await press(tab, 'Send a test');
    await sees(tab, 'No alerts are sent');
    await replacement.command('sync', 'federal');
    await until('the sync is refused', async () =>
      /downloads nothing from the FTC/.test(await replacement.command('sync', 'federal', '--history')),
    );
    await tab.getByRole('link', { name: 'Backups', exact: true }).click();
    await press(tab, 'Confirm the restore');
    await tab.getByLabel('All changes since the backup').check();
    await answer(tab, 'Confirm');
    await sees(tab, 'This system has taken over');
    await press(tab, 'Sign out');

    await signIn(tab, AGENT);
    for (const number of ['212-555-0123', '212-555-0124', '212-555-0000']) {
      await lookUp(tab, number);
      await verdictIs(tab, 'LISTED');
    }
  });
  assert.ok((await replacement.command('audit', 'history', '2125550123')).includes(AGENT));
  assert.deepEqual(ftc.calls, ['Login', 'GetURLS', 'GetDNCFileByUrl']);
});

test('the first admin gets in even if the company cannot be saved', async (t) => {
  const tab = await launch();
  t.after(() => tab.context().browser().close());
  const server = await Server.launch(t);
  await visit(tab, server.setupLink, { failing: /ERR_FAILED/ }, async () => {
    await tab.route('**/dnc/settings', (route) =>
      route.request().method() === 'PATCH' ? route.abort() : route.fallback(),
    );
    await fill(tab, { 'Company name': 'Acme Solar LLC', 'Email or username': ADMIN, ...NEW_PASSWORD });
    await press(tab, 'Create admin');
    await go(tab, 'Report');
    await sees(tab, 'the company has no time zone');
  });
});
