// People who sign in with a password: invite, reset, disable and delete them, and say what they need to sign in.

import { call } from '../api.js';
import { changes } from '../changes.js';
import { time } from '../format.js';
import { isAdmin, may, session } from '../session.js';
import {
  badge,
  button,
  cardWith,
  empty,
  field,
  hint,
  html,
  note,
  primary,
  row,
  select,
  shown,
  snippet,
  table,
} from '../ui.js';
import { ROLES } from '../words.js';

/** @type {Record<string, [Tone, string]>} */
const STATES = { active: ['good', 'Active'], invited: ['', 'Invited'], disabled: ['', 'Disabled'] };

/** @param {Page} page */
export default function people(page) {
  let hasOneTenant = false;
  const isForEveryone = () => may('cluster-wide') && ['', 'default'].includes(session.tenant);
  const all = page.load(async (signal) => {
    hasOneTenant = may('cluster-wide') && (await call('GET /api/v1/dnc/tenants', { signal })).tenants.length === 1;
    const [{ users }, policy] = await Promise.all([
      call('GET /api/v1/dnc/users', { signal }),
      call('GET /api/v1/dnc/sign-in-policy', { query: { cluster_wide: isForEveryone() }, signal }),
    ]);
    return { users: users.filter((it) => !it.tenant || !session.tenant || it.tenant === session.tenant), policy };
  });
  const change = changes(page, () => all.refresh());

  /** @param {Api.User} [user] */
  const accessFields = (user) => [
    select(
      'Role',
      'role',
      Object.entries(ROLES).map(([role, { name, about }]) => [
        role,
        `${name}: ${hasOneTenant && role === 'compliance' ? 'manages DNC lists, opt-outs, exemptions and reports' : about}`,
      ]),
      { value: user?.role },
    ),
    may('cluster-wide') && !hasOneTenant
      ? field('For all tenants, and for loading shared lists', 'wide', {
          type: 'checkbox',
          checked: user && !user.tenant,
        })
      : '',
  ];

  /** @param {Api.Invitation} it */
  const linkOf = ({ user, link, expires_at: end, mailed_to: address, mail_problem: problem }) => [
    html`<b>${address ? `A link was sent to ${address}.` : `Send this link to ${user?.name}.`}</b>
      It works once, until ${time(end)}, and will not be shown again.`,
    hint(problem && `It was not sent by email: ${problem}.`),
    snippet('The link', location.origin + link),
    row(button('Hide', change.clear)),
  ];

  /** @param {Fields} fields @param {Api.User} [user] */
  async function setAccess({ name, role, wide }, user) {
    // With one tenant, only the roles that manage lists or servers need more than that tenant.
    const byRole = role === user?.role ? !user.tenant : ['admin', 'compliance', 'operator'].includes(role);
    const json = { name: user?.name ?? name, role, cluster_wide: hasOneTenant ? byRole : !!wide, existing: !!user };
    if (user?.state === 'active' && json.cluster_wide === !user.tenant) {
      await call('PATCH /api/v1/dnc/users/{name}', { path: { name: user.name }, json: { role }, seconds: 40 });
      return `Saved the role of ${user.name}.`;
    }
    return linkOf(await call('POST /api/v1/dnc/users', { json, tenant: user?.tenant || undefined, seconds: 40 }));
  }

  const invite = () =>
    change.ask(
      {
        title: 'Invite a person',
        text: 'You get a link with which this person chooses a password.',
        action: 'Create link',
        fields: [field('Email or username', 'name', { required: true }), accessFields()],
      },
      (fields) => setAccess(fields),
    );

  /** @param {Api.User} user */
  const edit = (user) =>
    change.ask(
      user.state === 'active'
        ? {
            title: `Change the role of ${user.name}?`,
            text: 'This person is signed out. Gaining or losing access to the shared lists also needs a new password, from a link.',
            action: 'Save',
            fields: accessFields(user),
          }
        : {
            title: `Invite ${user.name} again?`,
            text: 'Any earlier link stops working.',
            action: 'Create link',
            fields: accessFields(user),
          },
      (fields) => setAccess(fields, user),
    );

  /** @param {Api.User} user */
  const reset = ({ name }) =>
    change.ask(
      {
        title: `Reset the password of ${name}?`,
        text: 'The old password, second factor and email address stop working immediately. You get a link for a new password.',
        action: 'Reset',
        danger: true,
      },
      () => call('POST /api/v1/dnc/users/{name}/reset', { path: { name }, json: {}, seconds: 40 }).then(linkOf),
    );

  /** @param {Api.User} user */
  const remove = ({ name }) =>
    change.ask(
      {
        title: `Delete ${name}?`,
        text: 'The name can be used again. Its audit records stay.',
        action: 'Delete',
        danger: true,
      },
      () =>
        call('POST /api/v1/dnc/users/{name}/delete', { path: { name }, json: {}, seconds: 40 }).then(
          () => `Deleted ${name}.`,
        ),
    );

  /** @param {Api.SignInPolicy} policy */
  const editPolicy = (policy) =>
    change.ask(
      {
        title: `Sign-in rules${hasOneTenant ? '' : ` of ${isForEveryone() ? 'all tenants' : session.tenant}`}`,
        text: 'People who do not meet a new rule are signed out. API keys keep working.',
        action: 'Save',
        fields: [
          field('Require a second factor', 'factor', { type: 'checkbox', checked: policy.require_second_factor }),
          session.info?.single_sign_on || policy.disable_passwords
            ? field('Allow only single sign-on', 'sso', { type: 'checkbox', checked: policy.disable_passwords })
            : '',
        ],
      },
      async ({ factor, sso }) => {
        const json = { cluster_wide: isForEveryone(), require_second_factor: !!factor, disable_passwords: !!sso };
        const saved = await call('PATCH /api/v1/dnc/sign-in-policy', { json, seconds: 40 });
        const isOverruled = saved.require_second_factor !== !!factor || saved.disable_passwords !== !!sso;
        return isOverruled ? 'Saved. The stricter rules for all tenants still apply.' : 'Saved the sign-in rules.';
      },
    );

  /** @param {Api.User} user */
  const disable = ({ name }) =>
    change.ask(
      {
        title: `Disable ${name}?`,
        text: 'This person is signed out immediately. API keys and links that this person created keep working.',
        action: 'Disable',
        danger: true,
      },
      () => call('DELETE /api/v1/dnc/users/{name}', { path: { name }, seconds: 40 }).then(() => `Disabled ${name}.`),
    );

  const list = (/** @type {Api.UserList} */ { users }) =>
    table(
      'People',
      users,
      {
        Name: (it) => html`<b>${it.name}</b>`,
        Role: (it) => ROLES[it.role]?.name ?? it.role,
        ...(hasOneTenant ? {} : { Tenant: (/** @type {Api.User} */ it) => it.tenant || 'All tenants' }),
        Status: (it) => [
          it.link_expired ? badge('', 'Link expired') : badge(...STATES[it.state]),
          hint(it.has_second_factor && 'With a second factor'),
        ],
        'Last sign-in': (it) =>
          it.last_sign_in_at ? [time(it.last_sign_in_at), hint(it.sign_ins?.at(-1)?.address)] : '–',
        Actions: (it) =>
          it.name === session.info?.user?.name
            ? ''
            : row(
                isAdmin()
                  ? button(it.state === 'active' ? 'Change role' : 'Invite again', () => edit(it), it.name)
                  : '',
                isAdmin() && it.state === 'active' ? button('Reset password', () => reset(it), it.name) : '',
                it.state === 'disabled' ? '' : button('Disable', () => disable(it), it.name),
                isAdmin() && it.state === 'disabled' ? button('Delete', () => remove(it), it.name) : '',
              ),
      },
      empty('No one is invited yet', 'Invite each person, so that changes are recorded under their own names.'),
    );
  /** @param {Api.SignInPolicy} policy */
  const actions = (policy) => [
    isAdmin() ? button('Sign-in rules', () => editPolicy(policy)) : '',
    primary('Invite a person', invite),
  ];
  return () => [
    session.info?.authentication_required
      ? ''
      : note('warn', 'This server does not require sign-in: anyone who can reach it has full access.'),
    cardWith('People', all.value && actions(all.value.policy), change.view(), shown(all, list)),
  ];
}
