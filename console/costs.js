// SPDX-License-Identifier: Apache-2.0
//
// Resource usage tables of this member: busiest prefixes and clients, largest prefixes, and slowest requests.
// The server returns cumulative counters, so rates need two samples. With authentication enabled, only the root role
// may read them.
import { bytesOf, call, keyText } from './api.js';
import { count, el, pathNodes, rate, size, span } from './dom.js';

const ROWS = 6;
const STAGES = [['queue', 'queue'], ['log', 'WAL fsync'], ['peers', 'replication'], ['apply', 'apply'], ['answer', 'response']];

const clientText = (c = {}) => [c.address, c.user, c.certificate && c.certificate !== c.user ? `(${c.certificate})` : '']
  .filter(Boolean).join(' ');

// Returns the per-second rates of the rows between two samples, busiest first.
function ratesOf(before, now, name, text) {
  const s = (Number(now.now_ns) - Number(before.now_ns)) / 1e9;
  const old = new Map((before[name] || []).map((r) => [r.id, r]));
  const diff = (r, field) => Math.max(0, Number(r[field] || 0) - Number((old.get(r.id) || {})[field] || 0)) / s;
  return (now[name] || []).map((r) => ({
    text: text(r), cpu: diff(r, 'worked_ns') / 1e9, requests: diff(r, 'requests'), bytes: diff(r, 'received') + diff(r, 'sent'),
  })).filter((r) => r.requests + r.bytes > 0).sort((a, b) => b.cpu - a.cpu).slice(0, ROWS);
}

const cell = (title, ...content) => el('td', { 'data-title': title }, ...content);
const name = (text) => el('th', { scope: 'row' }, el('span', { class: 'mono', title: text }, pathNodes(text)));

function table(title, hint, heads, rows, none) {
  return [el('h2', {}, title), rows.length
    ? el('table', {}, el('thead', {}, el('tr', {}, heads.map((t) => el('th', { scope: 'col' }, t)))), el('tbody', {}, rows))
    : el('p', { class: 'muted' }, none), rows.length > 0 && el('p', { class: 'muted' }, hint)];
}

export class Costs {
  constructor(render) {
    this.render = render;
    [this.prefixes, this.clients, this.sizes] = [0, 1, 2].map(() => el('article', { class: 'card' }));
    this.slow = el('div', { class: 'card wide' });
    this.node = el('div', { class: 'costs grid' }, this.prefixes, this.clients, this.sizes, this.slow);
  }

  async refresh() {
    let now;
    try {
      now = await call('cairn/top', { sizes: ROWS });
    } catch {
      this.node.hidden = true; // usually, this user lacks the root role
      return;
    }
    this.node.hidden = false;
    if (this.before && this.before.start_id === now.start_id) this.draw(this.before, now);
    this.before = now;
  }

  draw(before, now) {
    const busy = (node, title, head, rows) => this.render(node, rows, () => table(title, 'CPU is the share of the event loop, which uses one core.',
      [head, 'CPU', 'Requests', 'Traffic'], rows.map((r) => el('tr', {}, name(r.text), cell('CPU', `${(r.cpu * 100).toFixed(1)} %`),
        cell('Requests', `${rate(r.requests)}/s`), cell('Traffic', `${size(r.bytes)}/s`))), 'No recent requests.'));
    busy(this.prefixes, 'Busiest prefixes', 'Prefix', ratesOf(before, now, 'prefixes', (r) => keyText(bytesOf(r.prefix)) || '(digits)'));
    busy(this.clients, 'Busiest clients', 'Client', ratesOf(before, now, 'clients', (r) => clientText(r.client)));
    const sizes = (now.sizes || []).slice(0, ROWS).map((s) => [keyText(bytesOf(s.prefix)) || '(all keys)', Number(s.keys), Number(s.stored_bytes)]);
    this.render(this.sizes, sizes, () => table('Largest prefixes', 'Keys and their values, with history. A row includes the longer prefixes.', ['Prefix', 'Keys', 'Size'],
      sizes.map(([p, keys, bytes]) => el('tr', {}, name(p), cell('Keys', count(keys)), cell('Size', size(bytes)))), 'No keys.'));
    this.drawSlow(now.slowest || []);
  }

  drawSlow(all) {
    const slowest = [...all].sort((a, b) => Number(b.took_ns) - Number(a.took_ns)).slice(0, ROWS);
    // The age of a request is not part of the compared data, so it causes no redraw.
    this.render(this.slow, [this.member, slowest.map((s) => [s.took_ns, s.key])], () => table('Slowest requests',
      `On ${this.member}, in the last 10 minutes.`, ['Request', 'Latency', 'Slowest stage', 'Client'], slowest.map((s) => {
        const [part, text] = STAGES.reduce((a, b) => (Number(s[`${b[0]}_ns`] || 0) > Number(s[`${a[0]}_ns`] || 0) ? b : a));
        return el('tr', {}, name(`${s.method} ${keyText(bytesOf(s.key))}`), cell('Latency', span(Number(s.took_ns) / 1e9)),
          cell('Slowest stage', `${text}, ${span(Number(s[`${part}_ns`] || 0) / 1e9)}`), cell('Client', clientText(s.client)));
      }), 'No requests in the last 10 minutes.'));
  }
}
