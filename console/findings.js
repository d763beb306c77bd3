// SPDX-License-Identifier: Apache-2.0
//
// Derives the findings of the overview's headline. Names, severities and limits are those of `cairnctl doctor`
// (src/programs/ctl/doctor_checks.c), and each name is a heading of docs/troubleshooting/doctor.md.
import { count, span } from './dom.js';
import { max, quantileOf, sum } from './metrics.js';

const ALARM = /memberID:(\d+) alarm:(\w+)/;
const SEVERITIES = ['critical', 'warning', 'note'];
const DAY_S = 86400;
const OUTLIERS = 4; // slow samples that cause no finding
const FREE_SPACE = 'Delete unneeded keys and compact, or raise the quota with `cairnctl quota --set SIZE`.';
const RENEW = 'Renew it on the member.';

// Steps that fail without a quorum, as in src/programs/ctl/doctor.c.
const QUORUM_STEPS = ['cairnctl alarm', 'cairnctl backup wait', 'cairnctl compaction', 'cairnctl downgrade',
  'cairnctl member add', 'cairnctl member promote', 'cairnctl member remove', 'cairnctl member replace',
  'cairnctl pki rotate-ca', 'cairnctl quota --set', 'cairnctl upgrade', 'keys and compact', 'Compact the history'];

// The warnings and critical findings of `cairnctl doctor` that a browser cannot derive. The overview lists them.
export const DOCTOR_ONLY = {
  member_list_mismatch: 'different member lists',
  ca_mismatch: 'different CAs',
  restore_in_progress: 'restores in progress',
  join_waiting: 'machines that wait to join',
  join_without_cluster: 'machines without a cluster',
  clock_skew: 'clock skew',
  client_certificate_expiring: 'your client certificate',
  passwords_without_tls: 'passwords without TLS',
};

const percent = (fraction) => `${Math.round(fraction * 100)} %`;

// Returns the p99 of a histogram since the member started, for the slowest peer if it has one series per peer. Series
// with fewer than `least` observations are ignored. Returns null if none is left.
function p99({ families }, name, least) {
  const values = (families.get(`${name}_count`) || []).filter((r) => r.value >= least)
    .map((r) => quantileOf(new Map(), families, name, 0.99, { matches: (l) => l.To === r.labels.To, outliers: OUTLIERS }));
  return values.length ? Math.max(...values) : null;
}

// etcd counts the whole file against the quota. Cairn counts only the data, and exports that figure from 80 % on.
function quotaUsage({ families }) {
  const quota = max(families, 'etcd_server_quota_backend_bytes');
  const isCairn = families.has('cairn_loop_stalls_total');
  const used = isCairn ? max(families, 'cairn_db_used_bytes') : max(families, 'etcd_mvcc_db_total_size_in_bytes');
  return quota > 0 ? used / quota : null;
}

// Counts at least one hour, so that the first elections after a start are no finding.
const electionsPerHour = (m, c) => sum(m.families, 'etcd_server_leader_changes_seen_total')
  / Math.max(1, (c.nowS - sum(m.families, 'process_start_time_seconds')) / 3600);

// Returns the fewest seconds left among the certificates and CAs that are within `share` of their warning period, or
// null. That period is 21 days or a fifth of the lifetime, whichever is shorter, as in the alert cairnCertificateExpiring.
function certificateLeft({ families }, nowS, share) {
  const starts = families.get('cairn_certificate_not_before_timestamp_seconds') || [];
  const due = (families.get('cairn_certificate_expiry_timestamp_seconds') || []).flatMap(({ value, labels }) => {
    const start = starts.find((r) => ['certificate', 'kind', 'position'].every((l) => r.labels[l] === labels[l]));
    const left = value - nowS;
    // CRL dates are not enforced, and the member reports an expired leaf as the condition certificate_expired.
    if (labels.kind === 'crl' || (labels.kind === 'leaf' && left < 0)) return [];
    return left < share * Math.min(21 * DAY_S, start ? (value - start.value) / 5 : Infinity) ? [left] : [];
  });
  return due.length ? Math.min(...due) : null;
}

