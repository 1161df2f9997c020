// The evidence of an answer, step by step.

import { words } from '../../format.js';
import { badge, hint, html } from '../../ui.js';

/** @type {Record<string, string>} */
const BASES = { purchase: 'EBR (purchase)', inquiry: 'EBR (inquiry)', consent: 'Written consent' };

/** @param {Api.Evidence} list */
function listLine(list) {
  const finding = list.listed
    ? badge(list.lifted ? 'info' : 'bad', list.lifted ? 'on the list, but exempt' : 'on the list')
    : badge('', 'not on the list');
  return html`<p><b>${list.registry}</b> ${finding} version ${list.version} dated ${list.list_date}, from ${list.file}</p>
    ${list.file_sha256 ? hint(html`SHA-256 <code>${list.file_sha256}</code>`) : ''}`;
}

/** @param {Api.Answer} answer */
export function why({ verdict, evidence, exemption, missing = [], notes = [], unknown_cause: cause }) {
  // Only of CLEAR is it sure that all was looked at.
  const none = verdict === 'CLEAR' ? 'None.' : 'None reported.';
  const finding = (/** @type {unknown} */ name, /** @type {string} */ text, /** @type {unknown} */ id) =>
    html`<p><b>${name}</b> ${badge('bad', text)} <code>${id}</code></p>`;
  const lacks = missing.map(
    (it) => html`<p>${badge('warn', words(it.fault))} ${it.message}</p><p><b>What to do:</b> ${it.remedy}</p>`,
  );
  if (cause && !lacks.length)
    lacks.push(
      html`<p>${badge('warn', words(cause))} See the <a href="#/cluster">Cluster</a> page for what to do.</p>`,
    );
  const steps = {
    Lists: evidence.filter((it) => !it.suppression_id && !it.rule_id).map(listLine),
    'Opt-outs': evidence
      .filter((it) => it.suppression_id)
      .map((it) => finding(it.registry, 'opted out', it.suppression_id)),
    Rules: evidence.filter((it) => it.rule_id).map((it) => finding(it.rule, 'blocked by rule', it.rule_id)),
    Exemptions: exemption
      ? [
          html`<p><b>${BASES[exemption.ground] ?? exemption.ground}</b> overrides the listing <code>${exemption.id}</code></p>`,
        ]
      : [],
    'Missing lists': [...lacks, ...notes.map((it) => html`<p>${badge('info', 'note')} ${it}</p>`)],
  };
  const step = (/** @type {[string, unknown[]]} */ [name, lines]) =>
    html`<li><h3>${name}</h3><div>${lines.length ? lines : hint(name === 'Exemptions' ? 'None applied.' : none)}</div></li>`;
  return html`<ol class="steps">${Object.entries(steps).map(step)}</ol>`;
}
