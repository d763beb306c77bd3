// SPDX-License-Identifier: Apache-2.0
//
// The cluster overview page. It polls /metrics and the status of the member that served the page, and queries the
// other members at their client URLs. If the browser cannot reach one, its state is derived from the serving member's
// peer connections.
import { call, idText, metrics } from './api.js';
import { Chart } from './charts.js';
import { Costs } from './costs.js';
import { clock, count, el, rate, size, span } from './dom.js';

const POLL_INTERVAL_MS = 2000;
const SAMPLES_MAX = 1800; // one hour
const OTHER_MEMBER_TIMEOUT_MS = 2000;
const NEAR_FULL = 0.8;

// The style of the most severe backup finding; undefined if there are only notes.
const BACKUP_LEVEL = { critical: 'bad', warning: 'warn' };
const backupLevel = (status) => BACKUP_LEVEL[status?.findings?.[0]?.severity];

// ---- metrics ----

function sum(families, name, matches = () => true) {
  const rows = (families.get(name) || []).filter((r) => matches(r.labels));
  return rows.length ? rows.reduce((a, r) => a + r.value, 0) : null;
}

function meanOf(a, b, name, matches) {
  const n = sum(b, `${name}_count`, matches) - sum(a, `${name}_count`, matches);
  return n > 0 ? (sum(b, `${name}_sum`, matches) - sum(a, `${name}_sum`, matches)) / n : null;
}

// Returns the upper bound of the histogram bucket that holds the given quantile of the observations between samples a
// and b, or null if there were none.
function quantileOf(a, b, name, quantile) {
  const rows = (b.get(`${name}_bucket`) || []).map((r) => {
    const old = (a.get(`${name}_bucket`) || []).find((o) => o.labels.le === r.labels.le);
    return { le: Number(r.labels.le.replace('+Inf', 'Infinity')), n: r.value - (old ? old.value : 0) };
  });
  const all = rows.length ? rows[rows.length - 1].n : 0;
  return all > 0 ? rows.find((r) => r.n >= all * quantile).le : null;
}

function sampleOf(before, now) {
  const s = (now.at - before.at) / 1000;
  const perSecond = (...names) => {
    const diff = names.reduce((d, n) => d + sum(now.families, n) - sum(before.families, n), 0);
    return diff >= 0 ? diff / s : null; // negative after a restart of the member
  };
  return {
    at: now.at,
    writes: perSecond('etcd_mvcc_put_total', 'etcd_mvcc_delete_total'),
    reads: perSecond('etcd_mvcc_range_total'),
    sync: meanOf(before.families, now.families, 'etcd_disk_wal_fsync_duration_seconds'),
  };
}

// ---- members ----

const ALARM = /memberID:(\d+) alarm:(\w+)/;
const ALARM_TEXT = {
  NOSPACE: ['The database has reached its quota: nothing can be written.',
    'Compact, defragment each member, then disarm the alarm; or raise --quota-backend-bytes.'],
  CORRUPT: ['The data of this member differs from the others\'.',
    'Stop it, remove it and add it again; do not write before you know which one is right.'],
};

// These conditions have a title or a notice of their own.
const SHOWN_ELSEWHERE = ['no_leader', 'alarm_nospace', 'alarm_corrupt'];

// The active warnings and critical conditions of one member (src/member/health/conditions.def).
function conditionsOf(families) {
  return (families.get('cairn_condition') || []).filter((r) => r.value > 0 && r.labels.severity !== 'note'
    && r.labels.condition !== 'backup_problem') // the backup card shows its causes
    .map((r) => r.labels);
}

function percent(share) {
  return share < 0.01 ? 'Less than 1 %' : `${Math.round(share * 100)} %`;
}

function roleOf(m, leader, status) {
  if (m.isLearner) return 'Learner';
  if (m.ID === leader) return 'Leader';
  return status ? 'Follower' : '–';
}

export class Overview {
  constructor(root, context) {
    this.root = root;
    this.context = context; // {writes, onError, onResponse}
    this.samples = [];
    this.leaders = [];
    this.origins = new Map(); // member ID -> the client URL that last responded
    this.shown = new Map();
    this.build();
    this.refresh();
  }

  build() {
    this.charts = [
      [new Chart('Writes', 'a second, whole cluster', rate), (s) => s.writes],
      [new Chart('Reads', 'a second, this member', rate), (s) => s.reads],
      [new Chart('Disk', 'mean time of a sync', span), (s) => s.sync],
    ];
    this.head = el('header', { class: 'state' });
    this.notices = el('div', {});
    this.space = el('article', { class: 'card chart' });
    this.members = el('div', { class: 'card wide members' });
    this.costs = new Costs((node, data, make) => this.render(node, data, make));
    this.facts = el('article', { class: 'card' });
    this.history = el('article', { class: 'card' });
    this.backup = el('article', { class: 'card' });
    this.root.append(this.head, this.notices,
      el('div', { class: 'grid four' }, this.charts.map(([c]) => c.node), this.space),
      this.members, this.costs.node, el('div', { class: 'grid three' }, this.history, this.facts, this.backup));
  }

