// The signed-in user's own password, second factor, email address and sessions.

import { call, request } from '../api.js';
import { changes } from '../changes.js';
import { some, time } from '../format.js';
import { newPassword, newPasswordFields, passwordField } from '../password.js';
import { codeField, enroll } from '../second-factor.js';
import { session } from '../session.js';
import { button, cardWith, field, hint, html, shown, table } from '../ui.js';

/** @param {string} path @param {object} json */
const send = (path, json) => request(`POST /api/v1/session/${path}`, { json, key: '', seconds: 40 }, async () => {});

/** @param {Page} page @param {(why: string) => void} lock shows the sign-in page */
export default function account(page, lock) {
  const name = session.info?.user?.name ?? '';
  const own = page.load((signal) =>
    call('POST /api/v1/session/account', { json: { token: session.key }, readOnly: true, signal }),
  );
  const change = changes(page, () => {});
  const code = () => (own.value?.has_second_factor ? codeField() : '');

  const changePassword = () =>
    change.ask(
      {
        title: 'Change your password',
        text: 'You will be signed out everywhere.',
        action: 'Save',
        fields: [passwordField('Current password', 'current_password'), code(), ...newPasswordFields()],
      },
      async (fields) => {
        const { current_password, code } = fields;
        await send('password-change', { name, current_password, code, password: newPassword(fields) });
        lock('Your password is changed. Sign in again.');
      },
    );
  const setUp = page.task(async () => {
    if (await enroll(name, { replaces: own.value?.has_second_factor }))
      lock("Your second factor is on. Sign in with the app's next code.");
  });
  const turnOff = () =>
    change.ask(
      {
        title: 'Turn off your second factor?',
        text: 'Your password alone will be enough to sign in.',
        action: 'Turn off',
        danger: true,
        fields: [passwordField(), code()],
      },
      (fields) =>
        send('second-factor-removal', { name, ...fields })
          .then(() => own.refresh())
          .then(() => 'Your second factor is off.'),
    );
  const setEmail = () =>
    change.ask(
      {
        title: 'Address for password resets',
        text: 'You will get a link with which you confirm the address.',
        action: 'Send the link',
        fields: [
          field('Email', 'email', { type: 'email', required: true, value: name.includes('@') ? name : '' }),
          passwordField(),
          code(),
        ],
      },
      (fields) => send('email', { name, ...fields }).then(() => `Open the link that was sent to ${fields.email}.`),
    );
  const signOutEverywhere = () =>
    change.run(() => send('sign-out', { token: session.key, everywhere: true }).then(() => lock('')));

  /** @param {Api.OwnAccount} it */
  const view = (it) => [
    cardWith(
      'Password',
      [
        button('Change password', changePassword),
        it.can_mail ? button(it.email ? 'Change email' : 'Add email', setEmail) : '',
      ],
      hint(
        it.can_mail && it.email
          ? `If you forget it, you can have a link sent to ${it.email}.`
          : 'If you forget it, another admin must reset it.',
      ),
      hint(it.can_mail && !it.email && 'Add an email address to reset it yourself.'),
    ),
    cardWith(
      'Second factor',
      [
        button(it.has_second_factor ? 'Use another app' : 'Set up', () => setUp.run()),
        it.has_second_factor ? button('Turn off', turnOff) : '',
      ],
      it.has_second_factor
        ? html`<p>On. You have ${some(it.recovery_codes, 'recovery code')} left.</p>`
        : hint('Off. With a code from an app on your phone, a stolen password is not enough to sign in.'),
      shown(setUp, () => ''),
    ),
    cardWith(
      'Where you are signed in',
      button('Sign out everywhere', signOutEverywhere),
      table('Sessions', it.sign_ins, { Since: ([at]) => time(at), 'IP address': ([, address]) => address }),
    ),
  ];
  return () => [change.view(), shown(own, view)];
}
