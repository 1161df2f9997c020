// The Report page: the company's time zone, the safe harbor results, reviews and the written policy.

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';

import { answer, choose, downloaded, drop, fill, go, press, rowOf, sees } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const { test } = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100', '2015550101', '2015550102'], { daysAgo: 10 });
  await cluster.callAnyTime();
});

const REPORT = '**/reports/compliance?*';

async function auditOf(cluster) {
  const period = `start_date=${day(1)}&end_date=${day(-1)}&default_start=true&audit_time_s=60`;
  return (await cluster.api('GET', `/dnc/reports/compliance?${period}`)).audit;
}

/** Reports a call to each number, and waits until all are violations. */
async function violate(cluster, ...numbers) {
  const calls = numbers.map((phone_number) => ({ phone_number, called_at: new Date().toISOString() }));
  await cluster.api('POST', '/dnc/calls', { calls });
  await until('the calls are violations', async () => {
    const found = (await auditOf(cluster)).first_violations.map((it) => it.phone_number);
    return numbers.every((it) => found.includes(`+1${it}`));
  });
}

async function review(tab, result, reason) {
  const dialog = tab.getByRole('dialog');
  if (result) await choose(dialog, 'Result', result);
  await answer(tab, 'Save review', { Reason: reason, Reference: 'ticket 7', 'Your name': 'Kim' });
  await dialog.waitFor({ state: 'detached' });
}

/** Shows the router's report with these fields in its `audit`. */
async function showWith(tab, fields) {
  await tab.route(REPORT, async (route) => {
    const report = await (await route.fetch()).json();
    await route.fulfill({ json: { ...report, audit: { ...report.audit, ...fields } } });
  });
  await tab.reload();
}

/** The query of the request to `path` that `work` causes. */
async function queryOf(tab, path, work) {
  const [request] = await Promise.all([tab.waitForRequest((it) => new URL(it.url()).pathname.endsWith(path)), work()]);
  return Object.fromEntries(new URL(request.url()).searchParams);
}

const datesOf = (tab) => Promise.all(['Start date', 'End date'].map((it) => tab.getByLabel(it).inputValue()));

test(
  "days are in UTC until the company has a time zone, and then in the company's",
  '#/report',
  async (tab, cluster) => {
    await violate(cluster, '2015550150');
    assert.equal((await queryOf(tab, '/compliance', () => tab.reload())).time_zone, undefined);
    await sees(tab, 'Days are in UTC');

    // At any time, one of these has another date than UTC.
    const [zone, offset] = new Date().getUTCHours() < 10 ? ['Pacific/Pago_Pago', -11] : ['Pacific/Kiritimati', 14];
    await press(tab, 'Company');
    assert.equal(await tab.getByRole('dialog').getByLabel('Time zone').inputValue(), 'America/Chicago');
    await choose(tab, 'Time zone', zone);
    const query = await queryOf(tab, '/compliance', () => answer(tab, 'Save', { 'Company name': 'Acme Solar LLC' }));
    await tab.getByRole('heading', { name: 'Acme Solar LLC' }).waitFor();
    const today = day(-offset / 24);
    assert.deepEqual([query.time_zone, query.end_date, (await datesOf(tab))[1]], [zone, today, today]);

    const call = rowOf(tab, 'Violations', '(201) 555-0150');
    assert.match(await call.locator('time').innerText(), /[AP]M GMT[+-]1[14]$/);
    await sees(call, /Their time: \w+ \d+:\d\d [AP]M E[SD]T/);
    await sees(call, 'CFR');
    await tab.getByText('Show as a table').click();
    const cells = await rowOf(tab, 'Calls by day', ` ${Number(today.slice(8))}, `)
      .getByRole('cell')
      .allInnerTexts();
    assert.deepEqual(cells.slice(1), ['1', '1', '0']);
    assert.equal(await tab.locator('.days .mark').count(), 1);
    await rowOf(tab, 'Calling hours, consent and state rules', 'Calling hours').waitFor();

    for (const [path, name] of [
      ['/compliance', 'Download the full report'],
      ['/export', 'Export all violations'],
    ])
      assert.equal((await queryOf(tab, path, () => downloaded(tab, name))).time_zone, zone);
  },
);

