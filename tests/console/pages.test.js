// The main job of each page but the first.

import assert from 'node:assert/strict';

import { downloaded, drop, fill, go, press, rowOf, sees } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const shared = suite(async (cluster) => {
  await cluster.load('federal', ['2015550100', '2015550101'], { daysAgo: 10 });
  return cluster.addRouter();
});
const { test } = shared;

const agree = (tab, action) => press(tab.getByRole('dialog'), action);

async function openRegistry(tab, cluster, name) {
  await cluster.api('POST', '/dnc/registries', { name, type: 'partner' });
  const first = await cluster.load(name, ['2015550110', '2015550111'], { daysAgo: 5 });
  await go(tab, 'Lists');
  await press(tab, name);
  await sees(tab, `Load a list into ${name}`);
  return first;
}

test('a list shows its age against the limit, and which areas it covers', '#/lists', async (tab) => {
  await rowOf(tab, 'Registries', 'federal', /1[01] of 31 days/).waitFor();
  const area = (code, name) => tab.locator('.areas li', { hasText: code }).getByRole('img', { name, exact: true });
  await area('201', 'covered').waitFor();
  await area('212', 'not covered').waitFor();
});

test('a list that is too old is marked, area by area', '', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/registries', { name: 'old', type: 'litigation', max_age_days: 31 });
  await cluster.load('old', ['2025550100'], { covers: '202', daysAgo: 40 });
  await cluster.load('old', ['2015550100']);
  await go(tab, 'Lists');
  await rowOf(tab, 'Registries', 'litigation', 'expired').waitFor();
  await press(tab, 'old');
  await sees(tab, '1 expired');
  await sees(tab, '1 covered');
  await cluster.api('DELETE', '/dnc/registries/old');
});

test('a dropped file is tried first, gives its failed lines, loads and is rolled back', '', async (tab, cluster) => {
  await openRegistry(tab, cluster, 'dropped');
  await fill(tab, { 'List date': day(), 'Area codes covered': '201' });
  await drop(tab, 'new.txt', '2015550110\n2015550111\nnonsense\n2015550112\n');
  await sees(tab, '3 numbers read, 1 invalid row');
  assert.match(await downloaded(tab, 'Download invalid rows'), /nonsense,not a number/);
  assert.equal(await cluster.verdict('2015550112'), 'CLEAR');

  await press(tab, 'Load into dropped');
  await agree(tab, 'Load anyway');
  await sees(tab, /of dropped is now active: 1 added/);
  await rowOf(tab, 'Versions', 'active', '1 added, 0 removed, 1 invalid').waitFor();
  await sees(tab.getByRole('list', { name: 'Syncs' }), /Version \d+: 1 added/);
  assert.equal(await cluster.verdict('2015550112'), 'LISTED');

  await press(tab, 'Roll back');
  await agree(tab, 'Cancel');
  assert.equal(await cluster.verdict('2015550112'), 'LISTED');
  await press(tab, 'Roll back');
  await agree(tab, 'Roll back');
  await sees(tab, /of dropped is now active; numbers no longer listed by dropped: 1$/);
  assert.equal(await tab.getByText('is now active').count(), 1);
  assert.equal(await cluster.verdict('2015550112'), 'CLEAR');
});

test('a dry run counts only for its own settings', '', async (tab, cluster) => {
  await openRegistry(tab, cluster, 'tried');
  await fill(tab, { 'List date': day(), 'Area codes covered': '201' });
  await drop(tab, 'same.txt', '2015550110\n2015550111\n');
  await sees(tab, 'Load into tried');
  await fill(tab, { 'Area codes covered': '202' });
  assert.equal(await tab.getByRole('button', { name: 'Load into tried' }).count(), 0);
});

