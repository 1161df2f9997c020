// DNC lists, and what the Overview says about them.

import assert from 'node:assert/strict';

import { answer, choose, downloaded, drop, fill, go, press, rowOf, sees } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const { test } = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100', '2015550101'], { daysAgo: 10 });
  await cluster.callAnyTime();
  return cluster.addRouter();
});

async function openList(tab, cluster, name) {
  await cluster.api('POST', '/dnc/registries', { name, type: 'partner' });
  await cluster.load(name, ['2015550110', '2015550111'], { daysAgo: 5 });
  await go(tab, 'DNC lists');
  await press(tab, `${name} list`);
  await sees(tab, `Upload the ${name} list`);
}

test(
  'a list shows the days that it has left, and its coverage by state with area codes on demand',
  '#/lists',
  async (tab) => {
    await rowOf(tab, 'Lists', 'National DNC list', /2[01] days left/).waitFor();
    const state = tab.locator('.states li', { hasText: 'New Jersey' });
    await sees(state, /^1 of \d+$/);
    assert.doesNotMatch(await tab.innerText('main'), /973/);
    await state.locator('summary').click();
    await sees(state, 'Current: 201');
    await sees(state, /Not loaded: .*973/);
  },
);

test('the overview says yes, and then that a closure stops all calls', '', async (tab, cluster) => {
  await sees(tab, 'You can call right now');
  const { closures } = await cluster.api('PATCH', '/dnc/policies', {
    add_closures: [{ place: 'US-NJ', reason: 'Blizzard' }],
  });
  await tab.reload();
  await sees(tab, 'Not right now: calling hours are closed');
  await sees(tab, 'Blizzard');
  await cluster.api('PATCH', '/dnc/policies', { remove: [closures[0].id] });
});

test(
  'an expired list is on the overview, with a link to its upload and without a command',
  '#/rules',
  async (tab, cluster) => {
    await cluster.api('POST', '/dnc/registries', { name: 'old', type: 'litigation', max_age_days: 31 });
    await cluster.load('old', ['2025550100'], { covers: '202', daysAgo: 40 });
    await cluster.load('old', ['2015550100']);
    await cluster.load('federal', ['2025550100'], { covers: '202' });
    await go(tab, 'Overview');
    await sees(tab, 'You can call, but not everywhere');
    await sees(tab, 'Numbers in 202 are blocked, because the old list is not current.');
    await sees(tab, 'Calls to numbers in 202 are blocked, because the old list expired 9 days ago.');
    await rowOf(tab, 'List ages', 'old list', '1 of 2 area codes expired', 'Expired: 202.').waitFor();
    assert.doesNotMatch(await tab.innerText('main'), /dnc import/);
    await tab.getByRole('link', { name: 'Upload the list' }).click();
    await sees(tab, 'Upload the old list');
    await sees(tab, '1 expired');
    await press(tab, 'Remove this list');
    await answer(tab, 'Remove');
    await rowOf(tab, 'Lists', 'old list').waitFor({ state: 'detached' });
  },
);

test("today is the viewer's day, not the UTC day", '#/rules', async (tab) => {
  const totals = await tab.evaluate(async () => {
    const { buckets } = await import('/console/pages/overview/activity.js');
    const hour = (starts_at, clear) => ({ starts_at, clear, listed: 0, unknown: 0, opt_outs: 0 });
    // In Chicago: 11 PM on March 1, then midnight and 7 PM on March 2.
    const hours = [
      hour('2026-03-02T05:00:00Z', 1),
      hour('2026-03-02T06:00:00Z', 20),
      hour('2026-03-03T01:00:00Z', 300),
    ];
    const filled = (isToday) => buckets(hours, isToday, new Date('2026-03-03T02:00:00Z')).filter((it) => it.checks);
    return [true, false].map((isToday) => filled(isToday).map((it) => `${it.label}: ${it.checks}`));
  });
  assert.deepEqual(totals, [
    ['12 AM: 20', '7 PM: 300'],
    ['Mar 1: 1', 'Mar 2: 320'],
  ]);
});

