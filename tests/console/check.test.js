// The agent's screen and pasted numbers, and their promise: nothing reads as CLEAR when in doubt.

import assert from 'node:assert/strict';

import { choose, downloaded, fill, lookUp, press, rowOf, sees, verdictIs } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const BULK = '**/check/bulk';
const [LISTED, EXEMPT, OPTED_OUT, FREE] = ['2015550100', '2015550101', '2015550123', '2015550150'];
const [RULED, UNCOVERED, CLOSED] = ['2025550100', '2125550100', '5045550150'];

const { test } = suite(async (cluster) => {
  await cluster.load('federal', [LISTED, EXEMPT], { daysAgo: 3 });
  await cluster.optOut(OPTED_OUT);
  await cluster.api('PATCH', '/dnc/settings', { add_brands: ['other'] });
  await cluster.api('POST', '/dnc/suppression/rules', { type: 'prefix', pattern: '202555', description: 'a hospital' });
  await cluster.api('POST', '/dnc/exemptions', {
    phone_number: EXEMPT,
    ground: 'purchase',
    since: day(2),
    granted_by: 'shop',
    proof: 'order 1',
  });
  await cluster.load('federal', ['5045550100'], { covers: '504' });
  await cluster.callAnyTime();
  await cluster.api('PATCH', '/dnc/policies', { add_closures: [{ place: 'US-LA', reason: 'Hurricane emergency' }] });
  await cluster.api('POST', '/dnc/tenants', { name: 'acme' });
  return cluster.addRouter();
});

async function assertNothingAllows(tab) {
  assert.doesNotMatch(await tab.innerText('main'), /CLEAR|You may call/);
  assert.equal(await tab.locator('.good').count(), 0);
}

async function paste(tab, numbers) {
  await fill(tab, { 'Phone numbers': numbers });
  await press(tab, 'Check');
}

async function showClear(tab) {
  await lookUp(tab, FREE);
  await verdictIs(tab, 'CLEAR');
}

test('each verdict comes with its reasons', '#/lookup', async (tab) => {
  for (const [number, verdict, evidence] of [
    [LISTED, 'LISTED', 'On the National DNC list'],
    [OPTED_OUT, 'LISTED', 'Taken by agent-7'],
    [RULED, 'LISTED', 'a hospital'],
    [EXEMPT, 'STATE RULE', 'but exempt: Customer (EBR, purchase)'],
    [EXEMPT, 'STATE RULE', 'New Jersey does not accept this business relationship'],
    [FREE, 'CLEAR', 'their time, in New Jersey'],
    [UNCOVERED, 'UNKNOWN', 'has not been loaded for this area code'],
    [CLOSED, 'NOT NOW', 'Hurricane emergency'],
    ['555-01', 'INVALID', 'Enter 10 digits'],
  ]) {
    await lookUp(tab, number);
    await verdictIs(tab, verdict);
    await sees(tab, evidence);
    if (verdict !== 'CLEAR') await assertNothingAllows(tab);
    assert.doesNotMatch(await tab.innerText('main'), /[0-9a-f]{8}|\bdnc \w+ --/, 'no hash, ID or command');
  }
});

test("a lookup says if the number's state has its own list that is not loaded", '#/lookup', async (tab) => {
  await lookUp(tab, CLOSED);
  await sees(tab, 'Louisiana has its own DNC list, which is not loaded');
  await tab.getByRole('link', { name: 'Add the state list' }).waitFor();
  await showClear(tab);
  assert.doesNotMatch(await tab.innerText('main'), /its own DNC list/);
});

test('a lookup shows the reason for a waived state list', '#/hours', async (tab, cluster) => {
  await press(tab, 'Waive a state list');
  await tab.getByRole('dialog').locator('select').selectOption('US-LA');
  await tab.getByRole('dialog').getByLabel('Reason').fill('Businesses only');
  await press(tab, 'Waive list');
  await sees(tab, 'Waived the list of Louisiana');
  await tab.goto(`${cluster.url}/#/lookup`);
  await lookUp(tab, CLOSED);
  await sees(tab, 'Businesses only');
  await tab.goto(`${cluster.url}/#/hours`);
  await press(tab, 'End waiver for Louisiana');
  await sees(tab, 'No waivers');
});

