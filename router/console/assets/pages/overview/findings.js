// The router's findings, each with the page that fixes it instead of a shell command.

import { is } from '../../advice.js';
import { listed, some, time } from '../../format.js';
import { icon } from '../../icons.js';
import { placeName, statesWithoutList } from '../../places.js';
import { acknowledge, REMEDIES, unacknowledge } from '../../remedies.js';
import { may, session } from '../../session.js';
import { button, hint, html, link, row } from '../../ui.js';
import { listName, sentence } from '../../words.js';
import { areaCodes, expiredPart, nextExpiration } from '../lists/age.js';

/** @type {Record<string, [Tone, Icon]>} */
const MARKS = { critical: ['bad', 'ban'], warning: ['warn', 'alert'], info: ['', 'alert'] };

/** The page that fixes a finding, by the start of its code. @type {[RegExp, string, string][]} */
const FIXES = [
  [/^list_held/, 'Review it', '#/lists'],
  [/^(list_|line_type_)/, 'Upload the list', '#/lists'],
  [/^state_list/, 'Add state lists', '#/lists'],
  [/^(registry_|sync_|waiver|rollout_|ftc_)/, 'Go to DNC lists', '#/lists'],
  [/^certificate_renewal/, 'Go to Certificate', '#/certificate'],
  [/^exemption_source/, 'Import a file', '#/exemptions/import'],
  [/^audit_records/, 'Scrub leads', '#/scrub'],
  [/^(webhook_|inbound_)/, 'Go to Webhooks', '#/webhooks'],
  [/^key_/, 'Go to API keys', '#/keys'],
  [/^alerts_/, 'Go to Alerts', '#/alerts'],
  [/^(tenant_suspended|tenants_undecided)/, 'Go to Tenants', '#/tenants'],
  [/^attempt_/, 'Go to Attempt limits', '#/hours/attempts'],
  [/^reassigned_/, 'Go to Reassigned numbers', '#/exemptions/reassigned'],
  [/^closure_/, 'Go to Calling hours', '#/hours'],
  [/backup|^archive_|^changes_not_restored|^replaced_cluster/, 'Go to Backups', '#/backups'],
  [/^(cluster_|certificate|audit_|recovery_|router_)/, 'Go to Operations', '#/operations'],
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

/** @param {Api.Finding} finding @param {Api.ListCoverage | undefined} list @returns {[title: string, detail: unknown]} */
function describe(finding, list) {
  const { code, message, fix } = finding;
  const name = list && `The ${listName(list)}`;
  if (list && code === 'list_expired') {
    const areas = areaCodes(list, 'expired');
    const part = expiredPart(list);
    return [
      `${name} has expired${part && ` for ${part}`}`,
      `${areas.length ? `Numbers in ${listed(areas)}` : 'All numbers that it covers'} are blocked until you upload a newer file.`,
    ];
  }
  if (list && code === 'list_expiring' && list.state === 'expired')
    return [
      `${name} is about to expire for more area codes`,
      `${nextExpiration(finding)} Upload a newer file before then, or calls will be blocked.`,
    ];
  if (list && code === 'list_expiring')
    return [
      `${name} ${list.days_left ? `has ${some(list.days_left, 'day')} left` : 'is on its last day'}`,
      ['Upload a newer file before ', time(list.expires_at), ', or calls will be blocked.'],
    ];
  if (name && code === 'list_missing')
    return [`${name} is not loaded`, 'The numbers that it must cover are blocked until you upload it.'];
  if (name && code === 'list_never_loaded')
    return [`${name} is not loaded`, 'Numbers on it are not blocked until you upload it.'];
  if (list && code === 'list_incomplete')
    return [
      `${name} is incomplete`,
      `Numbers in ${listed(areaCodes(list, 'missing'))} are blocked until you upload them.`,
    ];
  if (name && code === 'list_held')
    return [
      `${name} has an upload on hold`,
      'It failed a safety check, so its new numbers are not blocked. Activate it if it is correct. Otherwise, discard it and upload the right file.',
    ];
  if (name && code === 'waiver')
    return [
      `${name} is waived for some area codes`,
      'Numbers there can show as safe to call without it. Upload the list for them, or end the waiver.',
    ];
  if (name && code === 'rollout_not_enforced')
    return [`${name} is not enforced yet`, 'Calls to numbers on it can get through until you enforce it.'];
  if (name && code === 'sync_failed') return [`${name} failed to load`, 'The load history says why.'];
  const states = statesWithoutList(finding).map(placeName);
  if (states.length)
    return [
      'A state DNC list is missing',
      `You cover ${listed(states)}, where the state keeps its own list. Load it before you call there.`,
    ];
  if (code.startsWith('closure'))
    return [
      'A closure does not stop your dialer',
      'Agents are warned, but calls outside calling hours are not set to be blocked.',
    ];
  if (is(finding, 'restore_unconfirmed'))
    return [
      'A restore is not confirmed yet',
      'Numbers are blocked until the changes since the backup are re-entered and confirmed.',
    ];
  if (code === 'clock_blocks_calls') {
    const { states: limited } = /** @type {{ states: string[] }} */ (finding.params);
    return [
      `Calls with an attempt limit are blocked${limited.length ? ` in ${listed(limited.map(placeName))}` : ''}`,
      'The server was off for over a day, or its clock jumped. Confirm the date to allow them again.',
    ];
  }
  if (is(finding, 'clock_jumped'))
    return [
      'The date is not confirmed',
      'The server was off for over a day, or its clock jumped. Nothing expires or is deleted until you confirm the date.',
    ];
  if (code === 'backup_off') return ['Automatic backups are off', 'If the servers are lost, so are your opt-outs.'];
  const [, title, rest = ''] = sentence(message).match(/^(.*?)(?:(?:: |, because )(.*))?$/s) ?? [];
  // The fix is for an operator, and is usually a command.
  return [
    title,
    [
      sentence(rest),
      may('cluster:admin', 'cluster-wide') &&
      !remedyOf(finding) &&
      (is(finding, 'writes_refused') || !FIXES.some(([it]) => it.test(code)))
        ? html` Fix: <code>${fix}</code>`
        : '',
    ],
  ];
}

/** @param {Api.Finding[]} all @param {Api.ListCoverage[]} lists @param {Changes} change */
export function findings(all, lists, change) {
  /** @param {Api.Finding} it */
  function item(it) {
    const [tone, symbol] = MARKS[it.severity];
    const [title, detail] = describe(
      it,
      lists.find(({ registry }) => isAboutList(it) && registry === it.subject),
    );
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
    return html`<li class=${tone}>${icon(symbol)}<div><b>${title}</b>${hint(detail)}${why}</div>${actions}</li>`;
  }
  const blocksCalls = all.some((it) => it.code === 'clock_blocks_calls');
  return html`<ul class="facts">${all.filter((it) => !blocksCalls || !is(it, 'clock_jumped')).map(item)}</ul>`;
}
