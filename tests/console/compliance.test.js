// The pages for compliance: opt-outs, exemptions, rules, calling hours, text replies, call logs, evidence and the report.

import assert from 'node:assert/strict';

import { answer, choose, downloaded, drop, fill, go, lookUp, press, rowOf, sees } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const { test } = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100', '2015550101', '2015550102'], { daysAgo: 10 });
  await cluster.callAnyTime();
  return cluster.addRouter();
});

const ADA = { 'Your name': 'ada' };

test('an opt-out is added, found, exported, and removed after a question', '#/opt-outs', async (tab, cluster) => {
  await cluster.optOut('2015550121');
  await press(tab, 'Add a number');
  await answer(tab, 'Add', { 'Phone number': '201-555-0120', Reason: 'by letter', ...ADA });
  await sees(tab, '(201) 555-0120 is now on your internal DNC list');
  assert.equal(await cluster.verdict('2015550120'), 'LISTED');

  await fill(tab, { 'Search for': '(201) 555-0120' });
  await press(tab, 'Search');
  const added = rowOf(tab, 'Opt-outs', '(201) 555-0120', 'by letter').locator('time');
  assert.match(await added.innerText(), /[AP]M C[SD]T$/);
  assert.match(await added.getAttribute('title'), /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC$/);
  assert.equal(await rowOf(tab, 'Opt-outs', '(201) 555-0121').count(), 0);
  assert.match(await downloaded(tab, 'Export as CSV'), /,\+12015550120,internal,/);

  await press(tab, 'Remove (201) 555-0120');
  await answer(tab, 'Remove', { 'Reason for removal': 'asked to be called', 'Your name': 'bo' });
  await sees(tab, 'Removed the opt-out for (201) 555-0120. Other opt-outs and lists may still apply');
  assert.equal(await cluster.verdict('2015550120'), 'CLEAR');
  await choose(tab, 'Search by', 'removed');
  await press(tab, 'Search');
  await rowOf(tab, 'Opt-outs', 'bo: asked to be called').waitFor();
});

test('while a write waits, nothing else is typed and its page is not left', '#/opt-outs', async (tab) => {
  const waiting = new Promise((caught) => tab.route('**/dnc/suppression', caught, { times: 1 }));
  await press(tab, 'Add a number');
  await fill(tab.getByRole('dialog'), { 'Phone number': '2015550126', Reason: 'slow', ...ADA });
  await tab.keyboard.press('Enter');
  const write = await waiting;
  await tab.keyboard.type('more');
  await tab.keyboard.press('Escape');
  assert.equal(await tab.getByLabel('Your name').inputValue(), 'ada');
  await tab.evaluate(async () => {
    location.hash = '#/rules';
    await new Promise((left) => addEventListener('hashchange', () => left()));
  });
  await write.continue();
  await sees(tab, '(201) 555-0126 is now on your internal DNC list');
  assert.match(tab.url(), /opt-outs$/);
});

test(
  'an opt-out whose response was lost keeps its dialog, and is written once when it is sent again',
  '#/opt-outs',
  async (tab, cluster) => {
    const loseResponse = async (route) => {
      await route.fetch();
      await route.abort();
    };
    await tab.route('**/dnc/suppression', loseResponse, { times: 1 });
    await press(tab, 'Add a number');
    await answer(tab, 'Add', { 'Phone number': '2015550125', Reason: 'twice', ...ADA });
    await sees(tab.getByRole('dialog'), 'The change may or may not have been saved');
    await answer(tab, 'Add');
    await sees(tab, 'is now on your internal DNC list');
    assert.equal((await cluster.api('GET', '/dnc/suppression?number=2015550125')).suppressions.length, 1);
  },
  { failing: /ERR_FAILED/ },
);

test(
  'files of numbers and exports are imported, and rows that are not are named',
  '#/opt-outs/import',
  async (tab, cluster) => {
    await fill(tab, ADA);
    await drop(
      tab,
      'form.csv',
      '\ufeffname,phone_number\r\n"Example, Bo",201-555-0130\r\nCy,2015550131\r\nDi,none\r\n',
    );
    await press(tab, 'Import');
    await sees(tab, 'Imported 2 opt-outs. 1 row could not be imported.');
    await rowOf(tab, 'Rows with problems', '4', 'not a number').waitFor();
    assert.match(await downloaded(tab, 'Download these rows'), /Di,none,not a number/);
    assert.equal(await cluster.verdict('2015550131'), 'LISTED');

    await drop(tab, 'export.csv', await (await cluster.fetch('/api/v1/dnc/suppression/export')).text());
    await press(tab, 'Import');
    await sees(tab, /Already present: [1-9]/);
  },
);

