// SPDX-License-Identifier: Apache-2.0
//
// The overview page. It shows all members and the findings of `doctor`. It judges nothing itself.
import { call, familiesOf, historyOf, idText, report } from './api.js';
import { Chart } from './charts.js';
import { Costs } from './costs.js';
import { clock, count, dateTime, el, pathNodes, rate, size, span, withCode } from './dom.js';
import { max, meanOf, quantileOf, sum } from './metrics.js';

const CHART_SPAN_MS = 3600000;
const REPORT_INTERVAL_MS = 5000;
const REPORT_DUE_MS = 3000;
const LEADER_INTERVAL_MS = 1000;
const NO_RESPONSE_CODES = [0, 4, 14];
const FSYNC = 'etcd_disk_wal_fsync_duration_seconds';
const STYLES = { critical: 'bad', warning: 'warn', note: 'note' };

// ---- chart data ----

// Returns the counters of one scrape in the form that historyOf() in api.js returns.
function countersOf({ at, families }) {
  return {
    at,
    writes: sum(families, 'etcd_mvcc_put_total') + sum(families, 'etcd_mvcc_delete_total'),
    reads: sum(families, 'etcd_mvcc_range_total'),
    fsyncs: sum(families, `${FSYNC}_count`),
    fsyncSeconds: sum(families, `${FSYNC}_sum`),
  };
}

// Returns the rates and the mean fsync latency between two sets of counters.
function sampleOf(before, now) {
  const diff = (name) => now[name] - before[name];
  // A difference is negative after a restart of the member.
  const perSecond = (name) => (diff(name) >= 0 && diff('at') > 0 ? diff(name) / (diff('at') / 1000) : null);
  return {
    at: now.at,
    writes: perSecond('writes'),
    reads: perSecond('reads'),
    sync: diff('fsyncs') > 0 && diff('fsyncSeconds') >= 0 ? diff('fsyncSeconds') / diff('fsyncs') : null,
  };
}

// ---- members ----

// Returns the style and the title of the headline.
function headlineOf(findings) {
  const has = (value) => findings.some((f) => f.severity === value || f.identifier === value);
  if (has('critical')) return ['bad', has('quorum_lost') ? 'Quorum lost' : 'Unhealthy'];
  if (has('warning')) return ['warn', 'Needs attention'];
  return has('metrics_unavailable') || has('data_unverified') ? ['new', 'Partly checked'] : ['good', 'Healthy'];
}

// Returns {at, history, families, own, list, statuses, findings}. Findings have the form of `cairnctl doctor -w json`.
async function queryCluster() {
  const r = await report();
  return { ...r, families: familiesOf(r.metrics), own: r.statuses.find((s) => s.header.member_id === r.own), findings: r.doctor.findings };
}

// Links to a finding's entry in docs/troubleshooting/doctor.md, which cairnctl serves as text. A text fragment scrolls
// to the heading; its syntax reserves "-".
function entryLink(name) {
  const heading = encodeURIComponent(`### ${name}`).replaceAll('-', '%2D');
  return el('a', { href: `console/doctor.md#:~:text=${heading}`, target: '_blank', rel: 'noopener' }, name);
}

function percent(share) {
  return share < 0.01 ? 'Less than 1 %' : `${Math.round(share * 100)} %`;
}

function roleOf(m, leader, status) {
  if (m.isLearner) return 'Learner';
  if (m.ID === leader) return 'Leader';
  return status && leader !== '0' ? 'Follower' : '–';
}

export class Overview {
  constructor(root, context) {
    this.root = root;
    this.context = context; // {writes, version, onError, onResponse}
    this.samples = [];
    this.leaders = [];
    this.shown = new Map();
    this.build();
    this.refresh();
    this.checkLeader();
  }

