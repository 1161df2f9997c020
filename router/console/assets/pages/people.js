// People who sign in with a password: invite, reset and disable.

import { call } from '../api.js';
import { changes } from '../changes.js';
import { time } from '../format.js';
import { may, session } from '../session.js';
import {
  badge,
  button,
  cardWith,
  empty,
  field,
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
const STATES = { active: ['good', 'Active'], invited: ['warn', 'Invited'], disabled: ['', 'Disabled'] };

/** @param {Page} page */
export default function people(page) {
  let hasOneTenant = false;
  const all = page.load(async (signal) => {
    hasOneTenant = may('cluster-wide') && (await call('GET /api/v1/dnc/tenants', { signal })).tenants.length === 1;
    return call('GET /api/v1/dnc/users', { signal });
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

  /** @param {Fields} fields @param {Api.User} [user] */
  async function createLink({ name, role, wide }, user) {
    // With one tenant, only the roles that manage lists or servers need more than that tenant.
    const byRole = role === user?.role ? !user.tenant : ['admin', 'compliance', 'operator'].includes(role);
    const json = { name: user?.name ?? name, role, cluster_wide: hasOneTenant ? byRole : !!wide, existing: !!user };
    const it = await call('POST /api/v1/dnc/users', { json, tenant: user?.tenant || undefined, seconds: 40 });
    return [
      html`<b>Send this link to ${json.name}.</b> It works once, until ${time(it.expires_at)}, and will not be shown again.`,
      snippet('The link', location.origin + it.link),
      row(button('Hide', change.clear)),
    ];
  }

  const invite = () =>
    change.ask(
      {
        title: 'Invite a person',
        text: 'You get a link with which this person chooses a password.',
        action: 'Create link',
        fields: [field('Email or username', 'name', { required: true }), accessFields()],
      },
      (fields) => createLink(fields),
    );

  /** @param {Api.User} user */
  const renew = (user) =>
    change.ask(
      {
        title: `Create a new link for ${user.name}?`,
        text: 'The link sets a new password. A new role applies immediately.',
        action: 'Create link',
        fields: accessFields(user),
      },
      (fields) => createLink(fields, user),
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
        Status: (it) => badge(...STATES[it.state]),
        Actions: (it) =>
          row(
            button(it.state === 'active' ? 'Reset password or change role' : 'Invite again', () => renew(it), it.name),
            it.state === 'disabled' || it.name === session.info?.user?.name
              ? ''
              : button('Disable', () => disable(it), it.name),
          ),
      },
      empty('No one is invited yet', 'Invite each person, so that changes are recorded under their own names.'),
    );
  return () => [
    session.info?.authentication_required
      ? ''
      : note('warn', 'This server does not require sign-in: anyone who can reach it has full access.'),
    cardWith('People', all.value && primary('Invite a person', invite), change.view(), shown(all, list)),
  ];
}