  // Rebuilds the content of `node` only if `data` has changed, so that a button in it keeps the focus.
  render(node, data, make) {
    const key = JSON.stringify(data);
    if (this.shown.get(node) === key) return;
    this.shown.set(node, key);
    node.replaceChildren(...[make()].flat().filter(Boolean));
  }

  async refresh() {
    const start = Date.now();
    try {
      const [families, status, list] = await Promise.all([
        metrics(), call('maintenance/status'), call('cluster/member/list')]);
      this.addSample({ at: start, families }, status);
      const members = await Promise.all(list.members.map((m) => this.queryMember(m, status, families)));
      this.context.onResponse();
      this.backupStatus = await this.queryBackup(families, status);
      this.draw(members, status, families);
      this.drawBackup(this.backupStatus);
      await this.costs.refresh();
    } catch (e) {
      this.samples.push({ at: start, writes: null, reads: null, sync: null });
      this.context.onError(e);
      this.drawError(e);
    }
    this.samples.splice(0, this.samples.length - SAMPLES_MAX);
    for (const [chart, value] of this.charts) {
      chart.draw(this.samples.map((s) => ({ at: s.at, value: value(s) })));
    }
    setTimeout(() => this.refresh(), Math.max(200, POLL_INTERVAL_MS - (Date.now() - start)));
  }

  addSample(now, status) {
    // The counters start at zero when the member restarts, so the baseline must come from the same process.
    const startOf = (sample) => sum(sample.families, 'process_start_time_seconds');
    if (!this.first || startOf(this.first) !== startOf(now)) this.first = now;
    if (this.before) {
      this.samples.push(sampleOf(this.before, now));
      this.rtt = (id) => meanOf(this.first.families, now.families, 'etcd_network_peer_round_trip_time_seconds',
        (l) => l.To === id);
      this.p99 = quantileOf(this.first.families, now.families, 'etcd_disk_wal_fsync_duration_seconds', 0.99);
    }
    this.before = now;
    const last = this.leaders[0];
    const id = status.leader || '0';
    if (!last || last.id !== id) this.leaders.unshift({ id, at: now.at, term: status.raft_term || status.raftTerm });
    this.leaders.splice(8);
  }

  // Queries one member. Returns {member, status, conditions}; `status` is null if the member is unreachable.
  async queryMember(member, own, families) {
    if (member.ID === own.header.member_id) return { member, status: own, isOwn: true, conditions: conditionsOf(families) };
    const urls = (member.clientURLs || []).filter((u) => /^https?:/.test(u));
    const known = this.origins.get(member.ID);
    for (const origin of known && urls.includes(known) ? [known] : urls) {
      try {
        const status = await call('maintenance/status', {}, { origin, ms: OTHER_MEMBER_TIMEOUT_MS });
        this.origins.set(member.ID, origin);
        return { member, status, conditions: await metrics(origin).then(conditionsOf, () => []) };
      } catch (e) {
        if (e.code !== 0) return { member, status: {} }; // reachable, but it rejected the request
        this.origins.delete(member.ID);
      }
    }
    return { member, status: null };
  }

  draw(members, own, families) {
    const leader = own.leader || '0';
    const isConnected = (m) => sum(families, 'etcd_network_active_peers', (l) => l.Remote === idText(m.ID)) > 0;
    const rows = members.map(({ member, status, isOwn, conditions = [] }) => {
      const state = status ? 'up' : !member.name ? 'new' : isConnected(member) ? 'seen' : 'down';
      return {
        id: idText(member.ID), name: member.name || '', role: roleOf(member, leader, status), isOwn: Boolean(isOwn), status, state, conditions,
        url: (member.clientURLs || []).join(' '), rtt: isOwn || state === 'down' || !this.rtt ? null : this.rtt(idText(member.ID)),
      };
    });
    rows.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
    this.names = new Map(members.map(({ member }) => [member.ID, member.name || idText(member.ID)]));
    this.drawState(rows, own, leader);
    this.drawNotices(rows, own);
    this.drawMembers(rows);
    this.drawSpace(own, families);
    this.drawHistory(families);
    this.drawFacts(own, families);
  }

  // The backup status of the cluster; null without --backup-to. If members do not share their status, the leader uploads.
  async queryBackup(families, own) {
    if (!families.has('cairn_backup_is_shipping')) return null;
    const here = await call('cairn/backup');
    const origin = this.origins.get(own.leader);
    if (here.uploader || !origin) return here;
    return call('cairn/backup', {}, { origin, ms: OTHER_MEMBER_TIMEOUT_MS }).catch(() => here);
  }

