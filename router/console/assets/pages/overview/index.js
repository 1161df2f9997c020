// The start page: whether we can call, what needs attention, and today's figures.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { count, day } from '../../format.js';
import { may, session } from '../../session.js';
import { card, cardWith, columns, hint, html, link, shown, table } from '../../ui.js';
import { listName } from '../../words.js';
import { age } from '../lists/age.js';
import { hasTechnology, progress, STEPS } from '../start/progress.js';
import activity from './activity.js';
import { findings, ofThisTenant } from './findings.js';
import { readiness } from './readiness.js';

const MAX_COUNTED = 100;

/** A count that links to its page. @type {(name: string, value: unknown, tone: Tone, path: string) => unknown} */
const figure = (name, value, tone, path) => html`<li><a href=${path}>${name}</a><b class=${tone}>${value}</b></li>`;

const counted = (/** @type {unknown[]} */ items, /** @type {string | null} */ cursor) =>
  `${count(items.length)}${cursor ? '+' : ''}`;

/** @param {Page} page */
function compliance(page) {
  const reviews = page.poll(30, (signal) => call('GET /api/v1/dnc/reviews', { query: { limit: MAX_COUNTED }, signal }));
  // This reads the audit archive, so it is not repeated.
  const violations = page.load(async (signal) => {
    const { open, has_archive: hasArchive } = await call('GET /api/v1/dnc/audit', { signal });
    const query = { start_date: day(7), end_date: day(), default_start: true, limit: MAX_COUNTED };
    return open && hasArchive ? call('GET /api/v1/dnc/reports/violations', { query, signal, seconds: 120 }) : null;
  });
  const missing = (/** @type {Shown<unknown>} */ task) => (task.error ? 'Unavailable' : '…');
  /** @param {number | undefined} optOuts */
  return (optOuts) => {
    const [waiting, found] = [reviews.value, violations.value];
    const violationCount = found
      ? found.violations.length || found.cursor
        ? counted(found.violations, found.cursor)
        : 'None found'
      : found === null
        ? 'Not recorded'
        : missing(violations);
    const isIncomplete = found?.undetermined || found?.omissions.length;
    return card(
      'Compliance',
      html`<ul class="figures">
        ${figure('Text replies to review', waiting ? counted(waiting.reviews, waiting.cursor) : missing(reviews), waiting?.reviews.length ? 'warn' : '', '#/replies')}
        ${figure('Violations in the last 7 days', violationCount, found?.violations.length ? 'bad' : isIncomplete ? 'warn' : '', '#/report')}
        ${figure('Opt-outs on your internal DNC list', count(optOuts), '', '#/opt-outs')}
      </ul>`,
      hint(
        isIncomplete
          ? 'Some calls are undetermined or missing, so there may be more violations. See the report.'
          : 'Only the calls in the logs that you upload are checked for violations.',
      ),
    );
  };
}

/** Shown until the required steps are done. @param {Record<string, boolean>} done */
function setup(done) {
  const left = STEPS.filter(({ id }) => !done[id]);
  if (!left.some((it) => it.isRequired)) return '';
  return cardWith(
    'Finish setting up',
    link('Continue setup', '#/start', { style: 'button primary' }),
    html`<div class="age"><progress class="info" max=${STEPS.length} value=${STEPS.length - left.length} aria-hidden="true"></progress>
      <span>${STEPS.length - left.length} of ${STEPS.length} steps done. Next: <b>${left[0].title}</b></span></div>`,
  );
}

/** @param {Page} page */
export default function overview(page) {
  const facts = page.poll(15, async (signal) => {
    const [{ lists }, all, settings, policies] = await Promise.all([
      call('GET /api/v1/dnc/coverage', { signal }),
      call('GET /api/v1/dnc/findings', { signal }),
      call('GET /api/v1/dnc/settings', { signal }),
      call('GET /api/v1/dnc/policies', { signal }),
    ]);
    const { groups = [] } = settings.suspended ? {} : await call('GET /api/v1/dnc/readiness', { signal });
    const isSetUp = hasTechnology(policies.defaults);
    return { groups, lists, settings, policies, isSetUp, findings: ofThisTenant(all.findings, lists) };
  });
  const change = changes(page, () => facts.refresh());
  const counts = page.poll(15, (signal) => call('GET /api/v1/dnc/activity', { signal }));
  const steps = may('dnc:write') ? page.poll(30, progress) : undefined;
  const charts = activity(page, counts);
  const records = may('compliance:read') ? compliance(page) : undefined;

  /** @param {{ lists: Api.ListCoverage[], findings: Api.Finding[] }} facts */
  const ages = ({ lists, findings }) =>
    cardWith(
      'DNC lists',
      [link('What to buy', '#/lists/buy'), html`<span aria-hidden="true">·</span>`, link('Manage', '#/lists')],
      table(
        'List ages',
        lists,
        { List: (it) => html`<b>${listName(it)}</b>`, Status: (it) => age(it, findings) },
        hint('You are not subscribed to any list.'),
      ),
    );

  return () => [
    html`<div role="status">${shown(facts, readiness)}</div>`,
    steps?.value && setup(steps.value),
    facts.value?.findings.length ? card('Needs attention', findings(facts.value.findings, change)) : '',
    change.view(),
    charts(),
    columns(facts.value && ages(facts.value), records?.(counts.value?.active_opt_outs)),
    session.needsSetup ? '' : hint(link('Open the setup checklist', '#/start')),
  ];
}
