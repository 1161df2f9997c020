// The delivery log of an outbound webhook, and repairs.

import { call } from '../../api.js';
import { phone, some, time } from '../../format.js';
import { may } from '../../session.js';
import { badge, button, cardWith, empty, hint, note, row, shown, table } from '../../ui.js';

/** @type {Record<string, string>} */
const EVENTS = {
  'dnc.number.suppressed': 'Opt-out added',
  'dnc.number.released': 'Opt-out removed',
  'dnc.review.needed': 'Reply needs review',
  'dnc.leads.blocked': 'Leads newly blocked',
  'dnc.webhook.test': 'Test',
};
const eventOf = (/** @type {{ type: string }} */ { type }) =>
  EVENTS[type] ?? type.replace('dnc.', '').replace('.', ' ');

/** @param {Page} page @param {Changes} change */
export default function deliveries(page, change) {
  const path = { name: '' };
  const log = page.poll(3, async (signal) =>
    path.name ? call('GET /api/v1/dnc/webhooks/{name}/deliveries', { path, signal }) : undefined,
  );

  const resync = () =>
    change.ask(
      { title: `Send all opt-outs to ${path.name}?`, text: 'Every active opt-out is sent again.', action: 'Send all' },
      () =>
        call('POST /api/v1/dnc/webhooks/{name}/resync', { path, json: {}, seconds: 40 }).then(
          () => 'Sending all opt-outs.',
        ),
    );
  const skip = () =>
    change.ask(
      {
        title: 'Skip the rejected events?',
        text: 'The other system will not learn of these opt-outs unless you send all again.',
        action: 'Skip',
        danger: true,
      },
      () =>
        call('POST /api/v1/dnc/webhooks/{name}/skip', { path, json: { all_parked: true }, seconds: 40 }).then(
          () => 'Skipped the events.',
        ),
    );

  /** @param {Api.DeliveryLog} it */
  const view = ({ attempts, parked }) => [
    parked.length
      ? note(
          'bad',
          `The other system rejects ${some(parked.length, 'event')}. They are retried until it accepts them.`,
          may('dnc:write') ? row(button('Skip them', skip)) : '',
        )
      : '',
    table(
      'Deliveries',
      attempts,
      {
        Time: (it) => time(it.at),
        Event: eventOf,
        Number: (it) => phone(it.phone_number),
        Result: (it) => [badge(it.problem ? 'bad' : 'good', it.problem ? 'Failed' : 'Delivered'), hint(it.problem)],
        Response: (it) => `${it.status ?? 'none'} in ${it.duration_ms} ms`,
      },
      empty(
        'Nothing has been sent yet',
        'The next opt-out appears here. To send the existing ones, select “Send all opt-outs”.',
      ),
    ),
  ];
  return {
    /** @param {string} name empty to close */
    open(name) {
      path.name = name;
      log.run();
    },
    view: () =>
      path.name &&
      cardWith(
        `Deliveries to ${path.name}`,
        may('dnc:write') ? button('Send all opt-outs', resync) : '',
        shown(log, view),
      ),
  };
}
