// SPDX-License-Identifier: Apache-2.0
//
// The key browser. Keys that share a prefix up to the next '/' are shown as one directory row, and the next request
// starts after that directory. The number of requests per page is therefore bounded, however many keys there are.
import { base64Of, bytesOf, call, idText, keyOf, keyText, prefixEnd } from './api.js';
import { count, el, pathNodes, span } from './dom.js';
import { valueBox } from './value.js';

const PAGE = 100;
const REQUESTS_MAX = 40;  // per page
const COUNTS_MAX = 64; // ranges per transaction; --max-txn-ops defaults to 128
const VERSIONS_PER_LOAD = 10;
const SEARCH_BATCH = 2000;
const SEARCH_KEYS_MAX = 50000; // read per page of results
const SLASH = 47;

const startsWith = (a, b) => b.every((x, i) => a[i] === x);
const hashOf = (...parts) => `#keys/${parts.map((p) => encodeURIComponent(keyText(p))).join('/')}`;

function rangeOf(prefix) {
  return { key: base64Of(prefix.length ? prefix : Uint8Array.of(0)), range_end: base64Of(prefixEnd(prefix)) };
}

// Returns the directory directly below `prefix` that contains `key`, or null.
function directoryOf(key, prefix) {
  const at = key.indexOf(SLASH, prefix.length + 1);
  return at < 0 || at === key.length - 1 ? null : key.slice(0, at + 1);
}

// Fetches one page. Returns {rows, next, total}; `next` is the start key of the following page, or null at the end.
async function pageOf(prefix, start, isFlat) {
  const rows = [];
  let next = start || (prefix.length ? prefix : Uint8Array.of(0));
  const end = base64Of(prefixEnd(prefix));
  let total = null;
  for (let requests = 0; next && rows.length < PAGE && requests < REQUESTS_MAX; requests++) {
    const response = await call('kv/range', { key: base64Of(next), range_end: end, limit: PAGE, keys_only: true });
    total ??= Number(response.count || 0);
    const kvs = response.kvs || [];
    let dir = null;
    for (const kv of kvs) {
      const key = bytesOf(kv.key);
      if (dir && startsWith(key, dir)) continue;
      if (rows.length >= PAGE) return { rows, next: key, total };
      dir = isFlat ? null : directoryOf(key, prefix);
      rows.push(dir ? { dir } : { key, kv });
      next = dir ? prefixEnd(dir) : Uint8Array.from([...key, 0]);
    }
    if (!response.more) next = null;
  }
  return { rows, next, total };
}

// Like pageOf, for the keys whose names contain `text`. A slash at its end also matches the end of a name, so /prod/ finds a namespace
// and its objects. `total` counts the keys from `start` on, and `read` those that were searched.
async function matchesOf(text, start) {
  const page = { rows: [], next: start || Uint8Array.of(0), total: null, read: 0 };
  while (page.next && page.read < SEARCH_KEYS_MAX) {
    const response = await call('kv/range', { key: base64Of(page.next), range_end: base64Of(Uint8Array.of(0)), limit: SEARCH_BATCH, keys_only: true });
    page.total ??= Number(response.count || 0);
    for (const kv of response.kvs || []) {
      if (page.rows.length >= PAGE) return page;
      const key = bytesOf(kv.key);
      if (`${keyText(key)}/`.includes(text)) page.rows.push({ key, kv, isMatch: true });
      page.read++;
      page.next = Uint8Array.from([...key, 0]);
    }
    if (!response.more) page.next = null;
  }
  return page;
}

async function countDirectories(rows) {
  for (let i = 0; i < rows.length; i += COUNTS_MAX) {
    const some = rows.slice(i, i + COUNTS_MAX);
    const response = await call('kv/txn', {
      success: some.map((r) => ({ request_range: { ...rangeOf(r.dir), count_only: true } })),
    });
    some.forEach((r, k) => {
      const n = Number(response.responses[k].response_range.count || 0);
      r.note.textContent = n === 1 ? '1 key' : `${count(n)} keys`;
    });
  }
}

