// Can we call right now? The answer comes from the verdicts that a new lead would get in each area code.

import { is } from '../../advice.js';
import { listed, some, time } from '../../format.js';
import { placeName, statesWithoutList } from '../../places.js';
import { html, link, status } from '../../ui.js';
import { listName, ruleText } from '../../words.js';
import { areaCodes } from '../lists/age.js';

/** @typedef {Api.AreaReadiness[]} Groups */

/** Consent "blocks nearly everything" from this share of the area codes on. */
const NEARLY_ALL = 0.9;

/** @type {Record<string, string>} */
const DOUBTS = { clock_unconfirmed: 'the date is not confirmed', counts_lost: 'a restore lost the counts' };

const areasOf = (/** @type {Groups} */ groups) => groups.flatMap((it) => it.areas).sort();
const placesOf = (/** @type {Groups} */ groups) => [...new Set(groups.map((it) => placeName(it.region)))].sort();
const paragraph = (/** @type {unknown[]} */ ...content) => html`<p>${content}</p>`;

/** @param {Groups} closed */
function closedText(closed) {
  const [{ hours, region }, places] = [closed[0], placesOf(closed)];
  const opens = closed.flatMap((it) => it.hours.next_allowed ?? []).sort()[0];
  const rule = places.length === 1 && hours.rule_place === region && hours.rule;
  return paragraph(
    rule ? ruleText(rule) : `Calling hours are closed in ${listed(places)}.`,
    opens ? [places.length > 1 ? ' The first of them opens ' : ' Calling hours open ', time(opens), '.'] : '',
  );
}

/** Why the lists and rules block these area codes. @param {Groups} blocked @param {Api.ListCoverage[]} lists */
function causes(blocked, lists) {
  const name = (/** @type {string} */ registry) =>
    listName(lists.find((it) => it.registry === registry) ?? { registry });
  // A list that blocks all of these area codes is the cause to name.
  const common = blocked[0].missing_lists.filter((it) => blocked.every((group) => group.missing_lists.includes(it)));
  const all = blocked.flatMap(({ reasons, verdict, missing_lists: missing }) => {
    if (verdict === 'LISTED') return 'one of your rules matches them';
    if (reasons.includes('restored')) return 'a restore is not confirmed';
    const fault = (/** @type {string} */ registry) =>
      lists.find((it) => it.registry === registry)?.state === 'expired'
        ? 'is not current'
        : 'has no current numbers for them';
    const relevant = missing.filter((it) => !common.length || common.includes(it));
    return missing.length ? relevant.map((it) => `the ${name(it)} ${fault(it)}`) : 'no list covers them';
  });
  return listed([...new Set(all)]);
}

/**
 * @param {{ groups: Groups, lists: Api.ListCoverage[], findings: Api.Finding[], settings: Api.TenantSettings,
 *   policies: Api.Policies, isSetUp: boolean }} facts
 */