test(
  'an opt-out file is previewed, and read as the command line reads it',
  '#/opt-outs/import',
  async (tab, cluster) => {
    await fill(tab, ADA);
    await drop(tab, 'mixed.csv', 'phone,Status\n2015550135,unsubscribed\n2015550136,subscribed\n');
    await sees(tab, 'This adds 1 opt-out.');

    const buffer = Buffer.from('\ufeffLandline\tSMS\tWhen\n2015550135\t(201) 555-0136\t3/25/2020\n', 'utf16le');
    await tab.locator('.drop input').setInputFiles({ name: 'opt-outs.txt', mimeType: 'text/plain', buffer });
    await sees(tab, 'Use “When” as the date of the request');
    await choose(tab, 'Column “When”', 'requested_at');
    await sees(tab, 'This adds 2 opt-outs.');
    assert.equal(await cluster.verdict('2015550136'), 'CLEAR');
    await press(tab, 'Import');
    await sees(tab, 'Imported 2 opt-outs.');
    assert.equal(await cluster.verdict('2015550136'), 'LISTED');
    await tab.getByRole('link', { name: 'See the list' }).click();
    await rowOf(tab, 'Opt-outs', '(201) 555-0136', 'requested Mar 25, 2020').waitFor();
  },
);

test(
  'an exemption is added and revoked, and an EBR whose period is over is not shown as active',
  '#/exemptions',
  async (tab, cluster) => {
    await cluster.api('POST', '/dnc/exemptions', {
      phone_number: '2015550102',
      ground: 'inquiry',
      since: day(100),
      granted_by: 'web',
    });
    await press(tab, 'Add an exemption');
    await answer(tab, 'Add', { 'Phone number': '2015550101', Date: day(100), Proof: 'order 1', ...ADA });
    await rowOf(tab, 'Exemptions', '(201) 555-0101', 'Active', 'order 1').waitFor();
    await rowOf(tab, 'Exemptions', '(201) 555-0102', 'Expired').waitFor();
    assert.deepEqual([await cluster.verdict('2015550101'), await cluster.verdict('2015550102')], ['CLEAR', 'LISTED']);

    await press(tab, 'Revoke (201) 555-0101');
    await answer(tab, 'Revoke', { Reason: 'refunded' });
    await sees(tab, 'Revoked the exemption');
    assert.equal(await cluster.verdict('2015550101'), 'LISTED');
    await choose(tab, 'Show', 'true');
    await press(tab, 'Search');
    await rowOf(tab, 'Exemptions', '(201) 555-0101', 'Ended', 'refunded').waitFor();
  },
);

test('a scrub says when calls may need consent that it did not filter for', '#/scrub', async (tab) => {
  await drop(tab, 'leads.csv', 'Phone\n2015550187\n');
  await tab.getByText('Campaign and output options').click();
  for (const [technology, warnings] of [
    ['', 0],
    ['autodialer', 1],
  ]) {
    await choose(tab, 'How you call', technology);
    await press(tab, 'Scrub');
    await downloaded(tab, 'Download clean.csv');
    assert.equal(await tab.getByText('not filtered for consent').count(), warnings);
    assert.equal(await tab.getByRole('link', { name: 'Change the consent setting' }).count(), warnings);
    await press(tab, 'Change the options');
  }
});

test(
  "a check's warnings are in the history, and no reported calls is not zero violations",
  '#/rules',
  async (tab, cluster) => {
    const { closures } = await cluster.api('PATCH', '/dnc/policies', {
      add_closures: [{ place: 'US-NJ', reason: 'Flood' }],
    });
    await tab.goto(`${cluster.url}/#/lookup`);
    await tab.getByText('More options').click();
    await choose(tab, 'How you call', 'autodialer');
    await lookUp(tab, '2015550188');
    await sees(tab, 'Do not call now: this area is closed to calls.');
    await cluster.api('PATCH', '/dnc/policies', { remove: [closures[0].id] });
    await until(
      'the check is archived',
      async () => (await cluster.api('GET', '/dnc/audit/records?phone_number=2015550188')).records.length,
    );

    await tab.getByRole('link', { name: 'Evidence for this number' }).click();
    await rowOf(tab, 'Records', 'with a warning: NOT NOW, NO CONSENT', 'Flood', 'No consent on record').waitFor();
    assert.equal(await tab.getByLabel('From', { exact: true }).inputValue(), '');
    assert.equal(await tab.getByLabel("Consumer's time zone").inputValue(), 'America/New_York');
    await press(tab, 'Prepare evidence');
    await sees(tab, 'No calls to this number were reported');
    assert.doesNotMatch(await tab.innerText('main'), /0 violations/);
    assert.doesNotMatch(await downloaded(tab, 'Download the evidence file'), /\b1970\b/);
  },
);