test('a state list is added, and loaded from a named column', '#/lists', async (tab, cluster) => {
  await press(tab, 'Add a state list');
  await choose(tab, 'State', 'US-WY');
  await answer(tab, 'Add list');
  await sees(tab, 'Upload the Wyoming DNC list');
  await fill(tab, { 'List date': day(), 'Area codes covered': '307' });
  await drop(tab, 'wyoming.csv', 'Contact,Listed\n3075550199,3075550100\n');
  await choose(tab, 'Column “Listed”', 'phone_number');
  await choose(tab, 'Column “Contact”', 'ignore');
  await sees(tab, '1 number read');
  await press(tab, 'Load this list');
  await sees(tab, 'The Wyoming DNC list is active: 1 added');
  assert.equal(await cluster.verdict('3075550100'), 'LISTED');
});

test('a first federal load that is too small is not loaded without a confirmation', '#/lists', async (tab, cluster) => {
  await drop(tab, `${day()}_212_A.txt`, '212,5550100\n');
  await press(tab, 'Load this list');
  await answer(tab, 'Load anyway');
  await answer(tab, 'Cancel');
  assert.equal(await cluster.verdict('2125550150'), 'UNKNOWN');
});

test(
  'a truncated download cannot be loaded, however many invalid rows come first',
  '#/lists',
  async (tab) => {
    const valid = Array.from({ length: 500 }, (_, at) => `312,${5551000 + at}\n`).join('');
    for (const invalid of [0, 200]) {
      await tab.reload();
      await drop(tab, `${day()}_312_A.txt`, `${valid}${'312,x\n'.repeat(invalid)}${valid}312,55`);
      await sees(tab, 'The download is incomplete. Download the file again.');
      assert.equal(await tab.getByRole('button', { name: /^Load/ }).count(), 0);
    }
  },
  { failing: /400/ },
);

test(
  'a file that the router rejects as truncated is named, with what to do',
  '#/lists',
  async (tab) => {
    const json = { reason: 'file_truncated', message: 'part-2.txt: any wording' };
    await tab.route('**/dnc/import?*', (route) => route.fulfill({ status: 400, json }));
    await drop(tab, 'part-2.txt', '312,55');
    await sees(tab.getByRole('alert'), 'The download is incomplete. Download the file again.');
    await sees(tab.getByRole('alert'), 'part-2.txt');
    assert.equal(await tab.getByLabel('List date').isVisible(), false);
  },
  { failing: /400/ },
);

test(
  "a preview shows the router's warnings, and an incomplete file needs a confirmation",
  '#/rules',
  async (tab, cluster) => {
    await openList(tab, cluster, 'short');
    const diagnostics = [
      { code: 'list_may_be_incomplete', message: 'any wording', params: { areas: ['201'] } },
      { code: 'of_a_later_release', message: 'WARNING: it is odd' },
      { code: 'file_layout', level: 'info', message: 'a remark' },
    ];
    // The preview is the router's own, with these notes.
    const parameters = `registry=short&file_name=a.txt&list_date=${day()}&covers=201&dry_run=true`;
    const file = '2015550110\n2015550111\n2015550113\n';
    const json = { ...(await cluster.api('POST', `/dnc/import?${parameters}`, file)), diagnostics };
    await tab.route(/dry_run/, (route) => route.fulfill({ json }));
    await fill(tab, { 'List date': day(), 'Area codes covered': '201' });
    await drop(tab, 'a.txt', file);
    await sees(tab.locator('.note.warn'), /^The list may be incomplete.*area code 201/);
    await sees(tab.locator('.note.warn'), /^It is odd/);
    assert.equal(await tab.getByText('A remark.').isVisible(), false);

    await press(tab, 'Load this list');
    await answer(tab, 'Load anyway');
    await sees(tab.getByRole('dialog'), 'The list may be incomplete');
    assert.equal(await cluster.verdict('2015550113'), 'CLEAR');
    await tab.getByLabel('This is the complete list').check();
    await answer(tab, 'Load anyway');
    await sees(tab, 'The short list is active: 1 added');
  },
);

test('a preview says that a national file is too old', '#/lists', async (tab) => {
  await drop(tab, `${day(50)}_617_A.txt`, '617,5550100\n');
  await sees(tab, 'More than 31 days old');
});