export function readiness({ groups, lists, findings, settings, policies, isSetUp }) {
  const no = (/** @type {unknown} */ why) => status('bad', 'ban', "You can't call right now", why);
  if (settings.suspended) return no(paragraph(`Your account is suspended: ${settings.suspended}.`));
  if (findings.some((it) => is(it, 'cluster_replaced')))
    return no(
      paragraph(
        'This system was replaced by a restore on another one. Use that one. If its overview reports no missing changes, shut this one down.',
      ),
    );
  if (findings.some((it) => is(it, 'restore_unconfirmed')))
    return no(paragraph('All numbers are blocked, because a restore is not confirmed.'));
  // The verdicts assume that the nodes respond.
  if (findings.some((it) => it.code === 'cluster_down' && !is(it, 'writes_refused')))
    return no(paragraph('Part of the service is down, so numbers cannot be verified.'));
  if (findings.some((it) => is(it, 'writes_refused')))
    return status(
      'bad',
      'alert',
      'Opt-outs are being refused',
      paragraph('Your dialers may still be calling, even people who have just asked you to stop.'),
    );
  if (findings.some((it) => ['certificate_rejected', 'certificate_expired'].includes(it.code)))
    return status('warn', 'alert', 'Your dialers may be unable to connect', paragraph('A certificate is not valid.'));
  if (!groups.length) return no(paragraph('Your National DNC list is not loaded, so no number can be verified.'));

  const [blocked, verified] = [groups.filter((it) => it.reasons.length), groups.filter((it) => !it.reasons.length)];
  if (!verified.length) return no(paragraph(`All numbers are blocked, because ${causes(blocked, lists)}.`));

  const closed = verified.filter((it) => !it.hours.allowed);
  const needConsent = verified.filter((it) => it.lacks_consent);
  const unchecked = policies.state_rules === 'off' ? findings.flatMap(statesWithoutList) : [];
  const needList = verified.filter((it) => it.lacks_state_list || unchecked.includes(it.region));
  const uncounted = verified.filter((it) => it.attempts_doubt);
  const current = lists.filter((it) => it.type === 'federal').flatMap((it) => areaCodes(it, 'current'));
  const effect = (/** @type {string} */ mode) => (mode === 'enforce' ? 'are blocked' : 'are not blocked');
  const details = [
    current.length ? paragraph(`Your National DNC list is current for ${some(current.length, 'area code')}.`) : '',
    blocked.length
      ? paragraph(`Numbers in ${listed(areasOf(blocked))} are blocked, because ${causes(blocked, lists)}.`)
      : '',
    needList.length
      ? paragraph(
          `The state's own DNC list is not loaded for ${listed(placesOf(needList))}. Calls there ${effect(policies.state_rules)}.`,
        )
      : '',
    needConsent.length
      ? paragraph(
          `Your kind of call needs consent in ${listed(placesOf(needConsent))}, at least to wireless numbers. Calls without it ${effect(policies.consent)}. `,
          link('Import your consent records', '#/exemptions/import'),
        )
      : '',
    uncounted.length
      ? paragraph(
          `Attempts cannot be counted in ${listed(placesOf(uncounted))}, because ${DOUBTS[uncounted[0].attempts_doubt ?? '']}. Calls there ${effect(policies.attempts)}.`,
        )
      : '',
    closed.length ? closedText(closed) : '',
    closed.length && policies.hours !== 'enforce' ? paragraph('Calls outside these hours are not blocked.') : '',
  ];
  const warning = (/** @type {string} */ headline) => status('warn', 'alert', headline, details);
  // Calls that a policy or a rule blocks on purpose are no risk.
  const isRisky =
    blocked.some((it) => it.verdict !== 'LISTED') ||
    uncounted.length ||
    (needList.length && policies.state_rules !== 'enforce') ||
    (needConsent.length && policies.consent !== 'enforce') ||
    (closed.length && policies.hours !== 'enforce') ||
    findings.some((it) => it.code === 'list_never_loaded');
  const tone = isRisky ? 'warn' : '';
  const open = verified.filter(
    (it) => it.verdict === 'CLEAR' && it.hours.allowed && !it.lacks_consent && !needList.includes(it),
  );
  if (needList.length === verified.length)
    return policies.state_rules === 'enforce' ? no(details) : warning('Load the state lists before you call');
  if (closed.length === verified.length)
    return status(isSetUp ? tone : 'warn', 'clock', 'Not right now: calling hours are closed', details);
  if (!isSetUp) {
    const why = paragraph(
      'Your company has not said how it calls, so the strictest rules for hours and consent apply.',
    );
    return status('warn', 'alert', 'Finish setup before you call', why, details);
  }
  if (findings.some((it) => is(it, 'attempt_counts_lost')))
    return warning(`Counts of attempts were lost. Calls that have a limit ${effect(policies.attempts)}`);
  if (areasOf(needConsent).length >= NEARLY_ALL * areasOf(verified).length)
    return warning('Nearly every call needs consent');
  if (!open.length && verified.some((it) => it.verdict === 'CLEAR' && it.hours.allowed))
    return warning('Calls to new leads are not blocked, but may break the law');
  if (!open.length) return warning("You can't call new leads right now");
  if (blocked.length || needList.length || needConsent.length || uncounted.length)
    return status(tone, isRisky ? 'alert' : 'info', 'You can call, but not everywhere', details);
  if (findings.some((it) => it.code === 'list_never_loaded')) return warning('Load the litigator list before you call');
  const where = closed.length ? `in ${areasOf(open).length} of ${areasOf(groups).length} area codes` : 'right now';
  return status('good', 'check', `You can call ${where}`, details);
}
