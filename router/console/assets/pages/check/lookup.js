// The agent's screen: look up one number, and add it to the internal DNC list. A result is shown only next to its own input.

import { call } from '../../api.js';
import { clock, phone } from '../../format.js';
import { icon } from '../../icons.js';
import { may, recordedName, takeHandover } from '../../session.js';
import { cardWith, form, hint, html, link, moreOptions, nameField, note, outcome, shown, submit } from '../../ui.js';
import { withStatus } from '../../exemption-status.js';
import { callFields, checks } from './checks.js';
import { facts, localTime, whereIs } from './facts.js';
import { hasClosure, verdictOf, VERDICTS } from './verdict.js';

/** @type {(tone: Tone, word: string, meaning: string, detail: unknown, hours?: unknown) => unknown} */
const banner = (tone, word, meaning, detail, hours = '') =>
  html`<div class="banner ${tone}"><strong>${word}</strong><div><b>${meaning}</b><p>${detail}</p></div>${hours}</div>`;

/** The next number replaces this one. */
function selectNumber() {
  const input = /** @type {HTMLInputElement | null} */ (document.querySelector('.lookup .number input'));
  input?.focus();
  input?.select();
}

/** @param {Page} page */
export default function lookup(page) {
  const first = takeHandover();
  /** What the result on the screen is for. @type {Fields | undefined} */
  let asked;
  const checked = checks(page);
  const optOuts = page.task(async (signal, /** @type {string} */ number) => {
    return (await call('GET /api/v1/dnc/suppression', { query: { number }, signal })).suppressions;
  });
  const exemptions = page.task(async (signal, /** @type {string} */ phone) =>
    withStatus((await call('GET /api/v1/dnc/exemptions/{phone}', { path: { phone }, signal })).exemptions, signal),
  );

  /** @param {Fields} fields */
  async function check(fields) {
    asked = fields;
    optOuts.clear();
    exemptions.clear();
    await checked.run([fields.number], fields);
    const answer = checked.value?.results[0];
    if (!answer || !may('compliance:read')) return;
    if (answer.evidence.some((it) => it.suppression_id)) optOuts.run(answer.phone_number);
    else if (answer.verdict === 'LISTED' || answer.consent?.allowed === false) exemptions.run(answer.phone_number);
  }

  const adding = page.task(async (_, /** @type {Fields} */ lookedUp, /** @type {Fields} */ fields) => {
    // The person has asked, so "You may call" goes now, whether or not the write succeeds.
    checked.clear();
    const json = {
      phone_number: lookedUp.number,
      reason: 'Asked on a call',
      added_by: recordedName(fields),
      source: 'console',
    };
    const added = await call('POST /api/v1/dnc/suppression', { json, idempotent: true });
    check(lookedUp);
    return `${phone(added.phone_number)} is now on your internal DNC list, recorded by ${json.added_by}.`;
  });

  function forget() {
    asked = undefined;
    for (const task of [checked, optOuts, exemptions, adding]) task.clear();
  }

  /** @param {import('./checks.js').Checked} value */
  function result({ results: [answer], at, expired }) {
    const verdict = verdictOf(answer, !expired);
    const [tone, usual] = VERDICTS[verdict];
    const meaning =
      verdict === 'NOT NOW' && hasClosure(answer) ? 'Do not call now: this area is closed to calls.' : usual;
    if (answer.error) return banner(tone, verdict, meaning, 'Enter 10 digits, or + and the country code.');
    const detail = [phone(answer.phone_number), verdict === 'EXPIRED' ? expired : `checked at ${clock(at)}`];
    const { hours } = answer;
    const local =
      hours?.time_zones.length && !expired
        ? html`<div class="local">${icon('clock')}<div><b>${localTime(hours, at)}</b><p>their time, in ${whereIs(hours)}</p></div></div>`
        : '';
    return banner(tone, verdict, meaning, detail.join(' · '), local);
  }

  /** Also offered if the check failed: an opt-out must never depend on it. @param {Fields} lookedUp */
  const optOut = (lookedUp) => html`<section class="opt-out">
    <div><h2>Did they ask not to be called?</h2>${hint('This blocks the number immediately, for all your calls.')}</div>
    ${form((fields) => adding.once(lookedUp, fields).then(selectNumber), nameField(), html`<button class="danger">Add to internal DNC list</button>`)}
  </section>`;

  /** @type {Send} */
  function submitted(fields) {
    adding.clear();
    check(fields);
    selectNumber();
  }

  const input = html`<label class="number">Phone number<input name="number" type="tel" value=${first} required autofocus
    placeholder="(201) 555-0100" /></label>`;
  if (first) check({ number: first });
  return () => {
    const answer = checked.value?.results[0];
    const history = link('Evidence for this number', '#/evidence', { handover: answer?.phone_number });
    return html`<section class="lookup" @input=${forget}>${form(submitted, input, submit('Look up'), moreOptions(callFields()))}</section>
      <div role="status">${checked.error ? banner('bad', 'NO RESULT', 'Do not call: the check failed.', checked.error.message) : shown(checked, result)}</div>
      ${outcome(adding, (message) => note('info', message))}
      ${asked && !checked.busy && !answer?.error && !adding.value ? optOut(asked) : ''}
      ${answer && !['INVALID', 'EXPIRED'].includes(verdictOf(answer, !checked.value?.expired)) ? cardWith('Why', history, facts(answer, optOuts.value, exemptions.value)) : ''}`;
  };
}
