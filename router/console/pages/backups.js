// Backups: the recovery point, and making and verifying backups. A restore needs a new cluster, so it is not done here.

import { call } from '../api.js';
import { changes } from '../changes.js';
import { bytes, time } from '../format.js';
import { badge, button, cardWith, empty, field, form, hint, html, note, primary, shown, status, table } from '../ui.js';
import { sentence } from '../words.js';

/** @type {Record<string, [Tone, string]>} */
const STATES = { complete: ['good', 'Complete'], incomplete: ['warn', 'Incomplete'], damaged: ['bad', 'Damaged'] };
/** The change log is normally seconds behind. */
const MAX_LAG_MS = 300_000;

/** @param {Api.BackupStatus} it */
function health({ location, recovery_point: point, problems }) {
  if (!location) {
    const how = html`To turn them on, set <code>backup.place</code> on the routers. Until then, make backups below.`;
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
    : 'The first backup has not finished yet.';
  return [
    status(
      isCurrent ? 'good' : 'warn',
      isCurrent ? 'check' : 'alert',
      isCurrent ? 'Backups are current' : 'Backups are behind',
      html`<p>${detail}</p>`,
    ),
    problems.map((it) => note('bad', sentence(it))),
  ];
}

/** @param {Page} page */
export default function backups(page) {
  let place = '';
  const all = page.task((signal) => call('GET /api/v1/cluster/backups', { query: { place }, signal, seconds: 60 }));
  const state = page.poll(10, async (signal) => {
    const it = await call('GET /api/v1/cluster/backups/status', { signal });
    if (it.location && !place) open(it.location);
    return it;
  });
  const change = changes(page, () => all.refresh());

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
      call('POST /api/v1/cluster/backups/verify', { json: { place, name }, seconds: 3600 }).then(
        () => 'The backup is intact.',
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
    shown(state, health),
    cardWith(
      'Full backups',
      place && primary('Back up now', create),
      state.value && !state.value.location ? chooser : '',
      hint(place && html`In <code>${place}</code>`),
      change.view(),
      shown(all, list),
    ),
  ];
}
