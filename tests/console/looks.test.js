// Each page with something on it: accessible in light and dark, and no wider than a phone.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';

import axe from 'axe-core';

import { choose, drop, fill, lookUp, press, rowOf, sees, verdictIs } from './support/browser.js';
import { day, until } from './support/cluster.js';
import { suite } from './support/suite.js';

const AREAS = '201 202 203 212 213 214 305 312 404 415 512 551 609 617 646 702 718 732 908 973'.split(' ');
const numbers = (each, areas = AREAS) =>
  areas.flatMap((area) => Array.from({ length: each }, (_, at) => `${area}555${String(100 + at).padStart(4, '0')}`));

async function addWebhooks(cluster) {
  const receiver = createServer((_, response) => response.writeHead(204).end())
    .listen(0, '127.0.0.1')
    .unref();
  await once(
    receiver.on('connection', (socket) => socket.unref()),
    'listening',
  );
  await cluster.api('POST', '/dnc/webhooks', { name: 'crm', url: `http://127.0.0.1:${receiver.address().port}/dnc` });
  await cluster.api('POST', '/dnc/webhooks', { name: 'sms', provider: 'bandwidth', secret: 'sms:secret' });
  await cluster.fetch('/api/v1/dnc/inbound/default/sms', {
    method: 'POST',
    headers: { authorization: `Basic ${btoa('sms:secret')}` },
    body: JSON.stringify([
      { type: 'message-received', message: { id: '1', from: '+13055550141', text: 'wrong number' } },
    ]),
  });
}

async function fillCluster(cluster) {
  await cluster.load('federal', numbers(18), { covers: AREAS, daysAgo: 26, name: 'national-a.txt' });
  await cluster.load('federal', numbers(20), { covers: AREAS, daysAgo: 9, name: 'national-b.txt' });
  await cluster.api('POST', '/dnc/registries', { name: 'litigator', type: 'litigation' });
  await cluster.load('litigator', numbers(2), { covers: AREAS, daysAgo: 26 });
  await cluster.callAnyTime();
  await cluster.api('PATCH', '/dnc/policies', { add_closures: [{ place: 'US-FL', reason: 'Hurricane emergency' }] });
  await cluster.api('POST', '/dnc/tenants', { name: 'acme', holds: { federal: ['201', '202'] } });
  await cluster.api('POST', '/dnc/keys', { name: 'dialer', role: 'telephony', numbers_per_s: 500 });
  await cluster.api('POST', '/dnc/keys', { name: 'prometheus', role: 'reader', whole_cluster: true });
  await cluster.api('POST', '/dnc/suppression/rules', {
    type: 'prefix',
    pattern: '617999',
    description: 'Hospital lines',
    author: 'maria',
  });
  await addWebhooks(cluster);
  for (const [phone_number, ground, daysAgo, proof] of [
    ['2015550110', 'purchase', 40, 'Order 4711'],
    ['2125550111', 'inquiry', 120, 'Quote request'],
    ['4155550112', 'consent', 200, 'Web form'],
  ])
    await cluster.api('POST', '/dnc/exemptions', {
      phone_number,
      ground,
      since: day(daysAgo),
      proof,
      open_contract: ground === 'purchase',
      granted_by: 'maria',
    });
  await cluster.verdict('2015550105');
  await cluster.optOut('2015550105');
  await cluster.optOut('2125550142', 'web form');
  await cluster.optOut('4155550177', 'STOP by text message');
  await cluster.verdict('2015550105');
  await cluster.api('POST', '/dnc/check/bulk', { phone_numbers: numbers(45) });
  await cluster.api('POST', '/dnc/calls', {
    calls: [{ phone_number: '2015550105', called_at: new Date().toISOString() }],
  });
  await until('records are in the archive', async () => {
    const { records } = await cluster.api('GET', '/dnc/audit/records?phone_number=2015550105');
    return records.some((it) => it.event === 'call');
  });
}

const shared = suite(async () => {}, { backups: true });

async function assertLooksRight(tab) {
  await tab.locator('[aria-busy]').first().waitFor({ state: 'detached' });
  await tab.evaluate(axe.source);
  const show = async (colorScheme, width) => {
    await tab.emulateMedia({ colorScheme });
    await tab.setViewportSize({ width, height: 860 });
    await tab.evaluate(() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn))));
  };
  for (const [colorScheme, width] of [
    ['light', 1280],
    ['dark', 320],
  ]) {
    await show(colorScheme, width);
    const { violations } = await tab.evaluate(() =>
      window.axe.run({ preload: false, resultTypes: ['violations'], rules: { 'target-size': { enabled: true } } }),
    );
    assert.deepEqual(
      violations.flatMap(({ id, nodes }) => nodes.map((it) => `${colorScheme} ${id}: ${it.html} ${it.failureSummary}`)),
      [],
    );
    assert.equal(await tab.evaluate(() => document.documentElement.scrollWidth), width);
  }
  const scrolling = await tab.$$eval('.scroll', (all) =>
    all.filter((it) => it.scrollWidth > it.clientWidth).map((it) => it.ariaLabel),
  );
  assert.deepEqual(scrolling, [], 'no table hides columns on a phone');
}

