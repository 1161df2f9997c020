// The versions and the load history of a list, and changes to the list as a whole.

import { explained, notesOf } from '../../advice.js';
import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { count, date, listed, some, time } from '../../format.js';
import { may } from '../../session.js';
import { badge, button, cardWith, empty, folded, hint, html, note, row, shown, table } from '../../ui.js';
import { syncProgress } from '../../upload/progress.js';
import { listName, sentence } from '../../words.js';

/** @type {Record<string, [Tone, string]>} */
const STATES = {
  active: ['good', 'Active'],
  held: ['warn', 'On hold'],
  kept: ['', 'Earlier'],
  staging: ['info', 'Loading'],
  discarded: ['', 'Discarded'],
  done: ['good', 'Loaded'],
  skipped: ['', 'Nothing new'],
  failed: ['bad', 'Failed'],
};
const stateOf = (/** @type {string} */ state) => badge(...(STATES[state] ?? ['', state]));

const HELD =
  'An upload is on hold: its new numbers are not blocked until you activate it. If it is correct, such as a complete file that replaces an incomplete one, activate it now. Otherwise, discard it and upload the right file.';

/** A held upload that a later one has replaced must not be recommended. @param {Api.Registry} registry */
function hasNewerHeld({ versions }) {
  const active = versions.find((it) => it.active)?.version ?? 0;
  return versions.some((it) => it.state === 'held' && it.version > active);
}

/** Releases before 0.4 stored clauses with command-line advice. @param {string} message */
const withoutFlags = (message) => message.replace(/; [^;]* --[a-z][^;]*/g, '');

/** @param {Api.Syncs} syncs */
const history = ({ syncs, running, next_sync: next }) => [
  running ? [syncProgress(running), hint(['Started: ', time(running.started_at)])] : '',
  next ? hint(['Next automatic download: ', time(next)]) : '',
  syncs.length
    ? folded(
        'Load history',
        table('Load history', syncs, {
          Started: (it) => time(it.started_at),
          Result: (it) => stateOf(it.status),
          Details: (it) =>
            it.version
              ? `${count(it.records_added)} added, ${count(it.records_removed)} removed`
              : sentence(withoutFlags(it.message ?? '')),
        }),
      )
    : '',
];

