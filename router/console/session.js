// Who asks. It is kept for as long as the tab is open, and no longer.

export const session = {
  key: sessionStorage.getItem('api-key') ?? '',
  /** Empty for the tenant of the key. */
  tenant: sessionStorage.getItem('tenant') ?? '',
  /** A number on its way to another page. It never goes by the address, which browsers remember. */
  number: '',
  /** Called when the router does not take the key. */
  refused() {},
};

/** @param {string} key @param {string} tenant */
export function remember(key, tenant) {
  Object.assign(session, { key, tenant, number: '' });
  sessionStorage.clear();
  if (key) sessionStorage.setItem('api-key', key);
  if (tenant) sessionStorage.setItem('tenant', tenant);
}
