// Numbers, dates and times for people. Times are in the viewer's time zone by default, with UTC on hover.

import { html } from '/console/vendor/lit-html.js';

export const DAY_MS = 86_400_000;

/** The viewer's IANA time zone. */
export const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** @type {(value: number | null | undefined) => string} */
export const count = (value) => value?.toLocaleString('en-US', { maximumFractionDigits: value < 100 ? 2 : 0 }) ?? '–';

/** @type {(value: number, one: string, many?: string) => string} */
export const some = (value, one, many = `${one}s`) => `${count(value)} ${value === 1 ? one : many}`;

/** (201) 555-0100 for a North American number in E.164; any other text is unchanged. @type {(number: string | null | undefined) => string} */
export const phone = (number) => number?.replace(/^\+1(\d{3})(\d{3})(\d{4})$/, '($1) $2-$3') ?? '';

/** @type {(at: string | number | Date, options: Intl.DateTimeFormatOptions) => string} */
export const formatted = (at, options) => new Date(at).toLocaleString('en-US', options).replaceAll('\u202f', ' ');

/** @type {(at: string | number, timeZone?: string) => string} */
export const clock = (at, timeZone) =>
  formatted(at, { hour: 'numeric', minute: '2-digit', timeZoneName: 'short', timeZone });

/** @type {(at: string, timeZone?: string) => string} */
export const timeText = (at, timeZone) => `${formatted(at, { dateStyle: 'medium', timeZone })}, ${clock(at, timeZone)}`;

/** @param {string | null | undefined} at @param {string} [timeZone] @returns {unknown} */
export function time(at, timeZone) {
  if (!at) return '–';
  const utc = new Date(at).toISOString();
  return html`<time datetime=${utc} title="${utc.slice(0, 10)} ${utc.slice(11, 19)} UTC">${timeText(at, timeZone)}</time>`;
}

/** A calendar date, such as that of a list. It is the same in every time zone. @type {(day: string | null | undefined) => string} */
export const date = (day) => (day ? formatted(day.slice(0, 10), { dateStyle: 'medium', timeZone: 'UTC' }) : '–');

/** The viewer's date of a time. Midnight UTC means that only the date is known. @type {(at: string) => string} */
export const dateOfTime = (at) => (Date.parse(at) % DAY_MS ? formatted(at, { dateStyle: 'medium' }) : date(at));

/** A date as YYYY-MM-DD, as the API takes it. */
export function day(daysAgo = 0, timeZone = 'UTC') {
  const [month, date, year] = new Date().toLocaleDateString('en-US', { timeZone }).split('/').map(Number);
  return new Date(Date.UTC(year, month - 1, date - daysAgo)).toISOString().slice(0, 10);
}

/** @type {(name: string) => string} */
export const words = (name) =>
  name
    .replace('opt_out', 'opt-out')
    .replace(/dnc_|unknown_/, '')
    .replaceAll('_', ' ');

/** @type {(text: string) => string} */
export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** @type {(values: object) => string} */
export const pairs = (values) =>
  Object.entries(values)
    .filter(([, value]) => String(value ?? ''))
    .map(([name, value]) => `${words(name)}: ${value}`)
    .join(' · ');

/** "A, B and C", or "A, B and 5 more". @param {string[]} items */
export function listed(items, most = 4) {
  const shown = items.length > most ? [...items.slice(0, most - 1), `${items.length - most + 1} more`] : items;
  return shown.length > 1 ? `${shown.slice(0, -1).join(', ')} and ${shown.at(-1)}` : (shown[0] ?? '');
}

/** The items of a typed list. @type {(text: string) => string[]} */
export const split = (text) => text.split(/[\s,]+/).filter(Boolean);

/** @param {number} value */
export function bytes(value) {
  const power = Math.min(4, Math.floor(Math.log10(value || 1) / 3));
  return `${count(value / 1000 ** power)} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return some(Math.round(seconds), 'second');
  return seconds < 7200 ? some(Math.round(seconds / 60), 'minute') : some(Math.round(seconds / 3600), 'hour');
}
