// The page "May I call?", and its promise: nothing reads as CLEAR when in doubt.

import assert from 'node:assert/strict';

import { check, downloaded, press, rowOf, sees, verdictIs } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const BULK = '**/check/bulk';
const [LISTED, EXEMPT, OPTED_OUT, FREE] = ['2015550100', '2015550101', '2015550123', '2015550150'];
const [RULED, UNCOVERED] = ['2025550100', '2125550100'];

const { test } = suite(async (cluster) => {
  await cluster.load('federal', [LISTED, EXEMPT], { daysAgo: 3 });
  await cluster.optOut(OPTED_OUT);
  await cluster.api('POST', '/dnc/suppression/rules', { type: 'prefix', pattern: '202555', description: 'a hospital' });
  await cluster.api('POST', '/dnc/exemptions', {
    phone_number: EXEMPT,
    ground: 'purchase',
    since: day(2),
    granted_by: 'shop',
    proof: 'order 1',
  });
  await cluster.api('POST', '/dnc/tenants', { name: 'acme' });
  return cluster.addRouter();
});

async function assertNothingAllows(tab) {
  assert.doesNotMatch(await tab.innerText('main'), /CLEAR|No list, opt-out or rule blocks/);
  assert.equal(await tab.locator('.good').count(), 0);
}

async function showClear(tab) {
  await check(tab, FREE);
  await verdictIs(tab, 'CLEAR');
}

test('each verdict comes with its evidence', '', async (tab) => {
  for (const [number, verdict, evidence] of [
    [LISTED, 'LISTED', /federal on the list version \d+ dated \d{4}-\d\d-\d\d, from federal.txt/],
    [OPTED_OUT, 'LISTED', 'internal opted out'],
    [RULED, 'LISTED', 'a hospital'],
    [EXEMPT, 'CLEAR', 'EBR (purchase) overrides the listing'],
    [FREE, 'CLEAR', 'federal not on the list'],
    [UNCOVERED, 'UNKNOWN', 'What to do: load a list'],
    ['555-01', 'INVALID', 'not a phone number'],
  ]) {
    await check(tab, number);
    await verdictIs(tab, verdict);
    await sees(tab, evidence);
    if (verdict !== 'CLEAR') await assertNothingAllows(tab);
  }
});

test('a number is checked by keyboard alone, and stays out of the address and the storage', '', async (tab) => {
  await tab.locator('textarea:focus').waitFor();
  await tab.keyboard.type(LISTED);
  await tab.keyboard.press('Enter');
  await verdictIs(tab, 'LISTED');
  // This router has no archive.
  await tab.route('**/audit/records?*', (route) => route.fulfill({ json: { records: [] } }));
  await tab.getByRole('link', { name: 'History of this number' }).press('Enter');
  assert.equal(await tab.getByLabel('Phone number', { exact: true }).inputValue(), `+1${LISTED}`);
  const kept = await tab.evaluate(() =>
    JSON.stringify([location.hash, location.search, document.title, sessionStorage, localStorage]),
  );
  assert.doesNotMatch(kept, /555/);
});

test('pasted numbers give a table, and CSV that no spreadsheet runs', '', async (tab) => {
  await check(tab, `${LISTED}\n\n(201) 555-0150, ${UNCOVERED}\n=1+1\n<b>"x"</b>`);
  await rowOf(tab, 'Results', '(201) 555-0150', 'CLEAR').waitFor();
  await rowOf(tab, 'Results', '<b>"x"</b>', 'INVALID').waitFor();
  await press(tab, `Details ${UNCOVERED}`);
  await sees(tab, 'has no list for this area code');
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

test('more numbers than one check takes are refused, and not cut off', '', async (tab) => {
  await check(tab, `${FREE},`.repeat(1001));
  await sees(tab, 'Enter 1 to 1,000 numbers');
});

test('CLEAR goes when the number, the brand or the tenant changes', '', async (tab) => {
  for (const change of [
    () => tab.getByLabel('Phone numbers').press('Backspace'),
    () => tab.getByLabel('Brand').fill('other'),
    () => tab.getByLabel('Tenant').selectOption('acme'),
  ]) {
    await showClear(tab);
    await change();
    await assertNothingAllows(tab);
  }
});

test('a late answer to an earlier input is never shown', '', async (tab) => {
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
  await check(tab, FREE);
  await until('the answer is held', () => tab.evaluate(() => 'release' in window));
  await check(tab, LISTED);
  await verdictIs(tab, 'LISTED');
  await tab.evaluate(() => window.release());
  await assertNothingAllows(tab);
});

test(
  'an answer that fails, is cut short or contradicts itself is not CLEAR',
  '',
  async (tab) => {
    const clear = {
      phone_number: `+1${FREE}`,
      verdict: 'CLEAR',
      may_call: true,
      on_dnc_list: false,
      reasons: [],
      sources: [],
      evidence: [],
    };
    for (const [answer, word] of [
      [{ status: 502, body: 'Bad Gateway' }, 'NO RESULT'],
      [{ body: '{"results":[{"verdict":"CLEAR"' }, 'NO RESULT'],
      [{ json: {} }, 'NO RESULT'],
      [{ json: { results: [clear, clear] } }, 'NO RESULT'],
      [{ json: { results: [{ ...clear, may_call: false }] } }, 'UNKNOWN'],
      [{ json: { results: [{ ...clear, verdict: 'NEW' }] } }, 'UNKNOWN'],
    ]) {
      await showClear(tab);
      await tab.route(BULK, (route) => route.fulfill(answer), { times: 1 });
      await press(tab, 'Check');
      await verdictIs(tab, word);
      await assertNothingAllows(tab);
    }
  },
  { failing: /502/ },
);

test('a router that hangs gives no answer by the deadline', '', async (tab) => {
  await showClear(tab);
  await tab.route(BULK, () => {});
  await tab.evaluate(() => {
    const timeout = AbortSignal.timeout;
    AbortSignal.timeout = (ms) => timeout.call(AbortSignal, ms / 100);
  });
  await press(tab, 'Check');
  await assertNothingAllows(tab);
  await sees(tab, 'did not respond within 10 s');
});

test('CLEAR expires after a minute, on the screen and in the CSV', '', async (tab) => {
  await showClear(tab);
  await tab.evaluate(() => {
    const { now } = Date;
    Date.now = () => now() + 61_000;
  });
  await verdictIs(tab, 'EXPIRED');
  await assertNothingAllows(tab);
  assert.match(await downloaded(tab, 'Download CSV'), /,EXPIRED,false,/);
});

test(
  'a router that goes away leaves no CLEAR on the screen',
  '',
  async (tab, cluster) => {
    const router = await cluster.addRouter();
    await tab.goto(router.url);
    await showClear(tab);
    await router.kill();
    await sees(tab, 'The server is no longer available');
    await assertNothingAllows(tab);
    await press(tab, 'Check');
    await verdictIs(tab, 'NO RESULT');
    await assertNothingAllows(tab);
  },
  { failing: /net::ERR_/ },
);
