# SPDX-License-Identifier: Apache-2.0
"""Tests contrib/prometheus and contrib/grafana. The rules pass their unit tests, a running cluster exports every
metric that they use, and every dashboard query returns data from a Prometheus that scrapes that cluster.

Prometheus and promtool are unpacked from Debian's packages.
"""
import collections
import json
import re
import subprocess
import time
import urllib.parse
import urllib.request

import pytest

from cairn_test import HANG_S, ROOT, free_port, until
from cluster import Cluster

RULES = ROOT / 'contrib/prometheus/alerts.yml'
RUNBOOK = 'docs/troubleshooting/alerts.md'
DASHBOARD = ROOT / 'contrib/grafana/cairn.json'
METRIC = re.compile(r'\b(?:etcd|cairn|process|grpc_server)_\w+')
PANEL_SERIES_MAX = 15


def queries():
    """Returns (panel title, expression) for each dashboard query."""
    dashboard = json.loads(DASHBOARD.read_text())
    return [(p['title'], target['expr']) for p in dashboard['panels'] for target in p.get('targets', [])]


def put(member, key):
    member.ctl('put', key, 'v' * 100)


def eventful_cluster(t):
    """Starts three members and triggers the events that create metrics: a backup, a disk stall and an alarm."""
    (t.dir / 'store').mkdir()
    c = Cluster(t, 3, args=['--metrics=extensive', f'--backup-to=file://{t.dir}/store', '--backup-interval=1s'])
    hung = c.members[0]
    points = free_port()
    hung.env = {'GOFAIL_HTTP': f'127.0.0.1:{points}'}
    c.start()
    put(c.leader(), 'a')
    urllib.request.urlopen(urllib.request.Request(f'http://127.0.0.1:{points}/raftBeforeSave', method='PUT',
                                                  data=b'1*sleep("8s")'), timeout=HANG_S).close()
    until('the disk stall is reported', lambda: 'cairn_disk_stalled_seconds{' in hung.get('/metrics')[1])
    until('the disk stall ends', lambda: re.search(r'^cairn_disk_stalled_seconds\{.*\} 0$', hung.get('/metrics')[1], re.M))
    urllib.request.urlopen(urllib.request.Request(f'{hung.url}/v3/maintenance/alarm', method='POST', data=json.dumps(
        {'action': 'ACTIVATE', 'memberID': '1', 'alarm': 'NOSPACE'}).encode()), timeout=HANG_S).close()
    until('an alarm', lambda: all('etcd_debugging_server_alarms{' in m.get('/metrics')[1] for m in c.members))
    c.ctl('alarm', 'disarm')
    until('a backup', lambda: any('cairn_backup_is_shipping{' in m.get('/metrics')[1] for m in c.members))
    return c


def test_rules(t):
    """Runs `promtool check` and the unit tests next to the rules."""
    tool = str(t.bin('debian-promtool'))
    t.run([tool, 'check', 'rules', str(RULES)])
    for tests in sorted(RULES.parent.glob('*_test.yml')):
        t.run([tool, 'test', 'rules', str(tests)])
    text = '\n'.join(f.read_text() for f in RULES.parent.glob('*_test.yml'))
    untested = {a for a in re.findall(r'alert: (\w+)', RULES.read_text()) if f'alertname="{a}"' not in text}
    assert not untested, untested


def test_every_alert_has_a_runbook_entry(t):
    entries = dict(re.findall(r'^### (\w+)\n(.*?)(?=^#|\Z)', (ROOT / RUNBOOK).read_text(), re.M | re.S))
    rules = [(rule.split()[0], rule) for rule in RULES.read_text().split('- alert: ')[1:]]
    assert {name for name, _ in rules} == set(entries)
    for name, rule in rules:
        assert f'runbook: {RUNBOOK}#{name.lower()}\n' in rule, name
        assert re.findall(r'^- \*\*(\w+):', entries[name], re.M) == ['Meaning', 'Impact', 'Diagnosis', 'Fix'], name


def test_every_metric_is_exported(t):
    c = eventful_cluster(t)
    expressions = re.findall(r'expr: (?:>-\n)?(.*?)\n +(?:for|labels):', RULES.read_text(), re.S)
    assert len(expressions) == RULES.read_text().count('- alert:')
    referenced = {m for e in expressions + [e for _, e in queries()] for m in METRIC.findall(e)}
    assert len(referenced) > 30, referenced
    with_tls = t.server(name='tls', args=['--peer-auto-tls', '--listen-peer-urls', f'https://127.0.0.1:{free_port()}']).start()
    exported = {name for m in [*c.members, with_tls] for name in re.findall(r'^(\w+)(?:\{.*\})? \S+$', m.get('/metrics')[1], re.M)}
    assert referenced <= exported, referenced - exported