export class Keys {
  constructor(root, context) {
    this.root = root;
    this.context = context;
    this.field = el('input', {
      id: 'prefix', type: 'search', placeholder: 'A prefix, or a part of a name such as a namespace', autocapitalize: 'none', autocomplete: 'off',
      spellcheck: 'false', 'aria-label': 'Key prefix or search text',
    });
    this.flat = el('input', { type: 'checkbox', onchange: () => this.list() });
    this.inside = el('input', { type: 'checkbox', id: 'inside', onchange: () => this.list() });
    this.up = el('button', { type: 'button', class: 'quiet', onclick: () => this.goUp(), 'aria-label': 'Parent prefix' }, '↑');
    this.total = el('p', { class: 'muted total', role: 'status' });
    this.rows = el('ul', { class: 'keys', onkeydown: (e) => this.move(e) });
    this.more = el('button', { type: 'button', hidden: true, onclick: () => this.addPage() }, 'Show more');
    this.detail = el('article', { class: 'card detail', tabindex: -1 });
    root.append(
      el('form', { class: 'row search', onsubmit: (e) => this.search(e) }, this.up, this.field,
        el('button', {}, 'Show'), el('label', { class: 'check' }, this.flat, 'Flat list'),
        el('label', { class: 'check' }, this.inside, 'Anywhere in the name'),
        context.writes && el('button', { type: 'button', onclick: () => this.create() }, 'New key')),
      el('div', { class: 'split' }, el('div', { class: 'card list' }, this.total, this.rows, this.more), this.detail));
    this.detail.addEventListener('keydown', (e) => {
      if (e.key === 'Escape' && e.target.tagName !== 'TEXTAREA') this.close();
    });
  }

  // Handles the route #keys/PREFIX/KEY.
  async show([prefixText = '', keyText_ = null]) {
    const prefix = keyOf(prefixText);
    if (!this.prefix || keyText(prefix) !== keyText(this.prefix) || keyText_ === null) {
      this.prefix = prefix;
      this.field.value = prefixText;
      await this.list();
    }
    this.root.classList.toggle('open', keyText_ !== null);
    if (keyText_ === null) this.empty();
    else await this.open(keyOf(keyText_));
  }

  search(event) {
    event.preventDefault();
    const hash = hashOf(keyOf(this.field.value));
    if (location.hash === hash) this.list();
    location.hash = hash;
  }

  goUp() {
    const text = Array.from(this.prefix);
    location.hash = hashOf(this.prefix.slice(0, text.lastIndexOf(SLASH, Math.max(0, text.length - 2)) + 1));
  }

  close() {
    location.hash = hashOf(this.prefix);
    this.root.classList.remove('open');
    this.empty();
  }

  async list() {
    this.next = null;
    this.searched = null;
    this.up.disabled = this.prefix.length === 0;
    this.rows.replaceChildren();
    await this.addPage();
  }

  // A text that begins no key is searched for inside the names.
  async nextPage() {
    const { prefix, next } = this;
    if (prefix.length > 0 && (this.searched || this.inside.checked)) return matchesOf(keyText(prefix), next);
    const page = await pageOf(prefix, next, this.flat.checked);
    if (next || page.total > 0 || prefix.length === 0) return page;
    return matchesOf(keyText(prefix)).catch((e) => (e.isDenied ? page : Promise.reject(e)));
  }

  describeSearch(page) {
    const text = keyText(this.prefix);
    const found = this.rows.children.length + page.rows.length;
    this.searched ??= { read: 0, total: page.total };
    this.searched.read += page.read;
    this.searched.isNamespace ||= page.rows.some((r) => `${keyText(r.key)}/`.includes(`/${text}/`) && keyText(r.key).startsWith('/registry/'));
    const scope = page.next ? `the first ${count(this.searched.read)} of ${count(this.searched.total)}` : count(this.searched.read);
    this.total.replaceChildren(`${count(found)} of ${scope} keys contain "${text}". `,
      this.searched.isNamespace ? el('a', { href: hashOf(keyOf(`/${text}/`)) }, `Only /${text}/`) : '');
  }

  async addPage() {
    const request = (this.latestRequest = {});
    this.more.disabled = true;
    try {
      const page = await this.nextPage();
      if (request !== this.latestRequest) return; // superseded by a newer request
      if (page.read !== undefined) this.describeSearch(page);
      else if (!this.next) this.total.textContent = page.total === 1 ? '1 key' : `${count(page.total)} keys`;
      const first = this.rows.children.length;
      this.rows.append(...page.rows.map((r) => this.row(r)));
      if (first > 0) this.rows.children[first]?.firstChild.focus();
      this.next = page.next;
      this.more.hidden = !page.next;
      countDirectories(page.rows.filter((r) => r.dir)).catch(() => {}); // the key counts are optional
    } catch (e) {
      this.total.textContent = e.isDenied ? 'Permission denied. Enter a prefix that your roles can read.'
        : e.wantsLogin ? 'Run cairnctl console with --user to see keys.' : e.message;
      if (!e.isDenied) this.context.onError(e);
    }
    this.more.disabled = false;
  }

