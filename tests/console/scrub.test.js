// The Scrub page: downloads are offered only for a complete scrub of the file and options on the screen.

import assert from 'node:assert/strict';

import { answer, downloaded, drop, fill, press, rowOf, sees } from './support/browser.js';
import { suite } from './support/suite.js';

const HEADER = 'name,phone,mobile\n';
const [CLEAR, MIXED, OPTED_OUT] = ['Al,2015550150,2015550151\n', 'Bo,2015550152,2015550100\n', 'Cy,2015550123,\n'];
const LEADS = HEADER + CLEAR + MIXED + OPTED_OUT;
const MODE = 'If a row has a blocked number';

const shared = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100'], { daysAgo: 3 });
  await cluster.optOut('2015550123');
  await cluster.callAnyTime();
  return cluster.addRouter();
});
const test = (name, work, options) => shared.test(name, '#/scrub', work, options);

const isScrub = (url) => url.pathname.endsWith('/dnc/scrub') && !url.searchParams.has('dry_run');
const isScrubRequest = (request) => isScrub(new URL(request.url()));
const column = (tab, name) => tab.getByRole('combobox', { name: `Column “${name}”` });
const headline = (tab) => tab.locator('.headline p').innerText();
const unfold = (tab, summary) => tab.locator('details', { hasText: summary }).evaluate((it) => (it.open = true));

async function choose(tab, text = LEADS, name = 'leads.csv') {
  await drop(tab, name, text);
  await tab.getByRole('button', { name: 'Scrub', exact: true }).waitFor();
  await unfold(tab, 'Campaign and output options');
}

/** Scrubs, and returns the query that was sent. */
async function scrub(tab) {
  const [request] = await Promise.all([tab.waitForRequest(isScrubRequest), press(tab, 'Scrub')]);
  await sees(tab, 'Results of');
  await unfold(tab, 'Details and other files');
  return new URL(request.url()).searchParams;
}

async function discard(tab, action = 'Change the options') {
  await press(tab, action);
  await answer(tab, 'Discard');
}

async function assertNoResults(tab) {
  assert.equal(await tab.getByRole('button', { name: /^Download/ }).count(), 0);
  assert.doesNotMatch(await tab.innerText('main'), /clean rows? of|Saved as/);
}

test('a lead file is previewed, split into clean and blocked rows, and downloaded', async (tab) => {
  await choose(tab);
  await sees(tab, 'The scrub checks phone and mobile.');
  await fill(tab, { Campaign: 'spring' });
  assert.equal((await scrub(tab)).has('column'), false);

  assert.equal(await headline(tab), '1 clean row of 3');
  for (const result of ['Clean', 'On the National DNC list', 'Asked not to be called'])
    await rowOf(tab, 'Rows by result', result, '33.3%').waitFor();
  await sees(tab, /the National DNC list of \w+ \d+, \d+ becomes too old, which affects 1 of the clean rows/);
  await sees(tab, /Valid until \w+ \d+, \d{4}/);
  await sees(tab, 'Later opt-outs');
  assert.equal(await downloaded(tab, 'Download clean.csv'), HEADER + CLEAR);
  assert.match(await downloaded(tab, 'Download blocked.csv'), /^Bo,.*\nCy,/m);
  const { campaign, input } = JSON.parse(await downloaded(tab, 'Download receipt.json'));
  assert.deepEqual([campaign, input.name], ['spring', 'leads.csv']);
  assert.match(await downloaded(tab, 'Download receipt.html'), /^<!doctype html>/i);
  assert.match(await downloaded(tab, 'Download all as zip'), /^PK.*receipt\.json/s);
});

test('blocked numbers can be blanked, or marked in verdict columns', async (tab) => {
  await choose(tab);
  await tab.getByLabel(MODE).selectOption('blank_blocked');
  await scrub(tab);
  assert.equal(await downloaded(tab, 'Download clean.csv'), `${HEADER}${CLEAR}Bo,2015550152,\n`);

  await press(tab, 'Change the options');
  await tab.getByLabel(MODE).selectOption('annotate');
  await scrub(tab);
  await sees(tab, 'includes the blocked rows');
  assert.match(await downloaded(tab, 'Download annotated.csv'), /^Bo,.*LISTED/m);
  assert.equal(await tab.getByRole('button', { name: 'Download clean.csv' }).count(), 0);
});

test('selected columns are sent as 1-based positions, and do not carry over to the next file', async (tab) => {
  await choose(tab);
  await column(tab, 'phone').selectOption('ignore');
  await sees(tab, 'The numbers in phone will not be checked');
  assert.equal((await scrub(tab)).get('column'), 'ignore=#2');

  await discard(tab);
  await column(tab, 'mobile').selectOption('ignore');
  await sees(tab, 'Use the menu above the column');
  assert.equal(await tab.getByRole('button', { name: 'Scrub', exact: true }).count(), 0);
  await choose(tab, LEADS, 'next.csv');
  assert.equal((await scrub(tab)).has('column'), false);
});

