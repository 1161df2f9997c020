// Ordinary files draw neither amber nor red. They have the columns and shapes of those in tests/year/office.py.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { answer, downloaded, drop, fill, launch, press, sees, visit, ZONE } from './support/browser.js';
import { day } from './support/cluster.js';
import { PASSWORD, Server } from './support/server.js';

const MANAGER = 'manager@example.com';
const CALL_COLUMNS = ['phone_number', 'called_at', 'call_id', 'agent', 'state', 'was_dialed', 'disposition'];
const DISPOSITIONS = ['No Answer', 'Busy', 'Voicemail', 'Not Interested', 'Callback', 'Sale'];
const DAYS_AGO = [2, 1, 0];

/** Exchanges from 205 to 995, so that a list does not look cut off. */
const numbers = (area, count, from) =>
  Array.from({ length: count }, (_, at) => `${area}${99 - (at % 80)}5${from + at}`);
const stateOf = (phone) => (phone.startsWith('214') ? 'TX' : 'NJ');
const csv = (header, rows) => [header, ...rows].map((cells) => `${cells.join()}\r\n`).join('');

const CUSTOMERS = [...numbers(201, 20, 1000), ...numbers(214, 20, 1000)];
const CONSENTS = numbers(201, 20, 2000);
const STRANGERS = numbers(201, 30, 3000);
/** The Texas list has this number from the second day on. */
const JOINER = numbers(214, 102, 5000).at(-1);

/** What an office has after its first day, and each later one. The CRM exports whole tables. */
function filesOf(index, texasAreas) {
  const today = day(DAYS_AGO[index]);
  const time = (daysAgo) => `${day(daysAgo)}T00:00:01.250-06:00`;
  const requests = [
    [STRANGERS[0], time(9)],
    // No one asks on the last day, so that file is the same as the one before.
    ...(index ? [[CUSTOMERS[0], time(2)]] : []),
  ];
  const customers = CUSTOMERS.slice(0, 37 + index)
    .map((phone, at) => [phone, day(10 + (at % 20) * (at < 20 ? 35 : 10)), at === 1 && index ? 'Yes' : 'No'])
    .filter(([phone]) => !requests.some(([it]) => it === phone));
  const called = [CONSENTS[index], ...STRANGERS.slice(1 + index * 8, 9 + index * 8)];
  const calls = called.map((phone, at) => [
    phone,
    new Date().toISOString(),
    `call-${index}-${at}`,
    `agent-${at % 5}`,
    stateOf(phone),
    at % 4 === 3 ? 'No' : 'Yes',
    at ? DISPOSITIONS[at % DISPOSITIONS.length] : 'Do Not Call',
  ]);
  const answers = CONSENTS.slice(5, 17).map((phone, at) => [phone, day(45 + at), at === index ? 'Yes' : 'No']);
  return {
    today,
    texas: csv(
      ['phone'],
      texasAreas.flatMap((area) => numbers(area, 100 + 2 * index, 5000).map((it) => [it])),
    ),
    optOuts: csv(['Phone', 'Opt-Out Date'], requests),
    customers: csv(['Phone', 'Purchase Date', 'Do Not Call'], customers),
    consents: csv(
      ['Phone', 'Consent Date'],
      CONSENTS.slice(0, 18 + index).map((phone, at) => [phone, day(40 + at)]),
    ),
    calls: csv(CALL_COLUMNS, calls),
    answers: csv(['Phone Number', 'Date of Consent', 'Disconnected'], answers),
    leads: csv(
      ['Phone', 'State'],
      [...CUSTOMERS, ...CONSENTS, ...STRANGERS, JOINER].map((it) => [it, stateOf(it)]),
    ),
  };
}

async function setUp(server) {
  const token = server.setupLink.split('/').pop();
  assert.equal((await server.send('', 'POST /setup', { token, name: MANAGER, password: PASSWORD })).status, 200);
  await server.api('PATCH', '/dnc/settings', { company_name: 'Acme Solar LLC', time_zone: ZONE });
  await server.command('policy', 'defaults', '--channel=voice', '--purpose=marketing', '--technology=manual');
  await server.command('policy', 'set', '--consent=enforce', '--attempts=enforce');
  for (const area of [201, 214]) {
    const list = numbers(area, 500, 7000).map((it) => `${area},${it.slice(3)}\n`);
    await server.api('POST', `/dnc/import?registry=federal&file_name=${day(3)}_${area}_A.txt`, list.join(''));
  }
  await server.command('registry', 'create', 'tx', '--type=state', '--jurisdiction=TX', '--covers=all');
  const { regions } = (await server.api('GET', '/dnc/coverage')).lists.find((it) => it.registry === 'tx');
  return regions.flatMap((it) => it.missing);
}

const colored = (tab) => tab.locator('main :is(.note, .grid th):is(.warn, .bad)').allInnerTexts();

/** Reloads the console at a page, and waits for its drop zone. */
async function open(tab, hash) {
  await tab.evaluate((hash) => (location.hash = hash), hash);
  await tab.reload();
  await tab.locator('.drop').waitFor();
}