test('a number is checked by keyboard alone, and stays out of the address and the storage', '#/lookup', async (tab) => {
  await tab.locator('input:focus').waitFor();
  await tab.keyboard.type(LISTED);
  await tab.keyboard.press('Enter');
  await verdictIs(tab, 'LISTED');
  // This router has no archive.
  await tab.route('**/audit/records?*', (route) => route.fulfill({ json: { records: [] } }));
  await tab.getByRole('link', { name: 'Evidence for this number' }).press('Enter');
  await tab.getByRole('heading', { name: 'Evidence', level: 1 }).waitFor();
  assert.equal(await tab.getByLabel('Phone number', { exact: true }).inputValue(), '(201) 555-0100');
  const kept = await tab.evaluate(() =>
    JSON.stringify([location.hash, location.search, document.title, sessionStorage, localStorage]),
  );
  assert.doesNotMatch(kept, /555/);
});

test('pasted numbers give a table, and CSV that no spreadsheet runs', '#/scrub/paste', async (tab) => {
  await paste(tab, `${LISTED}\n\n(201) 555-0150, ${UNCOVERED}\n=1+1\n<b>"x"</b>`);
  await rowOf(tab, 'Results', '(201) 555-0150', 'CLEAR').waitFor();
  await rowOf(tab, 'Results', '<b>"x"</b>', 'INVALID').waitFor();
  await rowOf(tab, 'Results', '(212) 555-0100', 'a required DNC list is missing').waitFor();
  const lines = (await downloaded(tab, 'Download CSV')).trim().split('\n');
  assert.deepEqual(
    lines.map((line) => line.split(',').slice(0, 4).join()),
    [
      'input,phone_number,verdict,may_call',
      `${LISTED},+1${LISTED},LISTED,false`,
      `(201) 555-0150,+1${FREE},CLEAR,true`,
      `${UNCOVERED},+1${UNCOVERED},UNKNOWN,false`,
      "'=1+1,,INVALID,false",
      '"<b>""x""</b>",,INVALID,false',
    ],
  );
});

test('more numbers than one check takes are refused, and not cut off', '#/scrub/paste', async (tab) => {
  await paste(tab, `${FREE},`.repeat(1001));
  await sees(tab, 'Enter 1 to 1,000 numbers');
});

test('CLEAR goes when the number, the brand or the tenant changes', '#/lookup', async (tab) => {
  await tab.getByText('More options').click();
  for (const change of [
    () => tab.getByLabel('Phone number').press('Backspace'),
    () => tab.getByLabel('Brand').selectOption('other'),
    () => tab.getByLabel('Tenant').selectOption('acme'),
  ]) {
    await showClear(tab);
    await change();
    await assertNothingAllows(tab);
  }
});

test('a late answer to an earlier input is never shown', '#/lookup', async (tab) => {
  // An answer that is on its way cannot be called back, so this one is held where no abort reaches it.
  await tab.evaluate(() => {
    const { json } = Response.prototype;
    Response.prototype.json = async function () {
      if (!this.url.endsWith('/bulk')) return json.call(this);
      Response.prototype.json = json;
      const value = await json.call(this);
      await new Promise((release) => (window.release = release));
      return value;
    };
  });
  await lookUp(tab, FREE);
  await until('the answer is held', () => tab.evaluate(() => 'release' in window));
  await lookUp(tab, LISTED);
  await verdictIs(tab, 'LISTED');
  await tab.evaluate(() => window.release());
  await assertNothingAllows(tab);
});

test(
  'an answer that fails, is cut short or contradicts itself is not CLEAR',
  '#/lookup',
  async (tab) => {
    const clear = {
      phone_number: `+1${FREE}`,
      verdict: 'CLEAR',
      may_call: true,
      on_dnc_list: false,
      reasons: [],
      sources: [],
      evidence: [],
      hours: { allowed: true, time_zones: [], places: [] },
    };
    const checked_at = new Date().toISOString();
    for (const [answer, word] of [
      [{ status: 502, body: 'Bad Gateway' }, 'NO RESULT'],
      [{ body: '{"results":[{"verdict":"CLEAR"' }, 'NO RESULT'],
      [{ json: {} }, 'NO RESULT'],
      [{ json: { results: [clear, clear] } }, 'NO RESULT'],
      [{ json: { checked_at, results: [{ ...clear, may_call: false }] } }, 'UNKNOWN'],
      [{ json: { checked_at, results: [{ ...clear, verdict: 'NEW' }] } }, 'UNKNOWN'],
      [{ json: { checked_at, results: [{ ...clear, hours: { time_zones: [], places: [] } }] } }, 'NOT NOW'],
    ]) {
      await showClear(tab);
      await tab.route(BULK, (route) => route.fulfill(answer), { times: 1 });
      await press(tab, 'Look up');
      await verdictIs(tab, word);
      await assertNothingAllows(tab);
    }
  },
  { failing: /502/ },
);

