// Where the files of the National DNC Registry come from.

import { html } from '../../ui.js';

export const ftcSteps = () => html`<ol class="how">
  <li>Sign in at <a href="https://telemarketing.donotcall.gov" target="_blank" rel="noreferrer">telemarketing.donotcall.gov</a>,
    the site of the Federal Trade Commission (FTC). If you are new there, register your company and subscribe to the area
    codes that you call. The first five are free.</li>
  <li>Download the <b>full list</b> for each area code, as flat text or XML.</li>
  <li>Drop all of the files below. Do not unzip or rename them: the names contain the date and the area code.</li>
  <li>Repeat this at least every 31 days. The Overview shows how many days are left.</li>
</ol>`;
