// SPDX-License-Identifier: Apache-2.0
//
// Element construction and number formatting. Data from the cluster enters the page as text nodes, never as markup.

const SVG = 'http://www.w3.org/2000/svg';

function fill(node, props, children) {
  for (const [name, value] of Object.entries(props || {})) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith('on')) node.addEventListener(name.slice(2), value);
    else node.setAttribute(name, value === true ? '' : value);
  }
  node.append(...children.flat(2).filter((c) => c !== null && c !== undefined && c !== false));
  return node;
}

export const el = (tag, props, ...children) => fill(document.createElement(tag), props, children);
export const svg = (tag, props, ...children) => fill(document.createElementNS(SVG, tag), props, children);

const SEGMENTS_MAX = 64;

// Returns nodes for a key, prefix or path that wraps after a slash or before '#'. A segment breaks or is shortened only
// if it is wider than a whole line.
export function pathNodes(text) {
  const segments = text.match(/[/#]*[^/#]+\/*|[/#]+/g) || [];
  return segments.length > SEGMENTS_MAX ? [text] : segments.map((s) => el('span', { class: 'segment' }, s));
}

// Returns nodes for a text in which backticks enclose commands.
export const withCode = (text) => text.split('`').map((part, i) => (i % 2 ? el('code', {}, part) : part));

const counts = new Intl.NumberFormat('en');
const shorts = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 });

export const count = (n) => counts.format(Math.round(n));

export function rate(n) {
  if (n >= 10000) return shorts.format(n);
  return n === 0 ? '0' : n < 10 ? n.toFixed(1) : count(n);
}

export function size(n) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let i = 0;
  for (; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return `${i === 0 || n >= 100 ? Math.round(n) : n.toFixed(1)} ${units[i]}`;
}

export function span(s) {
  if (s === 0) return '0 s';
  if (s < 0.001) return `${Math.round(s * 1e6)} µs`;
  if (s < 1) return `${(s * 1000).toFixed(s < 0.01 ? 1 : 0)} ms`;
  if (s < 120) return `${s < 10 ? s.toFixed(1) : Math.round(s)} s`;
  if (s < 7200) return `${Math.round(s / 60)} min`;
  return s < 172800 ? `${Math.round(s / 3600)} hours` : `${Math.round(s / 86400)} days`;
}

export const clock = (ms) => new Date(ms).toLocaleTimeString('en-GB');

// Formats a time in UTC, in the form that the backup commands accept.
export const dateTime = (ms) => new Date(ms).toISOString().replace(/\.\d+/, '');
