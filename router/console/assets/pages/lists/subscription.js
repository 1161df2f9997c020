// The company's own subscription with the FTC.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { date, day } from '../../format.js';
import { may } from '../../session.js';
import { button, cardWith, field, hint, html, shown } from '../../ui.js';

/** @param {Page} page */
export function ftcSubscription(page) {
  const settings = page.load((signal) => call('GET /api/v1/dnc/settings', { signal }));
  const change = changes(page, () => settings.refresh());
  const edit = () =>
    change.ask(
      {
        title: 'FTC subscription',
        text: 'You are reminded 30 days before its last day. After that day, US numbers are blocked until you enter the new date.',
        action: 'Save',
        fields: [
          field('Subscription account number (SAN)', 'ftc_account_number', {
            value: settings.value?.ftc_account_number,
          }),
          field('Last day', 'ftc_expires_on', { type: 'date', value: settings.value?.ftc_expires_on }),
        ],
      },
      (json) => call('PATCH /api/v1/dnc/settings', { json, seconds: 40 }).then(() => 'Saved the subscription.'),
    );
  /** @param {Api.TenantSettings} it */
  const view = ({ ftc_account_number: number, ftc_expires_on: end }) =>
    number || end
      ? html`<p>${number && `Account number ${number}. `}${end && `${end < day() ? 'It expired on' : 'Its last day is'} ${date(end)}.`}</p>`
      : hint('Each seller needs its own. Enter yours to get a reminder before it expires, and to show it in reports.');
  const action = () => (settings.value && may('dnc:write') ? button('Enter the subscription', edit) : '');
  return () => cardWith('FTC subscription', action(), change.view(), shown(settings, view));
}
