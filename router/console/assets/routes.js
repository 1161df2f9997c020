// The pages, what each needs, and where it is in the navigation. A page's code is loaded when it is opened.

import { may, session } from './session.js';

/** @type {(path: string, needs: Need[], load: View['load'], tab?: string, about?: string) => View} */
const view = (path, needs, load, tab = '', about = '') => ({ path: `#/${path}`, needs, load, tab, about });

/** @type {(title: string, icon: Icon, about: string, ...views: View[]) => Entry} */
const entry = (title, icon, about, ...views) => ({ title, icon, about, views });

// prettier-ignore
const TENANTS = view('tenants', ['cluster:admin', 'cluster-wide'], () => import('./pages/tenants.js'), 'Tenants',
  'The companies that share this system. Each has its own opt-outs, exemptions and rules.');

/** Tenants is a tab until there is a second one. @returns {Record<string, Entry[]>} */
// prettier-ignore
const groups = () => ({
  '': [
    entry('Overview', 'home', '',
      view('', ['dnc:read'], () => import('./pages/overview/index.js'))),
    entry('Get started', 'flag', 'From an empty system to your first scrubbed lead file.',
      view('start', ['dnc:write'], () => import('./pages/start/index.js'))),
    entry('Look up a number', 'search', 'Check a number before you call, or record a request not to be called.',
      view('lookup', ['dnc:check'], () => import('./pages/check/lookup.js'))),
    entry('Scrub leads', 'filter', 'Remove the numbers that you may not call from your leads.',
      view('scrub', ['dnc:check', 'dnc:read'], () => import('./pages/scrub/index.js'), 'Lead file'),
      view('scrub/in-use', ['compliance:read'], () => import('./pages/scrub/in-use.js'), 'In use',
        'The lead lists in your dialer, and the numbers in them that you may no longer call.'),
      view('scrub/paste', ['dnc:check', 'dnc:read'], () => import('./pages/check/many.js'), 'Pasted numbers')),
  ],
  'Who we may call': [
    entry('DNC lists', 'layers', 'The National DNC list, state lists and other lists that numbers are checked against.',
      view('lists', ['dnc:read'], () => import('./pages/lists/index.js'), 'Lists'),
      view('lists/buy', ['dnc:read'], () => import('./pages/start/buy.js'), 'What to buy',
        'The lists that you do not have yet, where to get them, and what each would change.'),
      view('rules', ['dnc:read'], () => import('./pages/rules.js'), 'Rules',
        'Block whole groups of numbers, such as an area code.')),
    entry('Internal DNC list', 'ban', 'People who asked you not to call. An opt-out applies immediately, and no exemption overrides it.',
      view('opt-outs', ['compliance:read'], () => import('./pages/opt-outs/index.js'), 'Opt-outs'),
      view('replies', ['compliance:read'], () => import('./pages/replies.js'), 'Text replies',
        'Replies that may be opt-outs. Each number stays blocked until you decide.'),
      view('opt-outs/import', ['dnc:write'], () => import('./pages/opt-outs/import.js'), 'Import a file'),
      view('opt-outs/remove', ['dnc:write'], () => import('./pages/opt-outs/remove.js'), 'Remove by file')),
    entry('Exemptions and consent', 'person', 'Customers whom you may call although they are on the national or a state list.',
      view('exemptions', ['compliance:read'], () => import('./pages/exemptions/index.js'), 'Exemptions'),
      view('exemptions/import', ['dnc:write'], () => import('./pages/exemptions/import.js'), 'Import a file'),
      view('exemptions/reassigned', ['dnc:write', 'compliance:read'], () => import('./pages/exemptions/reassigned.js'), 'Reassigned numbers'),
      view('exemptions/deactivations', ['dnc:write'], () => import('./pages/exemptions/deactivations.js'), 'Deactivations')),
    entry('Calling hours', 'clock', "When you may call, on the called person's clock, and what consent a call needs.",
      view('hours', ['dnc:read'], () => import('./pages/hours/index.js'), 'Settings and closures'),
      view('hours/rules', ['dnc:read'], () => import('./pages/hours/rules.js'), 'Hours by state'),
      view('hours/attempts', ['dnc:read'], () => import('./pages/hours/attempts.js'), 'Attempt limits')),
  ],
  Compliance: [
    entry('Reports and evidence', 'shield', 'Your checks, violations and safe harbor status for a period.',
      view('report', ['compliance:read'], () => import('./pages/report/index.js'), 'Report'),
      view('calls', ['dnc:check', 'compliance:read'], () => import('./pages/calls.js'), 'Call logs',
        "Upload your dialer's call log to find calls that should not have been made."),
      view('evidence', ['compliance:read'], () => import('./pages/evidence.js'), 'Evidence',
        'Everything on record about one number, for a complaint or a demand letter.')),
    entry('History', 'undo', 'Every import and scrub. Undo a mistaken import, or download the results of a scrub again.',
      view('history', ['compliance:read'], () => import('./pages/history/index.js'))),
  ],
  Admin: [
    entry('Integrations', 'plug', 'Connect your dialer or phone switch, so that every call is checked first.',
      view('integrations', ['dnc:write'], () => import('./pages/integrations/index.js'), 'Dialer'),
      view('webhooks', ['compliance:read'], () => import('./pages/webhooks/index.js'), 'Webhooks',
        'Send opt-outs to your other systems, and receive STOP text messages.')),
    entry('People and keys', 'key', 'People sign in with a password. Dialers and other systems use API keys.',
      view('people', ['keys:admin'], () => import('./pages/people.js'), 'People'),
      view('keys', ['keys:admin'], () => import('./pages/keys.js'), 'API keys')),
    entry('Tenants', 'building', '', ...(session.hasTenants ? [TENANTS] : [])),
    entry('System', 'pulse', '',
      view('backups', ['cluster:admin', 'cluster-wide'], () => import('./pages/backups/index.js'), 'Backups',
        'Copies of your opt-outs, exemptions, lists and settings.'),
      view('alerts', ['cluster:admin', 'cluster-wide'], () => import('./pages/alerts.js'), 'Alerts',
        'Who is notified of problems, and gets the daily summary.'),
      view('certificate', ['cluster:admin', 'cluster-wide'], () => import('./pages/certificate.js'), 'Certificate',
        'What lets browsers, dialers and SMS providers trust this server.'),
      view('operations', ['dnc:read', 'cluster-wide'], () => import('./pages/cluster.js'), 'Health',
        'Whether the servers are working, and what to do if not.'),
      view('operations/live', ['dnc:read', 'cluster-wide'], () => import('./pages/live/index.js'), 'Live',
        'Checks and events as they happen.'),
      ...(session.hasTenants ? [] : [TENANTS])),
  ],
});

/** The addresses of earlier releases, for bookmarks. @type {Record<string, string>} */
const MOVED = { '#/cluster': '#/operations', '#/live': '#/operations/live', '#/proof': '#/evidence' };

/** The groups with only the entries and views that the user may open. @returns {[name: string, entries: Entry[]][]} */
export function allowedGroups() {
  const allowed = (/** @type {Entry} */ it) => ({ ...it, views: it.views.filter(({ needs }) => may(...needs)) });
  return Object.entries(groups())
    .map(([name, all]) => /** @type {[string, Entry[]]} */ ([name, all.map(allowed).filter((it) => it.views.length)]))
    .filter(([, entries]) => entries.length);
}

const allowedViews = () =>
  allowedGroups().flatMap(([, entries]) => entries.flatMap((entry) => entry.views.map((view) => ({ entry, view }))));

/** @param {string} path */
export const mayOpen = (path) => allowedViews().some(({ view }) => view.path === path);

/** The page at this address, or else the user's first page. @param {string} hash */
export function resolve(hash) {
  const all = allowedViews();
  return all.find(({ view }) => view.path === (MOVED[hash] ?? hash)) ?? all[0];
}
