// One registry: coverage, versions and syncs.

import { call } from '../../api.js';
import { count, time } from '../../format.js';
import { badge, button, card, columns, confirmed, hint, html, outcome, row, shown, table } from '../../ui.js';
import { coverage } from './coverage.js';
import load from './load.js';

/** @type {Record<string, Tone>} */
const TONES = { active: 'info', done: 'info', held: 'warn', failed: 'bad' };

/** @param {Api.Syncs} syncs */
function timeLine({ syncs, running, next_sync: next }) {
  const past = (
    /** @type {Api.Sync} */ it,
  ) => html`<li>${badge(TONES[it.status] ?? '', it.status)} ${time(it.started_at)}, by ${it.trigger}
    ${it.version ? hint(`Version ${it.version}: ${count(it.records_added)} added, ${count(it.records_removed)} removed`) : ''}
    ${hint(it.message)}</li>`;
  const progress = running?.total ? `${count(running.done)} of ${count(running.total)}` : '';
  return html`<ol class="timeline" tabindex="0" aria-label="Syncs">
    ${next ? html`<li>${badge('', 'scheduled')} ${time(next)}</li>` : ''}
    ${running ? html`<li>${badge('info', 'running')} ${time(running.started_at)} ${running.phase} ${progress}</li>` : ''}
    ${syncs.length ? syncs.map(past) : html`<li>No completed syncs.</li>`}
  </ol>`;
}

/** @param {Page} page @param {() => void} changed */
export default function registry(page, changed) {
  const path = { id: '' };
  const state = page.poll(5, async (signal) => {
    if (!path.id) return undefined;
    return Promise.all([
      call('GET /api/v1/dnc/registries/{id}', { path, signal }),
      call('GET /api/v1/dnc/registries/{id}/syncs', { path, query: { limit: 20 }, signal }),
    ]);
  });
  const refresh = () => {
    state.refresh();
    changed();
  };
  const loader = load(page, () => {
    if (!change.busy) change.clear();
    refresh();
  });
  const change = page.task((_, /** @type {() => Promise<string>} */ work) => {
    loader.open(path.id);
    return work().finally(refresh);
  });
  const activated = (/** @type {Api.Activated} */ it) =>
    [`Version ${it.version} of ${it.registry} is now active`, ...(it.notes ?? [])].join('; ');

  /** @param {number} from */
  async function rollBack(from) {
    const effect = `The previous version will become active on all servers. Numbers that are only in version ${from} will no longer be on this list.`;
    if (!(await confirmed(`Roll back ${path.id}?`, effect, 'Roll back'))) return;
    change.once(() =>
      call('POST /api/v1/dnc/registries/{id}/rollback', { path, query: { from }, seconds: 120 }).then(activated),
    );
  }

  /** @param {Api.Version} it */
  async function activate({ version, state, report }) {
    const force = state === 'held';
    const against = force ? report?.objections.map((it) => `Failed safety check: ${it.message}.`) : [];
    const effect = [
      'Numbers that are only in the current version will no longer be on this list.',
      ...(against ?? []),
    ].join(' ');
    if (
      !(await confirmed(`Activate version ${version} of ${path.id}?`, effect, force ? 'Activate anyway' : 'Activate'))
    )
      return;
    const options = { path: { ...path, version }, query: { force }, seconds: 120 };
    change.once(() => call('POST /api/v1/dnc/registries/{id}/versions/{version}/activate', options).then(activated));
  }

  const sync = () =>
    change.once(() =>
      call('POST /api/v1/dnc/registries/{id}/sync', { path }).then(
        (it) => `Sync status: ${it.status}. ${it.error ?? ''}`,
      ),
    );

  const versions = (/** @type {Api.Registry} */ { versions }) =>
    table('Versions', versions, {
      Version: (it) => it.version,
      State: (it) => badge(TONES[it.state] ?? '', it.state),
      Loaded: (it) => time(it.begun_at),
      Numbers: (it) => count(it.numbers),
      Changes: ({ report: it }) =>
        it && [
          `${count(it.added)} added, ${count(it.dropped)} removed, ${count(it.failed)} invalid${it.forced ? ', forced' : ''}`,
          it.objections.map(({ message }) => hint(message)),
        ],
      Action(it) {
        if (it.active) return it.parent ? button('Roll back', () => rollBack(it.version)) : '';
        return ['kept', 'held'].includes(it.state)
          ? button('Activate', () => activate(it), `version ${it.version}`)
          : '';
      },
    });

  return {
    /** @param {string} name */
    open(name) {
      path.id = name;
      loader.open(name);
      change.clear();
      state.run();
    },
    view: () => [
      card(
        `Coverage of ${path.id}`,
        shown(state, ([it]) => coverage(it)),
      ),
      card(`Versions of ${path.id}`, state.value && versions(state.value[0]), outcome(change)),
      columns(
        card(`Load a list into ${path.id}`, loader.view()),
        card(
          `Syncs of ${path.id}`,
          state.value && [timeLine(state.value[1]), state.value[0].url && row(button('Sync now', sync))],
        ),
      ),
    ],
  };
}