  build() {
    this.readsNote = el('span', {}, 'per second');
    this.charts = [
      [new Chart('Writes', 'per second, cluster', rate), (s) => s.writes],
      [new Chart('Reads', this.readsNote, rate), (s) => s.reads],
      [new Chart('WAL fsync', 'mean latency', span), (s) => s.sync],
    ];
    this.head = el('header', { class: 'state' });
    this.notices = el('div', { class: 'findings' });
    this.space = el('article', { class: 'card chart' });
    this.members = el('div', { class: 'card wide members' });
    this.costs = new Costs((node, data, make) => this.render(node, data, make));
    this.facts = el('article', { class: 'card' });
    this.history = el('article', { class: 'card' });
    this.backup = el('article', { class: 'card backup' });
    this.root.append(this.head, this.notices,
      el('div', { class: 'grid four' }, this.charts.map(([c]) => c.node), this.space),
      this.members, el('div', { class: 'grid three' }, this.backup, this.facts, this.history), this.costs.node);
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
    // A report waits for members that hang. A healthy verdict must not stay on the page meanwhile.
    const overdue = setTimeout(() => this.isHealthy && this.drawHeadline('new', 'Checking', 'Some members are slow to respond.'), REPORT_DUE_MS);
    try {
      const state = await queryCluster().finally(() => clearTimeout(overdue));
      const { findings, own, families } = state;
      this.render(this.notices, findings, () => findings.filter((f) => !f.caused_by).map((f) => this.notice(f, findings)));
      if (!own) throw Object.assign(new Error(), { code: 0 });
      this.addSample(state, own);
      this.context.onResponse();
      this.root.classList.remove('stale');
      this.draw(state);
      this.drawBackup(families.has('cairn_backup_is_shipping') && await call('cairn/backup').catch(() => ({})), families);
      this.drawCharts();
      await this.costs.refresh();
    } catch (e) {
      this.samples.push({ at: start, writes: null, reads: null, sync: null });
      this.context.onError(e);
      this.drawError(e);
      this.drawCharts();
    }
    setTimeout(() => this.refresh(), Math.max(200, REPORT_INTERVAL_MS - (Date.now() - start)));
  }

  // A report can take several timeouts, and describes the time of its start. The leader is therefore also polled by itself.
  async checkLeader() {
    const shown = this.leader;
    if (shown && !this.root.classList.contains('stale')) {
      const leader = await call('maintenance/status').then((s) => s.leader || '0', (e) => (NO_RESPONSE_CODES.includes(e.code) ? null : shown));
      if (leader !== shown && this.leader === shown && !this.root.classList.contains('stale')) {
        this.drawMembers(this.rows.map((r) => ({ ...r, role: leader && r.id === idText(leader) ? 'Leader' : '–', state: 'checking' })));
        if (leader === null) this.drawHeadline('bad', 'No response', `${this.ownName} does not respond. The other members are being checked.`);
        else this.drawHeadline('new', 'Checking', leader === '0' ? `${this.ownName} has no leader.` : 'The leader has changed.');
        if (leader === null) this.context.onError({ code: 0 });
      }
    }
    setTimeout(() => this.checkLeader(), LEADER_INTERVAL_MS);
  }

  drawCharts() {
    this.samples = this.samples.filter((s) => s.at >= Date.now() - CHART_SPAN_MS);
    for (const [chart, value] of this.charts) {
      chart.draw(this.samples.map((s) => ({ at: s.at, value: value(s) })));
    }
  }

  addSample(now, status) {
    // The counters start at zero when the member restarts, so the baseline must come from the same process.
    const startOf = (sample) => sum(sample.families, 'process_start_time_seconds');
    if (!this.first || startOf(this.first) !== startOf(now)) this.first = now;
    if (this.before?.own?.header.member_id !== now.own?.header.member_id) [this.first, this.before] = [now, null];
    if (this.before) {
      this.samples.push(sampleOf(countersOf(this.before), countersOf(now)));
      this.rtt = (id) => meanOf(this.first.families, now.families, 'etcd_network_peer_round_trip_time_seconds',
        (l) => l.To === id);
      this.p99 = quantileOf(this.first.families, now.families, FSYNC, 0.99);
    } else { // the charts start with this member's last hour
      const counters = historyOf(now.history, now.at);
      this.samples = counters.slice(1).map((c, i) => sampleOf(counters[i], c));
    }
    this.before = now;
    const last = this.leaders[0];
    const id = status.leader || '0';
    if (!last || last.id !== id) this.leaders.unshift({ id, at: now.at, term: status.raft_term || status.raftTerm });
    this.leaders.splice(8);
  }

  draw({ list, statuses, own, families, findings }) {
    const members = list.members || [];
    const leader = own.leader || '0';
    const isConnected = (m) => sum(families, 'etcd_network_active_peers', (l) => l.Remote === idText(m.ID)) > 0;
    const rows = members.map((member) => {
      const status = statuses.find((s) => s.header.member_id === member.ID);
      const isOwn = status === own;
      const state = status ? 'up' : !member.name ? 'new' : isConnected(member) ? 'seen' : 'down';
      return {
        id: idText(member.ID), name: member.name || '', role: roleOf(member, leader, status), isOwn, status, state,
        isLearner: Boolean(member.isLearner), urls: member.clientURLs || [],
        rtt: isOwn || state === 'down' || !this.rtt ? null : this.rtt(idText(member.ID)),
      };
    });
    rows.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
    this.names = new Map(members.map((member) => [member.ID, member.name || idText(member.ID)]));
    Object.assign(this, { rows, leader, ownName: this.nameOf(own.header.member_id) });
    this.readsNote.textContent = `per second, ${this.ownName}`;
    this.costs.member = this.ownName;
    this.drawState(rows, leader, findings);
    this.drawMembers(rows);
    this.drawSpace(own, families);
    this.drawHistory(families);
    this.drawFacts(own, families);
  }