test("the file's own do-not-call column is applied", async (tab) => {
  await choose(tab, 'phone,DNC\n2015550150,no\n2015550151,yes\n');
  await scrub(tab);
  await rowOf(tab, 'Rows by result', 'Marked do-not-call in the file', '1').waitFor();
  assert.equal(await downloaded(tab, 'Download clean.csv'), 'phone,DNC\n2015550150,no\n');
});

test('an opt-in column is applied when asked', async (tab) => {
  await choose(tab, 'phone,Opt In\n2015550150,yes\n2015550151,no\n');
  await sees(tab, 'To block those rows, select');
  await tab.getByLabel('Also apply opt-in, consent and status columns').check();
  await scrub(tab);
  assert.equal(await downloaded(tab, 'Download clean.csv'), 'phone,Opt In\n2015550150,yes\n');
});

test('a default country needs a new preview, and applies to the scrub', async (tab) => {
  await choose(tab, 'name,phone\nAl,2015550150\n');
  await unfold(tab, 'Reading options');
  await fill(tab, { 'Default country code': '+44' });
  await tab.keyboard.press('Enter');
  assert.equal((await scrub(tab)).get('default_country'), '44');
  assert.equal(await headline(tab), '0 clean rows of 1');
});

test('numbers outside of the loaded area codes are blocked, with their fix', async (tab) => {
  await choose(tab, `${HEADER}Di,2125550100,2125550101\n`);
  await scrub(tab);
  await rowOf(tab, 'Rows by result', 'the National DNC list does not cover the area code', 'Go to DNC lists').waitFor();
  await sees(tab, 'Area codes that had no list: 212 (2 numbers).');
});

test('the progress bar follows the upload, then is indeterminate', async (tab) => {
  await choose(tab);
  await tab.evaluate(() => {
    window.bars = new Set();
    const record = () => {
      const bar = document.querySelector('progress');
      if (bar) window.bars.add(`${bar.ariaLabel}: ${bar.position < 0 ? 'indeterminate' : 'determinate'}`);
    };
    new MutationObserver(record).observe(document.body, { childList: true, subtree: true });
  });
  await scrub(tab);
  const bars = await tab.evaluate(() => [...window.bars]);
  assert.deepEqual(bars, ['Uploading: determinate', 'Checking the numbers: indeterminate']);
});

test('the results fit the first screen, and are discarded only after a question', async (tab) => {
  await tab.setViewportSize({ width: 1366, height: 768 });
  await choose(tab);
  await scrub(tab);
  for (const part of [tab.getByRole('button', { name: 'Download clean.csv' }), rowOf(tab, 'Rows by result', 'Clean')]) {
    const { y, height } = await part.boundingBox();
    assert.ok(y > 0 && y + height < 768, `at ${y}`);
  }
  assert.equal(await tab.getByLabel(MODE).isVisible(), false);
  await press(tab, 'Change the options');
  await answer(tab, 'Cancel');
  await sees(tab, 'Results of leads.csv');
  await discard(tab, 'Scrub another file');
  await sees(tab, 'Drop a file here');
  await assertNoResults(tab);
});

test('a scrub that is canceled, or whose options change, is aborted and offers no downloads', async (tab) => {
  await choose(tab);
  await tab.route(isScrub, () => {});
  for (const cancel of [() => press(tab, 'Cancel'), () => fill(tab, { Campaign: 'spring' })]) {
    await Promise.all([tab.waitForRequest(isScrubRequest), press(tab, 'Scrub')]);
    await Promise.all([tab.waitForEvent('requestfailed'), cancel()]);
    await sees(tab, 'The scrub was canceled');
    await assertNoResults(tab);
  }
});

test(
  'a scrub that fails or is cut off offers no downloads, not even earlier ones',
  async (tab) => {
    await choose(tab);
    for (const [respond, message] of [
      [(route) => route.fulfill({ status: 503, json: { detail: 'cannot check the numbers' } }), 'cannot check'],
      [(route) => route.abort(), 'The server did not respond'],
      [(route) => route.fulfill({ body: 'PK\x03\x04'.padEnd(100) }), 'The results are incomplete'],
    ]) {
      await scrub(tab);
      await discard(tab);
      await tab.route(isScrub, respond, { times: 1 });
      await press(tab, 'Scrub');
      await sees(tab, message);
      await assertNoResults(tab);
    }
  },
  { failing: /ERR_FAILED/ },
);

test('a long scrub shows how much of the file is checked', async (tab) => {
  await choose(tab, HEADER + CLEAR.repeat(1_500_000));
  await press(tab, 'Scrub');
  await tab.locator('progress[aria-label="Checking the numbers"][value]').waitFor();
  await sees(tab, /Checking the numbers… \d+%/);
  await press(tab, 'Cancel');
  await sees(tab, 'The scrub was canceled.');
});
