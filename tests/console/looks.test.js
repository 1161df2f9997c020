// Each page with something on it: accessible in light and dark, and no wider than a phone.
// With SCREENSHOTS set to a folder, this makes the pictures of docs/console.md.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import axe from 'axe-core';

import { check, drop, fill, press, rowOf, sees, verdictIs } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const { SCREENSHOTS } = process.env;
const AREAS = '201 202 203 212 213 214 305 312 404 415 512 551 609 617 646 702 718 732 908 973'.split(' ');
const numbers = (each, areas = AREAS) =>
  areas.flatMap((area) => Array.from({ length: each }, (_, at) => `${area}555${String(100 + at).padStart(4, '0')}`));

const shared = suite(async (cluster) => {
  await cluster.load('federal', numbers(18), { covers: AREAS, daysAgo: 26, name: 'national-a.txt' });
  await cluster.load('federal', numbers(20), { covers: AREAS, daysAgo: 9, name: 'national-b.txt' });
  await cluster.api('POST', '/dnc/registries', { name: 'litigators', type: 'litigation' });
  await cluster.load('litigators', numbers(2), { covers: AREAS, daysAgo: 26 });
  await cluster.api('POST', '/dnc/tenants', { name: 'acme', holds: { federal: ['201', '202'] } });
  await cluster.api('POST', '/dnc/keys', { name: 'dialer', role: 'telephony', numbers_per_s: 500 });
  await cluster.api('POST', '/dnc/keys', { name: 'prometheus', role: 'reader', whole_cluster: true });
  await cluster.verdict('2015550105');
  await cluster.optOut('2015550105');
  await cluster.optOut('2125550142', 'web form');
  await cluster.optOut('4155550177', 'STOP by text message');
  await cluster.verdict('2015550105');
});

async function assertLooksRight(tab, picture) {
  if (picture && SCREENSHOTS) {
    await tab.evaluate(() => document.activeElement.blur());
    await tab.screenshot({ path: join(SCREENSHOTS, `${picture}.png`), fullPage: true });
  }
  await tab.evaluate(axe.source);
  for (const [colorScheme, width] of [
    ['light', 1200],
    ['dark', 320],
  ]) {
    await tab.emulateMedia({ colorScheme });
    await tab.setViewportSize({ width, height: 760 });
    const { violations } = await tab.evaluate(() =>
      window.axe.run({ preload: false, resultTypes: ['violations'], rules: { 'target-size': { enabled: true } } }),
    );
    assert.deepEqual(
      violations.flatMap(({ id, nodes }) => nodes.map((it) => `${colorScheme} ${id}: ${it.html} ${it.failureSummary}`)),
      [],
    );
    assert.equal(await tab.evaluate(() => document.documentElement.scrollWidth), width);
  }
  if (picture === 'check' && SCREENSHOTS)
    await tab.screenshot({ path: join(SCREENSHOTS, 'phone.png'), fullPage: true });
}

const looks = (name, hash, picture, prepare, options) =>
  shared.test(
    `${name} is accessible, and fits a phone`,
    hash,
    (tab, cluster) => prepare(tab, cluster).then(() => assertLooksRight(tab, picture)),
    options,
  );

/** The router of dnc dev says UNKNOWN after a second, which a busy machine can take. */
const checkInTime = (tab, text) =>
  until('the check is answered in time', async () => {
    await check(tab, text);
    await sees(tab, /hecked \d/);
    return !(await tab.innerText('main')).includes('unavailable');
  });

looks('a verdict', '', 'check', async (tab) => {
  await checkInTime(tab, '201-555-0105');
  await verdictIs(tab, 'LISTED');
});

looks('a table of verdicts', '', 'check-many', (tab) =>
  checkInTime(tab, '201-555-0150, 201-555-0100, 206-555-0100, 555-0100'),
);

looks('the scrub page', '#/scrub', 'scrub', async (tab) => {
  const leads = [
    'Name,Phone,Mobile,ZIP',
    'Ada Example,201-555-0150,201-555-0151,07030',
    'Bo Example,201-555-0152,202-555-0110,07302',
    'Cy Example,212-555-0142,,10001',
    'Di Example,206-555-0100,,98101',
  ];
  await drop(tab, 'leads.csv', leads.join('\n'));
  await rowOf(tab, 'First rows of leads.csv', 'Ada').waitFor();
  await press(tab, 'Scrub');
  await sees(tab, 'Download clean.csv');
});

looks('a scrub in progress', '#/scrub', '', async (tab) => {
  await drop(tab, 'leads.csv', 'Name,Phone\nAda Example,201-555-0150\n');
  await rowOf(tab, 'First rows of leads.csv', 'Ada').waitFor();
  await tab.route('**/dnc/scrub?*', () => {});
  await press(tab, 'Scrub');
  await tab.getByRole('progressbar').waitFor();
});

looks('the page of lists', '#/lists', 'lists', async (tab) => {
  await fill(tab, { 'List date': day(), 'Area codes covered': '201' });
  await drop(tab, 'area-201.txt', [...numbers(22, ['201']), '201555O199'].join('\n'));
  await sees(tab, 'Dry run: nothing was changed');
  await rowOf(tab, 'Versions', 'active').waitFor();
});

looks('the page of opt-outs', '#/opt-outs', 'opt-outs', (tab) => rowOf(tab, 'Opt-outs', 'web form').waitFor());

looks('a question', '#/opt-outs', '', (tab) => press(tab, 'Remove +12125550142'));

looks('the page of the cluster', '#/cluster', 'cluster', (tab) => rowOf(tab, 'Shards', 'leader').waitFor());

looks('the live page', '#/live', 'live', async (tab, cluster) => {
  await sees(tab, 'Streaming');
  await cluster.optOut('3125550188');
  await cluster.api('DELETE', '/dnc/suppression/4155550177?reason=asked&removed_by=ada');
  const samples = tab.locator('[aria-label=Samples] tbody tr');
  await until('the charts have lines', async () => {
    const phone_numbers = [...numbers(80, ['202', '305']), ...numbers(6, ['206'])];
    await cluster.api('POST', '/dnc/check/bulk', { phone_numbers });
    return (await samples.count()) >= (SCREENSHOTS ? 15 : 1);
  });
  await rowOf(tab, 'Events', 'number.released').waitFor();
});

looks('the page of proofs', '#/proof', 'proof', async (tab, cluster) => {
  await until(
    'records are in the archive',
    async () => (await cluster.api('GET', '/dnc/audit/records?phone_number=2015550105')).records.length,
  );
  await fill(tab, { 'Phone number': '201-555-0105' });
  await press(tab, 'Search');
  await press(tab, 'Show the report');
  await rowOf(tab, 'Records', 'UTC').waitFor();
  await rowOf(tab, 'Safe harbor', '31 days').waitFor();
});

looks('the page of keys and tenants', '#/keys', 'keys', async (tab) => {
  await rowOf(tab, 'Keys', 'dialer').waitFor();
  await rowOf(tab, 'Tenants', 'acme').waitFor();
});

looks(
  'signing in',
  '',
  '',
  async (tab, cluster) => {
    await tab.goto((await cluster.addRouter({ keys: true })).url);
    await sees(tab, 'An API key is required');
  },
  { failing: /401/ },
);
