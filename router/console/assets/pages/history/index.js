// The list of past imports and scrubs.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { time } from '../../format.js';
import { badge, button, card, empty, form, hint, html, row, shown, table } from '../../ui.js';
import { mayUndo, undoImport } from '../../undo.js';
import { menu } from '../../upload/controls.js';
import { RECHECK_SOURCE } from '../scrub/use.js';
import { countsOf, nameOf, recordDetails } from './details.js';

/** @type {Record<string, string>} */
const KINDS = {
  opt_outs: 'Opt-outs',
  removals: 'Opt-out removals',
  exemptions: 'Exemptions',
  reassigned: 'Reassigned numbers',
  deactivations: 'Deactivations',
  calls: 'Call log',
  list: 'DNC list',
  scrub: 'Scrub',
};

/** @param {Api.ImportRecord} it */
const kindOf = ({ kind, source }) =>
  kind === 'scrub' && source === RECHECK_SOURCE ? 'Check of a list in use' : (KINDS[kind] ?? kind);

/** @type {Record<string, [Tone, string]>} */
const STATES = {
  finished: ['', 'Finished'],
  held: ['warn', 'Held for review'],
  unfinished: ['warn', 'Not finished'],
  undoing: ['warn', 'Undo not finished'],
  undone: ['info', 'Undone'],
};

/** @param {Page} page */
export default function history(page) {
  let query = { kind: '', cursor: '' };
  const found = page.load((signal) => call('GET /api/v1/dnc/history', { query: { ...query, limit: 25 }, signal }));
  const details = recordDetails(page);
  const change = changes(page, () => found.refresh());

  /** @param {string} kind */
  function show(kind, cursor = '') {
    query = { kind, cursor };
    details.close();
    found.run();
  }

  /** @param {Api.ImportRecord} it */
  const actions = (it) =>
    row(
      button('Details', () => details.open(it.import_id), `of ${nameOf(it)}`),
      mayUndo(it.kind) && it.state !== 'undone'
        ? button('Undo', () => undoImport(change, it.import_id, nameOf(it), details.close), nameOf(it))
        : '',
    );

  /** @param {Api.ListImportRecordsResponse} response */
  const records = ({ records, cursor }) => [
    table(
      'Imports and scrubs',
      records,
      {
        File: (it) => [html`<b>${nameOf(it)}</b>`, hint(kindOf(it))],
        When: (it) => [time(it.started_at), hint((it.author || it.key) && `by ${it.author || it.key}`)],
        Result: (it) => [
          it.counts.some(({ name }) => name.startsWith('would_be_'))
            ? badge('warn', 'Was put on hold')
            : badge(...(STATES[it.state] ?? ['', it.state])),
          hint(countsOf(it)),
        ],
        Actions: actions,
      },
      cursor
        ? hint('No match on this page.')
        : empty('Nothing yet', 'Each file that you import or scrub is listed here.'),
    ),
    row(
      query.cursor ? button('Newest', () => show(query.kind)) : '',
      cursor ? button('Next page', () => show(query.kind, cursor)) : '',
    ),
  ];

  return () => [
    card(
      'Imports and scrubs',
      form(() => {}, menu('Show', [['', 'Everything'], ...Object.entries(KINDS)], query.kind, show)),
      change.view(),
      shown(found, records),
    ),
    details.view(),
  ];
}