test(
  'calls are reviewed singly or by kind, and stay violations beside their reviews',
  '#/report',
  async (tab, cluster) => {
    await violate(cluster, '2015550151', '2015550152', '2015550153');
    await tab.reload();
    await press(tab, 'Review the call to (201) 555-0151');
    await review(tab, 'confirmed', 'dialed by hand');
    const problem = 'Not scrubbed before the call';
    await rowOf(tab, 'Violations', '555-0151', problem, 'Confirmed', 'dialed by hand', 'ticket 7', 'Kim').waitFor();

    await press(rowOf(tab, 'Violations by kind', problem), /^Review \d calls/);
    await review(tab, 'explained', 'scrubbed by the vendor');
    for (const number of ['555-0152', '555-0153'])
      await rowOf(tab, 'Violations', number, problem, 'Explained').waitFor();
    await rowOf(tab, 'Violations', '555-0151', 'Confirmed').waitFor();
    assert.equal(await rowOf(tab, 'Violations by kind', problem).getByRole('button').count(), 0);
    await rowOf(tab, 'Reviews', 'Explained', 'scrubbed by the vendor', 'Kim').waitFor();
    await rowOf(tab, 'Safe harbor', 'was scrubbed', /\d explained, 1 confirmed/).waitFor();

    await tab.getByRole('link', { name: '(201) 555-0151' }).click();
    await rowOf(tab, 'Records', 'Finding reviewed', 'dialed by hand', 'ticket 7', 'Kim').waitFor();
    await press(tab, 'Prepare evidence');
    await rowOf(tab, 'Calls, worst first', 'Violation', 'Reviewed: confirmed').waitFor();
  },
);

test('a purchase that is imported after the call proposes a review', '#/report', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/check', { phone_number: '2015550101' });
  await violate(cluster, '2015550101');
  const purchase = { phone_number: '2015550101', ground: 'purchase', since: day(20), granted_by: 'crm' };
  await cluster.api('POST', '/dnc/exemptions', purchase);
  await until('a review is proposed', async () => (await auditOf(cluster)).proposed_reviews);
  await tab.reload();
  const call = rowOf(tab, 'Violations', '(201) 555-0101', 'On a DNC list');
  await sees(call, 'A consent or purchase dated before the call was entered after the call');
  await press(tab, /^Review 1 proposed/);
  await review(tab, '', 'a customer since last month');
  await sees(call, 'Explained');
  assert.equal(await tab.getByRole('button', { name: 'proposed' }).count(), 0);
});

test('an opt-out from before a reviewed call reopens its review', '#/report', async (tab, cluster) => {
  await violate(cluster, '2015550154');
  await tab.reload();
  await press(tab, 'Review the call to (201) 555-0154');
  await review(tab, 'explained', 'scrubbed elsewhere');
  const optOut = { phone_number: '2015550154', reason: 'letter', added_by: 'Kim', requested_at: `${day(3)}T12:00:00Z` };
  await cluster.api('POST', '/dnc/suppression', optOut);
  await until('it is reopened', async () =>
    (await auditOf(cluster)).first_violations.some((it) => it.review?.reopened),
  );
  await tab.reload();
  await rowOf(tab, 'Violations', '555-0154', 'Reopened by new facts', 'scrubbed elsewhere').waitFor();
  await press(rowOf(tab, 'Violations by kind', 'Called after'), /^Review 1 call/);
  await review(tab, 'confirmed', 'the letter was late');
  await rowOf(tab, 'Violations', '555-0154', 'Confirmed', 'the letter was late').waitFor();
});

test('a requirement is green only if its process is met and its exceptions are reviewed', '#/report', async (tab) => {
  const exceptions = (explained) => [{ kind: 'listed', label: 'listed calls', count: 3, explained, confirmed: 1 }];
  const cases = [
    ['good', { process: 'met', result: 'met, with 3 reviewed exceptions', exceptions: exceptions(2) }],
    ['warn', { process: 'met', result: 'met, with 1 exception to review', exceptions: exceptions(1) }],
    ['warn', { process: 'no_evidence', result: 'cannot be determined', obstacles: ['recording was off'] }],
    ['bad', { process: 'not_met', result: 'not met' }],
  ];
  const safe_harbor = cases.map(([, it], at) => ({ requirement: `R${at}`, state: 'not_met', evidence: 'why', ...it }));
  await showWith(tab, { safe_harbor });
  for (const [at, [tone, { result }]] of cases.entries())
    await sees(rowOf(tab, 'Safe harbor', `R${at}`).locator(`.badge.${tone}`), result);
  await rowOf(tab, 'Safe harbor', 'R1', 'Listed calls: 3 (1 explained, 1 confirmed, 1 not reviewed)').waitFor();
  await rowOf(tab, 'Safe harbor', 'R2', 'Recording was off.').waitFor();
});