/** The first pages are those of an empty cluster. */
let filled;
function looks(name, hash, prepare, { isEmpty = false, ...expected } = {}) {
  const work = async (tab, cluster) => {
    if (!isEmpty) {
      await (filled ??= fillCluster(cluster));
      await tab.reload();
    }
    await prepare(tab, cluster);
    await assertLooksRight(tab);
  };
  shared.test(`${name} is accessible, and fits a phone`, hash, work, expected);
}

/** The router of dnc dev says UNKNOWN after a second, which a busy machine can take. */
const inTime = (tab, check) =>
  until('the check is in time', async () => {
    await check();
    await sees(tab, /hecked (at|\w+ \d)/);
    return !(await tab.innerText('main')).includes('unavailable');
  });

const lookedUp = (number, verdict) => (tab) =>
  inTime(tab, () => lookUp(tab, number)).then(() => verdictIs(tab, verdict));
const withRow = (table, text) => (tab) => rowOf(tab, table, text).waitFor();

looks('overview-empty', '', (tab) => sees(tab, 'Finish setting up'), { isEmpty: true });
looks('start', '#/start', (tab) => sees(tab, 'telemarketing.donotcall.gov'), { isEmpty: true });
looks('opt-outs-empty', '#/opt-outs', (tab) => sees(tab, 'No opt-outs yet'), { isEmpty: true });

looks('overview', '', async (tab) => {
  await sees(tab, /You can call, but not everywhere|Not right now/);
  await sees(tab.locator('.figures li', { hasText: 'Violations' }), /^1$/);
});

looks('menu', '#/rules', async (tab) => {
  await tab.setViewportSize({ width: 375, height: 860 });
  await press(tab, 'Menu');
  await tab.getByRole('link', { name: 'Evidence' }).waitFor();
});

looks('check', '#/lookup', async (tab) => {
  await lookedUp('(201) 555-0105', 'LISTED')(tab);
  await sees(tab, 'Taken by agent-7');
});
looks('lookup-clear', '#/lookup', lookedUp('201-555-0110', 'CLEAR'));
looks('lookup-closed', '#/lookup', lookedUp('305-555-0150', 'NOT NOW'));
looks('lookup-unknown', '#/lookup', lookedUp('206-555-0150', 'UNKNOWN'));

looks('attempts', '#/hours/attempts', (tab) => sees(tab, 'These limits do not block'));
looks('reassigned', '#/exemptions/reassigned', (tab) => sees(tab, 'Import the answers'));
looks('deactivations', '#/exemptions/deactivations', (tab) => sees(tab, 'Import deactivated numbers'));
looks('paste', '#/scrub/paste', async (tab) => {
  await fill(tab, { 'Phone numbers': '201-555-0150, 201-555-0100, 206-555-0100, 305-555-0150, 555-0100' });
  await inTime(tab, () => press(tab, 'Check'));
});

looks('scrub', '#/scrub', async (tab) => {
  const leads = [
    'Name,Phone,Mobile,ZIP',
    'Ada Example,201-555-0150,201-555-0151,07030',
    'Bo Example,201-555-0152,202-555-0110,07302',
    'Cy Example,212-555-0142,,10001',
    'Di Example,206-555-0100,,98101',
  ];
  await drop(tab, 'leads.csv', leads.join('\n'));
  await press(tab, 'Scrub');
  await sees(tab, 'Download clean.csv');
});

looks('in-use', '#/scrub', async (tab) => {
  // dnc dev keeps no scrub results. in-use.test.js has a real server.
  const at = new Date().toISOString();
  const list = { in_use_since: at, checked_at: at, state: 'current', confirmed: 0 };
  const json = {
    lists: [
      { ...list, id: '1', file_name: 'spring-leads.csv', numbers: 7369, newly_blocked: 9, unknown: 3 },
      { ...list, id: '2', file_name: 'web-forms.xlsx', numbers: 1204, newly_blocked: 3, unknown: 0 },
    ],
    newly_blocked: 12,
    unknown: 3,
    downloads: [{ id: '7', downloaded_at: at, numbers: 12 }],
  };
  await tab.route('**/dnc/leads/lists', (route) => route.fulfill({ json }));
  await tab.getByRole('link', { name: 'In use' }).click();
  await sees(tab, '12 newly blocked numbers');
});

looks('scrub-running', '#/scrub', async (tab) => {
  await drop(tab, 'leads.csv', 'Name,Phone\nAda Example,201-555-0150\n');
  await sees(tab, 'The scrub checks Phone');
  await tab.route('**/dnc/scrub?*', () => {});
  await press(tab, 'Scrub');
  await tab.getByRole('progressbar').waitFor();
});

