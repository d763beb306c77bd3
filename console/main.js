// SPDX-License-Identifier: Apache-2.0
//
// The console's entry point: routing, theme and error display.
import { about } from './api.js';
import { el } from './dom.js';
import { Keys } from './keys.js';
import { Overview } from './overview.js';
import { Watch } from './watch.js';

const at = (id) => document.getElementById(id);
const PAGES = ['overview', 'keys', 'watch'];
const TOAST_MS = 8000;

// ---- theme: follows the system until the user chooses one ----

const system = matchMedia('(prefers-color-scheme: dark)');
let isChosen = false;

function setTheme(name) {
  document.documentElement.dataset.theme = name;
}

setTheme(system.matches ? 'dark' : 'light');
system.addEventListener('change', () => isChosen || setTheme(system.matches ? 'dark' : 'light'));
at('theme').addEventListener('click', () => {
  isChosen = true;
  setTheme(document.documentElement.dataset.theme === 'dark' ? 'light' : 'dark');
});

// ---- errors ----

function onError(e) {
  if (e.code === 0) {
    at('live').textContent = 'No response';
    at('live').className = 'live bad';
    return;
  }
  const toast = el('p', { class: 'toast', role: 'alert' }, e.message);
  document.querySelector('.toast')?.remove();
  document.body.append(toast);
  setTimeout(() => toast.remove(), TOAST_MS);
}

function onResponse() {
  at('live').textContent = 'Live';
  at('live').className = 'live good';
}

// ---- routing ----

let pages = {};

function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part; // not valid percent-encoding, probably typed by hand
  }
}

function route() {
  const [name, ...rest] = location.hash.slice(1).split('/').map(decoded);
  const page = Object.hasOwn(pages, name) ? name : Object.keys(pages)[0];
  if (at(page).hidden) scrollTo(0, 0);
  for (const p of PAGES) at(p).hidden = p !== page;
  for (const a of document.querySelectorAll('nav a')) {
    if (a.getAttribute('href') === `#${page}`) a.setAttribute('aria-current', 'page');
    else a.removeAttribute('aria-current');
  }
  pages[page]?.show?.(rest);
}

document.querySelector('.skip').addEventListener('click', (event) => {
  event.preventDefault(); // the URL fragment holds the route, so it must not change
  at('page').focus();
});

document.addEventListener('keydown', (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || /INPUT|TEXTAREA/.test(event.target.tagName)) return;
  const page = PAGES[Number(event.key) - 1];
  if (page) location.hash = page;
  else if (event.key === '/') document.querySelector('section:not([hidden]) input[type=search]')?.focus();
  else return;
  event.preventDefault();
});

const { writes, version, source } = await about().catch(() => ({ writes: false }));
at('version').textContent = version || '';
const context = { writes, version, source, onError, onResponse };
if (source) {
  at('keys').append(el('p', { id: 'source', class: 'muted' }, `Read-only view of ${source}`));
  for (const a of document.querySelectorAll('nav a')) a.hidden = a.hash !== '#keys';
}
pages = source ? { keys: new Keys(at('keys'), context) } : {
  overview: new Overview(at('overview'), context),
  keys: new Keys(at('keys'), context),
  watch: new Watch(at('watch'), context),
};
window.addEventListener('hashchange', route);
route();