  nameOf(id) {
    return this.names.get(id) || idText(id);
  }

  drawState(rows, leader, findings) {
    const voters = rows.filter((r) => !r.isLearner).length;
    const spare = rows.filter((r) => !r.isLearner && ['up', 'seen'].includes(r.state)).length - (Math.floor(voters / 2) + 1);
    const [style, title] = headlineOf(findings);
    // A member with a critical finding may respond and still be unable to acknowledge writes.
    const tolerance = spare === 0 ? 'If another member fails, writes stop.'
      : spare > 0 && style !== 'bad' ? `The cluster tolerates ${spare} ${spare === 1 ? 'failure' : 'failures'}.` : '';
    const text = leader === '0' ? 'No leader. Writes and linearizable reads fail until a majority of the members elects one.'
      : voters === 1 ? `${this.nameOf(leader)} is the only voting member, so the cluster tolerates no failure.`
        : `${this.nameOf(leader)} is the leader of ${voters} voting members. ${tolerance}`;
    this.drawHeadline(style, title, text);
  }

  drawHeadline(style, title, text) {
    this.isHealthy = style === 'good';
    document.title = `${title} – Cairn`;
    this.render(this.head, [style, title, text], () => [el('h1', { class: style }, title), el('p', { class: 'muted' }, text)]);
  }

  notice(f, all) {
    const textOf = (x) => withCode(`${x.member ? `${x.member}: ` : ''}${x.what}`);
    const consequences = all.filter((x) => x.caused_by === f.identifier);
    return el('div', { class: `notice ${STYLES[f.severity]}`, role: f.severity === 'note' ? null : 'alert' },
      el('div', {},
        el('p', {}, el('span', { class: 'severity' }, f.severity), ' ', el('strong', {}, textOf(f))),
        f.mend && el('p', {}, withCode(f.mend)),
        consequences.length > 0 && el('details', {}, el('summary', {}, 'Related findings'), consequences.map((x) => el('p', {}, textOf(x)))),
        el('p', { class: 'muted reference' }, 'Troubleshooting: ', entryLink(f.identifier))));
  }

  drawMembers(rows) {
    const labels = { up: 'Up', seen: 'Connected', down: 'Unreachable', new: 'Not started', checking: 'Checking' };
    const tooltips = { seen: `Connected to ${this.ownName}; its own status is unknown` };
    const cell = (title, ...content) => el('td', { 'data-title': title }, ...content);
    const row = (r) => {
      const s = r.status && r.status.header ? r.status : null;
      return el('tr', {},
        el('th', { scope: 'row' }, r.name || '(no name)', r.isOwn && el('span', { class: 'tag' }, 'in the charts'),
          el('small', {}, r.id)),
        cell('Role', r.role === 'Leader' ? el('span', { class: 'leader' }, r.role) : r.role),
        cell('State', el('span', { class: `dot ${r.state}`, title: tooltips[r.state] }, labels[r.state])),
        cell('etcd version', s ? s.version : '–'),
        cell('Database', s ? size(Number(s.dbSize)) : '–'),
        cell('Applied index', s ? count(Number(s.raftAppliedIndex)) : '–'),
        cell('Peer RTT', r.rtt === null ? '–' : span(r.rtt)),
        cell('Client URLs', r.urls.length ? r.urls.map((u) => el('div', { class: 'mono' }, u)) : '–'));
    };
    this.render(this.members, rows, () => [el('h2', {}, 'Members'), el('table', {},
      el('thead', {}, el('tr', {}, ['Name', 'Role', 'State', 'etcd version', 'Database', 'Applied index', 'Peer RTT', 'Client URLs']
        .map((t) => el('th', { scope: 'col' }, t)))),
      el('tbody', {}, rows.map(row)))]);
  }

  drawSpace(own, families) {
    const all = Number(own.dbSize || 0);
    const used = Number(own.dbSizeInUse || 0);
    const quota = Number(own.dbSizeQuota || sum(families, 'etcd_server_quota_backend_bytes') || 0);
    const counted = families.has('cairn_loop_stalls_total') ? used : all; // only etcd counts unused space against the quota
    this.render(this.space, [all, used, counted, quota, this.ownName], () => {
      const part = (name, n) => {
        const node = el('span', { class: name });
        node.style.width = `${quota > 0 ? Math.min(100, (n / quota) * 100) : 0}%`;
        return node;
      };
      return [el('h3', {}, 'Database size', el('span', { class: 'muted' }, this.ownName)),
        el('p', { class: 'figure' }, el('strong', {}, size(all))),
        quota > 0 && el('div', { class: 'bar', role: 'img', 'aria-label': `${size(all)} of ${size(quota)}` },
          part('used', used), part('free', Math.max(0, all - used))),
        el('p', { class: 'muted' }, quota > 0 ? `${percent(counted / quota)} of the ${size(quota)} quota is used.` : 'No quota is set.'),
        all - used > all / 20 && el('p', { class: 'muted' }, `${size(all - used)} is unused.`)];
    });
  }

