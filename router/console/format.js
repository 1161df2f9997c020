// Figures and times for people. Times are UTC, as are the days of lists and reports.

export const DAY_MS = 86_400_000;

/** @type {(value: number | null | undefined) => string} */
export const count = (value) => value?.toLocaleString('en-US', { maximumFractionDigits: value < 100 ? 2 : 0 }) ?? '–';

/** @type {(value: number, what: string) => string} */
export const some = (value, what) => `${count(value)} ${what}${value === 1 ? '' : 's'}`;

/** @type {(at: string | null | undefined) => string} */
export const time = (at) => (at ? `${at.slice(0, 10)} ${at.slice(11, 19)} UTC` : '–');

/** @type {(daysAgo?: number) => string} */
export const day = (daysAgo = 0) => new Date(Date.now() - daysAgo * DAY_MS).toISOString().slice(0, 10);

/** @type {(name: string) => string} */
export const words = (name) =>
  name
    .replace('opt_out', 'opt-out')
    .replace(/dnc_|unknown_/, '')
    .replaceAll('_', ' ');

/** @type {(values: object) => string} */
export const pairs = (values) =>
  Object.entries(values)
    .filter(([, value]) => String(value ?? ''))
    .map(([name, value]) => `${words(name)}: ${value}`)
    .join(' · ');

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
