// Shows, beside the server's address, that clients must trust the server's own CA.

import { call } from './api.js';
import { save } from './files.js';
import { button, folded, hint, html, row } from './ui.js';

/** @param {Page} page */
export const serverCertificate = (page) => page.load((signal) => call('GET /api/v1/dnc/certificate', { signal }));

/** The address at which the internet reaches the server. @param {Api.ServerCertificate | undefined} it */
export const publicOrigin = (it) => (it?.public_name ? `https://${it.public_name}` : location.origin);

/** Nothing if clients trust this page's address anyway. @param {Api.ServerCertificate | undefined} it */
export const trustSteps = (it) =>
  it?.ca && it.public_name !== location.hostname
    ? [
        hint('The server has its own certificate, so each computer that connects to it must trust the file ca.crt.'),
        row(button('Download ca.crt', () => save('ca.crt', it.ca))),
        folded(
          'How to install it',
          html`<ul>
            <li>Debian and Ubuntu: copy it to <code>/usr/local/share/ca-certificates/</code>, and run <code>update-ca-certificates</code>.</li>
            <li>RHEL, Rocky and Alma: copy it to <code>/etc/pki/ca-trust/source/anchors/</code>, and run <code>update-ca-trust</code>.</li>
            <li>openSUSE and ViciBox: copy it to <code>/etc/pki/trust/anchors/</code>, and run <code>update-ca-certificates</code>.</li>
            <li>Windows: open it, select Install Certificate, and place it in Trusted Root Certification Authorities.</li>
            <li>macOS: open it in Keychain Access, and set it to Always Trust.</li>
            <li>For one request: <code>curl --cacert ca.crt</code>.</li>
          </ul>`,
        ),
      ]
    : '';
