// SPDX-License-Identifier: Apache-2.0
//
// The watch page: a live list of events. It redraws at most once per animation frame and keeps ROWS_MAX events.
import { base64Of, bytesOf, idText, keyOf, keyText, prefixEnd, watch } from './api.js';
import { clock, count, el, pathNodes } from './dom.js';
import { isSecret, valueBox } from './value.js';

const ROWS_MAX = 300;
const SNIPPET = 160;

function snippet(bytes) {
  if (isSecret(bytes)) return 'Secret';
  const text = keyText(bytes.subarray(0, SNIPPET)).replace(/(\\x0a|\\x20|\\x09)+/g, ' ');
  return text + (bytes.length > SNIPPET ? '…' : '');
}

export class Watch {
  constructor(root, context) {
    this.context = context;
    this.field = el('input', {
      type: 'search', placeholder: 'All keys', 'aria-label': 'Keys to watch', autocapitalize: 'none',
      autocomplete: 'off', spellcheck: 'false',
    });
    this.one = el('input', { type: 'checkbox' });
    this.from = el('input', { inputmode: 'numeric', pattern: '[0-9]*', placeholder: 'now', 'aria-label': 'From revision', size: 10 });
    this.button = el('button', { class: 'main' }, 'Watch');
    this.status = el('p', { class: 'muted total', role: 'status' }, 'No watch is running.');
    this.rows = el('ol', { class: 'stream' });
    root.append(el('form', { class: 'row search', onsubmit: (e) => this.toggle(e) }, this.field,
      el('label', { class: 'check' }, this.one, 'Exact key'),
      el('label', { class: 'check' }, 'From revision', this.from), this.button),
    el('div', { class: 'card list' }, this.status, this.rows));
  }

  // Handles the route #watch/KEY, or #watch/KEY/one for a single key.
  show([key, one]) {
    if (key === undefined) return;
    this.field.value = key;
    this.one.checked = one === 'one';
    this.stop();
    this.start();
  }

  toggle(event) {
    event.preventDefault();
    if (this.abort) this.stop();
    else this.start();
  }

  stop() {
    if (!this.abort) return;
    this.abort.abort();
    this.abort = null;
    this.button.textContent = 'Watch';
    this.status.textContent = `Stopped after ${count(this.total)} changes.`;
  }

  async start() {
    const abort = (this.abort = new AbortController());
    const key = keyOf(this.field.value);
    const create = { key: base64Of(key.length ? key : Uint8Array.of(0)), prev_kv: true };
    if (!this.one.checked || !key.length) create.range_end = base64Of(prefixEnd(key));
    if (this.from.value) create.start_revision = this.from.value;
    this.total = 0;
    this.pending = [];
    this.rows.replaceChildren();
    this.button.textContent = 'Stop';
    this.status.textContent = 'Waiting for changes…';
    try {
      await watch(create, (m) => this.onMessage(m, abort), abort.signal);
      this.end(abort, 'The member closed the watch.');
    } catch (e) {
      this.end(abort, e.message);
      if (!abort.signal.aborted) this.context.onError(e);
    }
  }

  end(abort, text) {
    if (this.abort !== abort) return;
    this.stop();
    this.status.textContent = text;
  }

  onMessage(message, abort) {
    if (message.canceled) {
      this.end(abort, message.compact_revision
        ? `That revision was compacted. Start from revision ${message.compact_revision} or later.`
        : message.cancel_reason || 'The member rejected the watch.');
      return;
    }
    const at = Date.now();
    for (const event of message.events || []) this.pending.push({ at, event });
    this.total += (message.events || []).length;
    if (this.pending.length > ROWS_MAX) this.pending.splice(0, this.pending.length - ROWS_MAX);
    if (this.pending.length && !this.frame) this.frame = requestAnimationFrame(() => this.draw());
  }

  draw() {
    this.frame = null;
    this.rows.prepend(...this.pending.reverse().map((w) => this.row(w)));
    this.pending = [];
    while (this.rows.children.length > ROWS_MAX) this.rows.lastChild.remove();
    if (this.abort) this.status.textContent = `${count(this.total)} change${this.total === 1 ? '' : 's'}`;
  }

  row({ at, event }) {
    const { kv, prev_kv: old } = event;
    const isDelete = event.type === 'DELETE';
    const kind = isDelete ? 'deleted' : kv.version === '1' ? 'created' : 'modified';
    const value = bytesOf(isDelete ? old && old.value : kv.value);
    const more = el('div', { class: 'more' });
    const open = (e) => {
      if (!e.target.open || more.firstChild) return;
      more.append(el('p', { class: 'muted' }, `Revision ${count(Number(kv.mod_revision))}${
        kv.lease ? `, lease ${idText(kv.lease)}` : ''}`), valueBox(value, isDelete ? ', before deletion' : '',
        old && !isDelete && (() => bytesOf(old.value))));
      if (old && !isDelete) more.append(valueBox(bytesOf(old.value), ', previous value'));
    };
    return el('li', {}, el('details', { ontoggle: open }, el('summary', {},
      el('time', {}, clock(at)), el('span', { class: `kind ${kind}` }, kind),
      el('span', { class: 'mono name' }, pathNodes(keyText(bytesOf(kv.key)))),
      el('span', { class: 'mono muted snippet' }, snippet(value))), more));
  }
}
