// Reviews of the report's findings: showing them, and recording one. A review never replaces its finding.

import { call } from '../../api.js';
import { capitalized, count, time } from '../../format.js';
import { may, recordedName } from '../../session.js';
import { badge, button, card, field, hint, html, nameField, select, table } from '../../ui.js';
import { sentence } from '../../words.js';

/** @typedef {Pick<Api.Violation, 'finding_id' | 'review' | 'proposal'> & { needs_review?: boolean }} Finding */

/** @type {Record<string, string>} */
const PROPOSALS = {
  exemption_imported_later: 'A consent or purchase dated before the call was entered after the call or its check',
  opt_out_undone: 'Its opt-out was undone as a mistake',
};

/** @type {Choice[]} */
const RESULTS = [
  ['', 'Choose one'],
  ['explained', 'Explained: nothing was wrong'],
  ['confirmed', 'Confirmed: the finding is right'],
];

/** Whether a finding can be reviewed, and has no review that counts. @param {Finding} it */
export const isOpen = ({ finding_id: id, review }) => Boolean(id) && (!review || Boolean(review.reopened));

/** @param {Api.FindingReview} it @param {string} [zone] */
const authorOf = (it, zone) => hint([it.reviewed_by, ' · ', time(it.reviewed_at, zone)]);

/** @param {Api.FindingReview} it @param {Tone} ifReopened */
const resultOf = ({ result, reopened }, ifReopened = '') =>
  reopened ? [badge(ifReopened, 'Reopened by new facts'), hint(`Was ${result}`)] : badge('', capitalized(result));

/** A finding's review, and what may explain it while it is open. @param {Finding} it @param {ReportContext} context */
export function reviewOf(it, { zone }) {
  const { review, proposal } = it;
  const proposed = proposal && isOpen(it) && html`<p><b>Proposed:</b> ${PROPOSALS[proposal] ?? proposal}</p>`;
  if (!review) return proposed || (it.needs_review ? badge('warn', 'Needs a review') : hint('Not reviewed'));
  return [
    resultOf(review, it.needs_review === false ? '' : 'warn'),
    html`<p>${review.reason}</p>`,
    hint(`Reference: ${review.reference}`),
    authorOf(review, zone),
    proposed || '',
  ];
}

/**
 * A button that records one review for all of `findings`.
 * @param {{ text: string, about: string, title: string }} words `about` tells buttons of the same text apart
 * @param {Finding[]} findings @param {ReportContext} context
 */
export function reviewButton({ text, about, title }, findings, { reviewing }) {
  const ids = findings.map((it) => it.finding_id).filter(Boolean);
  const proposed = findings.every((it) => it.proposal && isOpen(it)) ? 'explained' : '';
  const ask = () =>
    reviewing.ask(
      {
        title,
        text: 'The review is recorded in the audit log. The original finding stays in the report and the evidence.',
        action: 'Save review',
        fields: html`<div class="row stacked">${[
          select('Result', 'result', RESULTS, { value: proposed, required: true }),
          field('Reason', 'reason', { required: true }),
          field('Reference', 'reference', { required: true, hint: 'A ticket, a document or a URL' }),
          nameField(),
        ]}</div>`,
      },
      async (fields) => {
        const { result, reason, reference } = fields;
        const json = { finding_ids: ids, result, reason, reference, reviewed_by: recordedName(fields) };
        await call('POST /api/v1/dnc/reports/reviews', { json, seconds: 600 });
      },
    );
  return ids.length && may('dnc:write') ? button(text, ask, about) : '';
}

/** @param {Api.RecordGap[]} gaps @param {ReportContext} context */
export function recordGaps(gaps, context) {
  const title = 'Gaps in the records';
  const rows = table(title, gaps, {
    Gap: (it) => sentence(it.message),
    Review: (it) => reviewOf(it, context),
    Actions: (it) =>
      reviewButton({ text: 'Review', about: `the gap: ${it.message}`, title: 'Review this gap' }, [it], context),
  });
  return gaps.length ? card(title, html`<div class="findings">${rows}</div>`) : '';
}

/** @param {Api.FindingReview[]} reviews @param {unknown} corrections those of call logs @param {ReportContext} context */
export function reviewsAndCorrections(reviews, corrections, { zone }) {
  const rows = table('Reviews', reviews, {
    Result: resultOf,
    Findings: (it) => count(it.findings),
    Reason: (it) => it.reason,
    Reference: (it) => it.reference,
    By: (it) => [it.reviewed_by, hint(time(it.reviewed_at, zone))],
  });
  return rows || corrections
    ? card('Reviews and corrections', html`<div class="findings">${rows}</div>`, corrections)
    : '';
}
