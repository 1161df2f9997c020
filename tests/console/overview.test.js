// The console shows what a tenant needs, in the router's words, and with figures that it can support.

import assert from 'node:assert/strict';

import { answer, go, lookUp, openTab, pagesOf, press, rowOf, sees } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const { test } = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100', '2145550100', '3055550100'], { covers: '201,214,305' });
  await cluster.callAnyTime();
});

test('a finding has the words of dnc doctor', '', async (tab, cluster) => {
  await sees(tab, "Calls to Florida, Texas may break the law, because the state's own DNC list is not loaded.");
  const { findings } = await cluster.api('GET', '/dnc/findings');
  const shown = (await tab.locator('.facts').innerText()).toLowerCase();
  for (const { message } of findings.filter((it) => it.severity !== 'info'))
    assert.ok(shown.includes(message.toLowerCase()), message);
});

test('the chart has a scale, and an undone import is in no count', '#/rules', async (tab, cluster) => {
  await cluster.optOut('2015550110');
  const upload = '/dnc/suppression/upload?file_name=wrong.csv&reason=STOP&added_by=maria';
  await cluster.api('POST', upload, 'Phone\n2015550111\n2015550112\n2015550113\n2015550114\n');
  const chart = tab.locator('.bars', { hasText: 'New opt-outs' });
  await go(tab, 'Overview');
  await sees(chart.locator('b'), /^5$/);
  assert.deepEqual(await chart.locator('.scale span').allInnerTexts(), ['6', '3', '0']);

  const { records } = await cluster.api('GET', '/dnc/history?kind=opt_outs');
  await cluster.api('POST', `/dnc/history/${records[0].import_id}/undo`, { reason: 'wrong file', undone_by: 'maria' });
  await tab.reload();
  await sees(chart.locator('b'), /^1$/);
  const counts = await until('the undo is archived', async () => {
    const { audit } = await cluster.api('GET', `/dnc/reports/compliance?start_date=${day(1)}&end_date=${day()}`);
    return audit?.opt_outs.undone === 4 && audit.opt_outs;
  });
  assert.deepEqual([counts.added, counts.removed], [1, 0]);
});

test('What to buy states only the shares that the last receipt has', '#/lists/buy', async (tab, cluster) => {
  const state = (name, text) => rowOf(tab, 'Missing state lists', name, text).waitFor();
  async function scrub(stateRules) {
    await cluster.api('PATCH', '/dnc/policies', { state_rules: stateRules });
    const leads = 'Phone\n2015550150\n2145550100\n2145550150\n2145550151\n';
    await cluster
      .fetch('/api/v1/dnc/scrub?file_name=leads.csv&checked_by=maria', { method: 'POST', body: leads })
      .then((it) => it.arrayBuffer());
    await tab.reload();
  }
  await sees(tab, 'Scrub a lead file to see');
  await rowOf(tab, 'Other lists to buy', 'Litigator list', 'It unblocks nothing').waitFor();
  await scrub('report');
  await state('Texas', '2 rows (50%) passed without this check');
  await scrub('enforce');
  await state('Texas', 'Would unblock up to 2 rows (50%)');
  await state('Florida', 'No row was blocked for this alone');

  await tab.route('**/dnc/history/*', async (route) => {
    const json = await (await route.fetch()).json();
    const receipt = JSON.stringify({ ...JSON.parse(json.receipt), blocked_rows: undefined });
    await route.fulfill({ json: { ...json, receipt } });
  });
  await tab.reload();
  await state('Texas', 'Not recorded');
});

test("a lookup names another state's list only if the number is on it", '#/lookup', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/registries', { name: 'tx', type: 'state', jurisdiction: 'US-TX' });
  const query = `registry=tx&file_name=tx.txt&list_date=${day()}&everywhere=true&force=true`;
  await cluster.api('POST', `/dnc/import?${query}`, '2145550120\n2015550120\n');
  await lookUp(tab, '214-555-0150');
  await sees(tab, 'Not on the Texas DNC list');
  await lookUp(tab, '201-555-0120');
  await sees(tab, /^On the Texas DNC list/);
  await lookUp(tab, '201-555-0150');
  await sees(tab, '(201) 555-0150 ·');
  assert.doesNotMatch(await tab.innerText('main'), /Texas/);
});

test('brands and Tenants appear once they are used', '#/scrub/paste', async (tab) => {
  await tab.getByLabel('Campaign').waitFor();
  assert.equal(await tab.getByLabel('Brand').count(), 0);
  await go(tab, 'Report');
  await press(tab, 'Company');
  await tab.getByRole('dialog').getByText('More options').click();
  await answer(tab, 'Save', {
    'Company name': 'Acme',
    'Add brands, separated by semicolons': 'Harbor Solar; Acme, Inc.',
  });
  await sees(tab, 'Saved the company');
  await go(tab, 'Scrub leads');
  await openTab(tab, 'Pasted numbers');
  const brands = () => tab.getByLabel('Brand').locator('option').allInnerTexts();
  await tab.getByLabel('Brand').waitFor();
  assert.deepEqual((await brands()).sort(), ['Acme, Inc.', 'Any brand', 'Harbor Solar']);

  await go(tab, 'Report');
  await press(tab, 'Company');
  await tab.getByRole('dialog').getByText('More options').click();
  await tab.getByLabel('Remove a brand').selectOption('Acme, Inc.');
  await answer(tab, 'Save', {});
  await sees(tab, 'Saved the company');
  await go(tab, 'Scrub leads');
  await openTab(tab, 'Pasted numbers');
  await tab.getByLabel('Brand').locator('option', { hasText: 'Acme' }).waitFor({ state: 'detached' });
  assert.deepEqual(await brands(), ['Any brand', 'Harbor Solar']);

  assert.ok(!(await pagesOf(tab)).includes('Tenants'));
  await go(tab, 'System');
  await openTab(tab, 'Tenants');
  await press(tab, 'Create a tenant');
  await answer(tab, 'Create tenant', { 'Tenant name': 'second' });
  await sees(tab.getByRole('navigation', { name: 'Pages' }), 'Tenants');
});
