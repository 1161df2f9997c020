// A lead list in use, from its scrub to the file for the dialer.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  answer,
  choose,
  downloaded,
  drop,
  fill,
  go,
  launch,
  openTab,
  press,
  rowOf,
  sees,
  visit,
} from './support/browser.js';
import { day } from './support/cluster.js';
import { PASSWORD, Server } from './support/server.js';

const MANAGER = 'manager@example.com';
const LEADS = 'Name,Phone\nAl,2125550100\nBo,2125550101\nCy,2125550102\nDi,2125550103\n';

async function loadList(server, daysAgo, ...lines) {
  const strangers = Array.from({ length: 400 }, (_, at) => `${99 - (at % 80)}5${7000 + at}`);
  const list = [...strangers, ...lines].map((it) => `212,${it}\n`).join('');
  await server.api('POST', `/dnc/import?registry=federal&file_name=${day(daysAgo)}_212_A.txt&force=true`, list);
}

test('a manager marks a scrub as in use, and gives the dialer its newly blocked numbers', async (t) => {
  const [server, tab] = [await Server.launch(t), await launch()];
  t.after(() => tab.context().browser().close());
  const token = server.setupLink.split('/').pop();
  assert.equal((await server.send('', 'POST /setup', { token, name: MANAGER, password: PASSWORD })).status, 200);
  await server.command('policy', 'defaults', '--channel=voice', '--purpose=marketing', '--technology=manual');
  await loadList(server, 2, '5550100');

  await visit(tab, server.url, { failing: /401/ }, async () => {
    await fill(tab, { 'Email or username': MANAGER, Password: PASSWORD });
    await press(tab, 'Sign in');
    await go(tab, 'Scrub leads');
    await drop(tab, 'leads.csv', LEADS);
    await press(tab, 'Scrub');
    await press(tab, 'Mark as in use');
    await sees(tab, 'This list is in use. dnc checks it every day');
    await openTab(tab, 'In use');
    await sees(tab, 'No newly blocked numbers');

    await server.command('suppress', 'add', '2125550101', '--reason=asked', '--added-by=agent');
    await tab.reload();
    assert.equal(await downloaded(tab, 'Download'), '2125550101\r\n');
    await loadList(server, 1, '5550100', '5550102');
    await press(tab, 'My dialer has this file newly-blocked-1.csv');
    await sees(tab, 'Confirmed.');
    await go(tab, 'Overview');
    await sees(tab, '1 newly blocked number is waiting');
    await tab.getByRole('link', { name: 'Go to In use' }).click();
    assert.equal(await downloaded(tab, 'Download'), '2125550102\r\n');
    assert.deepEqual(await tab.locator('main :is(.warn, .bad)').allInnerTexts(), []);

    await go(tab, 'History');
    await press(tab, 'Details of leads.csv');
    assert.match(await downloaded(tab, 'Download the results'), /^PK.*receipt\.json/s);
    await choose(tab, 'Show', 'scrub');
    await rowOf(tab, 'Imports and scrubs', 'Check of a list in use', 'Numbers: 3').waitFor();

    await go(tab, 'Scrub leads');
    await openTab(tab, 'In use');
    await press(tab, 'Stop using leads.csv');
    await sees(tab.getByRole('dialog'), 'drops their 1 newly blocked number');
    await answer(tab, 'Stop using');
    await sees(tab, 'No lead list is in use');
  });
});
