// The code blocks of the manual. The files in manual/ are symbolic links to docs/integrations/, so there is no second copy.

export const PAGES = /** @type {const} */ (['asterisk', 'freeswitch', 'kamailio', 'vicidial']);

/** @typedef {Record<string, string>} Manual The Markdown of each page. */

/**
 * The first code block of a section, with this router's address and key.
 * @param {Manual} manual @param {(typeof PAGES)[number]} page @param {string} heading @param {{ http: string, key: string }} target
 */
export function codeBlock(manual, page, heading, { http, key }) {
  const section = manual[page].split(/^## /m).find((text) => text.startsWith(`${heading}\n`));
  const block = section?.match(/^```\w+\n(.*?)\n```$/ms)?.[1];
  if (!block) throw new Error(`docs/integrations/${page}.md has no code block under "${heading}"`);
  return block
    .replace(/http:\/\/(dnc:dnck_YOUR_KEY@)?dnc\.example:7484/g, (_, login = '') => http.replace('://', `://${login}`))
    .replaceAll('dnck_YOUR_KEY', () => key);
}
