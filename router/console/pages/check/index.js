// May I call? An answer is shown only beside the input that it is for, and CLEAR only while it is fresh.

import { call, Failure, request } from '../../api.js';
import { save } from '../../files.js';
import { count, day, some, time } from '../../format.js';
import { session } from '../../session.js';
import { badge, button, card, field, form, hint, html, row, shown, submit, table, tiles } from '../../ui.js';
import { answersAsCsv, reasonOf, verdictOf, VERDICTS } from './verdict.js';
import { why } from './why.js';

const MOST_NUMBERS = 1000;
const FRESH_MS = 60_000;

/** @type {(tone: Tone, word: string, meaning: string, detail: unknown) => unknown} */
const banner = (tone, word, meaning, detail) =>
  html`<div class="banner ${tone}"><strong>${word}</strong><div><b>${meaning}</b><p>${detail}</p></div></div>`;

/** @param {Page} page */
export default function check(page) {
  /** @type {Api.Answer | undefined} */
  let opened;

  const checked = page.task(async (signal, /** @type {Fields} */ { numbers, brand, campaign }) => {
    const asked = numbers
      .split(/[\n,;]/)
      .map((text) => text.trim())
      .filter(Boolean);
    if (!asked.length || asked.length > MOST_NUMBERS) throw new Failure(`Enter 1 to ${count(MOST_NUMBERS)} numbers.`);
    const json = {
      phone_numbers: asked,
      brand: brand || undefined,
      campaign: campaign || undefined,
      checked_by: 'console',
    };
    const askedAt = Date.now();
    const { results, checked_at: at } = await call('POST /api/v1/dnc/check/bulk', {
      json,
      signal,
      seconds: 10,
      readOnly: true,
    });
    if (results?.length !== asked.length)
      throw new Failure('The response does not match the numbers that you entered.');
    opened = results.length === 1 ? results[0] : undefined;
    return { asked, results, at, askedAt, expired: '' };
  });
  /** @typedef {NonNullable<typeof checked.value>} Checked */

  /** @param {Checked} value @param {string} because */
  function expire(value, because) {
    value.expired ||= because;
    page.draw();
  }
  // The age has its own round, so that a router that hangs does not hold it up.
  page.repeat(1, async () => {
    const { value } = checked;
    if (value && !value.expired && Math.abs(Date.now() - value.askedAt) > FRESH_MS)
      expire(value, 'This result is more than a minute old.');
  });
  page.repeat(2, async (signal) => {
    const { value } = checked;
    if (!value || value.expired) return;
    await request('GET /readyz', { signal, seconds: 5 }, (answer) => answer.text()).catch(() => {
      if (!signal.aborted) expire(value, 'The server is no longer available.');
    });
  });

  /** @param {Checked} value */
  function summary({ results, at, expired }) {
    const verdicts = results.map((answer) => verdictOf(answer, !expired));
    const lapse = verdicts.includes('EXPIRED') ? expired : '';
    if (results.length === 1) {
      const [tone, meaning] = VERDICTS[verdicts[0]];
      const detail = [results[0].phone_number, lapse || reasonOf(results[0]), `checked ${time(at)}`];
      return banner(tone, verdicts[0], meaning, detail.filter(Boolean).join(' · '));
    }
    const counts = Object.keys(VERDICTS).map((word) => [word, verdicts.filter((it) => it === word).length]);
    return [tiles(Object.fromEntries(counts.filter(([, many]) => many))), hint(`Checked ${time(at)}. ${lapse}`)];
  }

  /** @param {Checked} value */
  function details({ asked, results, expired }) {
    const open = (/** @type {Api.Answer} */ answer) => {
      opened = answer;
      page.draw();
      queueMicrotask(() => document.getElementById('why')?.focus());
    };
    const rows = results.map((answer, at) => ({ answer, input: asked[at], verdict: verdictOf(answer, !expired) }));
    const all = table('Results', rows, {
      Input: (it) => it.input,
      Verdict: (it) => badge(VERDICTS[it.verdict][0], it.verdict),
      Reason: (it) => reasonOf(it.answer),
      Evidence: (it) => (it.answer.error ? '' : button('Details', () => open(it.answer), it.input)),
    });
    const csv = button('Download CSV', () => save(`checks-${day()}.csv`, answersAsCsv(asked, results, !expired)));
    const number = opened && !opened.error ? opened.phone_number : '';
    const history = html`<a href="#/proof" @click=${() => (session.number = number)}>History of this number</a>`;
    return [
      rows.length > 1 ? card(some(rows.length, 'number'), all, row(csv)) : '',
      opened && number
        ? html`<section><h2 id="why" tabindex="-1">Evidence for ${number}</h2>${why(opened)}${row(rows.length > 1 ? '' : csv, history)}</section>`
        : '',
    ];
  }

  const sendOnEnter = (/** @type {KeyboardEvent} */ event) => {
    if (event.key !== 'Enter' || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    /** @type {HTMLTextAreaElement} */ (event.target).form?.requestSubmit();
  };
  const inputs = [
    html`<label class="wide">Phone numbers<textarea name="numbers" rows="2" required autofocus spellcheck="false"
      placeholder="201-555-0100, or paste a list" @keydown=${sendOnEnter}></textarea></label>`,
    field('Brand', 'brand', { hint: 'any' }),
    field('Campaign', 'campaign', { hint: 'any' }),
    submit('Check'),
  ];
  return () => html`<section @input=${() => checked.clear()}>${form((fields) => checked.run(fields), inputs)}</section>
    <div role="status">${checked.error ? banner('warn', 'NO RESULT', 'Do not call: the check failed.', checked.error.message) : shown(checked, summary)}</div>
    ${checked.value && details(checked.value)}`;
}
