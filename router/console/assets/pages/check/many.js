// Checking pasted numbers. Results are shown only next to the input that they are for.

import { save } from '../../files.js';
import { count, day, phone, some, time } from '../../format.js';
import { badge, button, cardWith, form, hint, html, link, note, outcome, submit, table, tiles } from '../../ui.js';
import { callFields, checks } from './checks.js';
import { localTime } from './facts.js';
import { answersAsCsv, reasonOf, verdictOf, VERDICTS } from './verdict.js';

const MAX_NUMBERS = 1000;

/** @param {import('./checks.js').Checked} value */
function summary({ results, at, expired }) {
  const verdicts = results.map((answer) => verdictOf(answer, !expired));
  const counts = Object.keys(VERDICTS).map((word) => [word, verdicts.filter((it) => it === word).length]);
  return [
    tiles(Object.fromEntries(counts.filter(([, many]) => many))),
    verdicts.includes('EXPIRED') ? note('warn', `${expired} Check again before you call.`) : '',
    results.some((it) => !it.error && !it.hours) ? note('warn', 'Calling hours were not checked.') : '',
    hint(['Checked ', time(at)]),
  ];
}

/** @param {import('./checks.js').Checked} value */
function details({ asked, results, at, expired }) {
  const rows = results.map((answer, at) => ({ answer, input: asked[at], verdict: verdictOf(answer, !expired) }));
  return cardWith(
    some(rows.length, 'number'),
    button('Download CSV', () => save(`checks-${day()}.csv`, answersAsCsv(asked, results, !expired))),
    table('Results', rows, {
      Number: ({ answer, input }) =>
        answer.error ? input : link(phone(answer.phone_number), '#/lookup', { handover: input }),
      Result: (it) => badge(VERDICTS[it.verdict][0], it.verdict),
      Reason: (it) => reasonOf(it.answer),
      'Their time': ({ answer: { hours } }) => hours && localTime(hours, at),
    }),
  );
}

/** @param {Page} page */
export default function many(page) {
  const checked = checks(page);
  let problem = '';

  /** @param {Fields} fields */
  function check(fields) {
    const asked = fields.numbers.split(/[\n,;]/).flatMap((text) => text.trim() || []);
    const isValid = asked.length && asked.length <= MAX_NUMBERS;
    problem = isValid ? '' : `Enter 1 to ${count(MAX_NUMBERS)} numbers. For more, scrub a lead file.`;
    if (isValid) checked.run(asked, fields);
    else checked.clear();
  }

  const input = html`<label class="wide">Phone numbers<textarea name="numbers" rows="5" required autofocus spellcheck="false"
    placeholder="One on each line, or separated by commas"></textarea></label>`;
  return () => html`<section @input=${() => checked.clear()}>${form(check, input, callFields(), submit('Check'))}</section>
    <div role="alert">${problem && note('bad', problem)}</div>
    ${outcome(checked, summary)}
    ${checked.value && details(checked.value)}`;
}
