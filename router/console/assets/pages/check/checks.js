// Checks whose CLEAR expires: after a minute, when the calling hours end, or when the router goes away.

import { call, Failure, request } from '../../api.js';
import { brandField } from '../../company.js';
import { recordedName } from '../../session.js';
import { field, select } from '../../ui.js';
import { TECHNOLOGIES } from '../../words.js';

const FRESH_MS = 60_000;

/** The fields that describe a call. */
export const callFields = () => [
  brandField('Brand', 'Any brand'),
  field('Campaign', 'campaign', { hint: 'any' }),
  select('How you call', 'technology', [['', 'Company default'], ...Object.entries(TECHNOLOGIES)]),
];

/** @param {Page} page */
export function checks(page) {
  const checked = page.task(async (signal, /** @type {string[]} */ asked, /** @type {Fields} */ fields) => {
    const [brand, campaign, technology] = [fields.brand, fields.campaign, fields.technology].map(
      (it) => it || undefined,
    );
    const json = { phone_numbers: asked, brand, campaign, technology, checked_by: recordedName() || 'console' };
    const askedAt = Date.now();
    const options = { signal, seconds: 10, readOnly: true };
    const { results, checked_at: at } = await call('POST /api/v1/dnc/check/bulk', { ...options, json });
    if (results?.length !== asked.length)
      throw new Failure('The response does not match the numbers that you entered.');
    const [first] = results;
    // With the policy off a result has no hours, but an agent is still not told to call at night.
    if (results.length === 1 && !first.error && !first.hours) {
      const query = { campaign, technology };
      const path = { phone: first.phone_number };
      first.hours = await call('GET /api/v1/dnc/hours/{phone}', { ...options, path, query }).catch((error) => {
        if (first.verdict === 'CLEAR') throw error;
        return undefined;
      });
    }
    const ends = results.flatMap(({ hours }) => (hours?.until ? [Date.parse(hours.until) - Date.parse(at)] : []));
    return { asked, results, at, askedAt, freshMs: Math.min(FRESH_MS, ...ends), expired: '' };
  });

  /** @param {{ expired: string }} value @param {string} because */
  function expire(value, because) {
    value.expired ||= because;
    page.draw();
  }
  // The age has its own loop, so that a router that hangs does not delay it.
  page.repeat(1, async () => {
    const { value } = checked;
    if (!value || value.expired || Math.abs(Date.now() - value.askedAt) < value.freshMs) return;
    expire(
      value,
      value.freshMs < FRESH_MS ? 'The calling hours have ended.' : 'This result is more than a minute old.',
    );
  });
  page.repeat(2, async (signal) => {
    const { value } = checked;
    if (!value || value.expired) return;
    await request('GET /readyz', { signal, seconds: 5, key: '' }, (answer) => answer.text()).catch(() => {
      if (!signal.aborted) expire(value, 'The server is no longer available.');
    });
  });
  return checked;
}

/** @typedef {NonNullable<ReturnType<typeof checks>['value']>} Checked */
