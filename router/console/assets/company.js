// The company's name and time zone, which reports and evidence files use, and its brands.

import { call } from './api.js';
import { ZONE } from './format.js';
import { zoneChoices } from './places.js';
import { may, session } from './session.js';
import { field, hint, select } from './ui.js';

/** Forms then take any name. */
export const UNKNOWN_BRANDS = { brands: /** @type {string[]} */ ([]), usesBrands: true };

/** Proposes the viewer's time zone if the company has none. @param {Partial<Api.TenantSettings>} settings */
export const companyFields = ({ company_name: name, time_zone: zone = ZONE } = {}) => [
  field('Company name', 'company_name', { required: true, value: name, autocomplete: 'organization' }),
  select('Time zone', 'time_zone', zoneChoices(zone), { value: zone, required: true }),
];

/** @param {Fields} fields those of `companyFields` */
export const saveCompany = ({ company_name, time_zone }, more = {}) =>
  call('PATCH /api/v1/dnc/settings', { json: { company_name, time_zone, ...more }, seconds: 40 });

/**
 * The tenant's declared brands, and whether it has any or has exemptions for one. Agents cannot tell.
 * @param {AbortSignal} signal
 */
export async function readBrands(signal) {
  if (!may('dnc:read')) return UNKNOWN_BRANDS;
  const { brands } = await call('GET /api/v1/dnc/settings', { signal });
  if (brands.length || !may('compliance:read')) return { brands, usesBrands: brands.length > 0 };
  const { exemptions } = await call('GET /api/v1/dnc/exemptions', { query: { limit: 100 }, signal });
  return { brands, usesBrands: exemptions.some((it) => it.brand) };
}

/**
 * Nothing, unless the tenant uses brands. Declared brands are a menu, because any other name counts as no brand.
 * @param {string} label
 * @param {string} none what an empty value means
 */
export function brandField(label, none) {
  if (!session.brands.length) return session.usesBrands ? field(label, 'brand', { hint: none }) : '';
  return select(label, 'brand', [['', none], ...session.brands]);
}

/** The fields that add and remove brands. A name can have a comma. @param {string[]} brands */
export const brandEditor = (brands) => [
  field('Add brands, separated by semicolons', 'brands', { hint: 'Harbor Solar; Acme Roofing' }),
  hint('If you call under several names, add all of them.'),
  brands.length ? select('Remove a brand', 'removed_brand', [['', 'None'], ...brands]) : '',
  hint(brands.length && "A removed brand's opt-outs apply to all your calls."),
];

/** The settings for `saveCompany`. @param {Fields} fields those of `brandEditor` */
export function brandChanges({ brands, removed_brand: removed }) {
  const names = brands.split(';').flatMap((name) => name.trim() || []);
  return { ...(names.length && { add_brands: names }), ...(removed && { remove_brands: [removed] }) };
}
