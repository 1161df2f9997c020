// The API's names and messages, in a call center's words.

import { capitalized, timeText } from './format.js';
import { placeName, stateName, US_STATES } from './places.js';

/** @type {Record<string, { name: string, about: string }>} */
export const ROLES = {
  telephony: { name: 'Agent', about: 'checks numbers and adds opt-outs; also for dialers' },
  consent: { name: 'Agent with consent', about: 'like Agent; through the API, also records consents' },
  compliance: {
    name: 'Compliance',
    about: 'manages opt-outs, exemptions and reports; uploads DNC lists only if cluster-wide',
  },
  reader: { name: 'Reader', about: 'sees lists and figures' },
  security: { name: 'Security', about: 'sees records and revokes keys' },
  operator: { name: 'Operator', about: 'runs the servers and backups' },
  admin: { name: 'Admin', about: 'everything' },
};

/** Why a number is blocked. @type {Record<string, string>} */
export const REASONS = {
  consumer_opt_out: 'Asked not to be called',
  internal_suppression: 'On your internal DNC list',
  litigation_list: 'Known litigator',
  matched_suppression_rule: 'Blocked by one of your rules',
  state_dnc_registry: 'On a state DNC list',
  federal_dnc_registry: 'On the National DNC list',
  wireless_list: 'Wireless number',
  partner_list: "On a partner's DNC list",
  not_covered: "Can't verify: a required DNC list is missing",
  stale: "Can't verify: a DNC list has expired",
  unavailable: "Can't verify: part of the service was unavailable",
  restored: "Can't verify: the service was restored from a backup",
  outside_hours: 'Outside calling hours',
  no_consent: 'No consent on record for this kind of call',
  state_rules: 'A state list was not checked, or the state does not accept the exemption',
  attempt_limit: 'Another call may exceed an attempt limit',
  invalid: 'Invalid phone number or unreadable row',
  marked_do_not_call: 'Marked do-not-call in the file',
  row_filtered: 'Not one of the rows that you chose',
  no_number: 'No phone number',
};

/** @param {string} reason */
export const reasonText = (reason) => REASONS[reason.replace(/^unknown_/, '')] ?? reason.replaceAll('_', ' ');

/** @type {Record<string, string>} */
const STATE_FINDINGS = {
  state_list_not_checked: 'has its own DNC list, which is not loaded',
  state_list_waived: 'has its own DNC list, which your company waived',
  state_relationship_not_recognized: 'does not accept this business relationship as an exemption',
};

/** @param {Diagnostic} finding */
export const stateFinding = ({ code = '', params, message }) =>
  code in STATE_FINDINGS ? `${placeName(String(params?.state))} ${STATE_FINDINGS[code]}` : sentence(message);

/** The basis of an exemption. @type {Record<string, string>} */
export const BASES = {
  purchase: 'Customer (EBR, purchase)',
  inquiry: 'Inquiry (EBR)',
  consent: 'Written consent',
  express_consent: 'Express consent, not written',
};

/** @type {Record<string, string>} */
export const TECHNOLOGIES = {
  manual: 'Live agent, by hand or from a list',
  autodialer: 'Autodialer that generates numbers',
  prerecorded: 'Prerecorded message',
  ai_voice: 'AI voice',
};

/** @type {Record<string, string>} */
export const VIOLATIONS = {
  unchecked: 'Not scrubbed before the call',
  listed: 'On a DNC list',
  unknown: 'Could not be verified',
  opted_out: 'Called after an opt-out',
  after_request: 'Called after a request that was not entered yet',
  stale: 'A list or exemption had expired',
  outside_hours: 'Outside calling hours',
  no_consent: 'No consent',
  state_rules: 'Against a state rule',
  attempt_limit: 'Over an attempt limit',
};

/** Why a call is undetermined. @type {Record<string, string>} */
export const UNDETERMINED = {
  list_deleted: 'The list of that time is no longer stored',
  before_history: 'The settings of that time are not on record',
  unavailable: 'A server was unavailable: upload the call again',
  not_recorded: 'Reported before verdicts were stored',
  wrong_clock: 'The clock was wrong',
  same_second: 'Its status changed in the same second',
  same_minute: 'The time has no seconds',
  request_time: 'Opted out that day, at an unknown time',
  reply_in_review: 'An earlier text reply needs review',
  request_not_entered: 'Marked do-not-call earlier, with no opt-out dated by then',
  consent_withdrawn: 'Consent may have been withdrawn',
  request_date: 'Its opt-out was imported without a clear date',
  wrong_number: 'Marked as a wrong number earlier',
  exemption_undone: 'The import of its exemption was undone',
  other_campaign: 'Opted out of another campaign',
  brand: 'Brand missing or in conflict',
  campaign: 'Campaign missing or in conflict',
  technology: 'Dialing technology missing or in conflict',
  purpose: 'Purpose missing or in conflict',
  channel: 'Not known whether it was a call or a text',
  address: 'State or time zone missing or in conflict',
  line_type: 'Not known whether it is a cell phone',
  state_list: 'A state’s list or rule was not checked',
  call_id: 'Call ID missing',
  check_after_start: 'Checked just after the call started',
  attempt_count: 'May be over an attempt limit',
  reassigned: 'The number may have changed hands',
  checks_expired: 'The scrubs of that time were deleted',
  check_not_logged: 'The audit log lacks scrubs of that time',
};

/** @type {Record<string, string>} */
export const LIST_TYPES = {
  federal: 'National list',
  state: 'State DNC list',
  litigation: 'Litigator list',
  partner: "Partner's DNC list",
  wireless: 'Wireless numbers to block',
  wireless_blocks: 'Line types: wireless blocks',
  ported_to_wireless: 'Line types: ported to wireless',
  ported_to_landline: 'Line types: ported to landline',
};

/** @param {string} type */
export const isLineType = (type) => type === 'wireless_blocks' || type.startsWith('ported_to_');

/** The state that a registry is named after, such as `tx`. @param {{ registry?: string }} list */
export function stateOfList({ registry = '' }) {
  const letters = (/** @type {string} */ text) => text.toLowerCase().replace(/[^a-z\d]/g, '');
  const isNamed = (/** @type {Choice} */ [code, name]) =>
    code === `US-${registry.toUpperCase()}` || letters(name) === letters(registry);
  return US_STATES.find(isNamed)?.[0];
}

/** The same title as in findings, mail and receipts: see core/src/registry/title.rs. @param {{ registry?: string }} list */
export function listName(list) {
  if (list.registry === 'federal') return 'National DNC list';
  const state = stateOfList(list);
  return state ? `${stateName(state)} DNC list` : `${list.registry ?? ''} list`;
}

/** The rule that closes the calling hours, with its place by name. @param {string} rule */
export const ruleText = (rule) => sentence(rule.replace(/^[A-Z]{2}(-[A-Z]{2})?\b/, placeName));

/** A message of the API as a sentence, with local times. @param {string} message */
export function sentence(message) {
  const text = message.trim().replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:[\d.]+Z/g, (at) => timeText(at));
  // A leading file name keeps its case.
  const cased = /^\S*\.\w/.test(text) ? text : capitalized(text);
  return text && !/[.?!]$/.test(text) ? `${cased}.` : cased;
}

/** The list of a missing or expired part, and what is wrong with it. @type {Record<string, string>} */
export const FAULTS = {
  stale: 'has expired',
  never_loaded: 'has not been loaded',
  not_covered: 'has not been loaded for this area code',
  not_held: 'is not in your current subscription for this number',
  disabled: 'is turned off',
};
