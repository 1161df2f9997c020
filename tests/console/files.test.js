// The console's files: their origin, and that they fit the router.

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

import { PAGES } from '../../router/console/assets/pages/integrations/manual.js';
import { RECIPES } from '../../router/console/assets/pages/integrations/recipes.js';
import { declarations } from './support/api-types.js';
import { FROM_SOURCE } from './support/browser.js';
import { Cluster } from './support/cluster.js';
import { FOLDER, POLICY, ROOT, servedFiles } from './support/served.js';

const read = (...path) => readFileSync(join(...path), 'utf8');
const MODULES = join(ROOT, 'tests/console/node_modules');
const MANUAL = Object.fromEntries(PAGES.map((it) => [it, read(FOLDER, `pages/integrations/manual/${it}.txt`)]));
const VENDORED = [
  ['lit-html.js', 'lit-html', '.'],
  ['uPlot.esm.js', 'uplot', 'dist'],
  ['uPlot.min.css', 'uplot', 'dist'],
];

test("the text to paste into a dialer is the manual's, which is tested against real peers or by replay", () => {
  const target = { http: 'http://dnc.example:7484', key: 'dnck_YOUR_KEY' };
  for (const name of ['VICIdial', 'Asterisk', 'FreeSWITCH', 'Kamailio']) {
    const page = read(ROOT, `docs/integrations/${name.toLowerCase()}.md`);
    for (const [where, text] of RECIPES.find((it) => it.name === name).parts(target, MANUAL))
      assert.ok(page.includes(`\n${text}\n\`\`\``), `${name}: "${where}" differs from the manual`);
  }
});

test("the text to paste has the router's address and the key, and no placeholder", () => {
  const target = { http: 'https://router.test:8443', host: 'router.test', port: '8443', key: 'dnck_1' };
  for (const { name, parts } of RECIPES) {
    const text = parts(target, MANUAL).join();
    assert.match(text, /router\.test:8443/, name);
    assert.doesNotMatch(text, /dnc\.example|YOUR_KEY|http:\/\//, name);
  }
  const [[, dialPlan]] = RECIPES.find((it) => it.name === 'Asterisk').parts(target, MANUAL);
  assert.ok(dialPlan.includes('CURL(https://dnc:dnck_1@router.test:8443/switch/check/'));
});

test('vendored files are those of their packages, with version, licence and digest written down', () => {
  const written = read(FOLDER, 'vendor/licenses.txt');
  for (const [name, from, folder] of VENDORED) {
    const text = read(FOLDER, 'vendor', name);
    assert.ok(text === read(MODULES, from, folder, name), `${name} differs from its package`);
    const { version } = JSON.parse(read(MODULES, from, 'package.json'));
    const digest = createHash('sha256').update(text).digest('hex');
    for (const part of [`${from} ${version}`, `${digest}  ${name}`, read(MODULES, from, 'LICENSE').trim()]) {
      assert.ok(written.includes(part), `licenses.txt lacks ${part}`);
    }
  }
  assert.equal(servedFiles().filter(({ name }) => name.startsWith('vendor/')).length, VENDORED.length + 1);
});

test('a router', async (t) => {
  const cluster = await Cluster.dev();
  t.after(() => cluster.stop());

  await t.test('has each route and field that the types declare', async () => {
    // The API may grow without a change here.
    const members = (text) => {
      let owner = '';
      return text.split('\n').map((line) => (/^ {2}\S/.test(line) ? (owner = line) : owner + line));
    };
    const offered = new Set(members(declarations(await cluster.api('GET', '/openapi.json'))));
    const gone = members(read(ROOT, 'tests/console/types/api.d.ts')).filter((line) => !offered.has(line));
    assert.deepEqual(gone, [], 'run tests/console/run.sh types');
  });

  await t.test('serves the files as they are, under its content security policy', { skip: FROM_SOURCE }, async () => {
    for (const { name, path } of servedFiles()) {
      const answer = await cluster.fetch(name === 'index.html' ? '/' : `/console/${name}`);
      assert.ok((await answer.text()) === read(path), `${name} differs: rebuild, or set CONSOLE_FROM_SOURCE=1`);
      assert.equal(answer.headers.get('content-security-policy'), POLICY);
    }
  });
});
