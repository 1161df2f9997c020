// The preview grid, saved layouts, the effect of an import, and its history and undo.

import assert from 'node:assert/strict';

import { answer, choose, downloaded, drop, fill, go, press, rowOf, sees } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const CUSTOMERS = Array.from({ length: 10 }, (_, at) => `201555011${at}`);
const ADA = { 'Your name': 'ada' };
const WHY = { 'Reason for the undo': 'a mistake', ...ADA };

const { test } = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100', '2015550101', '2015550102', ...CUSTOMERS]);
  await cluster.callAnyTime();
});

const canImport = (tab) => tab.getByRole('button', { name: 'Import', exact: true }).isVisible();

async function openImport(tab, page) {
  await go(tab, page);
  await tab.getByRole('link', { name: 'Import a file' }).click();
}

test(
  'a layout is built from menus, saved, confirmed for the next file, changed and deleted',
  '#/exemptions/import',
  async (tab, cluster) => {
    const file = `Phone,Closed,Stage,Team\n2015550100,${day(9)},"Won, paid",West\n2015550101,${day(9)},Lost,East\n`;
    await fill(tab, ADA);
    await drop(tab, 'deals.csv', file);
    await choose(tab, 'Column “Closed”', 'purchase_date');
    await sees(tab, '"Stage" (Won, paid: 1, Lost: 1)');
    assert.equal(await canImport(tab), false);
    await choose(tab, 'Column “Stage”', '=');
    await sees(tab, 'Select at least one value');
    assert.equal(await canImport(tab), false);
    await tab.getByLabel('Won, paid', { exact: true }).check();
    await press(tab, 'Save this layout');
    await answer(tab, 'Save', { 'Layout name': 'Won deals' });
    await press(tab, 'Import');
    await sees(tab, 'Imported 1 exemption.');
    await sees(tab, 'Read with the saved layout “won-deals”.');
    assert.deepEqual([await cluster.verdict('2015550100'), await cluster.verdict('2015550101')], ['CLEAR', 'LISTED']);

    await drop(tab, 'next.csv', file);
    await press(tab, 'Use the layout “won-deals”');
    await sees(tab.locator('.plain'), 'This changes nothing. Already on record: 1.');
    await tab.getByLabel('Lost', { exact: true }).check();
    await sees(tab, 'This adds 1 exemption. Already on record: 1.');
    await choose(tab, 'Saved layout', 'won-deals');
    await sees(tab, 'This changes nothing.');
    await press(tab, 'Delete this layout');
    await answer(tab, 'Delete');
    await until('the layout is deleted', async () => !(await cluster.api('GET', '/dnc/layouts')).layouts.length);
    await tab.getByRole('button', { name: 'Delete this layout' }).waitFor({ state: 'detached' });
  },
);

test(
  'a yes/no column needs its own decision, and invalid rows are skipped only when asked',
  '#/exemptions/import',
  async (tab) => {
    await fill(tab, ADA);
    await drop(
      tab,
      'forms.csv',
      `Phone,Consent date,Checked\n2015550185,${day(3)},Yes\n2015550186,soon,Yes\n2015550187,${day(3)},No\n`,
    );
    await press(tab, 'Count only rows where it is Yes');
    await sees(tab, 'This file has 1 invalid row.');
    assert.equal(await canImport(tab), false);
    await tab.getByLabel('Skip invalid rows').check();
    await press(tab, 'Import');
    await sees(tab, 'Imported 1 exemption.');
    assert.equal(await tab.getByLabel('Skip invalid rows').isChecked(), false);
    await press(tab, 'Undo this import');
    await answer(tab, 'Undo', WHY);
    await sees(tab, 'The undo took back 1 exemption.');
  },
);

