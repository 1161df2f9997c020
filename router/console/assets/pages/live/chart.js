// A chart over time, as wide as its place and in the colours of the page.

import uPlot from '/console/vendor/uPlot.esm.js';

import { count } from '../../format.js';

/** Lines differ by their dashes too. */
const DASHES = [[], [8, 4], [2, 3]];

/** @param {Page} page @param {string} label @param {Record<string, Tone>} lines */
export function chart(page, label, lines) {
  const element = Object.assign(document.createElement('div'), { className: 'chart', role: 'img', ariaLabel: label });
  const colour = (/** @type {string} */ name) => () => getComputedStyle(document.body).getPropertyValue(`--${name}`);
  const axis = { stroke: colour('soft'), grid: { stroke: colour('line'), width: 1 }, ticks: { show: false } };
  const series = Object.entries(lines).map(([label, tone], at) => ({
    label,
    stroke: colour(tone),
    width: 2,
    dash: DASHES[at],
  }));
  const plot = new uPlot(
    {
      width: 0,
      height: 180,
      series: [{}, ...series],
      cursor: { show: false },
      legend: { live: false, markers: { dash: (_, at) => ['solid', 'dashed', 'dotted'][at - 1] } },
      scales: { y: { range: (_, _least, most) => [0, most * 1.1 || 1] } },
      axes: [
        { ...axis, space: 90, size: 30, values: (_, times) => times.map(clock) },
        { ...axis, values: (_, values) => values.map((it) => (it < 1e4 ? count(it) : `${it / 1000}k`)) },
      ],
    },
    [[], ...series.map(() => [])],
    element,
  );
  const observer = new ResizeObserver(() =>
    requestAnimationFrame(() => plot.setSize({ width: element.clientWidth, height: 180 })),
  );
  observer.observe(element);
  page.signal.addEventListener('abort', () => {
    observer.disconnect();
    plot.destroy();
  });
  return { element, plot };
}

/** @param {number} seconds */
export const clock = (seconds) => new Date(seconds * 1000).toLocaleTimeString('en-US', { hourCycle: 'h23' });
