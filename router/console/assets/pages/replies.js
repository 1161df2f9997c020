// Text replies that may be opt-outs: a person confirms or dismisses each.

import { call } from '../api.js';
import { changes } from '../changes.js';
import { phone, time } from '../format.js';
import { may, recordedName } from '../session.js';
import { button, card, empty, hint, html, link, nameField, row, shown, table } from '../ui.js';

/** @param {Page} page */
export default function replies(page) {
  const waiting = page.load((signal) => call('GET /api/v1/dnc/reviews', { query: { limit: 50 }, signal }));
  const change = changes(page, () => waiting.refresh());

  /** @param {Api.Review} review @param {boolean} isOptOut */
  function resolve({ phone_number, review_id, text }, isOptOut) {
    const number = phone(phone_number);
    const question = isOptOut
      ? {
          title: `Record an opt-out for ${number}?`,
          text: 'This also ends the exemptions of the number.',
          action: 'Record opt-out',
        }
      : {
          title: `Dismiss the reply from ${number}?`,
          text: `“${text}” will no longer block calls.`,
          action: 'Dismiss',
          danger: true,
        };
    change.ask({ ...question, fields: nameField() }, async (fields) => {
      const json = { phone_number, review_ids: [review_id], reviewed_by: recordedName(fields) };
      await call(isOptOut ? 'POST /api/v1/dnc/reviews/confirm' : 'POST /api/v1/dnc/reviews/dismiss', { json });
      return isOptOut ? `${number} has opted out.` : `Dismissed the reply from ${number}.`;
    });
  }

  /** @param {Api.Review} it */
  const decision = (it) =>
    row(
      button('Opt-out', () => resolve(it, true), phone(it.phone_number)),
      button('Not an opt-out', () => resolve(it, false), phone(it.phone_number)),
    );

  const list = (/** @type {Api.Reviews} */ { reviews, cursor }) => [
    table(
      'Text replies to review',
      reviews,
      {
        Number: (it) => html`<b>${phone(it.phone_number)}</b>`,
        Reply: (it) => (it.text ? html`<q>${it.text}</q>` : hint('No readable text')),
        Received: (it) => time(it.received_at),
        Actions: (it) => (may('dnc:write') ? decision(it) : ''),
      },
      empty(
        'Nothing to review',
        'A clear STOP becomes an opt-out automatically. Only doubtful replies wait here.',
        link('Connect your SMS provider', '#/webhooks'),
      ),
    ),
    cursor ? hint('The oldest 50 are shown.') : '',
  ];
  return () => card('Waiting for review', change.view(), shown(waiting, list));
}