const expiryText = (left) => `has a TLS certificate or CA that ${left < 0 ? `expired ${span(-left)} ago` : `expires in ${span(left)}`}`;

const minorOf = (m) => (m.status?.version ? Number(m.status.version.split('.')[1]) : null);
const isAbsent = (m) => m.state === 'down' || m.state === 'new';
const conditionsOf = (m) => (m.families.get('cairn_condition') || []).filter((r) => r.value > 0).map((r) => r.labels);
const lagOf = (m, c) => (m.status?.raftAppliedIndex ? c.raftIndex - Number(m.status.raftAppliedIndex) : null);

// A member that has lost its data files leaves the cluster on purpose, so the advice for no_leader would mislead.
const isLeaderless = (m) => !conditionsOf(m).some((l) => l.condition === 'data_files_lost')
  && (Boolean(m.status?.header && !m.status.leader) || max(m.families, 'etcd_server_has_leader') === 0);

// The checks of one member. `measure(member, cluster)` returns a number, a boolean, or null if it is unknown. A check
// applies above `above` (default 0) or below `below`. Only the first check of a `group` that applies is reported.
// `text(value)` follows the member's name.
const CHECKS = [
  { name: 'cluster_id_mismatch', severity: 'critical',
    measure: (m, c) => Boolean(m.status?.header) && m.status.header.cluster_id !== c.own.header.cluster_id,
    text: () => 'belongs to a different cluster',
    action: 'Find out which cluster has the right data before you change any member.' },
  { name: 'member_unreachable', severity: 'warning', measure: (m) => m.state === 'down', text: () => 'is unreachable',
    action: 'Start it, or check its log and the network. If it is permanently lost, run `cairnctl member replace NAME`.' },
  { name: 'learner_not_started', group: 'unstarted', severity: 'warning', measure: (m) => m.state === 'new' && m.isLearner,
    text: () => 'is a new or replacement member that has not joined yet',
    action: 'Start it with the settings that `cairnctl member replace` or `member add` printed.' },
  { name: 'member_not_started', group: 'unstarted', severity: 'warning', measure: (m) => m.state === 'new',
    text: () => 'has not joined yet, but already counts toward the quorum',
    action: 'Start it with the settings that `member add` printed. To remove it instead, run `cairnctl member remove NAME`.' },
  { name: 'no_leader', severity: 'critical', measure: isLeaderless,
    text: () => 'has no leader, so its writes and linearizable reads fail',
    action: 'Its log names the members that it cannot reach. Check those members and their peer ports.' },
  { name: 'quota_nearly_full', group: 'quota', severity: 'critical', measure: quotaUsage, above: 0.95,
    text: (v) => `uses ${percent(v)} of its quota`, action: FREE_SPACE },
  { name: 'quota_usage_high', group: 'quota', severity: 'warning', measure: quotaUsage, above: 0.8,
    text: (v) => `uses ${percent(v)} of its quota`, action: FREE_SPACE },
  { name: 'disk_stalled', severity: 'critical', measure: (m) => max(m.families, 'cairn_disk_stalled_seconds'), above: 1,
    text: () => 'has a stalled disk and cannot acknowledge writes', action: 'Check the disk (`dmesg`), or move the member.' },
  { name: 'corrupt_pages_unrepaired', group: 'pages', severity: 'critical',
    measure: (m) => max(m.families, 'cairn_db_unrepaired_pages'),
    text: (v) => `has ${count(v)} corrupt database page(s) that are not repaired`,
    action: 'If this lasts for a minute, restart the member, so that it fetches another member\'s database. '
      + 'Restore a single-member cluster from a backup.' },
  { name: 'corrupt_pages_found', group: 'pages', severity: 'warning',
    measure: (m) => max(m.families, 'cairn_db_corrupt_pages_total'),
    text: (v) => `has repaired ${count(v)} corrupt database page(s)`, action: 'Replace the disk before it corrupts more data.' },
  { name: 'disk_slow', severity: 'warning', measure: (m) => p99(m, 'etcd_disk_wal_fsync_duration_seconds', 100), above: 0.1,
    text: (v) => `has a p99 WAL fsync latency of ${span(v)}`,
    action: 'Move the data directory to a faster disk, or to one that no other program writes to.' },
  { name: 'network_slow', severity: 'warning', measure: (m) => p99(m, 'etcd_network_peer_round_trip_time_seconds', 20),
    above: 0.15, text: (v) => `has a p99 peer round-trip time of ${span(v)}`, action: 'Check the network between the members.' },
  { name: 'learner_catching_up', group: 'lag', severity: 'warning', measure: (m, c) => (m.isLearner ? lagOf(m, c) : null),
    above: 1000, text: (v) => `is a learner that is still ${count(v)} Raft entries behind`,
    action: 'Wait. If the number does not fall, check its disk, CPU and network.' },
  { name: 'member_lagging', group: 'lag', severity: 'warning', measure: lagOf, above: 1000,
    text: (v) => `is ${count(v)} Raft entries behind`, action: 'Check its disk, its CPU and its connection to the leader.' },
  { name: 'certificate_expiring', group: 'certificate', severity: 'critical',
    measure: (m, c) => certificateLeft(m, c.nowS, 1 / 3), below: Infinity, text: expiryText, action: RENEW },
  { name: 'certificate_expiring', group: 'certificate', severity: 'warning',
    measure: (m, c) => certificateLeft(m, c.nowS, 1), below: Infinity, text: expiryText, action: RENEW },
  { name: 'file_descriptors_high', severity: 'warning', above: 0.8,
    measure: (m) => max(m.families, 'process_open_fds') / max(m.families, 'process_max_fds'),
    text: (v) => `uses ${percent(v)} of its file descriptor limit`,
    action: 'Raise LimitNOFILE in the systemd unit, or find the client that opens too many connections.' },
  { name: 'frequent_leader_changes', severity: 'warning', measure: electionsPerHour, above: 3,
    text: () => 'saw more than 3 leader changes per hour', action: 'Check the members\' disk latency, network and CPU.' },
  { name: 'version_mismatch', severity: 'warning',
    measure: (m, c) => minorOf(m) !== null && c.members.some((other) => minorOf(other) > minorOf(m)),
    text: () => 'supports an older etcd version than other members', action: 'Upgrade this member.' },
  { name: 'metrics_unavailable', severity: 'note', measure: (m) => !isAbsent(m) && m.families.size === 0,
    text: () => 'was not checked, because this browser cannot read its metrics',
    action: 'Run `cairnctl doctor`, or open the console of that member.' },
];

