// The backup location and the recovery file of `dnc server`.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { save } from '../../files.js';
import { changeBucketKey, confirmNotReplaced, keyFields } from '../../remedies.js';
import { isAdmin } from '../../session.js';
import { button, cardWith, field, folded, hint, html, note, row } from '../../ui.js';
import { sentence } from '../../words.js';

/** Why the backups would not survive the loss of the server, if so. @param {Api.ServerStorage} it */
export function risk(it) {
  if (!it.location) return '';
  if (it.moving) return 'They are being moved. The server restarts when that is done.';
  if (it.disconnected)
    return 'Their disk is not connected. Reconnect it, or change the location before the server restarts.';
  if (it.on_same_disk) return "They are on the server's own disk, and would be lost with it. Change the location.";
  return it.recovery_file_saved ? '' : 'They cannot be restored without the current recovery file. Download it below.';
}

const question = () => ({
  title: 'Change the backup location',
  text: 'The server copies the audit log while it keeps working. It then restarts, which pauses checks for some seconds.',
  action: 'Move and restart',
  fields: [
    field('Folder on another disk, or S3 bucket', 'location', {
      required: true,
      hint: '/mnt/backup or s3://bucket/dnc',
    }),
    folded(
      'Access to the bucket',
      row(
        keyFields(),
        field('Region', 'region', { hint: 'us-east-1' }),
        field('Endpoint', 'endpoint', { type: 'url', hint: 'empty for Amazon S3' }),
      ),
    ),
    folded(
      'If the current location is permanently lost',
      hint(
        'Lists and opt-outs stay, but the audit log so far is lost. Never do this if another server was restored from it.',
      ),
      field('Continue without it', 'abandon_current', { type: 'checkbox' }),
    ),
  ],
});

/** @param {Page} page @param {() => unknown} refresh @returns {(it: Api.ServerStorage | undefined) => unknown} */
export function serverStorage(page, refresh) {
  const change = changes(page, refresh);
  const move = () =>
    change.ask(question(), async (fields) => {
      const json = { ...fields, abandon_current: Boolean(fields.abandon_current) };
      const { moving } = await call('PUT /api/v1/cluster/server/location', { json, seconds: 120 });
      return moving
        ? 'The backups are moving. The new location needs a new recovery file.'
        : 'The location stays the same.';
    });
  const cancel = (/** @type {string} */ location) =>
    change.run(() =>
      call('PUT /api/v1/cluster/server/location', { json: { location } }).then(() => 'The move is canceled.'),
    );
  const withdraw = () =>
    change.run(() =>
      call('PUT /api/v1/cluster/server/not-replaced', { json: { confirmed: false } }).then(
        () => 'Calls are blocked again.',
      ),
    );
  /** @param {Api.ServerStorage} it */
  const unread = (it) =>
    it.confirmed_not_replaced
      ? note(
          'warn',
          'Calls are allowed, because an admin confirmed that no other server was restored.',
          isAdmin() ? row(button('Block calls again', withdraw)) : '',
        )
      : note(
          'bad',
          html`<b>Calls are blocked until the backup location is back.</b> Opt-outs are still accepted.`,
          isAdmin() ? row(button('Allow calls now', () => confirmNotReplaced(change))) : '',
        );
  /** @param {Api.ServerStorage} it */
  const actions = (it) =>
    it.moving
      ? button('Cancel the move', () => cancel(it.location))
      : [
          it.location.startsWith('s3:') ? button('Change the key', () => changeBucketKey(change)) : '',
          button('Change the location', move),
          button('Download the recovery file', download),
        ];
  const download = () =>
    change.run(async () => {
      save('dnc-recovery.json', (await call('POST /api/v1/cluster/server/recovery-file')).content);
      return 'Saved as dnc-recovery.json. It unlocks your backups: keep it off this server, such as in a password manager.';
    });
  return (it) => [
    change.view(),
    it?.location &&
      cardWith(
        'Location and recovery file',
        isAdmin() ? actions(it) : '',
        it.unread_since_start ? unread(it) : '',
        it.problem && note('bad', sentence(it.problem)),
        hint(html`Backups and the audit log are in <code>${it.location}</code>.`),
        hint('To restore, start dnc on a new server, open its setup link, and choose the recovery file.'),
      ),
  ];
}
