// The system's Chromium, and a tab that fails its test on any error or report of the content security policy.

import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';

import { chromium } from 'playwright-core';

import { PATIENCE_MS } from './cluster.js';
import { FOLDER, POLICY } from './served.js';

export const FROM_SOURCE = Boolean(process.env.CONSOLE_FROM_SOURCE);

/** The viewer's time zone. */
export const ZONE = 'America/Chicago';

function executable() {
  const folders = process.env.PATH.split(delimiter);
  const paths = ['chromium', 'chromium-browser', 'google-chrome'].flatMap((name) =>
    folders.map((it) => join(it, name)),
  );
  return (
    process.env.CHROMIUM ??
    paths.find(existsSync) ??
    assert.fail('no chromium on the PATH: install it, or set CHROMIUM')
  );
}

/** A browser's tab. Tests use it one after the other, for a new one takes longer than most of them. */
export async function launch({ zone = ZONE } = {}) {
  const browser = await chromium.launch({
    executablePath: executable(),
    args: [
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-gpu',
      '--disable-lcd-text',
      '--no-proxy-server',
      '--no-pings',
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
    ],
  });
  const context = await browser.newContext({ locale: 'en-US', timezoneId: zone, ignoreHTTPSErrors: true });
  context.setDefaultTimeout(PATIENCE_MS);
  if (FROM_SOURCE) await serveFromSource(context);
  await context.addInitScript(() => {
    addEventListener('securitypolicyviolation', (it) => console.error(`CSP: ${it.violatedDirective}`));
  });
  return context.newPage();
}

/** Answers for the console's files from their folder. */
const serveFromSource = (context) =>
  context.route(
    ({ pathname }) => pathname === '/' || pathname.startsWith('/console/'),
    (route) => {
      const name = new URL(route.request().url()).pathname.slice('/console/'.length) || 'index.html';
      return route.fulfill({ path: join(FOLDER, name), headers: { 'content-security-policy': POLICY } });
    },
  );

/**
 * Runs `work` with the console loaded anew at `url`.
 * Chromium logs each request that fails: `failing` matches those that the test brings about.
 */
export async function visit(tab, url, { failing }, work) {
  const errors = [];
  const onError = (error) => errors.push(error.stack);
  const onMessage = (message) => {
    const text = message.text();
    // A busy machine may make any round of polling unavailable.
    const expected = text.startsWith('Failed to load resource') && (failing?.test(text) || text.includes('503'));
    if (message.type() === 'error' && !expected) errors.push(`${text} (${message.location().url})`);
  };
  await tab.setViewportSize({ width: 1280, height: 860 });
  await tab.emulateMedia({ colorScheme: 'light' });
  tab.on('pageerror', onError).on('console', onMessage);
  try {
    await tab.goto(url);
    await tab.getByRole('heading', { level: 1 }).waitFor();
    await work(tab).catch(async (cause) => {
      throw new Error(`${cause.message}\n${errors.join('\n')}\nThe page says:\n${await tab.innerText('body')}`, {
        cause,
      });
    });
    assert.deepEqual(errors, []);
  } finally {
    tab.off('pageerror', onError).off('console', onMessage);
    await tab.evaluate(() => sessionStorage.clear());
    await tab.goto('about:blank');
    await tab.unrouteAll({ behavior: 'ignoreErrors' });
  }
}

export const press = (within, name) => within.getByRole('button', { name, exact: true }).click();

export const sees = (within, text) => within.getByText(text).first().waitFor();

/** The entries of the sidebar, by the names of their tabs. */
const ENTRY_OF = Object.fromEntries(
  Object.entries({
    'DNC lists': ['Rules', 'What to buy'],
    'Internal DNC list': ['Text replies'],
    'Reports and evidence': ['Report', 'Call logs', 'Evidence'],
    Integrations: ['Webhooks'],
    System: ['Backups', 'Alerts', 'Health'],
  }).flatMap(([entry, tabs]) => tabs.map((name) => [name, entry])),
);

/** Follows a link. The heading stays the same between tabs, so this waits until the old page is gone. */
async function follow(tab, navigation, name) {
  const link = navigation.getByRole('link', { name, exact: true });
  const isNew = (await link.getAttribute('href')) !== (new URL(tab.url()).hash || '#/');
  const old = await tab.$('main');
  await link.click();
  if (isNew) await old.waitForElementState('hidden');
}

export const openTab = (tab, name) => follow(tab, tab.locator('.tabs'), name);

/** Opens an entry of the sidebar, or one of its tabs. */
export async function go(tab, name) {
  const entry = ENTRY_OF[name] ?? name;
  await follow(tab, tab.getByRole('navigation', { name: 'Pages' }), entry);
  await tab.getByRole('heading', { name: entry, level: 1 }).waitFor();
  if (entry !== name) await openTab(tab, name);
}

export async function fill(within, fields) {
  for (const [label, value] of Object.entries(fields)) await within.getByLabel(label, { exact: true }).fill(value);
}

/** The row of a table that has all these texts. */
export const rowOf = (tab, table, ...texts) =>
  texts
    .reduce(
      (rows, hasText) => rows.filter({ hasText }),
      tab.getByRole('table', { name: table, exact: true }).getByRole('row'),
    )
    .first();

/** The text of the file that a button gives. */
export async function downloaded(within, name) {
  const [file] = await Promise.all([(within.page?.() ?? within).waitForEvent('download'), press(within, name)]);
  return readFileSync(await file.path(), 'utf8');
}

export async function drop(tab, name, text) {
  const dataTransfer = await tab.evaluateHandle(
    ([name, text]) => {
      const transfer = new DataTransfer();
      transfer.items.add(new File([text], name));
      return transfer;
    },
    [name, text],
  );
  await tab.locator('.drop').dispatchEvent('drop', { dataTransfer });
}

export async function lookUp(tab, number) {
  await fill(tab, { 'Phone number': number });
  await press(tab, 'Look up');
}

/** Fills in the open dialog, and presses one of its buttons. */
export async function answer(tab, action, fields = {}) {
  await fill(tab.getByRole('dialog'), fields);
  await press(tab.getByRole('dialog'), action);
}

export const choose = (within, name, value) => within.getByRole('combobox', { name, exact: true }).selectOption(value);

/** The names of the pages in the navigation. */
export const pagesOf = (tab) => tab.getByRole('navigation', { name: 'Pages' }).getByRole('link').allInnerTexts();

/** Waits for the word in large letters. */
export const verdictIs = (tab, word) => tab.locator('.banner strong', { hasText: word }).waitFor();