test(
  'a load forces nothing, and leaves its date to no other file',
  '',
  async (tab, cluster) => {
    await openRegistry(tab, cluster, 'guarded');
    await fill(tab, { 'List date': day(20), 'Area codes covered': '201' });
    await drop(tab, 'wrong.txt', '2015550118\n2015550119\n');
    await sees(tab, 'but the active version has data through');
    await press(tab, 'Load into guarded');
    await rowOf(tab, 'Versions', 'held', '2 added, 2 removed').waitFor();
    assert.equal(await cluster.verdict('2015550118'), 'CLEAR');
    assert.equal(await tab.getByLabel('List date').inputValue(), '');
  },
  { failing: /409/ },
);

test('while a write waits, nothing else is typed and its page is not left', '', async (tab) => {
  await go(tab, 'Opt-outs');
  const waiting = new Promise((caught) => tab.route('**/dnc/suppression', caught, { times: 1 }));
  await fill(tab, { 'Phone number': '2015550126', Reason: 'slow', 'Added by': 'ada' });
  await tab.keyboard.press('Enter');
  const write = await waiting;
  await tab.keyboard.type('more');
  assert.equal(await tab.getByLabel('Added by', { exact: true }).inputValue(), 'ada');
  await tab.evaluate(async () => {
    location.hash = '#/cluster';
    await new Promise((left) => addEventListener('hashchange', () => left()));
  });
  await write.continue();
  await sees(tab, '+12015550126 is now on your internal DNC list');
  assert.match(tab.url(), /opt-outs$/);
});

test('a version that is held is activated by force, after its objections are shown', '', async (tab, cluster) => {
  await openRegistry(tab, cluster, 'held');
  await assert.rejects(cluster.load('held', ['2015550110', '2015550111'], { daysAgo: 20 }), /held_version/);
  await go(tab, 'Cluster');
  await go(tab, 'Lists');
  await press(tab, 'held');
  await press(tab, /^Activate version/);
  await sees(tab.getByRole('dialog'), 'but the active version has data through');
  await agree(tab, 'Activate anyway');
  await sees(tab, 'of held is now active');
});

test('an opt-out is added, found, exported, and released after a question', '#/opt-outs', async (tab, cluster) => {
  await cluster.optOut('2015550121');
  await fill(tab, { 'Phone number': '201-555-0120', Reason: 'by letter', 'Added by': 'ada' });
  await press(tab, 'Add');
  await sees(tab, '+12015550120 is now on your internal DNC list');
  assert.equal(await cluster.verdict('2015550120'), 'LISTED');

  await fill(tab, { 'Search for': '(201) 555-0120' });
  await press(tab, 'Search');
  await rowOf(tab, 'Opt-outs', '+12015550120', 'by letter').waitFor();
  assert.equal(await rowOf(tab, 'Opt-outs', '+12015550121').count(), 0);
  assert.match(await downloaded(tab, 'Export all as CSV'), /,\+12015550120,internal,/);

  await press(tab, 'Remove +12015550120');
  await fill(tab, { 'Reason for removal': 'asked to be called', 'Removed by': 'bo' });
  await agree(tab, 'Remove');
  await sees(tab, 'Removed the opt-out for +12015550120. Other opt-outs and lists may still apply');
  assert.equal(await cluster.verdict('2015550120'), 'CLEAR');
  await tab.getByLabel('Search by').selectOption('removed');
  await press(tab, 'Search');
  await rowOf(tab, 'Opt-outs', 'bo: asked to be called').waitFor();
});

test(
  'an opt-out whose answer was lost is written once when it is sent again',
  '#/opt-outs',
  async (tab, cluster) => {
    const loseAnswer = async (route) => {
      await route.fetch();
      await route.abort();
    };
    await tab.route('**/dnc/suppression', loseAnswer, { times: 1 });
    await fill(tab, { 'Phone number': '2015550125', Reason: 'twice', 'Added by': 'ada' });
    await press(tab, 'Add');
    await sees(tab, 'The change may or may not have been saved');
    await press(tab, 'Add');
    await sees(tab, 'is now on your internal DNC list');
    assert.equal((await cluster.api('GET', '/dnc/suppression?number=2015550125')).suppressions.length, 1);
  },
  { failing: /ERR_FAILED/ },
);