test('a router that hangs gives no answer by the deadline', '#/lookup', async (tab) => {
  await showClear(tab);
  await tab.route(BULK, () => {});
  await tab.evaluate(() => {
    const timeout = AbortSignal.timeout;
    AbortSignal.timeout = (ms) => timeout.call(AbortSignal, ms / 100);
  });
  await press(tab, 'Look up');
  await assertNothingAllows(tab);
  await sees(tab, 'did not respond within 10 s');
});

test('CLEAR expires after a minute, on the screen and in the CSV', '#/lookup', async (tab) => {
  const skipMinute = () =>
    tab.evaluate(() => {
      const { now } = Date;
      Date.now = () => now() + 61_000;
    });
  await showClear(tab);
  await skipMinute();
  await verdictIs(tab, 'EXPIRED');
  await assertNothingAllows(tab);

  await tab.evaluate(() => (location.hash = '#/scrub/paste'));
  await paste(tab, FREE);
  await rowOf(tab, 'Results', 'CLEAR').waitFor();
  await skipMinute();
  await rowOf(tab, 'Results', 'EXPIRED').waitFor();
  assert.match(await downloaded(tab, 'Download CSV'), /,EXPIRED,false,/);
});

test('CLEAR ends with the calling hours', '#/lookup', async (tab) => {
  await tab.route(BULK, async (route) => {
    const json = await (await route.fetch()).json();
    json.results[0].hours.until = new Date(Date.parse(json.checked_at) + 1000).toISOString();
    await route.fulfill({ json });
  });
  await lookUp(tab, FREE);
  await sees(tab, 'The calling hours have ended');
  await assertNothingAllows(tab);
});

test(
  'closed hours and missing consent never read as CLEAR, in any mode of their policies',
  '#/lookup',
  async (tab, cluster) => {
    await tab.getByText('More options').click();
    for (const mode of ['off', 'enforce', 'report']) {
      await cluster.api('PATCH', '/dnc/policies', { hours: mode, consent: mode === 'off' ? 'report' : mode });
      for (const [number, technology, verdict, reason] of [
        [CLOSED, '', 'NOT NOW', 'Hurricane emergency'],
        [FREE, 'prerecorded', 'NO CONSENT', 'needs written consent'],
      ]) {
        await choose(tab, 'How you call', technology);
        await lookUp(tab, number);
        await verdictIs(tab, verdict);
        await sees(tab, reason);
        await assertNothingAllows(tab);
      }
    }
  },
);

test(
  'an opt-out can be added although the check fails, and its failure leaves no CLEAR',
  '#/lookup',
  async (tab, cluster) => {
    const add = async () => {
      await fill(tab, { 'Your name': 'ada' });
      await press(tab, 'Add to internal DNC list');
    };
    await showClear(tab);
    await tab.route('**/dnc/suppression', (route) => route.abort(), { times: 1 });
    await add();
    await sees(tab, 'may or may not have been saved');
    await assertNothingAllows(tab);

    await tab.route(BULK, (route) => route.abort(), { times: 1 });
    await lookUp(tab, '2015550160');
    await verdictIs(tab, 'NO RESULT');
    await add();
    await sees(tab, '(201) 555-0160 is now on your internal DNC list');
    assert.equal(await cluster.verdict('2015550160'), 'LISTED');
  },
  { failing: /ERR_FAILED/ },
);

test(
  'a router that goes away leaves no CLEAR on the screen',
  '#/lookup',
  async (tab, cluster) => {
    const router = await cluster.addRouter();
    await tab.goto(`${router.url}/#/lookup`);
    await showClear(tab);
    await router.kill();
    await sees(tab, 'The server is no longer available');
    await assertNothingAllows(tab);
    await press(tab, 'Look up');
    await verdictIs(tab, 'NO RESULT');
    await assertNothingAllows(tab);
  },
  { failing: /net::ERR_/ },
);
