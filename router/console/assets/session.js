// Who is signed in, and what they may do. It is kept for as long as the tab is open, and no longer.

/** @type {Stored} */
const EMPTY = { key: '', tenant: '', name: '', sso: undefined };

export const session = {
  ...EMPTY,
  .../** @type {Partial<Stored>} */ (JSON.parse(sessionStorage.getItem('session') ?? '{}')),
  /** What the router says about the key. @type {Api.SessionInfo | undefined} */
  info: undefined,
  /** A number or a list on its way to another page. It never goes in the URL, which browsers remember. */
  handover: '',
  /** Whether this tab has scrubbed a file. */
  hasScrubbed: false,
  /** Whether there is more than one tenant. */
  hasTenants: false,
  /** Whether the sidebar lists Get started. */
  needsSetup: false,
  /** Whether forms ask for a brand. */
  usesBrands: false,
  /** The declared brands. @type {string[]} */
  brands: [],
  /** The number of uploads and long changes in progress. They count as the user's activity. */
  transfers: 0,
  /** Called when the router rejects the key. @type {(wasWrite: boolean) => void} */
  refused: () => {},
  /** Renews a token that would expire within this time. @type {(seconds: number) => Promise<void>} */
  renew: async () => {},
};

/** @param {Partial<Stored>} changes */
export function remember(changes) {
  const { key, tenant, name, sso } = Object.assign(session, changes);
  sessionStorage.setItem('session', JSON.stringify({ key, tenant, name, sso }));
}

/** Returns what another page handed over, once. */
export function takeHandover() {
  const { handover } = session;
  session.handover = '';
  return handover;
}

/** Without a user, the router requires no key and allows everything. @param {Need[]} needs */
export function may(...needs) {
  const user = session.info?.user;
  return needs.every(
    (need) => !user || (need === 'cluster-wide' ? !user.tenants.length : user.permissions.includes(need)),
  );
}

export const isAdmin = () => session.info?.user?.roles.includes('admin') ?? true;

/** The name to record. Without a user, it is the one typed into `nameField`. @param {Fields} fields */
export function recordedName(fields = {}) {
  if (fields.your_name) remember({ name: fields.your_name });
  return session.info?.user?.name ?? session.name;
}