test('the overview does not say yes until the company has said how it calls', '#/rules', async (tab) => {
  await tab.route('**/dnc/policies', async (route) =>
    route.fulfill({ json: { ...(await (await route.fetch()).json()), defaults: [] } }),
  );
  await go(tab, 'Overview');
  await sees(tab, 'Finish setup before you call');
});

test(
  'a dropped file is previewed, gives its invalid rows, loads and is rolled back',
  '#/rules',
  async (tab, cluster) => {
    await openList(tab, cluster, 'dropped');
    await fill(tab, { 'List date': day(), 'Area codes covered': '201' });
    await drop(tab, 'new.txt', '2015550110\n2015550111\nnonsense\n2015550112\n');
    await sees(tab, '3 numbers read, 1 invalid row');
    assert.match(await downloaded(tab, 'Download invalid rows'), /nonsense,not a number/);
    assert.equal(await cluster.verdict('2015550112'), 'CLEAR');

    await press(tab, 'Load this list');
    await answer(tab, 'Load anyway');
    await sees(tab, 'The dropped list is active: 1 added');
    await rowOf(tab, 'Versions', 'Active', '1 added, 0 removed, 1 invalid').waitFor();
    assert.equal(await cluster.verdict('2015550112'), 'LISTED');

    await press(tab, 'Roll back');
    await answer(tab, 'Cancel');
    assert.equal(await cluster.verdict('2015550112'), 'LISTED');
    await press(tab, 'Roll back');
    await answer(tab, 'Roll back');
    await sees(tab, /of the dropped list is now active. Numbers no longer on the dropped list: 1/);
    assert.equal(await cluster.verdict('2015550112'), 'CLEAR');
  },
);

test('a preview counts only for its own settings and its own list', '#/rules', async (tab, cluster) => {
  await openList(tab, cluster, 'tried');
  await fill(tab, { 'List date': day(), 'Area codes covered': '201' });
  for (const change of [() => fill(tab, { 'List date': day(1) }), () => press(tab, 'National DNC list')]) {
    await drop(tab, 'same.txt', '2015550110\n2015550111\n');
    await sees(tab, 'Load this list');
    await change();
    assert.equal(await tab.getByRole('button', { name: 'Load this list' }).count(), 0);
  }
  assert.equal(await tab.getByLabel('List date').inputValue(), '');
});

test(
  'a load forces nothing and leaves its date to no other file; a held version is activated after its objections',
  '#/rules',
  async (tab, cluster) => {
    await openList(tab, cluster, 'guarded');
    await fill(tab, { 'List date': day(20), 'Area codes covered': '201' });
    await drop(tab, 'wrong.txt', '2015550118\n2015550119\n');
    await sees(tab, 'but the active version has data through');
    await press(tab, 'Load this list');
    await sees(tab, 'The upload is on hold and not in use');
    await rowOf(tab, 'Versions', 'On hold', '2 added, 2 removed').waitFor();
    await sees(tab, /its new numbers are not blocked until you activate it.*discard it/);
    assert.equal(await cluster.verdict('2015550118'), 'CLEAR');
    assert.equal(await tab.getByLabel('List date').inputValue(), '');

    await press(tab, /^Activate version/);
    await sees(tab.getByRole('dialog'), 'but the active version has data through');
    await answer(tab, 'Activate anyway');
    await sees(tab, 'of the guarded list is now active');
    assert.equal(await cluster.verdict('2015550118'), 'LISTED');
  },
  { failing: /409/ },
);

/** Follows the link of the Overview's finding with this title. */
async function followFinding(tab, title) {
  await go(tab, 'Overview');
  await tab.locator('.facts li', { hasText: title }).getByRole('link').click();
}

test('a list that was left in shadow is explained, and enforced with a button', '#/rules', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/registries', { name: 'trial', type: 'partner' });
  await cluster.load('trial', ['2015550160']);
  await cluster.api('PUT', '/dnc/rollout/trial', { stage: 'shadow' });
  const isAllowed = async () => (await cluster.fetch('/api/v1/dnc/gate/2015550160')).status === 204;
  await until('the gate allows the call', isAllowed);

  await followFinding(tab, 'on the trial list can get through, because it is not enforced yet');
  await sees(tab, 'It is in shadow mode: calls to its numbers are not blocked');
  await press(tab, 'Enforce the trial list');
  await answer(tab, 'Enforce');
  await sees(tab, 'The trial list is enforced');
  assert.equal(await isAllowed(), false);
});

