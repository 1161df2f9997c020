// Line icons on a grid of 24 by 24.

import { html } from '/console/vendor/lit-html.js';

const circle = (/** @type {number} */ x, /** @type {number} */ y, /** @type {number} */ r) =>
  `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;

export const PATHS = {
  alert: 'M12 4 2.5 20h19zM12 10v4M12 17v.1',
  ban: `${circle(12, 12, 9)}M5.7 5.7l12.6 12.6`,
  building: 'M5 21V3h10v18M15 9h4v12M3 21h18M9 7h2M9 11h2M9 15h2',
  check: 'm5 12.5 4.5 4.5L19 7.5',
  clock: `${circle(12, 12, 9)}M12 7v5l3 2`,
  document: 'M6 3h8l5 5v13H6zM14 3v5h5M9.5 13h6M9.5 17h6',
  filter: 'M3 5h18l-7 8v6l-4 2v-8z',
  flag: 'M5 21V4h14l-3 4.5L19 13H5',
  home: 'M4 10.5 12 3l8 7.5V21h-5.5v-6h-5v6H4z',
  info: `${circle(12, 12, 9)}M12 11v5M12 8v.1`,
  key: `${circle(8, 15, 4.5)}M11.5 12 20 3.5M16.5 7l3 3`,
  layers: 'm12 3 9 5-9 5-9-5zM3 12.5l9 5 9-5M3 17l9 5 9-5',
  menu: 'M4 7h16M4 12h16M4 17h16',
  person: `${circle(10, 8, 4)}M3 21c0-4 3-6 7-6M14.5 18l2.5 2.5 4.5-5`,
  plug: 'M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4',
  pulse: 'M3 12h4l3-7 4 14 3-7h4',
  search: `${circle(10.5, 10.5, 6.5)}M15.5 15.5 21 21`,
  shield: 'm12 3 8 3v6c0 4.5-3.5 7.5-8 9-4.5-1.5-8-4.5-8-9V6zM9 12l2 2 4-4',
  undo: 'M8 4 3 9l5 5M3 9h12a5.5 5.5 0 0 1 0 11h-4',
  upload: 'M12 16V4M7 9l5-5 5 5M4 16v4h16v-4',
};

/** @type {(name: Icon) => unknown} */
export const icon = (name) =>
  html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${PATHS[name]} /></svg>`;
