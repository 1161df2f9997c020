// Cluster: whether it is healthy, and what to do if not.

import { call } from '../api.js';
import { bytes, count, DAY_MS, duration, some, time } from '../format.js';
import { badge, card, hint, html, note, shown, status as banner, table, tiles } from '../ui.js';
import { sentence } from '../words.js';

/** One healthy node has nothing to say about its shards. @param {Api.ClusterStatus} status */
const showsShards = (status) => status.nodes.length > 1 || !status.healthy;

/** @param {Api.ClusterStatus} status */
function health(status) {
  const down = status.problems.some((it) => it.severity === 'down');
  /** @type {[Tone, string]} */
  const [tone, word] = status.healthy ? ['good', 'Healthy'] : ['bad', down ? 'Down' : 'Degraded'];
  const margin = status.depends_on_one_machine
    ? html`<p>The service depends on one machine. If it fails, calls stop, and only a backup elsewhere has your data.</p>`
    : html`<p>Can survive ${some(status.failures_tolerated, 'server failure')}, if each node has its own machine.</p>`;
  return [
    html`<div role="status">${banner(tone, status.healthy ? 'check' : 'alert', word, margin)}</div>`,
    status.problems.map((it) =>
      note(
        it.severity === 'notice' ? '' : 'bad',
        html`<b>${it.severity}:</b> ${it.what}<p><b>What to do:</b> ${it.advice}</p>`,
      ),
    ),
    // The Overview has the findings about lists and tenants.
    status.findings
      .filter((it) => /^(certificate|archive_|audit_)/.test(it.code))
      .map((it) =>
        note(
          it.severity === 'critical' ? 'bad' : it.severity === 'warning' ? 'warn' : '',
          sentence(it.message),
          html`<p><b>What to do:</b> ${it.fix}</p>`,
        ),
      ),
    showsShards(status)
      ? tiles({
          'Shards with a leader': `${status.shards_led} of ${status.shards}`,
          'Missing a replica': status.shards_under_replicated,
          'Without a quorum': status.shards_without_majority,
          ...(status.zone_tolerance &&
            !status.depends_on_one_machine && {
              'Zones that must stay up': status.zone_tolerance.critical_zones.join(', ') || 'none',
            }),
          'Catalog revision': count(status.revision),
        })
      : '',
  ];
}

/** @param {Api.ClusterMember} member */
function certificate({ certificate_ends_at: end }) {
  if (!end) return 'none reported';
  const days = Math.floor((Date.parse(end) - Date.now()) / DAY_MS);
  return [
    time(end),
    badge(days < 0 ? 'bad' : days < 7 ? 'warn' : '', days < 0 ? 'expired' : `${some(days, 'day')} left`),
  ];
}

/** @param {Api.ClusterStatus} status */
function processes({ members }) {
  return [
    table('Processes', members, {
      Process: (it) => `${it.role} ${it.id ?? ''}`,
      Address: (it) => it.address,
      Latency: ({ round_trip_ms: ms }) => (typeof ms === 'number' ? `${count(ms)} ms` : '–'),
      Release: (it) => it.version || 'unknown',
      'Feature level': (it) => it.level,
      'Certificate expires': certificate,
    }),
    hint('Latency is the round trip from the server that sent this page.'),
  ];
}

const nodes = (/** @type {Api.ClusterStatus} */ status) =>
  table('Nodes', status.nodes, {
    Node: (it) => it.node,
    Zone: (it) => it.zone,
    State: (it) =>
      it.answers
        ? badge(it.duty === 'serving' ? 'info' : '', it.duty)
        : [badge('bad', 'not responding'), hint(it.error)],
    Replicas: (it) => [
      it.replicas,
      it.failed ? badge('bad', `${it.failed} failed`) : '',
      it.incoming ? badge('', `${it.incoming} incoming`) : '',
    ],
    'Shards led': (it) => it.leaders,
    Size: (it) => bytes(it.bytes),
  });

/** @param {Api.ClusterStatus} status */
function moves({ plan }) {
  if (!plan) return hint('No replicas are being moved.');
  const left = typeof plan.seconds_left === 'number' ? `about ${duration(plan.seconds_left)}` : 'unknown';
  return html`<p>${plan.why} (${plan.state})</p>
    <p><progress class="info" max=${plan.moves} value=${plan.done} aria-hidden="true"></progress>
    ${plan.done} of ${some(plan.moves, 'move')} done, ${bytes(plan.bytes_left)} remaining.
    Time left: ${left}${plan.time_is_assumed ? ' (at an assumed speed)' : ''}.</p>`;
}

/** @type {Record<string, Tone>} */
const REPLICA_TONES = { leader: 'info', follower: '', incoming: '', loading: '' };

const shards = (/** @type {Api.ClusterShards} */ { shards }) =>
  table('Shards', shards, {
    Shard: (it) => it.shard,
    'Replicas by node': (it) =>
      [...it.replicas]
        .sort((a, b) => a.node - b.node)
        .map(({ node, state }) => badge(REPLICA_TONES[state] ?? 'bad', `${node} ${state}`)),
    'Node failures tolerated': (it) => it.failures_tolerated ?? badge('bad', 'no quorum'),
    Numbers: (it) => count(it.numbers),
    'Opt-outs': (it) => count(it.suppressions),
    Move: ({ move }) => (move ? `node ${move.from} to ${move.to}` : '–'),
  });

/** @param {Page} page */
export default function cluster(page) {
  const status = page.poll(5, (signal) => call('GET /api/v1/cluster/status', { signal }));
  const placed = page.poll(5, (signal) => call('GET /api/v1/cluster/shards', { signal }));
  return () =>
    shown(status, (it) => [
      health(it),
      card('Nodes', nodes(it)),
      card('Processes', processes(it)),
      showsShards(it) ? [card('Rebalancing', moves(it)), card('Shards', shown(placed, shards))] : '',
    ]);
}
