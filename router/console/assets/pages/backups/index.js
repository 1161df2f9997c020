// Backups: the recovery point, making and verifying backups, and confirming a restore. The restore itself needs a new cluster.

import { is } from '../../advice.js';
import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { bytes, time } from '../../format.js';
import {
  badge,
  button,
  cardWith,
  empty,
  field,
  folded,
  form,
  hint,
  html,
  manualLink,
  note,
  primary,
  row,
  shown,
  status,
  table,
} from '../../ui.js';
import { sentence } from '../../words.js';
import { risk, serverStorage } from './server.js';

/** @type {Record<string, [Tone, string]>} */
const STATES = { complete: ['good', 'Complete'], incomplete: ['warn', 'Incomplete'], damaged: ['bad', 'Damaged'] };
/** The change log is normally seconds behind. */
const MAX_LAG_MS = 300_000;

/** @param {Api.BackupStatus & { server: Api.ServerStorage }} it */
function health({ location, recovery_point: point, problems, server }) {
  if (!location) {
    const how = html`The manual says ${manualLink('how to turn them on', 'backup')}. Until then, make backups below.`;
    return status(
      'warn',
      'alert',
      'Automatic backups are off',
      html`<p>If the servers are lost, so are your opt-outs. ${how}</p>`,
    );
  }
  const isCurrent = point && Date.now() - Date.parse(point) < MAX_LAG_MS && !problems.length;
  const detail = point
    ? ['A restore would contain every change up to ', time(point), '.']
    : problems.length
      ? 'No backup is known to be usable.'
      : 'The first backup has not finished yet.';
  return [
    risk(server)
      ? status('warn', 'alert', 'Backups are not safe yet', html`<p>${risk(server)}</p>`)
      : status(
          isCurrent ? 'good' : problems.length ? 'bad' : 'warn',
          isCurrent ? 'check' : 'alert',
          isCurrent ? 'Backups are current' : problems.length ? 'Backups need attention' : 'Backups are behind',
          html`<p>${detail}</p>`,
        ),
    problems.map((it) => note('bad', sentence(it))),
  ];
}

const restoreSteps = () =>
  folded(
    'How do I restore a backup?',
    html`<p>A restore replaces a lost system. The person who runs dnc starts a new, empty cluster and runs
      <code>dnc backup restore LOCATION --latest --with-keys --replaces</code>. Numbers stay blocked until you have re-entered the
      latest changes and confirmed the restore on this page.</p>`,
  );

/** A restore that waits for its confirmation. @param {Page} page */
function restored(page) {
  /** `dnc server` always takes over, because it has no other audit archive. */
  let isServer = false;
  let [missing, command] = ['', ''];
  const state = page.poll(10, async (signal) => {
    const server = await call('GET /api/v1/cluster/server', { signal });
    [isServer, missing, command] = [
      !!server.location,
      server.missing_changes ?? '',
      server.missing_changes_command ?? '',
    ];
    return call('GET /api/v1/cluster/status', { signal });
  });
  const change = changes(page, () => state.refresh());
  /** @param {boolean} isReplacement */
  const question = (isReplacement) => ({
    title: 'Confirm the restore?',
    text: 'Numbers can then show as safe to call again, including those of people whose opt-outs are still missing.',
    fields: [
      missing && note('bad', sentence(missing)),
      field('All changes since the backup have been re-entered', 'sure', { type: 'checkbox', required: true }),
      isReplacement
        ? field('Continue the lost system’s audit log and resume its webhooks', 'takeOver', {
            type: 'checkbox',
            checked: isServer,
            required: isServer,
          })
        : '',
    ],
    action: 'Confirm',
    danger: true,
  });
  /** @param {boolean} isReplacement */
  const confirm = (isReplacement) =>
    change.ask(question(isReplacement), ({ takeOver }) =>
      takeOver
        ? call('POST /api/v1/cluster/backups/take-over', { seconds: 120 }).then(() => 'This system has taken over.')
        : call('POST /api/v1/cluster/backups/confirm', { seconds: 60 }).then(() => 'The restore is confirmed.'),
    );
  /** @param {Api.ClusterProblem} it */
  const waiting = ({ params }) =>
    note(
      'bad',
      html`<b>This system was restored from a backup, and numbers are blocked until you confirm it.</b> `,
      sentence(
        `re-enter the opt-outs, exemptions, revocations, list changes, rules, settings, legal holds and disabled people or keys since ${params?.since || 'the backup'}`,
      ),
      missing && html`<p>${sentence(missing)}</p>`,
      command &&
        html`<p>For its opt-outs and revocations only, you can instead copy its backups to this server and run <code>${command}</code></p>`,
      row(button('Confirm the restore', () => confirm(params?.kind === 'replacement'))),
    );
  return () => [change.view(), state.value?.problems.filter((it) => is(it, 'restore_unconfirmed')).map(waiting)];
}