/** @param {Page} page @param {ListName} list @param {() => void} changed */
export default function versions(page, list, changed) {
  const [path, name, mayWrite] = [{ id: list.registry }, listName(list), may('dnc:write')];
  const state = page.poll(5, (signal) =>
    Promise.all([
      call('GET /api/v1/dnc/registries/{id}', { path, signal }),
      call('GET /api/v1/dnc/registries/{id}/syncs', { path, query: { limit: 20 }, signal }),
    ]),
  );
  const change = changes(page, changed);
  const activated = (/** @type {Api.Activated} */ it) =>
    [`Version ${it.version} of the ${name} is now active.`, ...notesOf(it).map(explained)].join(' ');

  /** @param {number} from */
  function rollBack(from) {
    const text = `The previous version becomes active. Numbers that are only in version ${from} will no longer be on this list.`;
    change.ask({ title: `Roll back the ${name}?`, text, action: 'Roll back', danger: true }, () =>
      call('POST /api/v1/dnc/registries/{id}/rollback', { path, query: { from }, seconds: 120 }).then(activated),
    );
  }

  /** @param {Api.Version} it */
  function activate({ version, state, report }) {
    const force = state === 'held';
    const against = (force && report?.objections.map((it) => `Failed safety check: ${it.message}.`)) || [];
    const text = ['Numbers that are only in the current version will no longer be on this list.', ...against].join(' ');
    const options = { path: { ...path, version }, query: { force }, seconds: 120 };
    change.ask(
      { title: `Activate version ${version}?`, text, action: force ? 'Activate anyway' : 'Activate', danger: true },
      () => call('POST /api/v1/dnc/registries/{id}/versions/{version}/activate', options).then(activated),
    );
  }

  /** @param {Api.Version} it */
  function discard({ version }) {
    const text = 'The upload is deleted, and its new numbers are not blocked. The active version stays in use.';
    change.ask({ title: `Discard version ${version}?`, text, action: 'Discard', danger: true }, () =>
      call('POST /api/v1/dnc/registries/{id}/discard', { path, json: { version }, seconds: 60 }).then(
        () => `Discarded version ${version}.`,
      ),
    );
  }

  /** @param {number} numbers */
  function remove(numbers) {
    const text = `No tenant will be checked against it, so its ${some(numbers, 'number')} may become safe to call. This cannot be undone.`;
    change.ask({ title: `Remove the ${name}?`, text, action: 'Remove', danger: true }, () =>
      call('DELETE /api/v1/dnc/registries/{id}', { path, seconds: 60 }).then(() => `Removed the ${name}.`),
    );
  }

  const sync = () =>
    change.run(() =>
      call('POST /api/v1/dnc/registries/{id}/sync', { path }).then((it) => it.error ?? 'The download has started.'),
    );
  const enable = () =>
    change.run(() =>
      call('PATCH /api/v1/dnc/registries/{id}', { path, json: { enabled: true } }).then(() => 'The list is on.'),
    );

  /** @param {Api.Registry} it */
  const actions = (it) => [
    it.enabled ? '' : button('Turn on', enable),
    it.url ? button('Download now', sync) : '',
    it.type === 'federal' ? '' : button('Remove this list', () => remove(it.numbers)),
  ];

  /** @param {Api.Registry} registry @param {Api.Waiver} it */
  function waiver({ waivers, edition }, it) {
    const except = it.except?.length ? ` except ${listed(it.except)}` : '';
    const where = `${it.areas === 'all' ? 'all area codes' : listed(it.areas)}${except}`;
    const json = { waivers: waivers.filter((other) => other !== it), edition };
    const text = `Numbers in ${where} may be blocked until this list is loaded for them.`;
    const end = () =>
      change.ask({ title: 'End this waiver?', text, action: 'End waiver' }, () =>
        call('PATCH /api/v1/dnc/registries/{id}', { path, json, seconds: 60 }).then(() => 'The waiver has ended.'),
      );
    return note(
      'warn',
      html`<b>This list is waived for ${where}.</b>`,
      ' Numbers there can show as safe to call without being checked against it. The waiver ends when you upload a file that covers them.',
      hint(`Reason: ${it.because}`),
      mayWrite ? row(button('End waiver', end, `for ${where}`)) : '',
    );
  }

  /** @param {Api.Registry} registry */
  const all = (registry) => [
    registry.waivers.map((it) => waiver(registry, it)),
    hasNewerHeld(registry) ? note('warn', HELD) : '',
    table(
      'Versions',
      registry.versions,
      {
        Version: (it) => [`${it.version} `, stateOf(it.state)],
        'Oldest list date': (it) => date(it.oldest_list_date),
        Uploaded: (it) => time(it.begun_at),
        Numbers: ({ numbers, report: it }) => [
          count(numbers),
          it &&
            hint(
              `${count(it.added)} added, ${count(it.dropped)} removed${it.failed ? `, ${count(it.failed)} invalid` : ''}`,
            ),
          it?.objections.map(({ message }) => hint(sentence(message))),
        ],
        Actions(it) {
          if (!mayWrite) return '';
          if (it.active) return it.parent ? button('Roll back', () => rollBack(it.version)) : '';
          return ['kept', 'held'].includes(it.state)
            ? row(
                button('Activate', () => activate(it), `version ${it.version}`),
                it.state === 'held' ? button('Discard', () => discard(it), `version ${it.version}`) : '',
              )
            : '';
        },
      },
      empty('No versions yet', 'Each upload becomes a version that you can roll back.'),
    ),
  ];

  return {
    refresh: () => state.refresh(),
    view: () =>
      cardWith(
        'Versions',
        mayWrite && state.value ? actions(state.value[0]) : '',
        change.view(),
        shown(state, ([registry, syncs]) => [all(registry), history(syncs)]),
      ),
  };
}
