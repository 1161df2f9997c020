// Writes the manual's pictures to docs/console/, from a `dnc server` with two weeks of a made-up call center's work.

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { test } from 'node:test';

import {
  answer,
  drop,
  fill,
  go,
  launch,
  lookUp,
  openTab,
  press,
  rowOf,
  sees,
  verdictIs,
  visit,
} from './support/browser.js';
import { until } from './support/cluster.js';
import { ROOT } from './support/served.js';
import { PASSWORD, Server, temporaryFolder } from './support/server.js';

const MANAGER = 'manager';
const DAY_MS = 86_400_000;
/** The day of the manual's examples: a Tuesday, within calling hours in Ohio. */
const TODAY = Date.parse('2027-01-12T16:00:00Z');
/** The leads that are scrubbed on each working day, by days ago. */
const WORK = { 13: 900, 12: 500, 8: 2100, 7: 1700, 6: 1900, 5: 1500, 4: 1200, 1: 2300, 0: 800 };
/** This number is on the national list, and has opted out. */
const COMPLAINANT = '6145550101';

const day = (daysAgo) => new Date(TODAY - daysAgo * DAY_MS).toISOString().slice(0, 10);
const range = (length, item) => Array.from({ length }, (_, at) => item(at));
/** Distinct numbers, spread over the area code. The pictures show only numbers in 555-01xx. */
const number = (index) => `614${2_000_000 + ((index * 7919) % 7_900_000)}`;
const leads = (from, count) => range(count, (at) => number(from + at)).filter((it) => !/^614\d11/.test(it));
const csv = (numbers) => `Lead,Phone\n${numbers.map((it, at) => `L-${1000 + at},${it}\n`).join('')}`;

/** The clock of tests/year, for the server. `set` moves it forward. */
function simulatedClock(start) {
  const directory = temporaryFolder();
  const [library, file] = [join(directory, 'clock.so'), join(directory, 'clock')];
  execFileSync('cc', ['-O2', '-shared', '-fPIC', '-o', library, join(ROOT, 'tests/year/clock.c')]);
  // `struct offsets` of clock.c.
  const offsets = new BigInt64Array(3 + 2 * 8192);
  function set(moment, flag = 'r+') {
    const [wall, steps] = [BigInt(Math.round((moment - Date.now()) / 1000)), offsets[2]];
    offsets.set([BigInt(Date.now()) * 1_000_000n, wall], 3 + 2 * Number(steps));
    offsets.set([wall, steps ? offsets[1] + wall - offsets[0] : 0n, steps + 1n]);
    writeFileSync(file, offsets, { flag });
  }
  set(start, 'w');
  return {
    set,
    now: () => Date.now() + 1000 * Number(offsets[0]),
    variables: { LD_PRELOAD: library, YEAR_CLOCK: file },
  };
}

/** Reuses no connection, because the server resets idle ones when its clock skips a day. */
class SkippingServer extends Server {
  fetch(path, options) {
    return super.fetch(path, { ...options, headers: { ...options?.headers, connection: 'close' } });
  }
}

function loadList(server, daysAgo, count) {
  const numbers = [...leads(0, 5 * count).filter((_, at) => at % 5 < 2), '6145550100', COMPLAINANT];
  const lines = [...new Set(numbers)].sort().map((it) => `614,${it.slice(3)}\n`);
  return server.api('POST', `/dnc/import?registry=federal&file_name=${day(daysAgo)}_614_1B4E28BA.txt`, lines.join(''));
}

/** A skipped day can interrupt a backup, which the server then repeats. */
const hasNoWarnings = (server) =>
  until('the server has no warnings', async () => {
    const { findings } = await server.api('GET', '/dnc/findings');
    return (await server.backedUp()) && !findings.some((it) => ['warning', 'critical'].includes(it.severity));
  });

async function setUp(t, server) {
  await server.send('', 'POST /setup', { token: server.setupLink.split('/').pop(), name: MANAGER, password: PASSWORD });
  await server.api('PATCH', '/dnc/settings', { company_name: 'Harbor Solar', time_zone: 'America/New_York' });
  await server.api('PATCH', '/dnc/policies', {
    consent: 'enforce',
    defaults: [{ technology: 'manual', purpose: 'marketing', channel: 'voice' }],
  });
  await loadList(server, 14, 60_000);

  const chat = createServer((_, response) => response.end()).listen(0, '127.0.0.1');
  t.after(() => chat.close().closeAllConnections());
  await once(chat, 'listening');
  const webhook_url = `http://127.0.0.1:${chat.address().port}`;
  await server.api('PUT', '/cluster/alerts', { console_url: server.url, webhook_url });
  await server.backedUp();
  await server.restarts(() => server.api('PUT', '/cluster/server/location', { location: temporaryFolder('/dev/shm') }));
  await server.api('POST', '/cluster/server/recovery-file');
  await hasNoWarnings(server);
}