test('ordinary files draw neither amber nor red, and the wrong file does', async (t) => {
  const [server, tab] = [await Server.launch(t), await launch()];
  t.after(() => tab.context().browser().close());
  const texasAreas = await setUp(server);

  await visit(tab, server.url, { failing: /40[01]/ }, async () => {
    await fill(tab, { 'Email or username': MANAGER, Password: PASSWORD });
    await press(tab, 'Sign in');
    await tab.getByRole('navigation', { name: 'Pages' }).waitFor();

    /** Checks the preview and the result. `action` is the main button, and `done` is a text of the result. */
    async function quietly(name, text, action, done, isChecked = true) {
      await drop(tab, name, text);
      await tab.getByRole('button', { name: action, exact: true }).waitFor();
      if (isChecked) assert.deepEqual(await colored(tab), [], `the preview of ${name}`);
      await press(tab, action);
      await sees(tab, done);
      if (isChecked) assert.deepEqual(await colored(tab), [], `the result of ${name}`);
    }

    for (const index of DAYS_AGO.keys()) {
      const files = filesOf(index, texasAreas);
      const imports = (name, text) => quietly(name, text, 'Import', /^Imported \d/, index > 0);

      await open(tab, '#/lists');
      await press(tab, 'Texas DNC list');
      await sees(tab, 'Upload the Texas DNC list');
      await quietly(`TX-${files.today}.csv`, files.texas, 'Load this list', 'list is active', index > 0);

      await open(tab, '#/opt-outs/import');
      await imports('opt-outs.csv', files.optOuts);
      await open(tab, '#/exemptions/import');
      for (const source of ['customers', 'consents']) {
        await fill(tab, { 'System that the file is from': source });
        await imports(`${source}.csv`, files[source]);
      }
      await open(tab, '#/scrub');
      await quietly('leads.csv', files.leads, 'Scrub', /^Download/, index > 0);
      if (index === 0) {
        await press(tab, 'Mark as in use');
        await sees(tab, 'This list is in use.');
      }
      await open(tab, '#/calls');
      await imports(`calls-${index}.csv`, files.calls);
      await open(tab, '#/exemptions/reassigned');
      await tab.getByLabel('Day of the query').fill(files.today);
      await imports('answers.csv', files.answers);

      // Each call log has a request. On the second day, a lead also joins the Texas list.
      await tab.evaluate(() => (location.hash = '#/scrub/in-use'));
      const blocked = (await downloaded(tab, 'Download')).trim().split('\r\n');
      const expected = [CONSENTS[index], ...(index === 1 ? [JOINER] : [])];
      assert.deepEqual(blocked, expected.sort());
      await tab.getByRole('button', { name: 'My dialer has this file' }).click();
      await sees(tab, 'No newly blocked numbers');
      assert.deepEqual(await colored(tab), [], 'the lead lists in use');
    }

    // A missing date or time zone is a field with a proposal.
    await open(tab, '#/calls');
    await drop(tab, 'local.csv', csv(['Phone', 'Call Time'], [[STRANGERS[29], `${day(2)} 10:15:00`]]));
    await sees(tab, '1 call to import');
    assert.equal(await tab.getByRole('combobox', { name: 'Time zone' }).inputValue(), ZONE);
    assert.equal(await tab.getByLabel('Dial prefix').isVisible(), false);
    assert.deepEqual(await colored(tab), []);

    await open(tab, '#/exemptions/reassigned');
    const disconnected = CUSTOMERS.slice(20, 37).map((phone, at) => [phone, day(5), at < 10 ? 'Yes' : 'No']);
    await drop(tab, 'answers.csv', csv(['Phone Number', 'Date of Consent', 'Disconnected'], disconnected));
    await sees(tab, 'Neither the file nor its name has a date');
    assert.deepEqual(await colored(tab), []);
    await press(tab, /^Use /);
    await press(tab, 'Import');
    await sees(tab, 'This ended 10 exemptions.');
    assert.deepEqual(await colored(tab), []);

    await server.command('registry', 'create', 'wy', '--type=state', '--jurisdiction=WY', '--covers=all');
    await open(tab, '#/lists');
    await press(tab, 'Wyoming DNC list');
    await sees(tab, 'Upload the Wyoming DNC list');
    const [year, month] = day().split('-');
    const quarter = Math.ceil(month / 3);
    await drop(
      tab,
      `WY_Q${quarter}_${year}.csv`,
      csv(
        ['phone'],
        numbers(307, 100, 5000).map((it) => [it]),
      ),
    );
    await sees(tab, '100 numbers read');
    const firstDay = `${year}-${String(quarter * 3 - 2).padStart(2, '0')}-01`;
    assert.equal(await tab.getByLabel('List date').inputValue(), firstDay);

    await open(tab, '#/opt-outs/import');
    await drop(tab, 'leads.csv', filesOf(0, []).leads);
    await sees(tab.locator('.note.warn'), /ends \d\d exemptions/);
    await sees(tab.locator('.note.warn'), 'This is a lead file: it was scrubbed on');
    await press(tab, 'Import');
    await sees(tab.getByRole('dialog'), 'Continue only if they all asked not to be called');
    await answer(tab, 'Cancel');

    // No earlier list of this area code could show that a dialer's export is the wrong file.
    await open(tab, '#/lists');
    await press(tab, 'National DNC list');
    const leads = Array.from({ length: 12_000 }, (_, at) => [
      `312${99 - (at % 80)}5${1000 + Math.floor(at / 80)}`,
      'NEW',
    ]);
    await drop(tab, `dialer ${day()}.csv`, csv(['phone_number', 'status'], leads));
    await tab.getByLabel('Area codes covered').fill('312');
    await press(tab, 'Preview');
    await sees(tab.locator('.note.warn'), 'does not have the name and format of an FTC download');
    await press(tab, 'Load this list');
    await tab.getByLabel('This is the complete list from the FTC').waitFor();
    await answer(tab, 'Cancel');
  });
});
