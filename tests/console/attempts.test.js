// Attempt limits and reassigned numbers.

import assert from 'node:assert/strict';

import { answer, choose, downloaded, drop, fill, go, lookUp, press, sees, verdictIs } from './support/browser.js';
import { day } from './support/cluster.js';
import { suite } from './support/suite.js';

const { test } = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100', '2015550101']);
  await cluster.callAnyTime();
});

test(
  'a number at its limit is not shown as CLEAR, even if the limit only warns',
  '#/hours/attempts',
  async (tab, cluster) => {
    await choose(tab, 'Over an attempt limit', 'report');
    await press(tab, 'Save');
    await sees(tab, 'Saved.');
    await press(tab, 'Add a limit');
    await answer(tab, 'Add limit', { 'Most attempts': '1', 'Within hours': '24', Reason: 'Company policy' });
    await sees(tab, '1 attempt in 24 hours');
    assert.equal((await cluster.fetch('/api/v1/dnc/gate/2015550150')).ok, true);
    await go(tab, 'Look up a number');
    await lookUp(tab, '2015550150');
    await verdictIs(tab, 'AT LIMIT');
    await sees(tab, 'The next attempt is allowed');
  },
);

test('an answer and a deactivation each end a consent', '#/exemptions/reassigned', async (tab, cluster) => {
  for (const phone_number of ['2015550100', '2015550101'])
    await cluster.api('POST', '/dnc/exemptions', {
      phone_number,
      ground: 'consent',
      since: day(90),
      granted_by: 'web',
    });
  await press(tab, 'Find the numbers that are due');
  assert.match(await downloaded(tab, 'Download file 1'), new RegExp(`^2015550100,${day(90)}\n`));
  for (const [page, text, number] of [
    ['Reassigned numbers', `tn,dateProvided,disconnected\n2015550100,${day(90)},yes\n`, '2015550100'],
    ['Deactivations', '+12015550101\n', '2015550101'],
  ]) {
    await tab.getByRole('link', { name: page, exact: true }).click();
    await sees(tab, page === 'Deactivations' ? 'Import deactivated numbers' : 'Import the answers');
    await fill(tab, { 'Your name': 'ada' });
    await drop(tab, `${day(1)}.csv`, text);
    await press(tab, 'Import');
    await sees(tab, 'This ended 1 exemption.');
    assert.equal(await cluster.verdict(number), 'LISTED');
  }
});

test('the overview does not say yes while attempt counts are lost', '#/hours/attempts', async (tab) => {
  const lost = { code: 'attempt_counts_lost', severity: 'warning', message: '', fix: '', subject: null, tenant: null };
  await tab.route('**/dnc/findings*', (route) => route.fulfill({ json: { findings: [lost] } }));
  await go(tab, 'Overview');
  await sees(tab, 'Counts of attempts were lost');
  assert.doesNotMatch(await tab.innerText('main'), /You can call right now/);
});