looks('lists', '#/lists', withRow('Versions', 'Active'));

looks('lists-preview', '#/lists', async (tab) => {
  await drop(tab, `${day()}_206_1B4E28BA.txt`, '206,5550100\n206,5550101\n206,555O199\n');
  await sees(tab, 'Nothing has changed yet');
});

looks('opt-outs', '#/opt-outs', withRow('Opt-outs', 'web form'));
looks('opt-outs-dialog', '#/opt-outs', (tab) => press(tab, 'Add a number'));

looks('opt-outs-import', '#/opt-outs/import', async (tab) => {
  await drop(tab, 'old-dnc.csv', 'Name,Phone\nAl Example,(201) 555-0120\nBo Example,none\n');
  await sees(tab, '1 opt-out to import');
});

looks('exemptions', '#/exemptions', withRow('Exemptions', 'Expired'));

looks('exemptions-import', '#/exemptions/import', async (tab) => {
  const rows = [`Al Example,201-555-0101,${day(30)},Signed,West`, `Bo Example,201-555-0102,${day(9)},Lost,East`];
  await drop(tab, 'customers.csv', ['Name,Phone,Closed,Stage,Team', ...rows].join('\n'));
  await choose(tab, 'Column “Closed”', 'purchase_date');
  await sees(tab, 'Count only rows where it is Signed');
});

looks('history', '#/history', async (tab, cluster) => {
  await cluster.api(
    'POST',
    '/dnc/suppression/upload?file_name=stops.csv&reason=STOP&added_by=maria',
    'Phone,Name\n3125550190,Al\n',
  );
  await tab.reload();
  await press(tab, 'Details of stops.csv');
  await rowOf(tab, 'Details', 'Checksum').waitFor();
});

looks('buy', '#/lists/buy', withRow('Missing state lists', 'Florida'));
looks('rules', '#/rules', withRow('Rules', 'Hospital'));
looks('hours', '#/hours', withRow('Closures', 'Florida'));
looks('hours-by-state', '#/hours/rules', withRow('Legal hours', 'Texas'));
looks('replies', '#/replies', withRow('Text replies to review', 'wrong number'));

looks('calls', '#/calls', async (tab) => {
  await drop(tab, 'cdr.csv', `Phone number,Called at\n2015550160,${day(2)} 14:05:00Z\n`);
  await sees(tab, '1 call to import');
});

looks('evidence', '#/evidence', async (tab) => {
  await fill(tab, { 'Phone number': '(201) 555-0105' });
  await press(tab, 'Search');
  await press(tab, 'Prepare evidence');
  await sees(tab, 'Download the evidence file');
});

looks('report', '#/report', withRow('Safe harbor', '31 days'));
looks('report-review', '#/report', (tab) => press(tab, 'Review the call to (201) 555-0105'));
looks('report-policy', '#/report', (tab) => press(tab, 'Store the policy'));

looks('integrations', '#/integrations', async (tab) => {
  await press(tab, 'Asterisk');
  await fill(tab, { 'Number to test': '(201) 555-0105' });
  await press(tab, 'Test');
  await sees(tab, 'The call would be blocked');
});

looks('webhooks', '#/webhooks', async (tab) => {
  await press(tab, 'Log of crm');
  await rowOf(tab, 'Deliveries', 'Delivered').waitFor();
});

looks('people-dialog', '#/people', (tab) => press(tab, 'Invite a person'));
looks('alerts-dialog', '#/alerts', (tab) => press(tab, 'Set up alerts'));
looks('people', '#/people', (tab) => sees(tab, 'Invite a person'));
looks('alerts', '#/alerts', (tab) => sees(tab, 'Set up alerts'));
looks('keys', '#/keys', withRow('Keys', 'dialer'));
looks('keys-dialog', '#/keys', (tab) => press(tab, 'Create a key'));
looks('tenants', '#/tenants', withRow('Tenants', 'acme'));
looks('backups', '#/backups', withRow('Backups', 'Complete'));
looks('cluster', '#/operations', withRow('Shards', 'leader'));

looks('live', '#/operations/live', async (tab, cluster) => {
  await sees(tab, 'Streaming');
  await cluster.optOut('3125550188');
  const samples = tab.locator('[aria-label=Samples] tbody tr');
  await until('the charts have lines', async () => {
    await cluster.api('POST', '/dnc/check/bulk', {
      phone_numbers: [...numbers(80, ['202', '305']), ...numbers(6, ['206'])],
    });
    return (await samples.count()) >= 2;
  });
  await rowOf(tab, 'Events', 'number.suppressed').waitFor();
});

looks('sign-in', '#/rules', async (tab, cluster) => {
  const { url } = await cluster.addRouter({ keys: true });
  await tab.route('**/api/v1/session', (route) =>
    route.fulfill({ json: { authentication_required: true, single_sign_on: true } }),
  );
  await tab.goto(url);
  await tab.getByText('Use an API key instead').click();
});