test('a rule is added and removed', '#/rules', async (tab, cluster) => {
  await press(tab, 'Add a rule');
  await choose(tab, 'Match by', 'prefix');
  await answer(tab, 'Add', { 'Digits or pattern': '(201) 556', Reason: 'a hospital', ...ADA });
  await rowOf(tab, 'Rules', 'a hospital', 'by ada').waitFor();
  assert.equal(await cluster.verdict('2015560170'), 'LISTED');
  await press(tab, /^Remove the rule/);
  await answer(tab, 'Remove');
  await sees(tab, 'No rules yet');
  assert.equal(await cluster.verdict('2015560170'), 'CLEAR');
});

test("a closure and a company's own hours are added and removed", '#/hours', async (tab, cluster) => {
  const isOpen = async (at = '') => (await cluster.api('GET', `/dnc/hours/2015550150?at=${at}`)).allowed;
  await press(tab, 'Add a closure');
  await choose(tab, 'Where', 'US-NJ');
  await answer(tab, 'Add closure', { Reason: 'Blizzard' });
  await sees(tab, 'Your dialer is not stopped');
  await rowOf(tab, 'Closures', 'New Jersey', 'Closed now', 'Blizzard').waitFor();
  assert.equal(await isOpen(), false);
  await press(tab, 'Remove the closure for New Jersey');
  await answer(tab, 'Remove');
  await sees(tab, 'No closures');
  assert.equal(await isOpen(), true);

  await tab.getByRole('link', { name: 'Hours by state' }).click();
  await rowOf(tab, 'Legal hours', 'Texas').waitFor();
  await press(tab, 'Set your own hours');
  await answer(tab, 'Save hours', { From: '10:30' });
  await rowOf(tab, 'Your own hours', 'United States', /10:30\sAM–8\sPM/).waitFor();
  assert.deepEqual([await isOpen(`${day(-2)}T13:00:00Z`), await isOpen(`${day(-2)}T18:00:00Z`)], [false, true]);
  await press(tab, /^Remove your hours/);
  await answer(tab, 'Remove');
  await sees(tab, 'You call whenever the law allows');
});

test(
  'a call log shows up as violations in the overview, the report and the evidence',
  '#/rules',
  async (tab, cluster) => {
    await cluster.optOut('2015550160');
    await cluster.verdict('2015550160');
    // Only the router of dnc dev has the archive.
    await tab.goto(`${cluster.url}/#/calls`);
    const now = new Date().toISOString().slice(0, -1);
    await tab.getByLabel('Add no opt-outs').check();
    await drop(tab, 'cdr.csv', `to,time,notes\n2015550160,${now},upset\n2015550161,${now},DNC Plumbing\nanonymous,,\n`);
    await sees(tab, 'The times in this file have no time zone');
    await choose(tab, 'Time zone', 'UTC');
    await sees(tab, '2 calls to import, 1 invalid row');
    await press(tab, 'Import');
    await sees(tab, 'Imported 2 calls');
    assert.match(await downloaded(tab, 'Download these rows'), /anonymous/);
    await until('all is in the archive', async () => {
      const records = async (number) => (await cluster.api('GET', `/dnc/audit/records?phone_number=${number}`)).records;
      const found = [...(await records('2015550160')), ...(await records('2015550161'))].map(
        (it) => it.verdict ?? it.event,
      );
      return (
        ['LISTED', 'opt_out_added'].every((it) => found.includes(it)) &&
        found.filter((it) => it === 'call').length === 2
      );
    });

    await go(tab, 'Overview');
    await sees(tab.locator('.figures li', { hasText: 'Violations' }), /^2$/);
    await go(tab, 'Report');
    await rowOf(tab, 'Violations', '(201) 555-0161', 'Not scrubbed before the call').waitFor();
    await rowOf(tab, 'Violations', '(201) 555-0160', 'Called after an opt-out').waitFor();
    await press(rowOf(tab, 'Call logs', 'cdr.csv', '1 rejected row'), /^Dismiss/);
    await tab.getByRole('dialog').getByLabel('Reason').fill('a test call');
    await tab.getByRole('dialog').getByLabel('Your name').fill('Kim');
    await press(tab.getByRole('dialog'), 'Dismiss');
    await rowOf(tab, 'Call logs', '1 dismissed row', 'a test call').waitFor();
    for (const [row, action] of [
      [rowOf(tab, 'Call logs', '1 unread note'), 'Mark as read'],
      [rowOf(tab, 'Requests without an opt-out', '(201) 555-0161'), 'Dismiss'],
    ]) {
      await press(row, new RegExp(`^${action}`));
      await answer(tab, action, { Reason: 'no request', 'Your name': 'Kim' });
      await rowOf(tab, 'Call logs', '1 dismissed row').waitFor();
      await row.waitFor({ state: 'detached' });
    }
    assert.match(await downloaded(tab, 'Download the full report'), /^<!doctype html>/i);
    assert.match(await downloaded(tab, 'Export all violations'), /\+12015550161,unchecked/);

    await tab.getByRole('link', { name: '(201) 555-0160' }).click();
    const proof = await downloaded(rowOf(tab, 'Records', 'was LISTED', 'Checked'), /^Proof/);
    assert.match(await cluster.verifyProof(proof), /2015550160/);
    await press(tab, 'Prepare evidence');
    await sees(tab, '1 call, 1 violation');
    assert.match(await cluster.verifyProof(await downloaded(tab, 'Download its proofs')), /opt_out_added/);
  },
  { failing: /400/ },
);