  drawHistory(families) {
    const changes = sum(families, 'etcd_server_leader_changes_seen_total');
    this.render(this.history, [this.leaders, changes, this.ownName, [...this.names]], () => [
      el('h2', {}, 'Leader changes'),
      el('ol', { class: 'events' }, this.leaders.map((l, i) => el('li', {},
        el('time', {}, clock(l.at)),
        el('span', {}, l.id === '0' ? 'no leader' : `${this.nameOf(l.id)} is the leader${
          i === this.leaders.length - 1 ? ' (page opened)' : ''}`)))),
      el('p', { class: 'muted' }, `${this.ownName} has seen ${changes} leader change${changes === 1 ? '' : 's'} since it started.`)]);
  }

  drawFacts(own, families) {
    const started = sum(families, 'process_start_time_seconds');
    const lagS = max(families, 'cairn_standby_lag_seconds') ?? null;
    const lag = lagS === null ? 'unknown' : `${count(max(families, 'cairn_standby_lag_revisions'))} revisions, at most ${span(lagS)}`;
    const facts = [
      ['cairnctl version', this.context.version || '–'],
      ['Revision', count(Number(own.header.revision))],
      ...(families.has('cairn_standby_following') ? [['Standby lag', lag]] : []),
      ['Keys', count(sum(families, 'etcd_debugging_mvcc_keys_total') || 0)],
      ['Watchers', count(sum(families, 'etcd_debugging_mvcc_watcher_total') || 0)],
      ['Raft term', own.raftTerm || own.header.raft_term],
      ['WAL fsync, p99', this.p99 ? span(this.p99) : '–'],
      ['Memory', size(sum(families, 'process_resident_memory_bytes') || 0)],
      ['Uptime', started ? span(Date.now() / 1000 - started) : '–'],
    ];
    this.render(this.facts, [facts, this.ownName], () => [el('h2', {}, `Member ${this.ownName}`),
      el('dl', {}, facts.map(([name, value]) => [el('dt', {}, name), el('dd', {}, value)]))]);
  }

  drawBackup(status, families) {
    if (!status) {
      const text = families.has('cairn_loop_stalls_total')
        ? `Not configured on ${this.ownName}. Set \`--backup-to\` for continuous backup to a directory or S3.`
        : 'etcd does not report backups. Run `cairnctl snapshot save FILE` regularly, and keep the files on another machine.';
      this.render(this.backup, text, () => [el('h2', {}, 'Backup'), el('p', { class: 'muted' }, withCode(text))]);
      return;
    }
    const ago = (s) => `${span(Math.max(0, Math.round(status.point_s - s + (status.lag_ms || 0) / 1000)))} ago`;
    const hasPoint = status.uploader && status.revision && status.point_s;
    const ends = hasPoint ? [
      ['Oldest', status.oldest_s ? dateTime(status.oldest_s * 1000) : 'unknown'],
      ['Newest', dateTime(status.point_s * 1000)],
    ] : [];
    const facts = [
      ['Uploader', status.uploader || 'unknown'],
      ...(hasPoint ? [
        ['Lag', span(Math.round((status.lag_ms || 0) / 1000))],
        ['Revision', count(Number(status.revision))],
        ['Last base backup', status.base_s ? ago(status.base_s) : 'unknown'],
        ['Last verification', status.verified_s ? ago(status.verified_s) : 'pending'],
      ] : []),
    ];
    const list = (rows) => el('dl', {}, rows.map(([name, value]) => [el('dt', {}, name), el('dd', {}, value)]));
    this.render(this.backup, [status.repository, ends, facts], () => [el('h2', {}, 'Backup'),
      el('p', { class: 'mono repository' }, pathNodes(status.repository || '')), list(facts),
      el('div', { class: 'window' }, el('h3', {}, 'Recovery window'), hasPoint && list(ends),
        el('p', { class: 'muted' }, withCode(hasPoint ? 'The window can have gaps. `cairnctl backup ls` shows the recovery points.'
          : 'No recovery point is known.')))]);
  }

  drawError(e) {
    const [title, text] = e.wantsLogin ? ['Login required', 'Authentication is enabled. Run cairnctl console with --user.']
      : e.code === 0 ? ['No response', 'The data below is out of date. The console keeps retrying.']
        : ['The request was rejected', e.message];
    this.root.classList.add('stale');
    if (this.rows) this.drawMembers(this.rows.map((r) => ({ ...r, role: '–', state: 'checking' })));
    this.drawHeadline(e.wantsLogin ? 'new' : 'bad', title, text);
  }
}
