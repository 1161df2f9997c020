// The frame of a bar chart: its scale, grid lines and labels.

import { html } from '/console/vendor/lit-html.js';

/** A round number that no value exceeds, and whose half is a whole number. @param {number[]} values */
export function scaleTop(values) {
  const most = Math.max(2, ...values);
  const unit = 10 ** Math.floor(Math.log10(most));
  return unit * ([1, 2, 3, 4, 6, 8].find((it) => it * unit >= most && (it * unit) % 2 === 0) ?? 10);
}

const SHORT = new Intl.NumberFormat('en-US', { notation: 'compact', maximumFractionDigits: 1 });

/** Each bar is 1 wide, and 100 high at `top`. The chart needs a table for screen readers. @type {(top: number, bars: unknown[], labels: unknown[]) => unknown} */
export const plot = (top, bars, labels) => html`<div class="plot" aria-hidden="true">
  <div class="scale">${[top, top / 2, 0].map((it) => html`<span>${SHORT.format(it)}</span>`)}</div>
  <svg viewBox="0 0 ${bars.length} 100" preserveAspectRatio="none">
    <path class="grid" d="M0 0h${bars.length}M0 50h${bars.length}M0 100h${bars.length}" />${bars}</svg>
  <p>${labels.map((it) => html`<span>${it}</span>`)}</p></div>`;