test('a gap is amber only while it needs a review, and its review names it', '#/report', async (tab) => {
  const done = { result: 'explained', reason: 'closed', reference: 'memo', reviewed_by: 'Bo', reviewed_at: new Date() };
  const record_gaps = [
    { finding_id: 'a', kind: 'lost', message: 'open gap', needs_review: true },
    { finding_id: 'b', kind: 'erased', message: 'harmless gap', needs_review: false },
    { finding_id: 'c', kind: 'lost', message: 'settled gap', needs_review: true, review: done },
  ];
  await showWith(tab, { record_gaps });
  await rowOf(tab, 'Gaps in the records', 'settled gap', 'Explained', 'memo').waitFor();
  const amber = tab.getByRole('table', { name: 'Gaps in the records' }).locator('tr:has(.warn) td:first-child');
  assert.deepEqual(await amber.allInnerTexts(), ['Open gap.']);

  let sent;
  await tab.route('**/reports/reviews', (route) => {
    sent = route.request().postDataJSON();
    return route.fulfill({ json: { reviewed: 1 } });
  });
  await press(tab, 'Review the gap: open gap');
  await review(tab, 'explained', 'a holiday');
  const expected = { result: 'explained', reason: 'a holiday', reference: 'ticket 7', reviewed_by: 'Kim' };
  assert.deepEqual(sent, { finding_ids: ['a'], ...expected });
});

test(
  'a role that cannot write sees the findings, and no button that changes them',
  '#/report',
  async (tab, cluster) => {
    await violate(cluster, '2015550155');
    const user = { name: 'sam', roles: ['security'], tenants: [], permissions: ['dnc:read', 'compliance:read'] };
    await tab.route('**/api/v1/session', (route) => route.fulfill({ json: { authentication_required: true, user } }));
    await tab.reload();
    await rowOf(tab, 'Violations', '555-0155', 'Not reviewed').waitFor();
    assert.equal(await tab.getByRole('button', { name: /^(Review|Company|Store)/ }).count(), 0);
  },
);

test('a written policy of up to 700 KiB is stored, named and downloaded unchanged', '#/report', async (tab) => {
  await sees(tab, 'None is stored');
  await press(tab, 'Store the policy');
  const store = async (buffer) => {
    await tab.getByLabel('File', { exact: true }).setInputFiles({ name: 'dnc.pdf', mimeType: 'text/plain', buffer });
    await answer(tab, 'Store', { 'Effective date': '2026-01-15', 'Your name': 'Kim' });
  };
  await store(randomBytes(700 * 1024 + 1));
  await sees(tab.getByRole('dialog'), 'This file has 701 KiB');
  await store(Buffer.alloc(0));
  await sees(tab.getByRole('dialog'), 'This file is empty');
  const content = randomBytes(700 * 1024);
  await store(content);
  await sees(tab, 'dnc.pdf, effective Jan 15, 2026');

  const [file] = await Promise.all([tab.waitForEvent('download'), press(tab, 'Download the policy')]);
  assert.equal(file.suggestedFilename(), 'dnc.pdf');
  assert.ok(content.equals(readFileSync(await file.path())));
});

test('a disposition that means "not dialed" keeps its row from counting as a call', '#/calls', async (tab, cluster) => {
  await drop(tab, 'own.csv', `to,time,disposition\n2015550102,${new Date().toISOString()},GTX\n`);
  await press(tab, 'Say what they mean');
  await choose(tab.getByRole('dialog'), 'GTX', { label: 'The number was not dialed' });
  await answer(tab, 'Save');
  await tab.getByRole('button', { name: 'Say what they mean' }).waitFor({ state: 'detached' });
  await press(tab, 'Import');
  await until('the attempt is in the report', async () => (await auditOf(cluster)).not_dialed);
  await go(tab, 'Report');
  await tab.getByText('Evidence and notes').click();
  await sees(tab, 'not dialed, and do not count as calls: 1');
  assert.equal(await rowOf(tab, 'Violations', '555-0102').count(), 0);
});

// This test is last, because the browser's clock stays as it sets it.
test("Last month is the company's last month, and replaces typed dates", '#/report', async (tab, cluster) => {
  await cluster.api('PATCH', '/dnc/settings', { time_zone: 'America/Los_Angeles' });
  for (const [now, month] of [
    ['2026-02-01T07:00:00Z', ['2025-12-01', '2025-12-31']],
    ['2026-03-01T09:00:00Z', ['2026-02-01', '2026-02-28']],
  ]) {
    await tab.clock.setFixedTime(now);
    await tab.reload();
    await sees(tab, 'Time zone: Pacific.');
    await fill(tab, { 'Start date': '2025-06-06' });
    const query = await queryOf(tab, '/compliance', () => press(tab, 'Last month'));
    assert.deepEqual([query.start_date, query.end_date, query.default_start], [...month, undefined]);
    assert.deepEqual(await datesOf(tab), month);
  }
});
