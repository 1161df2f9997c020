// Importing a carrier's file of deactivated numbers.

import { card, hint } from '../../ui.js';
import { answerImporter } from './reassigned.js';

/** @param {Page} page */
export default function deactivations(page) {
  const view = answerImporter(page, 'deactivations');
  const about =
    "A carrier's file, such as Twilio's daily one, ends the exemptions of its numbers up to its day. It adds nobody to a DNC list.";
  return () => card('Import deactivated numbers', hint(about), view());
}
