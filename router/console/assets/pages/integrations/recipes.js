// The text to paste into each dialer or switch. Each blocks the call unless dnc says CLEAR. See docs/integrations/.

/** @typedef {{ http: string, host: string, port: string, key: string }} Target `host` and `port` are those of the listener */
/** @typedef {{ name: string, listener: 'http' | 'resp' | 'sip', reply: keyof IntegrationReplies, warning?: string, parts: (target: Target) => Part[] }} Recipe */
/** @typedef {[where: string, text: string, then?: string]} Part */

const withKey = (/** @type {Target} */ { http, key }) => http.replace('://', `://dnc:${key}@`);

/** @param {Target} target @param {string} number */
const asteriskCheck = (target, number) => ` same => n,Set(CURLOPT(httptimeout)=1)
 same => n,Set(DNC_VERDICT=\${CURL(${withKey(target)}/switch/check/${number}?call_id=\${URIENCODE(\${UNIQUEID})})})
 same => n,GotoIf($["\${DNC_VERDICT}" = "CLEAR"]?dial)
 same => n,Hangup(21)`;

/** @type {Recipe[]} */
export const RECIPES = [
  {
    name: 'VICIdial',
    listener: 'http',
    reply: 'dncscrub',
    warning:
      "VICIdial's list filter lets leads through if it cannot reach dnc. Only the check for each call closes that gap.",
    parts: (it) => [
      [
        'Check each call: the Dialplan Entry of each carrier',
        `exten => _91NXXNXXXXXX,1,AGI(agi://127.0.0.1:4577/call_log)
 same => n,Set(CURLOPT(conntimeout)=1)
${asteriskCheck(it, '${EXTEN:1}')}
 same => n(dial),Dial(SIP/carrier/\${EXTEN:1},,tTo)
 same => n,Hangup()`,
        'Keep your own pattern and Dial() line. This one removes the dial prefix 9.',
      ],
      [
        "Send agents' opt-outs here: the Dispo Call URL of each campaign",
        `VAR${it.http}/vicidial/opt-out?key=${it.key}&number=--A--phone_number--B--&phone_code=--A--phone_code--B--&status=--A--dispo--B--&lead=--A--lead_id--B--&agent=--A--user--B--&campaign=--A--campaign--B--`,
        'Every status that contains DNC becomes an opt-out.',
      ],
      [
        'Filter lists: the Settings Container DNCDOTCOM',
        `DNC_DOT_COM_URL => ${it.http}/app/main/rpc/scrub
LOGIN_ID => ${it.key}
PROJ_ID =>
CAMPAIGN_ID =>
VERSION => 3
VICI_STATUS_SKIP => SALE-DNC-DNCL-DNCC-NI-DC-ADC-CALLBK-CBHOLD-INCALL-QUEUE
${[...'CODPBI'].map((code) => `STATUS_${code} => ${code}DNCCM`).join('\n')}
ADD_INFO_TO_COMMENTS => NO`,
        'Add all your other final statuses to VICI_STATUS_SKIP, or the filter overwrites them. Create the six statuses, dial only CDNCCM and ODNCCM, and run AST_DNCcom_filter.pl after each import and daily.',
      ],
    ],
  },
  {
    name: 'Asterisk',
    listener: 'http',
    reply: 'switch',
    parts: (it) => [
      [
        'The context for campaign calls, in extensions.conf',
        `exten => _[+0-9]X.,1,Set(CURLOPT(conntimeout)=1)
${asteriskCheck(it, '${URIENCODE(${EXTEN})}')}
 same => n(dial),Dial(PJSIP/\${EXTEN}@carrier)
 same => n,Hangup()`,
        'It needs the modules func_curl and res_curl. Keep your own Dial() line.',
      ],
    ],
  },
  {
    name: 'FreeSWITCH',
    listener: 'http',
    reply: 'switch',
    parts: (it) => [
      [
        'The context for campaign calls',
        `<extension name="campaign">
  <condition field="destination_number" expression="^\\+?\\d+$">
    <action application="set" data="curl_connect_timeout=1" inline="true"/>
    <action application="set" data="curl_timeout=1" inline="true"/>
    <action application="unset" data="curl_response_data" inline="true"/>
    <action application="curl" data="${withKey(it)}/switch/check/\${destination_number}?call_id=\${uuid}" inline="true"/>
  </condition>
  <condition field="\${curl_response_code} \${curl_response_data}" expression="^200 CLEAR$">
    <action application="bridge" data="sofia/gateway/carrier/\${destination_number}"/>
    <anti-action application="hangup" data="CALL_REJECTED"/>
  </condition>
</extension>`,
        'It needs mod_curl. No later extension in this context may reach a carrier.',
      ],
    ],
  },
  {
    name: 'Kamailio',
    listener: 'http',
    reply: 'switch',
    parts: (it) => [
      [
        'kamailio.cfg',
        `loadmodule "http_client.so"
modparam("http_client", "connection_timeout", 1)

route[DNC] {
    $var(verdict) = "";
    $var(url) = "${it.http}/switch/check?number=" + $(rU{s.urlencode.param}) + "&call_id=" + $(ci{s.urlencode.param});
    http_client_query("$var(url)", "", "x-api-key: ${it.key}", "$var(verdict)");
    if ($rc == 200 && $var(verdict) == "CLEAR") {
        route(CARRIER);
    }
    send_reply("603", "Decline");
}`,
        'Send the first INVITE of each campaign call to route[DNC]. Your route[CARRIER] must end with exit.',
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
        "Have the switch follow a 302 and stop at a 603. Its address must be in the router's sip.peers setting.",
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
