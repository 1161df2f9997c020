// What an import would do, and what it did, in plain words. A file of which no row counts is a warning.

import { count, some } from '../format.js';
import { warningIf } from '../notes.js';
import { html, note } from '../ui.js';

/** A file that ends this many exemptions may be the wrong one, so the console asks again. */
const MANY_EXEMPTIONS = 10;

const SUPERSEDED = 'because of a newer opt-out, opt-in, revocation, disconnection or exemption.';

/** @type {Record<string, string>} */
export const NOUNS = {
  opt_outs: 'opt-out',
  removals: 'number',
  exemptions: 'exemption',
  calls: 'call',
  reassigned: 'answer',
  deactivations: 'deactivation',
};

/** @type {Record<string, string>} */
const ENDING_REASONS = {
  opt_outs:
    'This file has many of your customers or people who gave consent. Continue only if they all asked not to be called. A customer file belongs under Exemptions and consent.',
  exemptions:
    'Rows of this file say that these people refused or withdrew consent. Their consent ends in every source.',
  deactivations: 'Continue only if a carrier has deactivated every number in this file.',
};

/** @param {FileKind} kind */
export const actionOf = (kind) => (kind === 'removals' ? 'Remove' : 'Import');

/** Reassigned answers are meant to end exemptions. @param {FileKind} kind @param {number} [ended] */
const endsMany = (kind, ended = 0) => kind !== 'reassigned' && ended >= MANY_EXEMPTIONS;

/** Any other row that is superseded leaves its number blocked. @param {FileKind} kind @param {number} superseded */
const dropsRequests = (kind, superseded) => kind === 'opt_outs' && superseded > 0;

/** @param {unknown[]} sentences */
const joined = (...sentences) => sentences.filter(Boolean).join(' ');

/** @param {FileKind} kind @param {Api.BulkEffect} effect */
function consequences(
  kind,
  { applied, unchanged, superseded, rejected, exemptions_ended: ended, opt_outs_removed: removed },
) {
  const change = kind === 'removals' ? `removes ${some(removed, 'opt-out')}` : `adds ${some(applied, NOUNS[kind])}`;
  return joined(
    applied || ended
      ? `This ${change}${ended ? ` and ends ${some(ended, 'exemption')}` : ''}.`
      : 'This changes nothing.',
    unchanged && `${kind === 'removals' ? 'Without an opt-out' : 'Already on record'}: ${count(unchanged)}.`,
    superseded && `${count(superseded)} would not apply ${SUPERSEDED}`,
    rejected && `${count(rejected)} would be rejected.`,
  );
}

/** @param {FileKind} kind @param {Api.UploadResult} dryRun */
export function expected(kind, { valid, rejected, removed, effect }) {
  const isUnknown = !effect && kind !== 'calls';
  const withdrawn = kind === 'exemptions' && removed;
  const isDoubtful =
    effect &&
    (!(effect.applied || effect.exemptions_ended || (kind !== 'removals' && effect.unchanged)) ||
      effect.rejected ||
      endsMany(kind, effect.exemptions_ended) ||
      dropsRequests(kind, effect.superseded));
  const found = Number.isNaN(valid) ? 'Ready' : some(valid, NOUNS[kind]);
  return warningIf(
    !valid || rejected || endsMany(kind, withdrawn || 0) || isUnknown || isDoubtful,
    html`<b>${found} to ${actionOf(kind).toLowerCase()}${rejected ? `, ${some(rejected, 'invalid row')}` : ''}.</b> `,
    joined(
      effect && consequences(kind, effect),
      isUnknown && 'The effect on your existing opt-outs and exemptions is unknown.',
      withdrawn && `${some(removed, 'exemption')} will be withdrawn.`,
    ),
  );
}

/** The question to ask before a risky import. @param {FileKind} kind @param {Api.UploadResult} dryRun @returns {Question | undefined} */
export function doubt(kind, { effect, valid }) {
  if (kind === 'removals') {
    const share = effect?.opt_outs_active
      ? `This removes ${count(effect.opt_outs_removed)} of your ${some(effect.opt_outs_active, 'opt-out')}. `
      : '';
    return {
      title: `Remove the opt-outs of ${some(effect?.applied ?? valid, 'number')}?`,
      text: `${share}They will no longer block calls. You can undo the removal in History.`,
      action: 'Remove opt-outs',
    };
  }
  if (!effect || !endsMany(kind, effect.exemptions_ended)) return undefined;
  return {
    title: `End ${some(effect.exemptions_ended, 'exemption')}?`,
    text: ENDING_REASONS[kind],
    action: 'Import anyway',
  };
}

/** @param {FileKind} kind @param {Api.UploadResult} result @param {unknown} next */
export function achieved(kind, { applied, repeated, rejected, superseded, removed, exemptions_ended: ended }, next) {
  const isRemoval = kind === 'removals';
  const known = (kind === 'opt_outs' && repeated) || 0;
  const content = [
    html`<b>${isRemoval ? `Removed ${some(removed, 'opt-out')}` : `Imported ${some(applied - known, NOUNS[kind])}`}.</b> `,
    joined(
      known && `Already on record: ${count(known)}.`,
      ended && `This ended ${some(ended, 'exemption')}.`,
      !isRemoval && removed && `Withdrew ${some(removed, 'exemption')}.`,
      rejected &&
        `${some(rejected, 'row')} could not be ${isRemoval ? 'applied' : 'imported'}. Correct and upload them separately.`,
      superseded && `${count(superseded)} did not apply ${SUPERSEDED}`,
    ),
    ' ',
    next,
  ];
  const isEmpty = !(isRemoval ? removed : applied || repeated || ended);
  return rejected
    ? note('bad', content)
    : warningIf(isEmpty || endsMany(kind, ended) || dropsRequests(kind, superseded), content);
}
