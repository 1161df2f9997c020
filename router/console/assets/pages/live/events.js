// Server-sent events, read by fetch because EventSource cannot send a key.

import { request } from '../../api.js';
import { pairs, phone, time } from '../../format.js';
import { badge, button, empty, field, form, html, note, select, submit, table } from '../../ui.js';

const KEPT = 100;
/** The router sends something every 15 seconds. */
const SILENCE_MS = 40_000;
const TYPES = [
  'number.suppressed',
  'number.released',
  'review.needed',
  'leads.blocked',
  'list.synced',
  'list.expiring',
  'provider.status',
  'compliance.violation',
  'check.performed',
];
const SEVERITIES = ['LOW', 'MEDIUM', 'HIGH', 'CRITICAL'];

/** @param {Query} query @param {AbortSignal} ends @param {(events: CloudEvent[]) => void} take */
async function subscribe(query, ends, take) {
  const silence = new AbortController();
  const watch = () => setTimeout(() => silence.abort(), SILENCE_MS);
  let timer = watch();
  const signal = AbortSignal.any([ends, silence.signal]);
  await request('GET /api/v1/dnc/events', { query, signal, seconds: 3600 }, async ({ body }) => {
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (let chunk; (chunk = (await reader?.read())?.value) !== undefined;) {
      clearTimeout(timer);
      timer = watch();
      const lines = (rest + chunk).split('\n');
      rest = lines.pop() ?? '';
      take(lines.filter((line) => line.startsWith('data:')).map((line) => JSON.parse(line.slice(5))));
    }
  }).finally(() => clearTimeout(timer));
}

/** @param {Page} page */
export default function events(page) {
  /** @type {CloudEvent[]} */
  let kept = [];
  /** @type {Query} */
  let query = {};
  let stream = new AbortController();
  let [state, failure, paused, refused] = ['Connecting', '', false, false];
  let frame = 0;

  /** @param {CloudEvent[]} arrived */
  function take(arrived) {
    [state, failure] = ['Streaming', ''];
    for (const event of arrived) {
      query.cursor = event.cursor ?? query.cursor;
      const isNews = !event.type.startsWith('dnc.stream.') || event.type === 'dnc.stream.gap';
      if (isNews && !kept.some(({ id }) => id === event.id)) kept = [event, ...kept.slice(0, KEPT - 1)];
    }
    cancelAnimationFrame(frame);
    frame = requestAnimationFrame(page.draw);
  }

  page.repeat(1, async (seen) => {
    if (paused || refused) return;
    stream = new AbortController();
    const signal = AbortSignal.any([seen, stream.signal]);
    await subscribe(query, signal, take).catch((error) => {
      if (signal.aborted) return;
      failure = error.message;
      refused = error.problem.status < 500 && error.problem.status !== 429;
    });
    state = refused ? 'Stopped' : 'Connecting';
    page.draw();
  });

  /** @param {boolean} pause */
  function restart(pause) {
    [state, failure, paused, refused] = ['Connecting', '', pause, false];
    stream.abort();
    page.draw();
  }

  /** @param {Fields} fields */
  function filter({ type, severity, providers, digits }) {
    const start = digits.replace(/\D/g, '');
    query = {
      event_types: type && `dnc.${type}`,
      severities: severity && SEVERITIES.slice(SEVERITIES.indexOf(severity)).join(),
      providers,
      phone_patterns: start && `^\\+${digits.startsWith('+') ? '' : '1?'}${start}`,
    };
    kept = [];
    restart(false);
  }

  return () => [
    form(
      filter,
      select('Type', 'type', [['', 'all except checks'], ...TYPES]),
      select('Minimum severity', 'severity', [['', 'any'], ...SEVERITIES.slice(1)]),
      field('Registry', 'providers', { hint: 'any' }),
      field('Number starts with', 'digits', { hint: 'any' }),
      submit('Filter'),
      button(paused ? 'Resume' : 'Pause', () => restart(!paused)),
    ),
    html`<div role="status"><p class="hint">${paused ? 'Paused' : state}. Showing up to ${KEPT} recent events.</p>${failure && note('bad', failure)}</div>`,
    table(
      'Events',
      kept,
      {
        Time: (it) => time(it.time),
        Type: (it) => it.type.slice(4),
        Severity: (it) => badge(it.severity === 'CRITICAL' ? 'bad' : '', it.severity),
        Number: (it) => (it.subject?.startsWith('+') ? phone(it.subject) : ''),
        // A verdict here is of the past.
        Details: ({ data: { verdict, ...rest } }) =>
          pairs({ was: verdict, ...rest, phone_number: '', suppression_id: '' }),
      },
      empty('No events yet', 'Opt-outs and list changes appear here as they happen.'),
    ),
  ];
}
