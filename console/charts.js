// SPDX-License-Identifier: Apache-2.0
//
// A line chart of up to one hour. It supports mouse, touch and screen readers.
import { clock, el, svg } from './dom.js';

const W = 320;
const H = 72;
const POINTS = 160;

// Averages the points of equal time slots, so that about POINTS remain. A value is null if all of its samples are.
function downsample(points) {
  if (points.length <= POINTS) return points;
  const slotMs = Math.ceil((points[points.length - 1].at - points[0].at) / POINTS / 1000) * 1000;
  const slots = new Map();
  for (const p of points) {
    const slot = Math.floor(p.at / slotMs);
    if (!slots.has(slot)) slots.set(slot, []);
    slots.get(slot).push(p);
  }
  return [...slots.values()].map((some) => {
    const seen = some.filter((p) => p.value !== null);
    return { at: some[0].at, value: seen.length ? seen.reduce((a, p) => a + p.value, 0) / seen.length : null };
  });
}

function ceiling(max) {
  if (max <= 0) return 1;
  const power = 10 ** Math.floor(Math.log10(max));
  return [1, 2, 5, 10].map((m) => m * power).find((m) => m >= max);
}

function paths(points, x, y) {
  let line = '';
  let area = '';
  let start = null;
  points.forEach((p, i) => {
    if (p.value === null) {
      if (start !== null) area += `L${x(points[i - 1])},${H}Z`;
      start = null;
      return;
    }
    const at = `${x(p)},${y(p)}`;
    line += start === null ? `M${at}h0` : `L${at}`; // h0 draws an isolated point as a dot
    area += start === null ? `M${x(p)},${H}L${at}` : `L${at}`;
    start = i;
  });
  if (start !== null) area += `L${x(points[points.length - 1])},${H}Z`;
  return { line, area };
}

export class Chart {
  // `title` and `note` are strings; `format` converts a value to text.
  constructor(title, note, format) {
    this.format = format;
    this.points = [];
    this.now = el('strong', {}, '–');
    this.when = el('span', { class: 'muted when' });
    this.fill = svg('path', { class: 'fill' });
    this.line = svg('path', { class: 'line' });
    this.mark = svg('line', { class: 'mark', y1: 0, y2: H, visibility: 'hidden' });
    this.top = el('span', { class: 'scale' });
    this.from = el('span', {});
    this.plot = svg('svg', { viewBox: `0 0 ${W} ${H}`, preserveAspectRatio: 'none', role: 'img' },
      svg('line', { class: 'base', x1: 0, x2: W, y1: H, y2: H }), this.fill, this.line, this.mark);
    this.plot.addEventListener('pointermove', (e) => this.hover(e));
    this.plot.addEventListener('pointerleave', () => this.hover(null));
    this.title = title;
    this.node = el('article', { class: 'card chart' },
      el('h3', {}, title, el('span', { class: 'muted' }, note)),
      el('p', { class: 'figure' }, this.now, this.when),
      el('div', { class: 'plot' }, this.plot, this.top),
      el('p', { class: 'axis muted' }, this.from, el('span', {}, 'now')));
  }

  draw(points) {
    this.points = downsample(points);
    const last = points[points.length - 1];
    const seen = this.points.filter((p) => p.value !== null);
    this.last = last && last.value !== null ? this.format(last.value) : '–';
    if (!this.isHovered) this.now.textContent = this.last;
    if (seen.length === 0 || this.points.length < 2) return;
    const first = this.points[0].at;
    const length = this.points[this.points.length - 1].at - first;
    const top = ceiling(Math.max(...seen.map((p) => p.value)));
    this.x = (p) => (((p.at - first) / length) * W).toFixed(1);
    const y = (p) => (H - (p.value / top) * (H - 4)).toFixed(1);
    const { line, area } = paths(this.points, this.x, y);
    this.line.setAttribute('d', line);
    this.fill.setAttribute('d', area);
    this.top.textContent = this.format(top);
    this.from.textContent = clock(first);
    this.plot.setAttribute('aria-label', `${this.title}: ${this.last} now, at most ${
      this.format(Math.max(...seen.map((p) => p.value)))} since ${clock(first)}`);
  }

  hover(event) {
    this.isHovered = event !== null && this.x !== undefined;
    this.mark.setAttribute('visibility', this.isHovered ? 'visible' : 'hidden');
    if (!this.isHovered) {
      this.now.textContent = this.last;
      this.when.textContent = '';
      return;
    }
    const box = this.plot.getBoundingClientRect();
    const at = ((event.clientX - box.left) / box.width) * W;
    const near = this.points.reduce((a, b) => (Math.abs(this.x(a) - at) <= Math.abs(this.x(b) - at) ? a : b));
    this.mark.setAttribute('x1', this.x(near));
    this.mark.setAttribute('x2', this.x(near));
    this.now.textContent = near.value === null ? 'no data' : this.format(near.value);
    this.when.textContent = clock(near.at);
  }
}
