// Follows docs/manager.md. Every label and quotation that a step uses must be both in the page and on the screen.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

import { choose, downloaded, drop, fill, go, launch, press, sees, verdictIs, visit } from './support/browser.js';
import { ROOT } from './support/served.js';
import { PASSWORD, Server, temporaryFolder } from './support/server.js';

const PAGE = readFileSync(join(ROOT, 'docs/manager.md'), 'utf8');
const STEPS = PAGE.slice(PAGE.indexOf('\n## 2. '), PAGE.indexOf('\n## If something fails'));
/** Bold text that ends with a period is a warning, not a label. */
const unused = new Set(STEPS.match(/\*\*[^*]+\*\*|"[^"]+"/g).filter((it) => !it.endsWith('.**')));

function inPage(text) {
  assert.ok(STEPS.includes(text), `docs/manager.md lacks ${text}`);
  unused.delete(text);
}

function label(text) {
  inPage(`**${text}**`);
  return text;
}

/** Runs the page's commands that make the sample files, and returns a reader of the file with a given ending. */
function makeSamples() {
  const cwd = temporaryFolder();
  execFileSync('bash', ['-ec', PAGE.match(/(?<=^\$ )printf .*/gm).join('\n')], { cwd });
  return (ending) => {
    inPage(`\`${ending}\``);
    const name = readdirSync(cwd).find((it) => it.endsWith(ending));
    return [name, readFileSync(join(cwd, name), 'utf8')];
  };
}

test("the manager's quick start works as it is written", async (t) => {
  const [server, tab, sample] = [await Server.launch(t), await launch(), makeSamples()];
  t.after(() => tab.context().browser().close());

  function says(text) {
    inPage(`"${text}"`);
    return sees(tab, text);
  }
  async function lookUp(number, verdict) {
    inPage(`| ${number} | ${verdict} |`);
    await fill(tab, { [label('Phone number')]: number });
    await press(tab, label('Look up'));
    await verdictIs(tab, verdict);
  }

  await visit(tab, server.setupLink, {}, async () => {
    await fill(tab, {
      [label('Company name')]: 'Harbor Solar',
      [label('Email or username')]: 'manager@example.com',
      [label('New password')]: PASSWORD,
      [label('Repeat the password')]: PASSWORD,
    });
    await press(tab, label('Create admin'));
    await says("You can't call right now");

    await tab.getByRole('link', { name: label('Continue setup') }).click();
    await says('Load the National DNC list');
    await drop(tab, ...sample('_614_sample.txt'));
    await says('3 numbers read');
    await press(tab, label('Load this list'));
    await says('Is this the right file, and complete?');
    await tab.getByLabel(label('This is the complete list from the FTC')).check();
    await press(tab, label('Load anyway'));
    await says('The National DNC list is active');

    await tab.getByRole('button', { name: label('Set calling hours and consent') }).click();
    await choose(tab, label('How you call'), { label: label('Live agent, by hand or from a list') });
    await press(tab, label('Save'));
    await says('Saved. This applies to the next check.');

    // Not a step of the page: this makes CLEAR independent of the time at which the test runs.
    const allDay = { place: 'US', weekdays: '00:00-24:00', citation: 'a test' };
    await server.api('PATCH', '/dnc/policies', { global: true, add_hours_rules: [allDay] });

    await go(tab, label('Look up a number'));
    await lookUp('614-555-0100', 'LISTED');
    await says('Do not call.');
    await says('On the National DNC list');
    await lookUp('212-555-0123', 'UNKNOWN');
    await says('Do not call: this number could not be verified.');
    await lookUp('614-555-0123', 'CLEAR');
    await says('You may call.');

    await press(tab, label('Add to internal DNC list'));
    await says('(614) 555-0123 is now on your internal DNC list');
    await verdictIs(tab, 'LISTED');

    await go(tab, label('Scrub leads'));
    await drop(tab, ...sample('leads.csv'));
    await says('The scrub checks Phone');
    await press(tab, label('Scrub'));
    await says('2 clean rows');
    inPage(`\`\`\`csv\n${await downloaded(tab, label('Download clean.csv'))}\`\`\``);
  });
  assert.deepEqual([...unused], [], 'the page has labels or quotations that this test does not look for');
});
