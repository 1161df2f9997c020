// The router's findings, each with the page that fixes it instead of a shell command.

import { is } from '../../advice.js';
import { date } from '../../format.js';
import { icon } from '../../icons.js';
import { acknowledge, REMEDIES, unacknowledge } from '../../remedies.js';
import { may, session } from '../../session.js';
import { button, hint, html, link, row } from '../../ui.js';
import { sentence } from '../../words.js';

/** @type {Record<string, [Tone, Icon]>} */
const MARKS = { critical: ['bad', 'ban'], warning: ['warn', 'alert'], info: ['', 'info'] };

/** The page that fixes a finding, by the start of its code. @type {[RegExp, string, string][]} */
const FIXES = [
  [/^list_held/, 'Review it', '#/lists'],
  [/^(list_|line_type_)/, 'Upload the list', '#/lists'],
  [/^state_list/, 'See what to buy', '#/lists/buy'],
  [/^(registry_|sync_|waiver|rollout_|ftc_)/, 'Go to DNC lists', '#/lists'],
  [/^certificate_renewal/, 'Go to Certificate', '#/certificate'],
  [/^exemption_source/, 'Import a file', '#/exemptions/import'],
  [/^(lead_list|leads)_/, 'Go to In use', '#/scrub/in-use'],
  [/^audit_records/, 'Scrub leads', '#/scrub'],
  [/^(webhook_|inbound_)/, 'Go to Webhooks', '#/webhooks'],
  [/^key_/, 'Go to API keys', '#/keys'],
  [/^alerts_/, 'Go to Alerts', '#/alerts'],
  [/^(tenant_suspended|tenants_undecided)/, 'Go to Tenants', '#/tenants'],
  [/^attempt_/, 'Go to Attempt limits', '#/hours/attempts'],
  [/^reassigned_/, 'Go to Reassigned numbers', '#/exemptions/reassigned'],
  [/^closure_/, 'Go to Calling hours', '#/hours'],
  [/backup|^archive_|^changes_not_restored|^replaced_cluster/, 'Go to Backups', '#/backups'],
  [/^(cluster_|certificate|audit_|recovery_|router_)/, 'Go to Health', '#/operations'],
];

const remedyOf = (/** @type {Api.Finding} */ it) =>
  REMEDIES[/** @type {Reason} */ (String(it.params?.cause))] ?? REMEDIES[/** @type {Reason} */ (it.code)];

const isAboutList = (/** @type {Api.Finding} */ it) =>
  /^(list_|line_type_|registry_|sync_|waiver|rollout_)/.test(it.code);

/** A cluster-wide user gets the findings of all tenants. @param {Api.Finding[]} all @param {Api.ListCoverage[]} lists */
export const ofThisTenant = (all, lists) =>
  all.filter(
    (it) =>
      (!it.tenant || !session.tenant || it.tenant === session.tenant) &&
      (!isAboutList(it) || lists.some(({ registry }) => registry === it.subject)) &&
      // Most companies buy only the area codes that they call. The coverage shows which.
      !(it.code === 'list_incomplete' && it.severity === 'info'),
  );

/** The router's own words: the effect, and then its cause. @param {Api.Finding} finding */
function parts({ message }) {
  const text = sentence(message).replace(/(?<=\s)\d{4}-\d\d-\d\d(?=[\s,.;:]|$)/g, date);
  const at = text.search(/: |, (because|which) | when |\. /);
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at)];
}

/** A fix is usually a command, so it is shown only to an operator who has no button for it. @param {Api.Finding} it */
const needsCommand = (it) =>
  may('cluster:admin', 'cluster-wide') &&
  !remedyOf(it) &&
  (is(it, 'writes_refused') || !FIXES.some(([pattern]) => pattern.test(it.code)));

/** @param {Api.Finding[]} all @param {Changes} change */
export function findings(all, change) {
  /** @param {Api.Finding} it */
  function item(it) {
    const [tone, symbol] = MARKS[it.severity];
    const [title, cause] = parts(it);
    const fix = hint(needsCommand(it) && html`Fix: <code>${it.fix}</code>`);
    const topic = is(it, 'restore_unconfirmed') ? 'backup' : it.code;
    const [, text = '', path = ''] = FIXES.find(([pattern]) => pattern.test(topic)) ?? [];
    const mayFix = path !== '#/lists' || (may('dnc:write') && (may('cluster-wide') || it.code.startsWith('rollout_')));
    const [isOperator, remedy, known] = [may('cluster:admin', 'cluster-wide'), remedyOf(it), it.acknowledgment];
    const action =
      (isOperator && remedy && button(remedy[0], () => remedy[1](change, it))) ||
      (mayFix && path && link(text, path, { handover: isAboutList(it) ? (it.subject ?? '') : '', style: 'button' })) ||
      (isOperator ? '' : hint('Ask the person who runs dnc.'));
    const silence = known
      ? button('Warn again', () => unacknowledge(change, it), title)
      : it.severity === 'warning' && it.id && button('Acknowledge', () => acknowledge(change, it), title);
    const actions = isOperator && silence ? row(action, silence) : action;
    const why = hint(known && `Acknowledged by ${known.principal}: ${known.reason}`);
    return html`<li class=${tone}>${icon(symbol)}<div><p><b>${title}</b>${cause}</p>${fix}${why}</div>${actions}</li>`;
  }
  const blocksCalls = all.some((it) => it.code === 'clock_blocks_calls');
  return html`<ul class="facts">${all.filter((it) => !blocksCalls || !is(it, 'clock_jumped')).map(item)}</ul>`;
}