test("a dialer's own disposition is asked about once, and adds an opt-out", '#/rules', async (tab, cluster) => {
  await tab.goto(`${cluster.url}/#/calls`);
  await drop(tab, 'own.csv', `to,time,disposition\n2015550162,${new Date().toISOString()},RMV\n`);
  await press(tab, 'Say what they mean');
  await choose(tab.getByRole('dialog'), 'RMV', 'do_not_call');
  await answer(tab, 'Save');
  await sees(tab, 'would become opt-outs: 1');
  await press(tab, 'Import');
  await sees(tab, 'Imported 1 call');
  assert.equal(await cluster.verdict('2015550162'), 'LISTED');
});

test(
  'an SMS provider is connected, and its doubtful replies are confirmed or dismissed',
  '#/rules',
  async (tab, cluster) => {
    await tab.goto(`${cluster.url}/#/webhooks`);
    await press(tab, 'Connect a provider');
    await choose(tab, 'Provider', 'bandwidth');
    await answer(tab, 'Connect', { Secret: 'sms:secret' });
    const url = await tab.innerText('.snippet pre');
    for (const from of ['+13035550141', '+13035550142']) {
      const { status } = await fetch(url, {
        method: 'POST',
        headers: { authorization: `Basic ${btoa('sms:secret')}` },
        body: JSON.stringify([{ type: 'message-received', message: { id: from, from, text: '' } }]),
      });
      assert.equal(status, 204);
    }
    await go(tab, 'Text replies');
    for (const [name, action, result] of [
      ['Opt-out (303) 555-0141', 'Record opt-out', 'has opted out'],
      ['Not an opt-out (303) 555-0142', 'Dismiss', 'Dismissed the reply'],
    ]) {
      await press(tab, name);
      await answer(tab, action, ADA);
      await sees(tab, result);
    }
    await go(tab, 'Internal DNC list');
    await rowOf(tab, 'Opt-outs', '(303) 555-0141', 'Requested by the consumer').waitFor();
    assert.equal(await rowOf(tab, 'Opt-outs', '(303) 555-0142').count(), 0);
  },
);

test('a CRM is connected, and the numbers in its form become opt-outs', '#/rules', async (tab, cluster) => {
  await tab.goto(`${cluster.url}/#/webhooks`);
  await press(tab, 'Connect a CRM');
  await answer(tab, 'Connect', { 'Fields with phone numbers, separated by commas': 'phone?, mobile' });
  await sees(tab, 'Have the CRM post to this URL');
  const [url, header] = await tab.locator('.snippet pre').allInnerTexts();
  const body = new FormData();
  body.set('mobile', '303-555-0143');
  const { status } = await fetch(url, { method: 'POST', headers: [header.split(': ')], body });
  assert.equal(status, 204);
  await go(tab, 'Internal DNC list');
  await rowOf(tab, 'Opt-outs', '(303) 555-0143', 'Requested by the consumer').waitFor();
});