test('a waiver is explained, and ended without ending the others', '#/rules', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/registries', { name: 'tx', type: 'state', jurisdiction: 'US-TX' });
  await cluster.load('federal', ['2145550100', '5125550100'], { covers: '214,512' });
  const waivers = ['214', '512'].map((area) => ({ areas: [area], because: `no calls to ${area}` }));
  await cluster.api('PATCH', '/dnc/registries/tx', { waivers });
  assert.equal(await cluster.verdict('2145550150'), 'CLEAR');

  await followFinding(tab, 'Numbers on the Texas DNC list are not blocked in some area codes');
  await sees(tab, 'Reason: no calls to 214');
  await press(tab, 'End waiver for 214');
  await answer(tab, 'End waiver');
  await sees(tab, 'The waiver has ended');
  assert.deepEqual([await cluster.verdict('2145550150'), await cluster.verdict('5125550150')], ['UNKNOWN', 'CLEAR']);
});

test('an expired area code does not hide the next one to expire', '#/rules', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/registries', { name: 'aging', type: 'litigation', max_age_days: 31 });
  await cluster.load('aging', ['2135550100'], { covers: '213', daysAgo: 29 });
  // The findings are the router's own, from before and after the expired area code is loaded.
  const { findings: before } = await cluster.api('GET', '/dnc/findings');
  await cluster.load('aging', ['3125550100'], { covers: '312', daysAgo: 40 });
  const json = await cluster.api('GET', '/dnc/findings');
  const isExpiring = (it) => it.code === 'list_expiring';
  json.findings = [...json.findings.filter((it) => !isExpiring(it)), ...before.filter(isExpiring)];
  await tab.route('**/dnc/findings', (route) => route.fulfill({ json }));

  const next = 'Next to expire: 213, starting in 2 days.';
  await go(tab, 'Overview');
  await sees(tab, 'Calls to numbers in 213 will be blocked when the aging list expires in 2 days.');
  await rowOf(tab, 'List ages', 'aging list', 'Expired: 312.', next).waitFor();
  await go(tab, 'DNC lists');
  await rowOf(tab, 'Lists', 'aging list', 'Expired: 312.', next).waitFor();
});

test('a line type list shows the days that it has left, and takes no additions', '#/rules', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/registries', { name: 'ported', type: 'ported_to_wireless' });
  await cluster.load('ported', ['2015550170'], { daysAgo: 1 });
  await go(tab, 'Overview');
  await rowOf(tab, 'List ages', 'ported list', '14 days left').waitFor();
  await go(tab, 'DNC lists');
  await rowOf(tab, 'Lists', 'ported list', '14 days left').waitFor();
  await press(tab, 'ported list');
  await sees(tab, 'Upload the ported list');
  assert.equal(await tab.getByLabel('Add to the current list').count(), 0);
});

test(
  'a cut first load gets a warning, and its held repair says that its numbers are not blocked',
  '#/lists',
  async (tab, cluster) => {
    const numbers = Array.from({ length: 600 }, (_, at) => `305${5551000 + at}`);
    await drop(tab, `${day(1)}_305_A.txt`, numbers.slice(0, 200).join('\n'));
    await sees(tab.locator('.note.warn'), 'A file has no final line ending, so the download may have been cut off.');
    await cluster.load('federal', numbers.slice(0, 200), { covers: '305', daysAgo: 1 });

    await drop(tab, `${day()}_305_A.txt`, `${numbers.join('\n')}\n`);
    await sees(tab, '600 numbers read');
    await press(tab, 'Load this list');
    await sees(tab, /on hold and not in use, so its new numbers are not blocked.*grows/);
    await sees(tab.locator('.note.warn'), 'its new numbers are not blocked until you activate it');
    assert.equal(await cluster.verdict(numbers[599]), 'CLEAR');
  },
  { failing: /409/ },
);
