// The text to paste into each dialer or switch. Each blocks the call unless dnc says CLEAR. Configurations come from the manual.

import { codeBlock } from './manual.js';

/** @typedef {{ http: string, host: string, port: string, key: string }} Target `host` and `port` are those of the listener */
/** @typedef {{ name: string, listener: 'http' | 'resp' | 'sip', reply: keyof IntegrationReplies, warning?: string, parts: (target: Target, manual: import('./manual.js').Manual) => Part[] }} Recipe */
/** @typedef {[where: string, text: string, then?: string]} Part */

/** @type {Recipe[]} */
export const RECIPES = [
  {
    name: 'VICIdial',
    listener: 'http',
    reply: 'dncscrub',
    warning:
      "VICIdial's list filter lets leads through if it cannot reach dnc. Only the check for each call closes that gap.",
    parts: (it, manual) => [
      [
        'Check each call: the Dialplan Entry of each carrier',
        codeBlock(manual, 'vicidial', 'Check each call', it),
        'Keep your own pattern and carrier, but dial ${DNC_NUMBER}, the number that was checked. This entry removes the dial prefix 9.',
      ],
      [
        "Send agents' opt-outs here: the Dispo Call URL of each campaign",
        codeBlock(manual, 'vicidial', 'Send opt-outs to dnc', it),
        'Also set the Dispo Call URL of each in-group to CAMP, or opt-outs on inbound calls are lost. Every status that contains DNC, except CDNCCM, becomes an opt-out.',
      ],
      [
        'Filter lists: the Settings Container DNCDOTCOM',
        codeBlock(manual, 'vicidial', 'Filter lists', it),
        'Add every other status that you do not redial to VICI_STATUS_SKIP, or the filter overwrites it. Create the six statuses, and dial only CDNCCM and ODNCCM. Run AST_DNCcom_filter.pl after each import and nightly, only on inactive lists or while no agent is logged in. Do not filter foreign numbers.',
      ],
    ],
  },
  {
    name: 'Asterisk',
    listener: 'http',
    reply: 'switch',
    warning:
      'Originate calls (AMI, ARI, call files) to Local/NUMBER@campaign. A call that is originated directly to the carrier is not checked.',
    parts: (it, manual) => [
      [
        'The context for campaign calls, in extensions.conf',
        codeBlock(manual, 'asterisk', 'Dial plan', it),
        'Use your own carrier in Dial(), but dial ${DNC_NUMBER}, the number that was checked.',
      ],
      ['modules.conf, unless it has autoload = yes', codeBlock(manual, 'asterisk', 'Modules', it)],
    ],
  },
  {
    name: 'FreeSWITCH',
    listener: 'http',
    reply: 'switch',
    warning:
      'Originate calls to loopback/NUMBER/campaign/XML, where campaign is this context. A call that is originated directly to the carrier is not checked.',
    parts: (it, manual) => [
      [
        'The context for campaign calls',
        codeBlock(manual, 'freeswitch', 'Dial plan', it),
        'It needs mod_curl. No later extension in this context may reach a carrier.',
      ],
    ],
  },
  {
    name: 'Kamailio',
    listener: 'http',
    reply: 'switch',
    parts: (it, manual) => [
      ['The check, in kamailio.cfg', codeBlock(manual, 'kamailio', 'HTTP', it)],
      [
        'The routes, in kamailio.cfg',
        codeBlock(manual, 'kamailio', 'Routing', it),
        'Send campaign calls to route[CAMPAIGN], and replace carrier.example with your carrier.',
      ],
    ],
  },
  {
    name: 'DNCScrub API',
    listener: 'http',
    reply: 'dncscrub',
    warning: 'Find out what your software does if the request fails. If it dials anyway, also check each call.',
    parts: (it) => [
      ['Scrub URL', `${it.http}/app/main/rpc/scrub`, 'Call a number only if its row has the code C or O.'],
      ['Login ID', it.key],
    ],
  },
  {
    name: 'SIP redirect',
    listener: 'sip',
    reply: 'sip',
    warning:
      'Make dnc the only route for campaign calls. If the carrier is the next route, calls go out unchecked whenever dnc is down.',
    parts: (it) => [
      [
        'The route for campaign calls',
        `sip:${it.host}:${it.port}`,
        "Have the switch follow a 302 and stop at a 603. Ask the person who runs dnc to allow the switch's address.",
      ],
    ],
  },
  {
    name: 'Redis',
    listener: 'resp',
    reply: 'resp',
    warning: 'Make sure that your dialer blocks the call if Redis does not respond.',
    parts: (it) => [
      ['Server', `redis://:${it.key}@${it.host}:${it.port}`],
      [
        'Check a number',
        'SISMEMBER dnc 2015550100',
        'Only 0 means that you may call. SADD dnc NUMBER adds an opt-out.',
      ],
    ],
  },
  {
    name: 'Other',
    listener: 'http',
    reply: 'switch',
    parts: (it) => [
      [
        'Request this URL before each call',
        `${it.http}/switch/check/2015550100?key=${it.key}`,
        'Call only if the response is exactly CLEAR. Any other word, an error or a timeout means no.',
      ],
    ],
  },
];
