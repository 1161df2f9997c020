// Rules: patterns that block every matching number.

import { call } from '../api.js';
import { changes } from '../changes.js';
import { listed, phone, time } from '../format.js';
import { may, recordedName } from '../session.js';
import { badge, button, cardWith, empty, field, hint, html, nameField, primary, select, shown, table } from '../ui.js';

/** @type {Record<string, string>} */
const TYPES = {
  area_code: 'Area code',
  prefix: 'First 6 digits',
  exchange: 'Exchange (middle 3 digits)',
  regex: 'Regular expression',
};

/** @param {Page} page */
export default function rules(page) {
  const all = page.load((signal) => call('GET /api/v1/dnc/suppression/rules', { signal }));
  const change = changes(page, () => all.refresh());

  const add = () =>
    change.ask(
      {
        title: 'Add a rule',
        text: 'Every matching number is blocked immediately, even if it has an exemption.',
        action: 'Add',
        fields: [
          select('Match by', 'type', Object.entries(TYPES)),
          field('Digits or pattern', 'pattern', { required: true, hint: '201' }),
          field('Reason', 'description', { required: true }),
          nameField(),
        ],
      },
      async (fields) => {
        const { type, pattern, description } = fields;
        const json = {
          type,
          description,
          pattern: type === 'regex' ? pattern : pattern.replace(/[\s().-]/g, ''),
          author: recordedName(fields),
        };
        const { examples = [] } = await call('POST /api/v1/dnc/suppression/rules', {
          json,
          idempotent: true,
          seconds: 40,
        });
        return `The rule is active.${examples.length ? ` It blocks numbers such as ${listed(examples.map(phone))}.` : ''}`;
      },
    );

  /** @param {Api.Rule} rule */
  const remove = ({ id, type, pattern }) =>
    change.ask(
      {
        title: 'Remove this rule?',
        text: `“${TYPES[type]} ${pattern}” will no longer block calls.`,
        action: 'Remove',
        danger: true,
      },
      () =>
        call('DELETE /api/v1/dnc/suppression/rules/{id}', { path: { id }, seconds: 40 }).then(
          () => 'Removed the rule.',
        ),
    );

  const addButton = may('dnc:write') ? primary('Add a rule', add) : '';
  /** @param {Api.Rule[]} rules */
  const list = (rules) =>
    table(
      'Rules',
      rules,
      {
        Blocks: (it) => [html`${TYPES[it.type]} <b>${it.pattern}</b> `, it.tenant ? '' : badge('', 'All tenants')],
        Reason: (it) => it.description,
        Added: (it) => [time(it.created_at), hint(it.author && `by ${it.author}`)],
        Actions: (it) =>
          may('dnc:write') && (it.tenant || may('cluster-wide'))
            ? button('Remove', () => remove(it), `the rule for ${it.pattern}`)
            : '',
      },
      empty('No rules yet', "Add a rule to block an area code that you do not serve, or a hospital's exchange."),
    );
  return () =>
    cardWith(
      'Rules',
      addButton,
      change.view(),
      shown(all, (it) => list(it.rules)),
    );
}