test(
  'files of numbers and exports are imported, and what is not listed is named',
  '#/opt-outs',
  async (tab, cluster) => {
    await fill(tab, { 'Reason for all numbers': 'web form', 'Imported by': 'crm' });
    await drop(
      tab,
      'form.csv',
      '\ufeffname,phone_number\r\n"Example, Bo",201-555-0130\r\nCy,2015550131\r\nDi,none\r\n',
    );
    await press(tab, 'Import');
    await sees(tab, 'Added: 2. 1 row could not be imported.');
    await rowOf(tab, 'Not imported', '4', 'not a number').waitFor();
    assert.match(await downloaded(tab, 'Download rejected rows'), /Di,none,not a number/);
    assert.equal(await cluster.verdict('2015550131'), 'LISTED');

    await drop(tab, 'export.csv', await downloaded(tab, 'Export all as CSV'));
    await press(tab, 'Import');
    await sees(tab, /Added: 0\. Already present: [1-9]/);
  },
);

test(
  'an opt-out file is previewed, and read as the command line reads it',
  '#/opt-outs',
  async (tab, cluster) => {
    await fill(tab, { 'Reason for all numbers': 'web form', 'Imported by': 'crm' });
    await drop(tab, 'mixed.csv', 'phone,Status\n2015550135,unsubscribed\n2015550136,subscribed\n');
    await sees(tab, 'the status column "Status" shows that not every row is an opt-out');

    const buffer = Buffer.from('\ufeffLandline\tSMS\tWhen\n2015550135\t(201) 555-0136\t3/25/2020\n', 'utf16le');
    await tab.locator('.drop input').setInputFiles({ name: 'opt-outs.txt', mimeType: 'text/plain', buffer });
    await rowOf(tab, 'Columns', 'SMS', 'phone numbers').waitFor();
    await fill(tab, { 'Request date column': 'When' });
    await press(tab, 'Preview');
    await rowOf(tab, 'Columns', 'When', 'stored as requested_at').waitFor();
    assert.equal(await cluster.verdict('2015550136'), 'CLEAR');
    await press(tab, 'Import');
    await sees(tab, 'Added: 2.');
    assert.equal(await cluster.verdict('2015550136'), 'LISTED');
    await rowOf(tab, 'Opt-outs', '+12015550136', 'requested 2020-03-25').waitFor();
  },
  { failing: /400/ },
);

test('a healthy cluster shows its nodes, processes and shards', '#/cluster', async (tab) => {
  await sees(tab, 'Healthy');
  await rowOf(tab, 'Nodes', 'zone-1', 'serving').waitFor();
  await rowOf(tab, 'Processes', 'voter 1', /[\d.]+ ms/).waitFor();
  await rowOf(tab, 'Processes', 'node 1', /[\d.]+ ms/).waitFor();
  await rowOf(tab, 'Shards', 'leader').waitFor();
});

test(
  'a cluster in trouble shows what to do, moves and certificates; one that does not answer shows nothing of before',
  '',
  async (tab, cluster) => {
    const status = await cluster.api('GET', '/cluster/status');
    status.healthy = false;
    status.problems = [{ severity: 'degraded', what: 'node 1 does not answer', advice: 'start it' }];
    Object.assign(status.nodes[0], { answers: false, error: 'refused' });
    delete status.members[0].round_trip_ms;
    status.members[0].certificate_ends_at = new Date(Date.now() + 3.5 * 86_400_000).toISOString();
    status.plan = { why: 'drain node 1', state: 'carried out', moves: 8, done: 2, bytes_left: 5e6, seconds_left: 300 };
    await tab.route('**/cluster/status', (route) => route.fulfill({ json: status }));
    await go(tab, 'Cluster');
    for (const text of ['Degraded', 'What to do: start it', '3 days left', '2 of 8 moves done', 'about 5 minutes'])
      await sees(tab, text);

    await tab.route('**/cluster/status', (route) => route.abort());
    await tab.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
    await sees(tab, 'The server did not respond');
    assert.equal(await tab.locator('.banner, table').count(), 0);
  },
  { failing: /ERR_FAILED/ },
);