const ALARMS = {
  NOSPACE: ['alarm_nospace', 'has reached its quota (NOSPACE alarm), so the cluster rejects writes',
    `${FREE_SPACE} If the alarm then remains, defragment etcd members and disarm it.`],
  CORRUPT: ['alarm_corrupt', 'has data that differs from the other members\' (CORRUPT alarm), so the cluster rejects requests',
    'Replace that member with `cairnctl member replace NAME`, then disarm the alarm.'],
};

function memberFindings(m, cluster) {
  const groups = new Set();
  return CHECKS.flatMap((check) => {
    const value = check.measure(m, cluster);
    const applies = value !== null && ('below' in check ? value < check.below : value > (check.above ?? 0));
    if (!applies || groups.has(check.group ?? check.name)) return [];
    groups.add(check.group ?? check.name);
    return [{ name: check.name, severity: check.severity, member: m.name || m.id, text: check.text(value), action: check.action }];
  });
}

// The problems that a member reports about itself (src/member/health/conditions.def).
function conditionFindings(m) {
  return conditionsOf(m).map((l) => ({ name: l.condition, severity: l.severity, member: m.name, text: l.summary, action: l.action }));
}

function alarmFindings({ own, nameOf }) {
  return (own.errors || []).map((e) => ALARM.exec(e)).filter((a) => a && ALARMS[a[2]]).map(([, id, type]) => {
    const [name, text, action] = ALARMS[type];
    return { name, severity: 'critical', member: nameOf(id), text, action, alarm: { memberID: id, alarm: type } };
  });
}