  drawState(rows, own, leader) {
    const voters = rows.filter((r) => r.role !== 'Learner');
    const down = rows.filter((r) => r.state === 'down');
    const spare = voters.filter((r) => r.state !== 'down').length - (Math.floor(voters.length / 2) + 1);
    const name = this.names.get(leader);
    const conditions = rows.flatMap((r) => r.conditions);
    let [level, title] = ['good', 'Healthy'];
    if (leader === '0') [level, title] = ['bad', 'No leader'];
    else if ((own.errors || []).some((e) => ALARM.test(e))) [level, title] = ['bad', 'Alarm'];
    else if (conditions.some((c) => c.severity === 'critical')) [level, title] = ['bad', 'Unhealthy'];
    else if (down.length) [level, title] = ['warn', `${down.map((r) => r.name).join(', ')} ${
      down.length === 1 ? 'does' : 'do'} not answer`];
    else if (backupLevel(this.backupStatus)) [level, title] = [backupLevel(this.backupStatus), 'The backup needs attention'];
    else if (conditions.length) [level, title] = ['warn', 'Needs attention'];
    const text = leader === '0' ? 'Writes and most reads wait until a majority of the members has found one.'
      : voters.length === 1 ? `${name} is alone: what it has is nowhere else.`
        : `${name} leads ${voters.length} voting members. ${
          spare > 0 ? `${spare} more can fail without harm.` : 'If another one fails, writes stop.'}`;
    document.title = `${title} – Cairn`;
    this.render(this.head, [level, title, text], () => [
      el('h1', { class: level }, title), el('p', { class: 'muted' }, text)]);
  }

  drawNotices(rows, own) {
    const alarms = (own.errors || []).map((e) => ALARM.exec(e)).filter(Boolean);
    const space = own.dbSizeQuota && own.dbSizeInUse / own.dbSizeQuota;
    const isNear = alarms.length === 0 && space > NEAR_FULL;
    const conditions = rows.flatMap((r) => r.conditions
      .filter((c) => !SHOWN_ELSEWHERE.includes(c.condition) || (c.condition === 'no_leader' && !r.isOwn))
      .map((c) => ({ ...c, member: r.name })));
    this.render(this.notices, [alarms, isNear, conditions, this.context.writes], () => [
      ...alarms.map(([, id, type]) => this.alarm(id, type)),
      ...conditions.map((c) => el('div', { class: `notice ${c.severity === 'critical' ? 'bad' : 'warn'}`, role: 'alert' },
        el('p', {}, el('strong', {}, `${c.member}: ${c.summary}. `), c.action))),
      isNear && el('div', { class: 'notice warn' }, el('p', {},
        el('strong', {}, 'The database is nearly as large as its quota. '),
        'Compact and defragment, or raise --quota-backend-bytes, before writes are refused.')),
    ]);
  }

  alarm(id, type) {
    const [what, next] = ALARM_TEXT[type] || [type, ''];
    const disarm = async (event) => {
      event.target.disabled = true;
      try {
        await call('maintenance/alarm', { action: 'DEACTIVATE', memberID: id, alarm: type });
      } catch (e) {
        this.context.onError(e);
        event.target.disabled = false;
      }
    };
    return el('div', { class: 'notice bad', role: 'alert' },
      el('p', {}, el('strong', {}, `${type} at ${this.names.get(id) || idText(id)}. `), what, ' ', next),
      this.context.writes && el('button', { type: 'button', onclick: disarm }, 'Disarm'));
  }

  drawMembers(rows) {
    const labels = { up: 'Answers', seen: 'Connected', down: 'No answer', new: 'Not started' };
    const tooltips = { seen: 'Connected to this member; this browser cannot reach its client URL' };
    const cell = (title, ...content) => el('td', { 'data-title': title }, ...content);
    const row = (r) => {
      const s = r.status && r.status.header ? r.status : null;
      return el('tr', {},
        el('th', { scope: 'row' }, r.name || '(no name)', r.isOwn && el('span', { class: 'tag' }, 'this one'),
          el('small', {}, r.id)),
        cell('Role', r.role === 'Leader' ? el('span', { class: 'leader' }, r.role) : r.role),
        cell('State', el('span', { class: `dot ${r.state}`, title: tooltips[r.state] }, labels[r.state])),
        cell('Version', s ? s.version : '–'),
        cell('Database', s ? size(Number(s.dbSize)) : '–'),
        cell('Applied', s ? count(Number(s.raftAppliedIndex)) : '–'),
        cell('Round trip', r.rtt === null ? '–' : span(r.rtt)),
        cell('Clients', el('span', { class: 'mono' }, r.url || '–')));
    };
    this.render(this.members, rows, () => [el('h2', {}, 'Members'), el('table', {},
      el('thead', {}, el('tr', {}, ['Name', 'Role', 'State', 'Version', 'Database', 'Applied', 'Round trip', 'Clients']
        .map((t) => el('th', { scope: 'col' }, t)))),
      el('tbody', {}, rows.map(row)))]);
  }

