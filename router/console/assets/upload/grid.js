// A file's first rows, with a menu above each column.

import { capitalized } from '../format.js';
import { form, hint, html } from '../ui.js';
import { checkbox, items, valueOf } from './controls.js';

const UNUSED = ['ignore', 'unused', 'free_text', 'not_phone', 'empty'];
const FILTERS = [
  ['=', 'Only rows where this is…'],
  ['!=', 'Only rows where this is not…'],
];
/** The router shortens longer cells, so they would match no row. */
const MAX_VALUE_LENGTH = 64;

/** The values that a filter can select. @param {Reader} reader @param {number} at @param {string} name @param {RowFilter} filter */
function filterValues(reader, at, name, { values, isNegated }) {
  const cells = reader.inspection?.sample.map((it) => it.cells[at]?.trim() ?? '') ?? [];
  const offered = new Set([...cells.filter((it) => it.length < MAX_VALUE_LENGTH && !it.includes('|')), ...values]);
  const set = (/** @type {string[]} */ values) => reader.setFilter(at, { isNegated, values });
  /** @param {string} value */
  function box(value) {
    const isChecked = values.includes(value);
    const toggled = isChecked ? values.filter((it) => it !== value) : [...values, value];
    return checkbox(value || '(empty)', isChecked, () => set(toggled));
  }
  /** @param {Event} event */
  function add(event) {
    if (valueOf(event)) set([...values, valueOf(event)]);
    /** @type {HTMLInputElement} */ (event.target).value = '';
  }
  const other = html`<input aria-label="Another value of ${name}" placeholder="Another value" @change=${add} />`;
  return html`<div role="group" aria-label="Values of ${name}">${form(() => {}, [...offered].map(box), other)}</div>`;
}

/** @param {Reader} reader @param {Inspection} inspection @param {number} at */
function column(reader, { layout, fields, roles }, at) {
  const name = layout.columns[at].name || `column ${at + 1}`;
  const field = reader.choices.fields.get(at) ?? layout.columns[at].field;
  const filter = reader.filters.get(at);
  const { tables } = /** @type {Partial<Api.ScrubPreview>} */ (reader.preview.value ?? {});
  const isAddress = UNUSED.includes(field) && tables?.[0]?.address_columns?.includes(at);
  const isUnused = UNUSED.includes(field) && !isAddress;
  const isOpen = filter ? !filter.values.length : ['undecided', 'action'].includes(field);
  const label = fields.find((it) => it.field === field)?.label ?? field;
  const selectable = fields.filter((it) => it.selectable);
  const meanings = selectable.filter((it) => it.field !== 'ignore').map((it) => [it.field, capitalized(it.label)]);
  // The role of an opt-out date names the API's field.
  const role = field === 'opt_out_date' ? label : (roles?.[at] ?? label);
  const detected = selectable.some((it) => it.field === field)
    ? ''
    : capitalized(isAddress ? 'where the lead lives' : role);
  const chosen = filter ? FILTERS[Number(filter.isNegated)][0] : field;
  const partner = layout.columns[(layout.columns[at].phone_column ?? 0) - 1];

  /** @param {Event} event */
  function choose(event) {
    const value = valueOf(event);
    if (value.endsWith('=')) reader.setFilter(at, { isNegated: value === '!=', values: filter?.values ?? [] });
    else reader.setField([at], value);
  }
  // A filter's values go in the request's URL, so a phone column offers none.
  const menu = html`<select aria-label="Column “${name}”" @change=${choose}>
    <option value="" disabled ?hidden=${!detected} .selected=${Boolean(detected) && !filter}>${detected}</option>
    ${items([['ignore', 'Ignore this column'], ...(field === 'phone_number' && !filter ? [] : FILTERS)], chosen)}
    <optgroup label="Read as">${items(meanings, chosen)}</optgroup></select>`;
  const controls = [
    menu,
    filter ? filterValues(reader, at, name, filter) : '',
    filter && !isUnused && !isOpen ? hint(`Also read as: ${label}`) : '',
    layout.columns[at].values ? hint(capitalized(roles?.[at] ?? '')) : '',
    partner ? hint(`Applies to ${partner.name}`) : '',
  ];
  return {
    tone: isOpen ? 'warn' : isUnused && !filter ? 'unused' : 'info',
    heading: reader.isPlainList ? html`<b>Phone numbers</b>` : html`<b>${name}</b>${controls}`,
  };
}

/** The router writes a workbook's date as a time in UTC. @param {string} cell */
const asInExcel = (cell = '') =>
  cell.replace(/^(\d{4}-\d\d-\d\d)T(\d\d:\d\d:\d\d)Z?$/, '$1 $2').replace(/ 00:00:00$/, '');

/** @param {Reader} reader @param {Inspection} inspection */
export function grid(reader, inspection) {
  const columns = inspection.layout.columns.map((_, at) => column(reader, inspection, at));
  const title = `First rows of ${reader.files[0].name}`;
  const text = /\.(xls[xmb]?|ods)$/i.test(reader.files[0].name) ? asInExcel : (/** @type {string} */ cell) => cell;
  const line = (/** @type {Api.SampleRow} */ { cells }) =>
    html`<tr>${columns.map((it, at) => html`<td class=${it.tone}>${text(cells[at])}</td>`)}</tr>`;
  return html`<div class="grid" tabindex="0" role="group" aria-label=${title}><table aria-label=${title}>
    <thead><tr>${columns.map((it) => html`<th scope="col" class=${it.tone}>${it.heading}</th>`)}</tr></thead>
    <tbody>${inspection.sample.map(line)}</tbody></table></div>`;
}
