// SPDX-License-Identifier: Apache-2.0
//
// Calculations on a scrape of /metrics. `families` is a Map from metric name to [{labels, value}] (api.js).

// Returns the sum of the series whose labels match, or null if there is none.
export function sum(families, name, matches = () => true) {
  const rows = (families.get(name) || []).filter((r) => matches(r.labels));
  return rows.length ? rows.reduce((a, r) => a + r.value, 0) : null;
}

// Returns the largest value of the named families, or null if there is none.
export function max(families, ...names) {
  const values = names.flatMap((name) => families.get(name) || []).map((r) => r.value);
  return values.length ? Math.max(...values) : null;
}

// Returns the mean of a histogram's observations between the scrapes a and b, or null if there were none.
export function meanOf(a, b, name, matches) {
  const n = sum(b, `${name}_count`, matches) - sum(a, `${name}_count`, matches);
  return n > 0 ? (sum(b, `${name}_sum`, matches) - sum(a, `${name}_sum`, matches)) / n : null;
}

// Estimates a quantile of a histogram's observations between the scrapes a and b, like Prometheus's
// histogram_quantile. Returns null if there were none.
export function quantileOf(a, b, name, quantile) {
  const countIn = (families, le) => sum(families, `${name}_bucket`, (l) => l.le === le);
  const upTo = (le) => countIn(b, le) - countIn(a, le);
  const rank = upTo('+Inf') * quantile;
  if (!(rank > 0)) return null;
  let below = { bound: 0, n: 0 };
  for (const le of new Set(b.get(`${name}_bucket`).map((r) => r.labels.le))) {
    if (le === '+Inf') break;
    const bucket = { bound: Number(le), n: upTo(le) };
    if (bucket.n >= rank) return below.bound + ((bucket.bound - below.bound) * (rank - below.n)) / (bucket.n - below.n);
    below = bucket;
  }
  return below.bound;
}
