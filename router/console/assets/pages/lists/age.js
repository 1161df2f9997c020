// How long a list stays current.

import { DAY_MS, date, day, listed, some, time } from '../../format.js';
import { badge, hint, html } from '../../ui.js';
import { isLineType } from '../../words.js';

/** From this many days on, a list is about to expire. */
export const NOTICE_DAYS = 7;

/** The API reports no expiration for a line type list, because an old one makes no number UNKNOWN. @param {Api.ListCoverage} list */
function withExpiration(list) {
  if (!isLineType(list.type) || !list.oldest_list_date) return list;
  const lastDay = Date.parse(list.oldest_list_date) + list.max_age_days * DAY_MS;
  const [left, end] = [(lastDay - Date.parse(day())) / DAY_MS, new Date(lastDay + DAY_MS).toISOString()];
  return { ...list, days_left: left, expires_at: end };
}

/** When the next area codes of a partly expired list expire. Only the finding has that. @param {Api.Finding} [finding] */
export function nextExpiration(finding) {
  const { days_left: days, areas = [] } = /** @type {{ days_left: number, areas?: string[] }} */ (
    finding?.params ?? {}
  );
  const when = days ? `in ${some(days, 'day')}` : 'at the end of today (UTC)';
  return areas.length ? `Next to expire: ${listed(areas)}, starting ${when}.` : '';
}

/** @param {Api.ListCoverage} coverage @param {Api.Finding[]} findings */
export function age(coverage, findings = []) {
  const list = withExpiration(coverage);
  const { state, days_left: left, max_age_days: limit, expires_at: end, oldest_list_date: dated } = list;
  if (state === 'disabled') return badge('warn', 'Turned off');
  if (state === 'missing') return badge('warn', 'Not loaded');
  if (typeof left !== 'number') return [badge('', 'Does not expire'), hint(`Dated ${date(dated)}`)];
  const part = expiredPart(list);
  if (part)
    return [
      badge('bad', `${part} expired`),
      hint(`Expired: ${listed(areaCodes(list, 'expired'))}.`),
      hint(nextExpiration(findings.find((it) => it.code === 'list_expiring' && it.subject === list.registry))),
    ];
  const tone = left < 0 ? 'bad' : left <= NOTICE_DAYS ? 'warn' : 'good';
  const text = left < 0 ? 'Expired' : left ? `${some(left, 'day')} left` : 'Last day';
  return html`<div class="age"><progress class=${tone} max=${limit} value=${Math.max(left, 0)} aria-hidden="true"></progress>
    ${badge(tone, text)}</div>${hint([left < 0 ? 'Since ' : 'Until ', time(end)])}`;
}

/** The regions that have area codes in this state. @param {Api.ListCoverage} list @param {'current' | 'expired' | 'missing'} state */
export const regionsWith = (list, state) => list.regions.filter((it) => it[state].length);

/** @param {Api.ListCoverage} list @param {'current' | 'expired' | 'missing'} state */
export const areaCodes = (list, state) => list.regions.flatMap((it) => it[state]);

/** "1 of 20 area codes" if some have expired and others are current; otherwise empty. @param {Api.ListCoverage} list */
export function expiredPart(list) {
  const [expired, current] = [areaCodes(list, 'expired').length, areaCodes(list, 'current').length];
  return expired && current ? `${expired} of ${expired + current} area codes` : '';
}
