// Signing in with OpenID Connect, against a real provider and with TLS on both sides.

import assert from 'node:assert/strict';
import { after, before, test as nodeTest } from 'node:test';

import { fill, go, launch, lookUp, openTab, pagesOf, press, rowOf, sees, verdictIs, visit } from './support/browser.js';
import { until } from './support/cluster.js';
import { clusterWithProvider } from './support/provider.js';

const GROUPS = {
  agent: 'telephony',
  compliance: 'compliance',
  reader: 'reader',
  security: 'security',
  operator: 'whole-cluster:operator',
  admin: 'whole-cluster:admin',
};
const READING = ['Overview', 'DNC lists', 'Calling hours'];
const RECORDS = ['Internal DNC list', 'Exemptions and consent', 'History', 'Reports and evidence', 'Integrations'];
const WORKING = ['Get started', 'Look up a number', 'Scrub leads'];
const SERVERS = ['System'];
const PAGES = {
  agent: ['Look up a number'],
  reader: READING,
  compliance: [...READING, ...RECORDS, ...WORKING],
  security: [...READING, ...RECORDS, 'Scrub leads', 'People and keys'],
  operator: [...READING, ...SERVERS],
  admin: [...READING, ...RECORDS, ...WORKING, ...SERVERS, 'People and keys'],
};
/** The tabs that are pages in their own right. An entry with one page has no tabs. */
const [LISTS, EVIDENCE] = [
  ['What to buy', 'Rules'],
  ['Text replies', 'Report', 'Evidence'],
];
const TABS = {
  agent: [],
  reader: LISTS,
  compliance: [...LISTS, ...EVIDENCE, 'Call logs', 'Webhooks'],
  security: [...LISTS, ...EVIDENCE],
  operator: [...LISTS, 'Health', 'Tenants'],
  admin: [...LISTS, ...EVIDENCE, 'Call logs', 'Webhooks', 'Health', 'Tenants'],
};

let cluster, tab;
before(async () => {
  cluster = await clusterWithProvider(GROUPS);
  tab = await launch();
});
after(() => Promise.all([tab?.context().browser().close(), cluster?.stop()]));

function test(name, work, expected = {}) {
  nodeTest(name, async () => {
    await tab.context().clearCookies();
    Object.assign(cluster, { lifetime: 600 }).events.length = 0;
    await visit(tab, cluster.url, expected, work);
  });
}

async function submitEmail(email) {
  await press(tab, 'Sign in with your company account');
  await fill(tab, { Email: email });
  await press(tab, 'Continue');
}

async function signIn(group) {
  await submitEmail(`${group}@example.com`);
  await sees(tab.getByRole('group', { name: 'Account' }), `${group}@example.com`);
  await tab.locator('main h1:focus, main input:focus').waitFor();
}

const stored = () => tab.evaluate(() => JSON.parse(sessionStorage.getItem('session')));

/** A request from the page, with the given credential. */
const post = (path, json, token = '') =>
  tab.evaluate(
    async ([path, json, token]) => {
      const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` };
      return (await fetch(`/api/v1${path}`, { method: 'POST', headers, body: JSON.stringify(json) })).status;
    },
    [path, json, token],
  );

for (const [group, pages] of Object.entries(PAGES)) {
  // Any 403 is a console error, and fails the test.
  test(`${group} sees only the pages of that role, and none of them is denied`, async () => {
    await signIn(group);
    assert.doesNotMatch(tab.url(), /code=|state=/);
    if (pages.includes('Get started')) await sees(tab.getByRole('navigation', { name: 'Pages' }), 'Get started');
    assert.deepEqual((await pagesOf(tab)).sort(), [...pages].sort());
    const tabs = [];
    for (const name of pages) {
      await go(tab, name);
      const merged = (await tab.locator('.tabs a').allInnerTexts()).filter((it) => TABS.admin.includes(it));
      tabs.push(...merged);
      for (const page of [name, ...merged]) {
        if (page !== name) await openTab(tab, page);
        await tab.locator('main > :not(.heading) >> visible=true').first().waitFor();
        await tab.locator('[aria-busy]').first().waitFor({ state: 'detached' });
        assert.deepEqual(await tab.locator('.note.bad').allInnerTexts(), [], page);
      }
    }
    assert.deepEqual(tabs.sort(), [...TABS[group]].sort());
  });
}

test("an agent's opt-out is recorded under their own name, whatever the request says", async () => {
  await signIn('agent');
  await lookUp(tab, '201-555-0123');
  await press(tab, 'Add to internal DNC list');
  await verdictIs(tab, 'LISTED');
  const other = { phone_number: '2015550124', reason: 'by hand', added_by: 'a colleague' };
  assert.equal(await post('/dnc/suppression', other, (await stored()).key), 201);

  await press(tab, 'Sign out');
  await press(tab, 'Sign out everywhere');
  await signIn('compliance');
  await go(tab, 'Internal DNC list');
  for (const number of ['(201) 555-0123', '(201) 555-0124'])
    await rowOf(tab, 'Opt-outs', number, 'by agent@example.com').waitFor();
});

test('a token that is about to expire is renewed once for all requests, and the new one is used', async () => {
  cluster.lifetime = 4;
  await signIn('reader');
  const first = await stored();
  cluster.lifetime = 600;
  await until(
    'half of its lifetime is over',
    async () => Date.now() > (await stored()).sso.expiresAt - 2000 || (await stored()).sso.lifetime > 4,
  );
  await go(tab, 'Rules');
  await go(tab, 'Overview');
  await sees(tab, "You can't call right now");
  await until('the token is renewed', async () => (await stored()).key !== first.key);
  const renewed = await stored();
  assert.ok(renewed.sso.lifetime > 4);
  // The provider revokes the grant if a refresh token is used twice.
  assert.deepEqual([...new Set(cluster.events)], ['authorization_code', 'refresh_token']);
});

test(
  'signing out revokes the refresh token and ends the session at the provider',
  async () => {
    await signIn('agent');
    const { sso } = await stored();
    await press(tab, 'Sign out');
    await tab.getByRole('button', { name: 'Sign out everywhere' }).waitFor();
    assert.ok(cluster.events.includes('revoked'));
    await press(tab, 'Sign out everywhere');
    await sees(tab, 'Sign in to dnc');
    assert.doesNotMatch(JSON.stringify(await stored()), /eyJ/);
    assert.equal(await post('/session/refresh', { refresh_token: sso.refreshToken }), 400);
    await press(tab, 'Sign in with your company account');
    await tab.getByLabel('Email').waitFor();
  },
  { failing: /400/ },
);

test('a new tab joins the sign-in without a prompt, and returns to its page', async () => {
  await signIn('compliance');
  const second = await tab.context().newPage();
  await second.goto(`${cluster.url}/#/rules`);
  await sees(second, 'No rules yet');
  await second.close();
});

test(
  'a user without a role, a canceled sign-in and a link from elsewhere each get an explanation',
  async () => {
    await submitEmail('');
    await sees(tab, 'did not sign you in: canceled');
    await tab.goto(`${cluster.url}/?code=old&state=other`);
    await sees(tab, 'That sign-in was not started in this tab');
    await submitEmail('visitor@example.com');
    await sees(tab, 'this token has no known role');
  },
  { failing: /403/ },
);

test('an API key still works', async () => {
  await tab.getByText('Use an API key instead').click();
  await fill(tab, { 'API key': cluster.adminKey });
  await press(tab, 'Sign in');
  await go(tab, 'Health');
});