def start_prometheus(t, members):
    """Starts a Prometheus that scrapes the members every second and loads our rules. Returns a function that queries
    its API.
    """
    port = free_port()
    targets = [f'127.0.0.1:{m.client_port}' for m in members]
    (t.dir / 'prometheus.yml').write_text(json.dumps({  # JSON is YAML
        'global': {'scrape_interval': '1s', 'evaluation_interval': '1s'}, 'rule_files': [str(RULES)],
        'scrape_configs': [{'job_name': 'cairn', 'static_configs': [{'targets': targets}]}]}))
    with open(t.dir / 'prometheus.log', 'wb') as log:
        t.processes.append(subprocess.Popen(
            [str(t.bin('debian-prometheus')), f'--config.file={t.dir}/prometheus.yml', f'--storage.tsdb.path={t.dir}/tsdb',
             f'--web.listen-address=127.0.0.1:{port}'], stdout=log, stderr=log, cwd=t.dir))

    def prometheus_get(path, **args):
        try:
            with urllib.request.urlopen(f'http://127.0.0.1:{port}/api/v1/{path}?{urllib.parse.urlencode(args)}',
                                        timeout=HANG_S) as r:
                return json.loads(r.read())['data']
        except ConnectionError:
            return None
        except urllib.error.HTTPError as e:
            assert e.code == 503, f'{args}: {e.read().decode()}'  # it is starting
            return None
        except urllib.error.URLError:
            return None
    return prometheus_get


@pytest.mark.nightly
def test_dashboard(t):
    """Variables are substituted as Grafana does. NaN (0 / 0) counts as no data, but as a series."""
    c = eventful_cluster(t)
    prometheus_get = start_prometheus(t, c.members)
    watch = subprocess.Popen([str(t.bin('cairnctl')), '--endpoints', c.members[1].url, 'watch', '--prefix', ''],
                             stdout=subprocess.DEVNULL)
    t.processes.append(watch)

    def series(expression):
        for variable, value in [('$__rate_interval', '10s'), ('$job', 'cairn')]:
            expression = expression.replace(variable, value)
        assert '$' not in expression, expression
        found = prometheus_get('query', query=expression)
        return found['result'] if found else []
    left = queries()
    assert len(left) > 25
    end = time.monotonic() + HANG_S
    while left:
        assert time.monotonic() < end, f'no data: {left}\n' + (t.dir / 'prometheus.log').read_text()[-2000:]
        for m in c.members:
            put(m, m.name)
        left = [(title, e) for title, e in left if all(r['value'][1] == 'NaN' for r in series(e))]
    until('all members are scraped', lambda: len(series('up == 1')) == 3)
    per_panel = collections.Counter(title for title, e in queries() for _ in series(e))
    assert max(per_panel.values()) <= PANEL_SERIES_MAX, per_panel.most_common(3)
    rules = until('rules', lambda: [r for g in (prometheus_get('rules') or {'groups': []})['groups'] for r in g['rules']])
    until('all rules are evaluated',
          lambda: all(r['health'] != 'unknown' for g in prometheus_get('rules')['groups'] for r in g['rules']))
    bad = [r['name'] for g in prometheus_get('rules')['groups'] for r in g['rules'] if r['health'] != 'ok']
    assert rules and not bad, bad


def test_dashboard_structure(t):
    """Checks the fields that Grafana needs to open the dashboard. Grafana itself is not available to the tests."""
    dashboard = json.loads(DASHBOARD.read_text())
    assert dashboard['title'] and dashboard['uid'] and dashboard['schemaVersion'] >= 36 and dashboard['time']['from']
    ids = [p['id'] for p in dashboard['panels']]
    assert len(ids) == len(set(ids))
    names = {v['name'] for v in dashboard['templating']['list']}
    occupied = set()
    for p in dashboard['panels']:
        g = p['gridPos']
        cells = {(x, y) for x in range(g['x'], g['x'] + g['w']) for y in range(g['y'], g['y'] + g['h'])}
        assert g['x'] + g['w'] <= 24 and not cells & occupied, p['title']
        occupied |= cells
        assert p['type'] in ('row', 'stat', 'timeseries') and p['title'], p
        if p['type'] != 'row':
            assert p['description'] and p['targets'] and p['datasource']['uid'] == '${datasource}', p['title']
            used = set(re.findall(r'\$\{?(\w+)', json.dumps(p['targets']))) - {'__rate_interval'}
            assert used <= names, used
