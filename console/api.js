// SPDX-License-Identifier: Apache-2.0
//
// The console's API client. `cairnctl console` relays the calls with its own credentials; see src/tools/ctl/doctor/console.c.
// URLs are relative, because it serves everything below a secret path.

const REQUEST_TIMEOUT_MS = 5000;
const REPORT_TIMEOUT_MS = 60000;

export class ApiError extends Error {
  constructor(message, code) {
    super(message);
    this.code = code; // gRPC status code; 0 if there was no response
  }

  get wantsLogin() {
    return this.code === 16 || /user name is empty|invalid auth token/.test(this.message);
  }

  get isDenied() {
    return this.code === 7;
  }
}

async function errorOf(response) {
  const text = await response.text();
  try {
    const e = JSON.parse(text);
    return new ApiError(e.message || e.error || response.statusText, e.code || 2);
  } catch {
    return new ApiError(text.trim() || response.statusText, 2);
  }
}

// Calls a gateway method.
export async function call(path, body = {}) {
  let response;
  try {
    response = await fetch(`v3/${path}`, {
      method: 'POST', body: JSON.stringify(body),
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    });
  } catch (e) {
    throw new ApiError(e.name === 'TimeoutError' ? `no response within ${REQUEST_TIMEOUT_MS / 1000} s` : 'no response', 0);
  }
  if (response.ok) return response.json();
  const error = await errorOf(response);
  const local = error.message.includes('serves only serializable reads') && serializable(path, body);
  if (!local) throw error;
  return call(path, local);
}

// Returns the serializable form of a read, which a standby needs, or null if it already has that form.
function serializable(path, body) {
  const ranges = path === 'kv/txn' ? body.success.map((op) => op.request_range) : [body];
  if (ranges.every((r) => r.serializable)) return null;
  const changed = ranges.map((r) => ({ ...r, serializable: true }));
  return path === 'kv/txn' ? { ...body, success: changed.map((r) => ({ request_range: r })) } : changed[0];
}

export async function about() {
  const response = await fetch('console/about', { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) });
  return response.ok ? response.json() : { writes: false };
}

// Parses a member's counters of the last hour, oldest first: [{at, writes, reads, fsyncs, fsyncSeconds}]. etcd has none.
export function historyOf(text, now) {
  if (!text?.startsWith('{"samples":')) return [];
  return JSON.parse(text).samples.map(([ageMs, writes, reads, fsyncs, fsyncUs]) => (
    { at: now - ageMs, writes, reads, fsyncs, fsyncSeconds: fsyncUs / 1e6 }));
}

// Opens a watch and passes each response to onMessage. Resolves when the stream ends, and throws if it fails.
export async function watch(create, onMessage, signal) {
  const response = await fetch('v3/watch', {
    method: 'POST', body: JSON.stringify({ create_request: create }), signal,
  });
  if (!response.ok) throw await errorOf(response);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = (rest + value).split('\n');
    rest = lines.pop();
    for (const line of lines.filter(Boolean)) {
      const message = JSON.parse(line);
      if (message.error) throw new ApiError(message.error.message, message.error.code || message.error.grpc_code);
      onMessage(message.result);
    }
  }
}

// ---- metrics ----

const SAMPLE = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)$/;

async function textOf(url, ms, options = {}) {
  const response = await fetch(url, { signal: AbortSignal.timeout(ms), ...options }).catch(() => {
    throw new ApiError('no response', 0);
  });
  if (!response.ok) throw await errorOf(response);
  return response.text();
}

export const report = async () => JSON.parse(await textOf('console/report', REPORT_TIMEOUT_MS));
export const decode = (bytes, before, showsSecrets) => textOf(`console/decode${showsSecrets ? '?secrets' : ''}`, REQUEST_TIMEOUT_MS,
  { method: 'POST', body: new Blob([before || '', bytes]), headers: before ? { 'Before-Bytes': before.length } : {} });

// Parses /metrics into a Map from metric name to [{labels, value}].
export function familiesOf(text) {
  const families = new Map();
  for (const line of text.split('\n')) {
    const m = line[0] === '#' ? null : SAMPLE.exec(line);
    if (!m) continue;
    const labels = {};
    for (const [, name, value] of (m[2] || '').matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)) labels[name] = value;
    if (!families.has(m[1])) families.set(m[1], []);
    families.get(m[1]).push({ labels, value: Number(m[3]) });
  }
  return families;
}

// ---- keys and values (bytes, base64-encoded in JSON) ----

export function bytesOf(base64 = '') {
  return Uint8Array.from(atob(base64), (c) => c.charCodeAt(0));
}

export function base64Of(bytes) {
  let s = '';
  for (let i = 0; i < bytes.length; i += 8192) s += String.fromCharCode(...bytes.subarray(i, i + 8192));
  return btoa(s);
}

// Converts typed text to key bytes. \xff denotes one byte and \\ a backslash, as in the output of keyText.
export function keyOf(text) {
  const out = [];
  for (const part of text.split(/(\\x[0-9a-fA-F]{2}|\\\\)/)) {
    if (part === '\\\\') out.push(92);
    else if (/^\\x[0-9a-fA-F]{2}$/.test(part)) out.push(parseInt(part.slice(2), 16));
    else out.push(...new TextEncoder().encode(part));
  }
  return Uint8Array.from(out);
}

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function utf8(bytes) {
  try {
    return strict.decode(bytes);
  } catch {
    return null;
  }
}

const hex = (b) => b.toString(16).padStart(2, '0');

// Formats a key as a single line that keyOf parses back.
export function keyText(bytes) {
  const text = utf8(bytes);
  if (text !== null) {
    // Escape invisible characters and bidirectional controls.
    return text.replace(/\\(?=x[0-9a-fA-F]{2}|\\)/g, '\\\\')
      .replace(/[\u0000-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g,
        (c) => [...new TextEncoder().encode(c)].map((b) => `\\x${hex(b)}`).join(''));
  }
  return Array.from(bytes, (b) => (b === 92 ? '\\\\' : b < 32 || b > 126 ? `\\x${hex(b)}` : String.fromCharCode(b)))
    .join('');
}

// Returns the range end for a prefix: the first key after all keys that have it. A single zero byte means no upper
// bound.
export function prefixEnd(bytes) {
  for (let i = bytes.length - 1; i >= 0; i--) {
    if (bytes[i] < 255) return Uint8Array.from([...bytes.subarray(0, i), bytes[i] + 1]);
  }
  return Uint8Array.of(0);
}

export const idText = (decimal) => BigInt(decimal || 0).toString(16);
