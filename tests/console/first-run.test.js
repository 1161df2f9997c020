// A manager's first day, in the browser alone: from an empty cluster to an evidence file.

import assert from 'node:assert/strict';

import {
  answer,
  choose,
  downloaded,
  drop,
  fill,
  go,
  lookUp,
  pagesOf,
  press,
  rowOf,
  sees,
  verdictIs,
} from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const { test } = suite(async () => {});

/** No page may send a manager to a shell. */
const assertNoShell = async (tab) =>
  assert.doesNotMatch(await tab.innerText('main'), /dnc (import|registry|tenant|policy|suppress|exempt) |\s--[a-z]/);

async function nextStep(tab) {
  await assertNoShell(tab);
  await press(tab, 'Next step');
}

test('an empty cluster is set up, scrubs a file, takes an opt-out and produces evidence', '', async (tab) => {
  await sees(tab, "You can't call right now");
  await sees(tab, 'because the National DNC list is not loaded');
  await assertNoShell(tab);
  await tab.getByRole('link', { name: 'Continue setup' }).click();

  await sees(tab, 'telemarketing.donotcall.gov');
  await drop(tab, `${day()}_201_1B4E28BA.txt`, '201,5550100\n201,5550101\n201,5550117\n');
  await press(tab, 'Load this list');
  await sees(tab.getByRole('dialog'), 'only 3 numbers for area code 201');
  await tab.getByLabel('This is the complete list from the FTC').check();
  await answer(tab, 'Load anyway');
  await sees(tab, 'The National DNC list is active');
  await nextStep(tab);

  await sees(tab, 'No state list is missing');
  await nextStep(tab);

  await fill(tab, { 'Your name': 'Maria' });
  await drop(tab, 'old-dnc.csv', 'Name,Phone\nAl Example,(201) 555-0120\n');
  await press(tab, 'Import');
  await sees(tab, 'Imported 1 opt-out.');
  await nextStep(tab);

  await drop(tab, 'customers.csv', `Phone,Purchase date\n201-555-0101,${day(30)}\n`);
  await press(tab, 'Import');
  await sees(tab, 'Imported 1 exemption.');
  await nextStep(tab);

  await choose(tab, 'How you call', 'manual');
  await choose(tab, 'Outside calling hours', 'enforce');
  await press(tab, 'Save');
  await nextStep(tab);

  await press(tab, 'Create a key');
  await sees(tab, 'Created the key');
  await sees(tab, /LOGIN_ID => dnck_\w{36}/);
  await fill(tab, { 'Number to test': '201-555-0100' });
  await press(tab, 'Test');
  await sees(tab, 'The call would be blocked.');
  await nextStep(tab);

  await tab.getByRole('link', { name: 'Scrub a lead file' }).click();
  await tab.getByRole('heading', { name: 'Scrub leads' }).waitFor();
  await drop(
    tab,
    'leads.csv',
    'Name,Phone\nListed,2015550100\nCustomer,2015550101\nOpted out,2015550120\nNew,2015550123\n',
  );
  await press(tab, 'Scrub');
  assert.equal(await downloaded(tab, 'Download clean.csv'), 'Name,Phone\nCustomer,2015550101\nNew,2015550123\n');
  await go(tab, 'Overview');
  await tab.getByRole('link', { name: 'Open the setup checklist' }).click();
  await sees(tab, 'You are all set');

  await go(tab, 'Look up a number');
  await lookUp(tab, '201-555-0123');
  // New Jersey requires consent for a sales call to a number that may be wireless.
  await verdictIs(tab, /NO CONSENT|NOT NOW/);
  await sees(tab, 'Not on the National DNC list');
  await sees(tab, /\d:\d\d [AP]M E[SD]T/);
  await press(tab, 'Add to internal DNC list');
  await verdictIs(tab, 'LISTED');
  await sees(tab, 'Taken by Maria');
  await tab.locator('.lookup input:focus').waitFor();

  await tab.getByRole('link', { name: 'Evidence for this number' }).click();
  await until('the opt-out is archived', async () => {
    await press(tab, 'Search');
    await tab.getByRole('heading', { name: 'Evidence file' }).waitFor();
    return (await rowOf(tab, 'Records', 'Opt-out added').count()) && rowOf(tab, 'Records', 'Scrubbed').count();
  });
  await rowOf(tab, 'Records', 'Scrubbed: was CLEAR', 'leads.csv').waitFor();
  await press(tab, 'Prepare evidence');
  const evidence = await downloaded(tab, 'Download the evidence file');
  assert.match(evidence, /555.?0123/);
  assert.match(evidence, /opt-out/i);

  await go(tab, 'Overview');
  await rowOf(tab, 'List ages', 'National DNC list', /3[01] days left/).waitFor();
  await sees(tab, 'current for 1 area code');
  await sees(tab.locator('.bars', { hasText: 'New opt-outs' }).locator('b'), /^2$/);
  assert.equal(await tab.getByText('Finish setting up').count(), 0);
  assert.equal((await pagesOf(tab)).length, 12);
});