test(
  'customers dropped on the opt-out page need a second yes, and History undoes it',
  '#/opt-outs/import',
  async (tab, cluster) => {
    const file = `Phone,Purchase date\n${CUSTOMERS.map((it) => `${it},${day(30)}\n`).join('')}`;
    await cluster.api('POST', '/dnc/exemptions/upload?source=CRM&granted_by=ada', file);
    await fill(tab, ADA);
    await drop(tab, 'wrong.csv', file);
    await sees(tab, 'This adds 10 opt-outs and ends 10 exemptions.');
    await press(tab, 'Import');
    await answer(tab, 'Import anyway');
    await sees(tab.locator('.note.warn'), 'This ended 10 exemptions.');

    await openImport(tab, 'Exemptions and consent');
    await drop(tab, 'customers.csv', file);
    await sees(tab.locator('.note.warn'), 'This changes nothing.');
    await press(tab, 'Import');
    await sees(tab.locator('.note.warn'), 'Imported 0 exemptions.');

    await go(tab, 'History');
    await press(tab, 'Undo wrong.csv');
    await sees(tab.getByRole('dialog'), 'takes back 10 opt-outs and restores 10 exemptions');
    assert.equal(await cluster.verdict(CUSTOMERS[0]), 'LISTED');
    await answer(tab, 'Undo', WHY);
    await rowOf(tab, 'Imports and scrubs', 'wrong.csv', 'Undone').waitFor();
    assert.equal(await cluster.verdict(CUSTOMERS[0]), 'CLEAR');
    await press(tab, 'Details of wrong.csv');
    await rowOf(tab, 'Details', 'ada: a mistake').waitFor();
    await rowOf(tab, 'Columns', 'Phone number').waitFor();
  },
);

test('undoing one opt-out restores the exemption that it ended', '#/rules', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/exemptions', {
    phone_number: '2015550102',
    ground: 'purchase',
    since: day(5),
    granted_by: 'web',
  });
  await cluster.optOut('2015550102');
  await go(tab, 'Internal DNC list');
  await press(tab, 'Undo (201) 555-0102');
  await answer(tab, 'Undo', WHY);
  await sees(tab, 'took back 1 opt-out and restored 1 exemption');
  assert.equal(await cluster.verdict('2015550102'), 'CLEAR');
});

test(
  'an ignored phone column is not imported, and a file of bare numbers removes opt-outs',
  '#/opt-outs/import',
  async (tab, cluster) => {
    await fill(tab, ADA);
    await drop(tab, 'two.csv', 'Phone,Office phone\n2015550171,2015550172\n');
    await choose(tab, 'Column “Office phone”', 'ignore');
    const [request] = await Promise.all([tab.waitForRequest(/upload\?(?!.*dry_run)/), press(tab, 'Import')]);
    assert.match(request.url(), /request_id=/, 'a retry must add nothing twice');
    await sees(tab, 'Imported 1 opt-out.');
    assert.deepEqual([await cluster.verdict('2015550171'), await cluster.verdict('2015550172')], ['LISTED', 'CLEAR']);

    await tab.getByRole('link', { name: 'Remove by file' }).click();
    await fill(tab, { 'Reason for removal': 'asked to be called' });
    await drop(tab, 'back.txt', '2015550171\n2015550172\n');
    await sees(tab, 'This removes 1 opt-out. Without an opt-out: 1.');
    await press(tab, 'Remove');
    await answer(tab, 'Remove opt-outs');
    await sees(tab, 'Removed 1 opt-out.');
    assert.equal(await cluster.verdict('2015550171'), 'CLEAR');
  },
);

test("History has a scrub's receipt, and offers no results that are not kept", '#/scrub', async (tab) => {
  await drop(tab, 'leads.csv', 'Name,Phone\nAl,2015550101\nBo,2015550150\n');
  await press(tab, 'Scrub');
  await sees(tab, 'Results of leads.csv');
  await go(tab, 'History');
  await press(tab, 'Details of leads.csv');
  await rowOf(tab, 'Rows by result', 'National DNC list', '50.0%').waitFor();
  await tab.getByText('Details and other files').click();
  assert.equal(JSON.parse(await downloaded(tab, 'Download the receipt')).rows.total, 2);
  assert.equal(await tab.getByRole('button', { name: /Download the results|Mark as in use/ }).count(), 0);
});
