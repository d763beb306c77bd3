// SPDX-License-Identifier: Apache-2.0
//
// The value viewer: shows a value as YAML, JSON, text or hex, always in text nodes.
import { decode, utf8 } from './api.js';
import { count, el, size } from './dom.js';

const SHOWN_MAX = 100000; // characters shown until the user expands the value
const HEX_MAX = 16384;    // bytes

// Indents JSON without parsing its numbers, because large integers would lose precision as doubles.
export function indent(json) {
  let out = '';
  let depth = 0;
  const line = () => `\n${'  '.repeat(depth)}`;
  for (const [token] of json.matchAll(/"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g)) {
    if (token === '}' || token === ']') {
      depth--;
      out += /[{[]$/.test(out) ? token : line() + token;
    } else {
      out += /[{[]$/.test(out) ? line() + token : token;
    }
    if (token === '{' || token === '[') depth++;
    else if (token === ',') out += line();
    else if (token === ':') out += ' ';
  }
  return out;
}

function isJson(text) {
  if (!/^\s*[{[]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

function hexRows(bytes) {
  const rows = [];
  for (let at = 0; at < Math.min(bytes.length, HEX_MAX); at += 16) {
    const row = Array.from(bytes.subarray(at, at + 16));
    const text = row.map((b) => (b < 32 || b > 126 ? '·' : String.fromCharCode(b))).join('');
    rows.push(`${at.toString(16).padStart(6, '0')}  ${
      row.map((b) => b.toString(16).padStart(2, '0')).join(' ').padEnd(47)}  ${text}`);
  }
  return rows.join('\n') + (bytes.length > HEX_MAX ? `\n… ${count(bytes.length - HEX_MAX)} more bytes` : '');
}

// Extracts the printable characters of a binary value, such as the protobuf that Kubernetes stores.
function readable(bytes) {
  return Array.from(new TextDecoder().decode(bytes), (c) => (/[\p{L}\p{N}\p{P}\p{S} \n\t]/u.test(c) && c !== '\ufffd' ? c : '·'))
    .join('').replace(/·{3,}/g, '··');
}

function viewsOf(bytes) {
  const text = utf8(bytes);
  if (text === null || /[\u0000-\u0008\u000e-\u001f]/.test(text)) {
    return { Printable: () => readable(bytes), Hex: () => hexRows(bytes) };
  }
  const views = { Text: () => text, Hex: () => hexRows(bytes) };
  return isJson(text) ? { JSON: () => indent(text), ...views } : views;
}

// Colors the keys and the numbers of YAML and JSON, or the lines of a difference. It changes no text.
function colored(text, view) {
  const part = (name, s) => el('span', { class: name }, s);
  const lines = text.split(/^/m);
  if (view === 'Changes') return lines.map((line) => (/^[+-]/.test(line) ? part(line[0] === '+' ? 'added' : 'removed', line) : line));
  if (!['YAML', 'JSON', 'Reveal data'].includes(view)) return [text];
  return lines.flatMap((line) => {
    const [, start, key, rest] = /^( *(?:- )*)("[^"]*":|[^\s"]+:)(\s[^]*)$/.exec(line) || [];
    return key ? [start, part('field', key), /^ (-?[\d.]+|true|false|null),?\s*$/.test(rest) ? part('literal', rest) : rest] : line;
  });
}

const headOf = (bytes) => String.fromCharCode(...bytes.subarray(0, 40));
export const isSecret = (bytes) => /^k8s\0.{4}v1..Secret|^{"kind":"Secret"/s.test(headOf(bytes));

// `previous` is a function that returns the value before this one, if there is one.
export function valueBox(bytes, note, previous) {
  const views = {
    ...(/^k8s[\0:]|^{"(apiVersion|kind)"/.test(headOf(bytes)) && { YAML: () => decode(bytes) }),
    ...(isSecret(bytes) ? { 'Reveal data': () => decode(bytes, null, true) } : viewsOf(bytes)),
    ...(previous && { Changes: async () => decode(bytes, await previous()) }),
  };
  const box = el('pre', { class: 'value', tabindex: 0, 'aria-label': 'Value' });
  let selected;
  const show = async (name) => {
    selected = name;
    const text = await Promise.resolve(views[name]()).catch((e) => e.message);
    if (selected !== name) return; // another view was chosen while the server decoded this one
    const more = text.length > SHOWN_MAX && el('button', {
      type: 'button', onclick: () => box.replaceChildren(text),
    }, `Show all ${count(text.length)} characters`);
    box.replaceChildren(...[...colored(text.slice(0, SHOWN_MAX), name), more].filter(Boolean));
    if (bytes.length === 0) box.replaceChildren(el('span', { class: 'muted' }, 'empty'));
    for (const b of tabs.children) b.setAttribute('aria-pressed', String(b.textContent === name));
  };
  const tabs = el('div', { class: 'choice', role: 'group', 'aria-label': 'Show as' },
    Object.keys(views).map((name) => el('button', { type: 'button', onclick: () => show(name) }, name)));
  show(Object.keys(views)[0]);
  return el('div', {}, el('div', { class: 'row' }, el('h3', {}, 'Value', el('span', { class: 'muted' },
    `${size(bytes.length)}${note}`)), tabs), box);
}