test('checks show up as a rate with their p99', '#/live', async (tab) => {
  const figure = async (name) =>
    parseFloat(await tab.locator('.tiles div', { hasText: name }).locator('dd').innerText());
  await until('a rate is shown', async () => {
    await shared.router.api('GET', '/dnc/check/2015550100');
    return (await figure('LISTED per second')) > 0 && (await figure('p99')) > 0;
  });
  await tab.getByText('Chart data as a table').click();
  await rowOf(tab, 'Samples', /\d\d:\d\d/).waitFor();
});

test('rates and the p99 are counted over all APIs, and not across a restart', '', async (tab) => {
  const metrics = (clear, fast, all) =>
    ['rest', 'grpc']
      .flatMap((api) => [
        `dnc_checks_total{verdict="clear",api="${api}"} ${clear}`,
        `dnc_checks_total{verdict="unknown_stale",api="${api}"} ${clear / 10}`,
        ...[
          ['0.001', fast],
          ['0.002', all],
          ['+Inf', all],
        ].map(([le, n]) => `dnc_check_duration_seconds_bucket{api="${api}",le="${le}"} ${n}`),
      ])
      .join('\n');
  const [sample, restarted] = await tab.evaluate(
    async ([first, second]) => {
      const { between, readMetrics } = await import('/console/pages/live/metrics.js');
      return [
        between(readMetrics(first, 0), readMetrics(second, 2)),
        between(readMetrics(second, 0), readMetrics(first, 2)),
      ];
    },
    [metrics(10, 10, 10), metrics(110, 108, 110)],
  );
  assert.deepEqual(sample, { at: 2, all: 110, clear: 100, listed: 0, unknown: 10, p99: 1.5 });
  assert.equal(restarted, undefined);
});

test('events pass their filter, and those of a pause come after it', '#/live', async (tab, cluster) => {
  await sees(tab, 'Streaming');
  await fill(tab, { 'Number starts with': '201-555-014' });
  await press(tab, 'Filter');
  await sees(tab, 'Streaming');
  await cluster.optOut('2015550139');
  await cluster.optOut('2015550140');
  await rowOf(tab, 'Events', 'number.suppressed', '+12015550140').waitFor();
  await press(tab, 'Pause');
  await cluster.optOut('2015550141');
  await press(tab, 'Resume');
  await rowOf(tab, 'Events', '+12015550141').waitFor();
  assert.equal(await rowOf(tab, 'Events', '+12015550139').count(), 0);
});

test('a page that is hidden or left asks for nothing', '#/keys', async (tab) => {
  await tab.evaluate(() => {
    const [send, later] = [fetch, setTimeout];
    const seen = (window.seen = { requests: 0, pauses: 0 });
    window.fetch = (url, options) => {
      if (/(events|metrics)$/.test(url.pathname)) seen.requests += 1;
      if (url.pathname.endsWith('/events')) seen.stream = options.signal;
      return send(url, options);
    };
    // The pauses between rounds of polling are counted, and shortened.
    window.setTimeout = (then, ms) => {
      if (!(ms >= 1000 && ms <= 5000)) return later(then, ms);
      seen.pauses += 1;
      return later(() => {
        seen.pauses -= 1;
        then();
      }, ms / 4);
    };
  });
  const hide = (hidden) =>
    tab.evaluate((hidden) => {
      Object.defineProperty(document, 'hidden', { value: hidden, configurable: true });
      document.dispatchEvent(new Event('visibilitychange'));
    }, hidden);

  await go(tab, 'Live');
  for (const stop of [() => hide(true), () => go(tab, 'Keys and tenants')]) {
    await hide(false);
    await sees(tab, 'Streaming');
    await stop();
    const before = await tab.evaluate(() => window.seen.requests);
    await until('the stream and all pauses have ended', () =>
      tab.evaluate(() => window.seen.stream.aborted && !window.seen.pauses),
    );
    assert.equal(await tab.evaluate(() => window.seen.requests), before);
  }
});