/** @param {Page} page */
export default function backups(page) {
  let place = '';
  const all = page.task((signal) => call('GET /api/v1/cluster/backups', { query: { place }, signal, seconds: 60 }));
  const state = page.poll(5, async (signal) => {
    const server = await call('GET /api/v1/cluster/server', { signal });
    const it = await call('GET /api/v1/cluster/backups/status', { signal });
    if (it.location && it.location !== place) open(it.location);
    else if (all.value?.backups.every(({ state }) => state !== 'complete') && !all.busy) all.refresh();
    const { findings } = await call('GET /api/v1/dnc/findings', { signal });
    const conflicts = findings.filter((it) =>
      is(it, 'cluster_replaced', 'changes_not_restored', 'replaced_cluster_serving'),
    );
    return { ...it, server, problems: [...it.problems, ...conflicts.map(({ message }) => message)] };
  });
  const change = changes(page, () => all.refresh());
  const restore = restored(page);
  const storage = serverStorage(page, () => state.refresh());

  /** @param {string} location */
  function open(location) {
    place = location.startsWith('/') ? `file://${location}` : location;
    all.run();
  }

  const create = () =>
    change.run(() =>
      call('POST /api/v1/cluster/backups', { json: { place }, seconds: 3600 }).then(() => 'The backup is complete.'),
    );
  const verify = (/** @type {string} */ name) =>
    change.run(() =>
      call('POST /api/v1/cluster/backups/verify', { json: { place, name }, seconds: 3600 }).then(({ notes }) =>
        notes?.length ? sentence(notes.join('; ')) : 'The backup is intact.',
      ),
    );

  const list = (/** @type {Api.BackupList} */ { backups }) =>
    table(
      'Backups',
      backups,
      {
        Started: (it) => [html`<b>${time(it.began_at)}</b>`, hint(html`<code>${it.name}</code>`)],
        Status: (it) => [badge(...STATES[it.state]), hint(it.problem)],
        Size: (it) => bytes(it.bytes),
        Encrypted: (it) => (it.encrypted_with ? 'Yes' : 'No'),
        Actions: (it) => (it.state === 'complete' ? button('Verify', () => verify(it.name), it.name) : ''),
      },
      empty('No backups here yet', 'Select “Back up now” to make the first one.'),
    );

  const chooser = form(
    ({ location }) => open(location),
    field('Directory on the server, or S3 bucket', 'location', { required: true, hint: 's3://bucket/dnc' }),
    html`<button>Open</button>`,
  );
  return () => [
    restore(),
    shown(state, health),
    storage(state.value?.server),
    cardWith(
      'Full backups',
      place && primary('Back up now', create),
      state.value && !state.value.location ? chooser : '',
      hint(place && html`In <code>${place}</code>`),
      change.view(),
      shown(all, list),
      state.value?.server.location ? '' : restoreSteps(),
    ),
  ];
}