async function work(server, clock) {
  const optOut = (phone_number) =>
    server.api('POST', '/dnc/suppression', { phone_number, reason: 'Asked on a call', added_by: 'agent-7' });
  const { secret } = await server.api('POST', '/dnc/keys', { name: 'dialer', role: 'telephony' });
  const check = () => server.send(secret, `GET /dnc/check/${COMPLAINANT}`);
  let next = 0;
  for (const [daysAgo, count] of Object.entries(WORK).reverse()) {
    clock.set(TODAY - daysAgo * DAY_MS);
    const numbers = leads((next += count), count);
    if (daysAgo === '6') await loadList(server, 6, 60_400);
    for (let at = 0; at < numbers.length; at += 1000)
      await server.api('POST', '/dnc/check/bulk', { phone_numbers: numbers.slice(at, at + 1000) });
    for (const it of numbers.slice(0, count / 150)) await optOut(it);
    if (daysAgo === '8') {
      const purchase = { ground: 'purchase', since: day(40), proof: 'Order 4711', granted_by: MANAGER };
      await server.api('POST', '/dnc/exemptions', { phone_number: COMPLAINANT, ...purchase });
    }
    if (daysAgo === '7') {
      await check();
      clock.set(clock.now() + 60_000);
      const call = { phone_number: COMPLAINANT, called_at: new Date(clock.now()).toISOString() };
      clock.set(clock.now() + 180_000);
      await optOut(COMPLAINANT);
      await server.send(secret, 'POST /dnc/calls', { calls: [call] });
    }
    if (daysAgo === '4') await check();
  }
  return optOut;
}

test("the manual's pictures", async (t) => {
  const clock = simulatedClock(TODAY - 14 * DAY_MS);
  // Without TLS, because this process would compare the certificate's dates with the real clock.
  const server = await SkippingServer.launch(t, { behindProxy: true, variables: clock.variables });
  await setUp(t, server);
  const optOut = await work(server, clock);

  const tab = await launch({ zone: 'America/New_York' });
  t.after(() => tab.context().browser().close());
  await tab.clock.setSystemTime(clock.now());

  /** Cuts off the sidebar and the empty end of the page, unless `isWhole`. */
  async function shoot(name, { isWhole = false } = {}) {
    await tab.locator('[aria-busy]').first().waitFor({ state: 'detached' });
    await tab.evaluate(() => [document.activeElement.blur(), scrollTo(0, 0)]);
    await tab.mouse.move(0, 0);
    const content = await tab.locator('main').evaluate((main) => {
      const { x, y, width } = main.getBoundingClientRect();
      const bottom = Math.max(...[...main.children].map((it) => it.getBoundingClientRect().bottom));
      return { x, y, width, height: bottom + 20 - y };
    });
    const clip = isWhole ? undefined : content;
    await tab.screenshot({ path: join(ROOT, `docs/console/${name}.png`), fullPage: true, clip });
  }

  await visit(tab, server.url, { failing: /401/ }, async () => {
    await tab.setViewportSize({ width: 1180, height: 700 });
    await fill(tab, { 'Email or username': MANAGER, Password: PASSWORD });
    await press(tab, 'Sign in');

    await go(tab, 'Scrub leads');
    const january = leads(20_000, 2400);
    await drop(tab, 'january-leads.csv', csv([...january, ...leads(3500, 14)]));
    await press(tab, 'Scrub');
    await sees(tab, 'Download clean.csv');
    await shoot('scrub');

    await press(tab, 'Mark as in use');
    await sees(tab, 'This list is in use');
    for (const it of january.slice(0, 12)) await optOut(it);
    await openTab(tab, 'In use');
    await sees(tab, /\d newly blocked numbers/);
    await shoot('in-use');

    await go(tab, 'DNC lists');
    await rowOf(tab, 'Versions', 'Active').waitFor();
    await shoot('lists');

    await go(tab, 'Evidence');
    await fill(tab, { 'Phone number': '(614) 555-0101' });
    await until('the records are archived', async () => {
      await press(tab, 'Search');
      await tab.getByRole('heading', { name: 'Evidence file' }).waitFor();
      return rowOf(tab, 'Records', 'LISTED').count();
    });
    await press(tab, 'Prepare evidence');
    await sees(tab, 'Download the evidence file');
    await shoot('evidence');

    await go(tab, 'Overview');
    // The server has noticed the skipped days.
    await press(tab, 'Confirm the date');
    await answer(tab, 'Confirm the date');
    await sees(tab, 'The date is confirmed');
    await hasNoWarnings(server);
    await tab.setViewportSize({ width: 1180, height: 1020 });
    await tab.reload();
    await sees(tab, 'None found');
    await shoot('overview', { isWhole: true });

    await go(tab, 'Look up a number');
    await tab.setViewportSize({ width: 1040, height: 700 });
    await lookUp(tab, '614-555-0100');
    await verdictIs(tab, 'LISTED');
    await shoot('check');
  });
});
