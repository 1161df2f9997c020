// Asks once what a dialer's own dispositions mean, and saves the answers for all later calls.

import { call } from '../api.js';
import { changes } from '../changes.js';
import { may } from '../session.js';
import { button, select } from '../ui.js';

const LAYOUT = 'dispositions';

/** @type {Choice[]} */
const MEANINGS = [
  ['', 'Choose one'],
  ['other', 'No request to stop'],
  ['do_not_call', 'Asked not to be called'],
  ['wrong_number', 'Wrong number'],
  ['not_dialed', 'The number was not dialed'],
];

/** @param {[value: string, meaning: string][]} answers */
async function save(answers) {
  const { layouts } = await call('GET /api/v1/dnc/layouts');
  const old = layouts.find((it) => it.name === LAYOUT)?.layout ?? { kind: 'calls', columns: [] };
  const layout = { ...old, dispositions: { ...old.dispositions, ...Object.fromEntries(answers) } };
  await call('PUT /api/v1/dnc/layouts/{name}', { path: { name: LAYOUT }, json: { layout } });
}

/** @param {Page} page @param {() => void} saved */
export function dispositions(page, saved) {
  const change = changes(page, saved);

  const ask = (/** @type {string[]} */ values) =>
    change.ask(
      {
        title: 'What do these dispositions mean?',
        text: 'You are asked only once. A request not to be called adds the number to your internal DNC list.',
        action: 'Save',
        fields: values.map((value, at) => select(value, `meaning${at}`, MEANINGS)),
      },
      async (fields) => {
        /** @type {[string, string][]} */
        const answers = values.map((value, at) => [value, fields[`meaning${at}`]]);
        if (answers.some(([, it]) => it)) await save(answers.filter(([, it]) => it));
        return undefined;
      },
    );

  return {
    /** @param {Diagnostic} it */
    button: (it) =>
      may('dnc:write')
        ? button('Say what they mean', () => ask(/** @type {{ values: string[] }} */ (it.params).values))
        : '',
    view: change.view,
  };
}
