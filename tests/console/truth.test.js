// What the console says must agree with what checks do.

import assert from 'node:assert/strict';

import { answer, drop, fill, go, lookUp, press, rowOf, sees } from './support/browser.js';
import { day } from './support/cluster.js';
import { suite } from './support/suite.js';

const { test } = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100', '2015550101']);
  await cluster.callAnyTime(['US', 'US-NJ', 'US-TX']);
});

test('an expired litigator list means that no number can be called', '#/rules', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/registries', { name: 'suits', type: 'litigation', max_age_days: 31 });
  await go(tab, 'Overview');
  await sees(tab, 'Known litigators are not blocked, because the suits list was never loaded.');
  await go(tab, 'Rules');
  await cluster.api(
    'POST',
    `/dnc/import?registry=suits&file_name=a.txt&force=true&list_date=${day(40)}`,
    '3125550100\n',
  );
  assert.equal(await cluster.verdict('2015550150'), 'UNKNOWN');
  await go(tab, 'Overview');
  await sees(tab, "You can't call right now");
  await sees(tab, 'All numbers are blocked, because the suits list is not current.');
  await cluster.api('DELETE', '/dnc/registries/suits');
});

test('the overview says when consent blocks nearly every call', '#/rules', async (tab, cluster) => {
  const defaults = (technology) => [{ technology, purpose: 'marketing', channel: 'voice' }];
  await cluster.api('PATCH', '/dnc/policies', { consent: 'enforce', defaults: defaults('prerecorded') });
  assert.equal(await cluster.verdict('2015550150'), 'UNKNOWN');
  await go(tab, 'Overview');
  await sees(tab, 'Nearly every call needs consent');
  await sees(tab, 'Calls without it are blocked.');
  await cluster.api('PATCH', '/dnc/policies', { consent: 'report', defaults: defaults('manual') });
});

test(
  'a missing state list is a step of Get started, and its area codes come from its file',
  '#/rules',
  async (tab, cluster) => {
    await cluster.load('federal', ['2145550100', '5125550100', '7135550100'], { covers: '214,512,713' });
    await go(tab, 'Get started');
    await rowOf(tab, 'Missing state lists', 'Texas No Call').waitFor();
    await press(tab, 'Add the list for Texas');
    await answer(tab, 'Add list');
    await tab.getByRole('link', { name: 'Upload its file' }).click();
    await sees(tab, 'Upload the Texas DNC list');
    await fill(tab, { 'List date': day() });
    await drop(tab, 'texas.txt', '2145550110\n2015550110\n');
    await sees(tab, 'numbers from other states (201)');
    await drop(tab, 'texas.txt', '2145550110\n2145550111\n5125550110\n');
    await rowOf(tab, 'Area codes in the file', '214', '2 numbers').waitFor();
    await press(tab, 'Confirm these area codes');
    await press(tab, 'Load this list');
    await sees(tab, 'The Texas DNC list is active: 3 added');
    const verdicts = await Promise.all(['2145550110', '5125550150', '7135550150'].map((it) => cluster.verdict(it)));
    assert.deepEqual(verdicts, ['LISTED', 'CLEAR', 'UNKNOWN']);

    // Only a change of the area codes is a risk.
    await drop(tab, `texas-${day()}.txt`, '2145550110\n2145550111\n5125550110\n5125550111\n');
    await sees(tab.locator('.plain'), 'complete list for 2 area codes');
    await drop(tab, `texas-${day()}.txt`, '2145550110\n5125550110\n7135550110\n');
    await sees(tab.locator('.note.warn'), 'complete list for 3 area codes');
  },
  { failing: /400/ },
);

test(
  'a held upload is discarded, and the active list stays',
  '#/lists',
  async (tab, cluster) => {
    await drop(tab, `${day(3)}_201_A.txt`, '201,5550119\n');
    await press(tab, 'Load this list');
    await press(tab, /^Discard version/);
    await answer(tab, 'Discard');
    await rowOf(tab, 'Versions', 'On hold').waitFor({ state: 'detached' });
    const { findings } = await cluster.api('GET', '/dnc/findings');
    assert.ok(findings.every((it) => it.code !== 'list_held'));
    assert.equal(await cluster.verdict('2015550100'), 'LISTED');
  },
  { failing: /409/ },
);

test('opt-outs are listed newest first, with names, notes and their own date', '#/rules', async (tab, cluster) => {
  await cluster.optOut('2015550160');
  await cluster.api('POST', '/dnc/suppression', {
    phone_number: '2015550161',
    reason: 'letter',
    added_by: 'mail room',
    requested_at: '2026-03-02',
    consumer_name: 'Al Example',
    notes: 'Second letter',
  });
  await go(tab, 'Internal DNC list');
  assert.match(
    await tab.locator('[aria-label=Opt-outs] tbody tr').first().innerText(),
    /0161.*Al Example.*Second letter/s,
  );
  await go(tab, 'Look up a number');
  await lookUp(tab, '201-555-0161');
  await sees(tab, 'Asked not to be called on Mar 2, 2026');
});

test('a lookup shows the exemption that no longer applies', '#/lookup', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/exemptions', {
    phone_number: '2015550101',
    ground: 'inquiry',
    since: day(120),
    granted_by: 'crm',
  });
  await lookUp(tab, '201-555-0101');
  await sees(tab, 'Its exemption does not apply');
  await sees(tab, 'Expired. Last day');
});

test('replicas on one machine are not called fault tolerant', '#/operations', async (tab) => {
  await sees(tab, 'The service depends on one machine');
  assert.doesNotMatch(await tab.innerText('main'), /Can survive|Zones that must/);
});

test('the sidebar fits a browser on a 1366 by 768 screen', '#/rules', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/tenants', { name: 'second' });
  await tab.setViewportSize({ width: 1366, height: 650 });
  await tab.reload();
  await tab.locator('.tenant').waitFor();
  assert.equal(await tab.locator('header nav').evaluate((nav) => nav.scrollHeight - nav.clientHeight), 0);
});

test("every link within the sidebar's manual leads to a page and heading", '#/rules', async (tab, cluster) => {
  const links = new Set([await tab.getByRole('link', { name: 'Manual' }).getAttribute('href')]);
  for (const link of links) {
    const [path, anchor] = link.split('#');
    const response = await cluster.fetch(path);
    const page = await response.text();
    assert.equal(response.status, 200, link);
    if (!path.endsWith('.html')) continue;
    assert.ok(page.includes(anchor ? ` id="${anchor}"` : '<h1'), link);
    for (const [, url] of page.matchAll(/<(?:a href|img src)="(?!http)([^"]+)"/g)) {
      const { pathname, hash } = new URL(url, `http://localhost${path}`);
      links.add(pathname + hash);
    }
  }
  assert.ok(links.has('/console/manual/glossary.html'));
});