  row(r) {
    const bytes = r.dir || r.key;
    const name = keyText(bytes.slice(r.isMatch ? 0 : this.prefix.length)) || keyText(bytes);
    r.note = el('span', { class: 'muted' }, r.kv ? `rev ${r.kv.mod_revision}` : '');
    return el('li', {}, el('a', {
      class: r.dir ? 'directory' : 'key', href: r.dir ? hashOf(r.dir) : hashOf(this.prefix, r.key),
    }, el('span', { class: 'name' }, pathNodes(name)), r.note));
  }

  move(event) {
    const rows = [...this.rows.querySelectorAll('a')];
    const at = rows.indexOf(document.activeElement);
    const to = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: rows.length - 1 }[event.key];
    if (event.key === 'ArrowLeft' && this.prefix.length > 0) this.goUp();
    else if (to === undefined || !rows[to]) return;
    else rows[to].focus();
    event.preventDefault();
  }

  // ---- key details ----

  empty() {
    this.key = null;
    this.detail.replaceChildren(el('p', { class: 'empty' }, 'Select a key to see its value and history.'));
  }

  async open(key) {
    this.key = key;
    for (const a of this.rows.querySelectorAll('a')) {
      a.toggleAttribute('aria-current', a.getAttribute('href') === hashOf(this.prefix, key));
    }
    try {
      const response = await call('kv/range', { key: base64Of(key) });
      if (this.key !== key) return;
      const kv = (response.kvs || [])[0];
      if (kv) this.drawKey(kv);
      else this.detail.replaceChildren(this.title(key), el('p', { class: 'empty' }, 'This key does not exist.'));
      if (matchMedia('(max-width: 800px)').matches) this.detail.focus();
    } catch (e) {
      this.detail.replaceChildren(this.title(key), el('p', { class: 'error' }, e.message));
      this.context.onError(e);
    }
  }

  title(key) {
    return el('header', { class: 'row' },
      el('button', { type: 'button', class: 'quiet back', onclick: () => this.close(), 'aria-label': 'Back to the key list' }, '←'),
      el('h2', { class: 'mono' }, pathNodes(keyText(key))));
  }

  drawKey(kv) {
    const key = bytesOf(kv.key);
    const lease = el('dd', {}, kv.lease ? idText(kv.lease) : 'none');
    if (kv.lease && !this.context.source) this.drawLease(kv.lease, lease);
    this.value = el('div', {});
    this.versions = el('ol', { class: 'versions' });
    this.older = el('button', { type: 'button', onclick: () => this.addVersions() }, 'Older versions');
    this.oldest = kv;
    this.detail.replaceChildren(this.title(key), el('dl', { class: 'across' },
      el('dt', {}, 'Modified'), el('dd', {}, `rev ${kv.mod_revision}`),
      el('dt', {}, 'Created'), el('dd', {}, `rev ${kv.create_revision}`),
      el('dt', {}, 'Version'), el('dd', {}, count(Number(kv.version))), el('dt', {}, 'Lease'), lease),
    this.value, el('div', { class: 'row actions' },
      !this.context.source && el('a', { class: 'button', href: `#watch/${encodeURIComponent(keyText(key))}/one` }, 'Watch'),
      this.context.writes && this.writeButtons(kv)),
    el('h3', {}, 'History'), this.versions, this.older);
    this.addVersion(kv);
    this.choose(kv);
    this.older.hidden = kv.version === '1';
    if (kv.version === '1') this.endHistory('This is the first version.');
  }

  async drawLease(id, node) {
    try {
      const response = await call('lease/timetolive', { ID: id });
      node.textContent = `${idText(id)}, expires in ${span(Number(response.TTL || 0))}`;
    } catch { /* keep showing only the lease ID */ }
  }

  choose(kv) {
    const isNow = this.versions.firstChild.kv === kv;
    const previous = async () => bytesOf((await call('kv/range', { key: kv.key, revision: String(BigInt(kv.mod_revision) - 1n) })).kvs[0].value);
    this.value.replaceChildren(valueBox(bytesOf(kv.value), isNow ? '' : `, as of revision ${kv.mod_revision}`,
      kv.version !== '1' && previous));
    for (const li of this.versions.children) li.firstChild.setAttribute('aria-pressed', String(li.kv === kv));
  }

  addVersion(kv) {
    const li = el('li', {}, el('button', { type: 'button', onclick: () => this.choose(kv) },
      `Version ${kv.version}`, el('span', { class: 'muted' }, `rev ${kv.mod_revision}`)));
    li.kv = kv;
    this.versions.append(li);
  }

  endHistory(text) {
    this.older.hidden = true;
    this.versions.after(el('p', { class: 'muted' }, text));
  }

  async addVersions() {
    this.older.disabled = true;
    const { key } = this;
    try {
      for (let i = 0; i < VERSIONS_PER_LOAD && this.oldest.version !== '1'; i++) {
        const revision = String(BigInt(this.oldest.mod_revision) - 1n);
        const response = await call('kv/range', { key: base64Of(key), revision });
        if (this.key !== key) return;
        [this.oldest] = response.kvs;
        this.addVersion(this.oldest);
      }
      if (this.oldest.version === '1') this.endHistory('This is the first version.');
    } catch (e) {
      if (/compacted/.test(e.message)) this.endHistory('Older versions were compacted.');
      else this.context.onError(e);
    }
    this.older.disabled = false;
  }

  // ---- writes (compare-and-swap) ----

  async change(kv, key, success) {
    const compare = kv ? { target: 'MOD', mod_revision: kv.mod_revision } : { target: 'CREATE', create_revision: '0' };
    const response = await call('kv/txn', { compare: [{ key: base64Of(key), result: 'EQUAL', ...compare }], success: [success] });
    if (!response.succeeded) throw new Error(kv ? 'Another client changed this key. Open it again.' : 'This key already exists.');
  }

  writeButtons(kv) {
    const key = bytesOf(kv.key);
    const remove = async (event) => {
      const button = event.target;
      if (button.textContent === 'Delete') {
        button.textContent = 'Confirm deletion';
        return;
      }
      try {
        await this.change(kv, key, { request_delete_range: { key: kv.key } });
        this.close();
      } catch (e) {
        this.context.onError(e);
      }
    };
    return [el('button', { type: 'button', onclick: () => this.edit(kv, key) }, 'Edit'),
      el('button', { type: 'button', class: 'danger', onclick: remove, onblur: (e) => { e.target.textContent = 'Delete'; } }, 'Delete')];
  }

  edit(kv, key) {
    const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytesOf(kv.value));
    if (text.includes('\ufffd')) {
      this.context.onError(new Error('The console cannot edit binary values. Use cairnctl put.'));
      return;
    }
    this.value.nextSibling.hidden = true;
    this.form(text, async (value) => {
      await this.change(kv, key, { request_put: { key: kv.key, value, ignore_lease: true } });
      await this.open(key);
    }, this.value);
  }

  create() {
    const name = el('input', { 'aria-label': 'Key', placeholder: 'Key', spellcheck: 'false', autocapitalize: 'none', required: true });
    name.value = keyText(this.prefix);
    const place = el('div', {});
    this.root.classList.add('open');
    this.key = null;
    this.detail.replaceChildren(el('h2', {}, 'New key'), name, place);
    this.form('', async (value) => {
      const key = keyOf(name.value);
      await this.change(null, key, { request_put: { key: base64Of(key), value } });
      await this.list();
      location.hash = hashOf(this.prefix, key);
    }, place);
    name.focus();
  }

  form(text, save, place) {
    const area = el('textarea', { rows: 12, 'aria-label': 'Value', spellcheck: 'false' });
    area.value = text;
    const errorLine = el('p', { class: 'error', role: 'alert' });
    const submit = async () => {
      try {
        await save(base64Of(new TextEncoder().encode(area.value)));
      } catch (e) {
        errorLine.textContent = e.message;
      }
    };
    place.replaceChildren(area, errorLine, el('div', { class: 'actions' },
      el('button', { type: 'button', class: 'main', onclick: submit }, 'Save'), ' ',
      el('button', { type: 'button', onclick: () => (this.key ? this.open(this.key) : this.close()) }, 'Cancel')));
    area.focus();
  }
}
