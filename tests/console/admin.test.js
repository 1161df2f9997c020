// The pages for administrators: webhooks, backups, the cluster and live figures.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { createServer } from 'node:http';

import { answer, fill, go, press, rowOf, sees } from './support/browser.js';
import { Cluster, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const shared = suite(
  async (cluster) => {
    await cluster.load('federal', ['2015550100', '2015550101'], { daysAgo: 10 });
    return cluster.addRouter();
  },
  { backups: true },
);
const { test } = shared;

test(
  'a webhook is added and tested, logs its deliveries, and is paused and deleted',
  '#/rules',
  async (tab, cluster) => {
    let status = 500;
    const receiver = createServer((_, response) => response.writeHead(status).end())
      .listen(0, '127.0.0.1')
      .unref();
    await once(receiver, 'listening');
    // Only the router of dnc dev has the key for secrets.
    await tab.goto(`${cluster.url}/#/webhooks`);
    await press(tab, 'Add a webhook');
    await answer(tab, 'Add webhook', { Name: 'CRM', URL: `http://127.0.0.1:${receiver.address().port}/dnc` });
    await sees(tab, 'whsec_');
    await press(tab, 'Test crm');
    await sees(tab, 'The test failed');
    status = 204;
    await press(tab, 'Test crm');
    await sees(tab, 'crm accepted the test');

    await cluster.optOut('2015550130');
    await press(tab, 'Log of crm');
    await rowOf(tab, 'Deliveries', 'Opt-out added', '(201) 555-0130', 'Delivered').waitFor();
    await press(tab, 'Pause crm');
    await rowOf(tab, 'Outbound webhooks', 'crm', 'Paused').waitFor();
    await press(tab, 'Delete crm');
    await answer(tab, 'Delete');
    await sees(tab, 'No system receives your opt-outs');
    receiver.close().closeAllConnections();
  },
);

test(
  'an integration that is off names its setting, and one that is on has an address that works',
  '#/integrations',
  async (tab, cluster) => {
    await sees(tab, 'This connection is turned off');
    await tab.goto(`${cluster.url}/#/integrations`);
    await press(tab, 'Asterisk');
    await sees(tab, 'Dial(PJSIP/${DNC_NUMBER}@carrier)');
    await press(tab, 'Other');
    await press(tab, 'Create a key');
    await sees(tab, 'Created the key dialer-other');
    assert.equal(await (await fetch(await tab.innerText('.snippet pre'))).text(), 'LISTED');
  },
);

test('a backup is made and verified', '#/backups', async (tab, cluster) => {
  await sees(tab, 'Automatic backups are off');
  await tab.goto(`${cluster.url}/#/backups`);
  await sees(tab, 'Backups are current');
  await press(tab, 'Back up now');
  await sees(tab, 'The backup is complete');
  await press(rowOf(tab, 'Backups', 'Complete'), /^Verify/);
  await sees(tab, 'The backup is intact');
});

test('a restore is explained, and confirmed only after its question', '#/backups', async (tab, cluster) => {
  await tab.getByText('How do I restore a backup?').click();
  await sees(tab, 'dnc backup restore LOCATION');

  const place = `file://${cluster.folder}/by-hand`;
  mkdirSync(new URL(place));
  await cluster.api('POST', '/cluster/backups', { place });
  const [{ name }] = (await cluster.api('GET', `/cluster/backups?place=${place}`)).backups;
  const restored = await Cluster.dev();
  try {
    await restored.api('POST', '/cluster/backups/restore', { place, name });
    await tab.goto(restored.url);
    await tab.locator('.facts li', { hasText: 'restored from a backup' }).getByRole('link').click();
    await sees(tab, /Re-enter the opt-outs.* since /);
    await press(tab, 'Confirm the restore');
    await answer(tab, 'Confirm');
    assert.equal(await restored.verdict('2015550150'), 'UNKNOWN');
    await tab.getByLabel('All changes since the backup have been re-entered').check();
    await answer(tab, 'Confirm');
    await sees(tab, 'The restore is confirmed');
    assert.equal(await restored.verdict('2015550150'), 'CLEAR');
  } finally {
    await tab.goto(cluster.url);
    await restored.stop();
  }
});

test('a replacement can take over from the cluster that it was restored from', '#/backups', async (tab, cluster) => {
  const place = `file://${cluster.folder}/to-replace`;
  mkdirSync(new URL(place));
  await cluster.api('POST', '/cluster/backups', { place });
  const restored = await Cluster.dev();
  try {
    await restored.api('POST', '/cluster/backups/restore', { place, latest: true, replaces: true });
    await tab.goto(`${restored.url}/#/backups`);
    await press(tab, 'Confirm the restore');
    await tab.getByLabel('All changes since the backup have been re-entered').check();
    await tab.getByLabel('resume its webhooks').check();
    await answer(tab, 'Confirm');
    await sees(tab, 'This system has taken over');
    assert.equal(await restored.verdict('2015550150'), 'CLEAR');
  } finally {
    await tab.goto(cluster.url);
    await restored.stop();
  }
});

test('a healthy cluster shows its nodes, processes and shards', '#/operations', async (tab) => {
  await sees(tab, 'Healthy');
  await rowOf(tab, 'Nodes', 'zone-1', 'serving').waitFor();
  await rowOf(tab, 'Processes', 'voter 1', /[\d.]+ ms/).waitFor();
  await rowOf(tab, 'Processes', 'node 1', /[\d.]+ ms/).waitFor();
  await rowOf(tab, 'Shards', 'leader').waitFor();
});

test(
  'a cluster in trouble shows what to do, moves and certificates; one that does not answer shows nothing of before',
  '#/rules',
  async (tab, cluster) => {
    const status = await cluster.api('GET', '/cluster/status');
    status.healthy = false;
    status.problems = [{ severity: 'degraded', what: 'node 1 does not answer', advice: 'start it' }];
    Object.assign(status.nodes[0], { answers: false, error: 'refused' });
    delete status.members[0].round_trip_ms;
    status.members[0].certificate_ends_at = new Date(Date.now() + 3.5 * 86_400_000).toISOString();
    status.plan = { why: 'drain node 1', state: 'carried out', moves: 8, done: 2, bytes_left: 5e6, seconds_left: 300 };
    await tab.route('**/cluster/status', (route) => route.fulfill({ json: status }));
    await go(tab, 'Health');
    for (const text of ['Degraded', 'What to do: start it', '3 days left', '2 of 8 moves done', 'about 5 minutes'])
      await sees(tab, text);

    await tab.route('**/cluster/status', (route) => route.abort());
    await tab.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
    await sees(tab, 'The server did not respond');
    assert.equal(await tab.locator('.status, table').count(), 0);
  },
  { failing: /ERR_FAILED/ },
);

test('checks show up as a rate with their p99', '#/operations/live', async (tab) => {
  const figure = async (name) =>
    parseFloat(await tab.locator('.tiles div', { hasText: name }).locator('dd').innerText());
  await until('a rate is shown', async () => {
    await shared.router.api('GET', '/dnc/check/2015550100');
    return (await figure('LISTED per second')) > 0 && (await figure('p99')) > 0;
  });
  await tab.getByText('Chart data as a table').click();
  await rowOf(tab, 'Samples', /\d\d:\d\d/).waitFor();
});

test('rates and the p99 are counted over all APIs, and not across a restart', '#/rules', async (tab) => {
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

test('events pass their filter, and those of a pause come after it', '#/operations/live', async (tab, cluster) => {
  await sees(tab, 'Streaming');
  await fill(tab, { 'Number starts with': '201-555-014' });
  await press(tab, 'Filter');
  await sees(tab, 'Streaming');
  await cluster.optOut('2015550139');
  await cluster.optOut('2015550140');
  await rowOf(tab, 'Events', 'number.suppressed', '(201) 555-0140').waitFor();
  await press(tab, 'Pause');
  await cluster.optOut('2015550141');
  await press(tab, 'Resume');
  await rowOf(tab, 'Events', '(201) 555-0141').waitFor();
  assert.equal(await rowOf(tab, 'Events', '(201) 555-0139').count(), 0);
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

  await tab.evaluate(() => (location.hash = '#/operations/live'));
  for (const stop of [() => hide(true), () => go(tab, 'People and keys')]) {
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
