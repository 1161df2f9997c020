// Text replies that may be opt-outs: a person confirms or dismisses each.

import { call } from '../../api.js';
import { time } from '../../format.js';
import { button, card, confirmed, field, hint, outcome, row, table } from '../../ui.js';

/** Returns the view, which is empty while nothing waits. @param {Page} page @param {() => void} changed */
export default function reviews(page, changed) {
  const waiting = page.task((signal) => call('GET /api/v1/dnc/reviews', { query: { limit: 50 }, signal }));
  waiting.refresh();

  const resolving = page.task(
    async (_, /** @type {Api.Review} */ review, /** @type {boolean} */ isOptOut, /** @type {Fields} */ fields) => {
      const { phone_number = '', review_id = '' } = review;
      const json = { phone_number, review_ids: [review_id], reviewed_by: fields.reviewed_by ?? '' };
      await (
        isOptOut
          ? call('POST /api/v1/dnc/reviews/confirm', { json })
          : call('POST /api/v1/dnc/reviews/dismiss', { json })
      ).finally(() => {
        waiting.refresh();
        changed();
      });
      return isOptOut ? `${phone_number} has opted out.` : `Dismissed the reply from ${phone_number}.`;
    },
  );

  /** @param {Api.Review} review @param {boolean} isOptOut */
  async function resolve(review, isOptOut) {
    const fields = await confirmed(
      `${isOptOut ? 'Record an opt-out for' : 'Dismiss the reply from'} ${review.phone_number}?`,
      isOptOut ? 'This also ends the exemptions of the number.' : 'This reply will no longer block calls.',
      isOptOut ? 'Confirm' : 'Dismiss',
      field('Reviewed by', 'reviewed_by', { required: true }),
    );
    if (fields) resolving.once(review, isOptOut, fields);
  }

  const replies = (/** @type {Api.Reviews} */ { reviews, cursor }) => [
    hint(`Calls to these numbers are blocked until you decide.${cursor ? ' The oldest 50 are shown.' : ''}`),
    table('Text replies to review', reviews, {
      Number: (it) => it.phone_number,
      Reply: (it) => it.text || hint('no readable text'),
      Received: (it) => time(it.received_at),
      Decision: (it) =>
        row(
          button('Confirm', () => resolve(it, true), it.phone_number),
          button('Dismiss', () => resolve(it, false), it.phone_number),
        ),
    }),
  ];
  return () =>
    waiting.value?.reviews.length || resolving.value || resolving.error
      ? card('Needs review', outcome(resolving), waiting.value?.reviews.length ? replies(waiting.value) : '')
      : '';
}
