// The API's names and messages, in a call center's words.

import { timeText } from './format.js';
import { placeName, stateName, US_STATES } from './places.js';

/** @type {Record<string, { name: string, about: string }>} */
export const ROLES = {
  telephony: { name: 'Agent', about: 'checks numbers and adds opt-outs; also for dialers' },
  compliance: { name: 'Compliance', about: 'manages lists, opt-outs and reports' },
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
  invalid: 'Invalid phone number or unreadable row',
  no_number: 'No phone number',
};

/** @param {string} reason */
export const reasonText = (reason) => REASONS[reason.replace(/^unknown_/, '')] ?? reason.replaceAll('_', ' ');

/** The basis of an exemption. @type {Record<string, string>} */
export const BASES = {
  purchase: 'Customer (EBR, purchase)',
  inquiry: 'Inquiry (EBR)',
  consent: 'Written consent',
  express_consent: 'Express consent, not written',
};

/** @type {Record<string, string>} */
export const TECHNOLOGIES = {
  manual: 'Live agent, dialed by hand',
  autodialer: 'Autodialer',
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

/** @param {{ registry?: string, type?: string, jurisdiction?: string }} list */
export function listName({ registry = '', type, jurisdiction }) {
  if (registry === 'federal') return 'National DNC list';
  // A check's result has no jurisdiction, but state lists are named by their state's code.
  const state = jurisdiction || US_STATES.find(([code]) => code === `US-${registry.toUpperCase()}`)?.[0];
  return state && (type ?? 'state') === 'state' ? `${stateName(state)} DNC list` : `${registry} list`;
}

/** The labels of the fields that the API's messages call by a parameter or a flag. @type {[RegExp, string][]} */
const LABELS = [
  [/pass (the parameter |--)column "requested_at=(.*)"/, 'enter $2 in “Request date column” under More options'],
  [/pass (the parameter |--)column brand=NAME instead/, 'choose “Brand” for it'],
  [/pass (?:the parameter |--)column (?:"(\w+=.*)"|(\w+=\w+))/, 'enter $1$2 in “Column meanings” under More options'],
  [/; if the list has shrunk, (?=the download)/, ', so '],
  [
    /delete each of these columns or skip it with (the parameter )?[^\s.]+/,
    'choose the meaning of each column under “More options”, and select Preview',
  ],
  [
    /(the parameter |--)ground or a ground column needs a since column.*/,
    'the date columns already say what happened. Set “Dates in the file are” to “As the columns say”, and delete any basis column',
  ],
  [
    /specify them \(dnc import --covers\), or .*--everywhere\)/,
    'enter them in “Area codes covered”, or select “Covers all area codes”',
  ],
  [/; to add to a partner, litigation or wireless list instead of replacing it, use dnc import --add/, ''],
  [/grant this exemption individually with `force` \([^)]*\)/, 'ask the person who runs dnc to force this exemption'],
  [/pass (--force|force=true) if this is intended/, 'if this is intended, ask the person who runs dnc to force it'],
  [/[^.;]*send it again with withdrawals_only=true/, ''],
  [/use replace=true/, 'revoke it under Exemptions'],
  [/(the parameter |--)column: (?=the file has no column)/, ''],
  [/(?<=csv_column) \(--csv-column[^)]*\)/, ''],
  [/the list in registry federal\b/, 'the National DNC list'],
  [/`?(--)?csv[-_]column`?/g, '“Phone columns”'],
  [/^phone_number:/, 'Phone number:'],
  [/list of type (wireless_blocks|ported_to)[\w, ]*/, 'list of line types. You can add them under DNC lists'],
  [/; run `dnc tenant update \S+ --subscribe.*/, '. To subscribe it, select Lists'],
  [/^since:/, 'Date:'],
  [/^requested_at:/, 'Request date:'],
  [/^added_by:/, 'Your name:'],
  [/`?(--)?list[-_]date`?/g, '“List date”'],
  [/`?--covers`?|`covers`/g, '“Area codes covered”'],
  [/`?--everywhere`?|`everywhere`/g, '“Covers all area codes”'],
  [/`?(--)?default[-_]country`?/g, '“Default country code”'],
  [/(the parameter |--)ignore[-_]column|`?\bignore_column\b`?/g, '“Columns to ignore”'],
  [/(the parameter |--)column\b/g, '“Column meanings”'],
  [/--(basis|ground)\b/g, '“Dates in the file are”'],
  [/--time-zone |time_zone=/g, ''],
  [/(use )?dnc import --add/g, 'select “Add to the current list”'],
  [/load it with dnc import --force/g, 'activate it under “Versions”'],
  [/registry federal\b(?! FILE)/g, 'the National DNC list'],
  [/[:;] (or, [^:;]*: )?dnc [a-z]+ [^;]*/g, ''],
];

/** The rule that closes the calling hours, with its place by name. @param {string} rule */
export const ruleText = (rule) => sentence(rule.replace(/^[A-Z]{2}(-[A-Z]{2})?\b/, placeName));

/** A message of the API as a sentence, without flags and shell commands, and with local times. @param {string} message */
export function sentence(message) {
  const text = LABELS.reduce((text, [pattern, label]) => text.replace(pattern, label), message.trim()).replace(
    /\d{4}-\d\d-\d\dT\d\d:\d\d:[\d.]+Z/g,
    timeText,
  );
  // A leading file name keeps its case.
  const capitalized = /^\S*\.\w/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1);
  return text && !/[.?!]$/.test(text) ? `${capitalized}.` : capitalized;
}

/** Whether a problem of the cluster is a restore that waits for its confirmation. @param {string} message */
export const isUnconfirmedRestore = (message) => message.startsWith('the cluster was restored from backup');
