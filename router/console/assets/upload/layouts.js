// Choosing, saving and deleting the tenant's saved layouts.

import { call, Failure } from '../api.js';
import { changes } from '../changes.js';
import { may } from '../session.js';
import { button, field } from '../ui.js';
import { NO_LAYOUT } from './choices.js';
import { menu } from './controls.js';

/** Says which saved layout a file was read with. @param {string | undefined} name */
export const layoutUsed = (name) => (name ? `Read with the saved layout “${name}”.` : '');

/** @param {Page} page @param {Reader} reader */
export function savedLayouts(page, reader) {
  const saved = page.load(async (signal) => (await call('GET /api/v1/dnc/layouts', { signal })).layouts);
  const change = changes(page, () => saved.refresh());

  const save = () =>
    change.ask(
      {
        title: 'Save this layout',
        text: 'The next file with the same columns is read the same way. If the layout skips rows or phone columns, or grants consent, you are asked first. It replaces a layout of the same name.',
        action: 'Save',
        fields: field('Layout name', 'name', { required: true, value: reader.layoutName, hint: 'crm-export' }),
      },
      async (fields) => {
        const name = fields.name.toLowerCase().replace(/\s+/g, '-');
        if (!/^[\w-]+$/.test(name)) throw new Failure('Use only letters, digits and hyphens in the name.');
        if (saved.value?.some((it) => it.name === name && it.layout?.kind !== reader.kind))
          throw new Failure('A layout for another kind of file has this name. Choose another name.');
        await call('PUT /api/v1/dnc/layouts/{name}', { path: { name }, json: { layout: reader.inspection?.layout } });
        reader.useLayout(name);
        return undefined;
      },
    );

  const remove = (/** @type {string} */ name) =>
    change.ask(
      {
        title: `Delete the layout “${name}”?`,
        text: 'Scheduled jobs that name this layout will fail. Earlier imports do not change.',
        action: 'Delete',
        danger: true,
      },
      async () => {
        await call('DELETE /api/v1/dnc/layouts/{name}', { path: { name } });
        reader.useLayout(NO_LAYOUT);
        return undefined;
      },
    );

  return {
    menu() {
      const usable = (saved.value ?? []).filter((it) => it.layout?.kind === reader.kind && it.layout.columns.length);
      const names = usable.map((it) => [it.name, it.name]);
      if (!names.length && !reader.layoutName) return '';
      return menu('Saved layout', [[NO_LAYOUT, 'None'], ...names], reader.layoutName || NO_LAYOUT, (it) =>
        reader.useLayout(it),
      );
    },
    buttons: () =>
      may('dnc:write')
        ? [
            reader.preview.value && !reader.isPlainList && !reader.inspection?.problem
              ? button('Save this layout', save)
              : '',
            reader.layoutName ? button('Delete this layout', () => remove(reader.layoutName)) : '',
          ]
        : '',
  };
}