// Returns the finding with the member's name in its commands. Without a quorum, its action ends before the first sentence
// that needs one, and its alarm cannot be disarmed. A sentence that mentions the quorum already states its condition.
function withUsableAction(f, hasQuorum) {
  const action = (f.action || '').replaceAll('NAME`', () => `${f.member || 'NAME'}\``);
  if (hasQuorum) return { ...f, action };
  const sentences = action.split(/(?<=\.) /);
  const at = sentences.findIndex((s) => QUORUM_STEPS.some((step) => s.includes(step)) && !s.includes('quorum'));
  if (at >= 0) sentences.splice(at, Infinity, 'Further steps need a quorum, and are shown when it is restored.');
  return { ...f, action: sentences.join(' '), alarm: undefined };
}

// Returns how many more voting members may fail. It is negative if the quorum is lost.
export function failuresTolerated(members) {
  const voters = members.filter((m) => !m.isLearner);
  return voters.filter((m) => !isAbsent(m)).length - (Math.floor(voters.length / 2) + 1);
}

// Returns [{name, severity, members, text, action, alarm?}], the most severe first. Members that have the same finding
// share one entry.
//
// cluster.members    [{id, name, isLearner, state, status, families}]; `families` is empty if /metrics was not readable.
// cluster.own        the status of the member that served the page.
// cluster.raftIndex  an index that was committed before any member's status was read.
// cluster.backup     its backup status, or null.
// cluster.nameOf     returns the name for a decimal member ID.
// cluster.nowS       the current Unix time.
export function findingsOf(cluster) {
  const { members, backup } = cluster;
  const alarms = alarmFindings(cluster);
  const backups = (backup?.findings || []).map((f) => ({ name: f.problem, severity: f.severity, text: f.text, action: f.advice }));
  const derived = members.flatMap((m) => memberFindings(m, cluster));
  // A condition is omitted if a more specific finding describes the same problem.
  const isCovered = (c) => alarms.some((f) => f.name === c.name)
    || derived.some((f) => f.member === c.member
      && (f.name === c.name || (f.name === 'corrupt_pages_unrepaired' && c.name === 'corrupt_pages_found')))
    || (c.name === 'peer_unreachable' && members.some(isAbsent))
    || (c.name === 'backup_problem' && backups.some((f) => f.severity !== 'note'));
  const all = [...alarms, ...derived, ...members.flatMap(conditionFindings).filter((c) => !isCovered(c)), ...backups];
  if (failuresTolerated(members) < 0) {
    all.unshift({ name: 'quorum_lost', severity: 'critical', text: 'too few voting members respond for a quorum, so writes fail',
      action: 'Start the unreachable members. Before you stop any member, run `cairnctl snapshot save FILE` against one that responds. '
        + 'If they are permanently lost, run `cairnctl restore --from-disk` on a surviving member, or `cairnutl recover` if it has no --join.' });
  }
  const hasQuorum = failuresTolerated(members) >= 0 && Boolean(cluster.own.leader || members.some((m) => m.status?.leader));
  const merged = new Map();
  for (const { member, ...f } of all.map((one) => withUsableAction(one, hasQuorum))) {
    const key = JSON.stringify(f);
    if (!merged.has(key)) merged.set(key, { ...f, members: [] });
    if (member) merged.get(key).members.push(member);
  }
  return [...merged.values()].sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
}