test('the history of a number gives proofs, and the report names a call without a check', '', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/calls', {
    calls: [{ phone_number: '2015550161', called_at: new Date().toISOString() }],
  });
  await cluster.optOut('2015550160');
  await cluster.verdict('2015550160');
  await until('all is in the archive', async () => {
    const records = async (number) => (await cluster.api('GET', `/dnc/audit/records?phone_number=${number}`)).records;
    const found = [...(await records('2015550160')), ...(await records('2015550161'))];
    return ['LISTED', 'call', 'opt_out_added'].every((what) => found.some((it) => (it.verdict ?? it.event) === what));
  });
  // Only the router of dnc dev has the archive.
  await tab.goto(`${cluster.url}/#/proof`);
  await fill(tab, { 'Phone number': '201-555-0160' });
  await press(tab, 'Search');
  await rowOf(tab, 'Records', 'opt-out added').waitFor();
  const proof = await downloaded(rowOf(tab, 'Records', 'was LISTED'), /^Download the proof/);
  assert.match(await cluster.verifyProof(proof), /2015550160/);

  await press(tab, 'Show the report');
  await rowOf(tab, 'Violations', '+12015550161', 'unchecked').waitFor();
  assert.match(await downloaded(tab, 'Download the full report'), /^<!doctype html>/i);
  assert.match(await downloaded(tab, 'Export all violations'), /\+12015550161,unchecked/);

  await fill(tab, { "Dialer's time zone": 'UTC' });
  await drop(tab, 'cdr.csv', `to,time\n2015550160,${new Date().toISOString().slice(0, -1)}\nanonymous,\n`);
  await sees(tab, '1 call to import, 1 invalid row');
  await press(tab, 'Import');
  await sees(tab, '1 call imported');
  assert.match(await downloaded(tab, 'Download rejected rows'), /anonymous/);
  await fill(tab, { "Consumer's time zone": 'America/Chicago' });
  await press(tab, 'Prepare evidence');
  await sees(tab, '1 call, 1 violation');
  assert.match(await cluster.verifyProof(await downloaded(tab, 'Download its proofs')), /opt_out_added/);
});

test('a text reply that may be an opt-out is confirmed or dismissed', '#/lists', async (tab, cluster) => {
  await cluster.api('POST', '/dnc/webhooks', { name: 'sms', provider: 'bandwidth', secret: 'sms:secret' });
  for (const from of ['+13035550141', '+13035550142']) {
    const { status } = await fetch(`${cluster.url}/api/v1/dnc/inbound/default/sms`, {
      method: 'POST',
      headers: { authorization: `Basic ${btoa('sms:secret')}` },
      body: JSON.stringify([{ type: 'message-received', message: { id: from, from, text: '' } }]),
    });
    assert.equal(status, 204);
  }
  await go(tab, 'Opt-outs');
  for (const [number, action, result] of [
    ['+13035550141', 'Confirm', 'has opted out'],
    ['+13035550142', 'Dismiss', 'Dismissed the reply'],
  ]) {
    await rowOf(tab, 'Text replies to review', number).getByRole('button', { name: action }).click();
    await fill(tab.getByRole('dialog'), { 'Reviewed by': 'compliance' });
    await agree(tab, action);
    await sees(tab, result);
  }
  await rowOf(tab, 'Opt-outs', '+13035550141', 'requested by consumer').waitFor();
  await rowOf(tab, 'Opt-outs', '+13035550142').waitFor({ state: 'detached' });
});
