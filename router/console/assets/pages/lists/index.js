// DNC lists: all lists with their ages, and one of them in full.

import { call, Failure } from '../../api.js';
import { changes } from '../../changes.js';
import { count } from '../../format.js';
import { Page } from '../../page.js';
import { US_STATES } from '../../places.js';
import { may, takeHandover } from '../../session.js';
import {
  badge,
  button,
  card,
  cardWith,
  empty,
  field,
  folded,
  hint,
  html,
  link,
  note,
  select,
  shown,
  table,
} from '../../ui.js';
import { LIST_TYPES, listName } from '../../words.js';
import { age } from './age.js';
import { coverage } from './coverage.js';
import { ftcConnection, ftcSteps } from './ftc.js';
import load from './load.js';
import rollouts from './rollouts.js';
import { sellerOf } from './states.js';
import { ftcSubscription } from './subscription.js';
import versions from './versions.js';

/** @typedef {ListName & { numbers: number, used?: Api.ListCoverage }} Row */

/** The tenant's lists and, for a cluster-wide user, all others too. @param {AbortSignal} signal @returns {Promise<Row[]>} */
async function fetchRows(signal) {
  const { lists } = await call('GET /api/v1/dnc/coverage', { signal });
  const { registries = [] } = may('cluster-wide') ? await call('GET /api/v1/dnc/registries', { signal }) : {};
  const unused = registries.filter(
    (it) => it.type !== 'internal' && it.state !== 'retired' && !lists.some(({ registry }) => registry === it.name),
  );
  return [...lists.map((it) => ({ ...it, used: it })), ...unused.map((it) => ({ ...it, registry: it.name }))];
}

/** @param {Page} page */
export default function lists(page) {
  const mayLoad = may('dnc:write', 'cluster-wide');
  const subscription = ftcSubscription(page);
  let wanted = takeHandover();
  /** The selected list, whose tasks end when another is selected. */
  let selected = {
    registry: '',
    stop() {},
    ftc: () => /** @type {unknown} */ (''),
    upload: () => /** @type {unknown} */ (''),
    history: () => /** @type {unknown} */ (''),
  };
  const all = page.poll(5, async (signal) => {
    const rows = await fetchRows(signal);
    const row = rows.find((it) => it.registry === (wanted || selected.registry)) ?? rows[0];
    if (row && !signal.aborted) choose(row);
    return rows;
  });
  const change = changes(page, () => all.refresh());
  const findings = page.poll(15, (signal) => call('GET /api/v1/dnc/findings', { signal }));
  const unenforced = rollouts(page);

  /** @param {Row} list */
  function choose(list) {
    wanted = '';
    if (list.registry === selected.registry) return;
    selected.stop();
    const life = new AbortController();
    const part = new Page(AbortSignal.any([page.signal, life.signal]), page.draw);
    const changed = () => [all.refresh(), findings.refresh(), history?.refresh()];
    const upload = load(part, list, changed);
    // The last upload's outcome may describe a version that is now active or discarded.
    const history = may('cluster-wide') ? versions(part, list, () => [upload.clear(), changed()]) : undefined;
    selected = {
      registry: list.registry,
      stop: () => life.abort(),
      ftc: mayLoad && list.type === 'federal' ? ftcConnection(part, list.registry, changed) : () => '',
      upload: upload.view,
      history: () => history?.view(),
    };
    // What was typed for another list must not apply to this one.
    document.querySelector('.drop')?.closest('form')?.reset();
    page.draw();
  }

  /** @param {{ name: string, type: string, jurisdiction?: string }} json */
  async function create(json) {
    if (!json.name) throw new Failure('Enter a name with letters or digits.');
    await call('POST /api/v1/dnc/registries', { json, seconds: 60 });
    wanted = json.name;
    return `Added the ${listName({ registry: json.name })}. Upload its file below.`;
  }

  const addState = () =>
    change.ask(
      {
        title: 'Add a state list',
        text: 'Get the file from the state first. Once you add a list, numbers in that state are blocked until you upload it.',
        action: 'Add list',
        fields: select('State', 'state', [['', 'Choose a state'], ...US_STATES], { required: true }),
      },
      ({ state }) => create({ name: state.slice(3).toLowerCase(), type: 'state', jurisdiction: state }),
    );
  const addOther = () =>
    change.ask(
      {
        title: 'Add another list',
        text: 'Line type lists block nothing: they tell the consent check which numbers are wireless.',
        action: 'Add list',
        fields: [
          select('Type', 'type', Object.entries(LIST_TYPES).slice(2)),
          field('Name', 'name', { required: true, hint: 'litigators' }),
        ],
      },
      ({ name, type }) => create({ name: (name.toLowerCase().match(/[a-z0-9._]+/g) ?? []).join('-'), type }),
    );

  /** @param {Row[]} rows */
  const overview = (rows) =>
    table(
      'Lists',
      rows,
      {
        List: (it) => [
          html`<button class="choice" aria-pressed=${it.registry === selected.registry} @click=${() => choose(it)}>${listName(it)}</button>`,
        ],
        Type: (it) => LIST_TYPES[it.type] ?? it.type,
        Numbers: (it) => count(it.numbers),
        Status: (it) => (it.used ? age(it.used, findings.value?.findings) : badge('', 'Not used by this tenant')),
      },
      empty(
        'You are not subscribed to any list',
        'An administrator can subscribe you.',
        link('Go to Tenants', '#/tenants'),
      ),
    );

  /** @param {Row} list */
  const details = (list) => [
    mayLoad
      ? card(
          `Upload the ${listName(list)}`,
          selected.ftc(),
          list.type === 'federal' ? folded('Where do I get the files?', ftcSteps()) : '',
          sellerOf(list.jurisdiction ?? '') && hint(['Where to buy it: ', sellerOf(list.jurisdiction ?? '')]),
          selected.upload(),
        )
      : may('dnc:write')
        ? note('', 'Lists are shared by all tenants. To load a newer one, ask the person who runs dnc.')
        : '',
    card(
      `Coverage of the ${listName(list)}`,
      list.used ? coverage(list.used) : hint('Choose a tenant that uses this list.'),
    ),
    list.type === 'federal' && list.jurisdiction === 'US' && list.used ? subscription() : '',
    selected.history(),
  ];

  /** Stays while a poll fails, so that an upload's form and outcome do too. @type {Row | undefined} */
  let shownList;
  return () => {
    if (all.value) shownList = all.value.find((it) => it.registry === selected.registry);
    const actions = mayLoad ? [button('Add a state list', addState), button('Add another list', addOther)] : '';
    return [
      cardWith('Your lists', actions, change.view(), unenforced(all.value ?? []), shown(all, overview)),
      shownList && details(shownList),
    ];
  };
}