  drawSpace(own, families) {
    const all = Number(own.dbSize || 0);
    const used = Number(own.dbSizeInUse || 0);
    const quota = Number(own.dbSizeQuota || sum(families, 'etcd_server_quota_backend_bytes') || 0);
    this.render(this.space, [all, used, quota], () => {
      const part = (name, n) => {
        const node = el('span', { class: name });
        node.style.width = `${quota > 0 ? Math.min(100, (n / quota) * 100) : 0}%`;
        return node;
      };
      return [el('h3', {}, 'Space', el('span', { class: 'muted' }, 'of the database file')),
        el('p', { class: 'figure' }, el('strong', {}, size(all))),
        quota > 0 && el('div', { class: 'bar', role: 'img', 'aria-label': `${size(all)} of ${size(quota)}` },
          part('used', used), part('free', Math.max(0, all - used))),
        el('p', { class: 'muted' }, quota > 0 ? `${percent(all / quota)} of the quota, ${size(quota)}` : 'There is no quota.'),
        all - used > all / 20 && el('p', { class: 'muted' }, `${size(all - used)} of it free: writes use it, and what they do not need leaves the file within an hour.`)];
    });
  }

  drawHistory(families) {
    const changes = sum(families, 'etcd_server_leader_changes_seen_total');
    this.render(this.history, [this.leaders, changes, [...this.names]], () => [
      el('h2', {}, 'Leaders'),
      el('ol', { class: 'events' }, this.leaders.map((l, i) => el('li', {},
        el('time', {}, clock(l.at)),
        el('span', {}, l.id === '0' ? 'nobody leads' : `${this.names.get(l.id) || idText(l.id)} leads${
          i === this.leaders.length - 1 ? ' (page opened)' : ''}`)))),
      el('p', { class: 'muted' }, `This member has seen ${changes} change${changes === 1 ? '' : 's'} since its start.`)]);
  }

  drawFacts(own, families) {
    const started = sum(families, 'process_start_time_seconds');
    const facts = [
      ['Revision', count(Number(own.header.revision))],
      ['Keys', count(sum(families, 'etcd_debugging_mvcc_keys_total') || 0)],
      ['Watches', count(sum(families, 'etcd_debugging_mvcc_watcher_total') || 0)],
      ['Term', own.raftTerm || own.header.raft_term],
      ['Disk syncs, 99 %', this.p99 ? `below ${span(this.p99)}` : '–'],
      ['Memory', size(sum(families, 'process_resident_memory_bytes') || 0)],
      ['Running for', started ? span(Date.now() / 1000 - started) : '–'],
    ];
    this.render(this.facts, facts, () => [el('h2', {}, 'This member'),
      el('dl', {}, facts.map(([name, value]) => [el('dt', {}, name), el('dd', {}, value)]))]);
  }

  drawBackup(status) {
    if (!status) {
      this.render(this.backup, [], () => [el('h2', {}, 'Backup'), el('p', { class: 'muted' },
        'Not set up. With ', el('code', {}, '--backup-to'), ' the cluster keeps every revision in a folder or in S3.')]);
      return;
    }
    const age = (s) => `${span(Math.max(0, Math.round(status.point_s - s + (status.lag_ms || 0) / 1000)))} old`;
    const findings = status.findings || [];
    const facts = [
      ['Repository', status.repository],
      ['Uploaded by', status.uploader || 'no known member'],
      ...(status.uploader && status.revision ? [
        ['Newest point', age(status.point_s)],
        ['Up to revision', count(Number(status.revision))],
        ['Base backup', status.base_s ? age(status.base_s) : 'unknown'],
        ['Verification', status.verified_s ? age(status.verified_s) : 'pending'],
      ] : []),
    ];
    this.render(this.backup, [facts, findings], () => [el('h2', {}, 'Backup'),
      ...findings.map((f) => el('p', { class: BACKUP_LEVEL[f.severity] ? `notice ${BACKUP_LEVEL[f.severity]}` : 'muted' },
        `${f.text}. ${f.advice || ''}`)),
      el('dl', {}, facts.map(([name, value]) => [el('dt', {}, name), el('dd', {}, value)]))]);
  }

  drawError(e) {
    const [title, text] = e.wantsLogin ? ['Log in', 'This cluster wants to know who asks.']
      : e.code === 0 ? ['This member does not answer', 'The page goes on asking.']
        : ['This member refuses to tell', e.message];
    this.render(this.head, [title, text], () => [
      el('h1', { class: e.wantsLogin ? 'new' : 'bad' }, title), el('p', { class: 'muted' }, text)]);
  }
}
