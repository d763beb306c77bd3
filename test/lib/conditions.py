"""Checks a member's health outputs against the table of conditions (src/member/health/conditions.def)."""
import json
import re

from cairn_test import HANG_S, ROOT, until

SEVERITIES = ['note', 'warning', 'critical']
# Conditions that depend on the test machine rather than on the test.
SLOW_MACHINE = {'disk_slow', 'disk_stalled', 'network_slow', 'packet_loss', 'cpu_starved', 'process_paused', 'log_blocked'}
DOCTOR_PAGE = 'docs/troubleshooting/doctor.md'


def doctor_entries():
    """Returns {identifier: text} for the entries of DOCTOR_PAGE."""
    entries = re.findall(r'^### (.*)\n((?:(?!##).*\n)*)', (ROOT / DOCTOR_PAGE).read_text(), re.M)
    assert len(dict(entries)) == len(entries), 'a heading occurs twice'
    return dict(entries)


def read_table():
    """Parses conditions.def into {name: {field: value}}. `probes` is a set of lowercase names."""
    rows = {}
    text = (ROOT / 'src/member/health/conditions.def').read_text()
    for body in re.split(r'^CONDITION\(', text, flags=re.M)[1:]:
        row = {field: ''.join(re.findall(r'"(.*?)"', strings))
               for field, strings in re.findall(r'\.(\w+) =((?:\s*"[^"]*")+)', body)}
        row['severity'] = re.search(r'\.severity = CONDITION_(\w+)', body)[1].lower()
        row['probes'] = set(re.findall(r'PROBE_(\w+)', body.replace('PROBE_UNAVAILABLE', 'PROBE_READYZ PROBE_HEALTH PROBE_STATUS')))
        row['probes'] = {p.lower() for p in row['probes']}
        rows[row['name']] = row
    return rows


TABLE = read_table()


def active_conditions(http):
    """Returns the names of the conditions that /metrics shows as active. `http` is any object with Server.get."""
    return set(re.findall(r'^cairn_condition\{.*condition="(\w+)".*\} 1$', http.get('/metrics')[1], re.M))


def await_report(ctl, command, field, present, absent):
    """Runs a status command until the `field`s of its findings include `present` and none of `absent`. Returns (exit status, report)."""
    last = None

    def has_settled():
        nonlocal last
        last = ctl(*command, '-w', 'json', ok=False)
        if not last[0]:
            return False
        names = {f[field] for f in json.loads(last[0])['findings']}
        return names >= set(present) and names.isdisjoint(absent)

    until(f'{" ".join(command)} reports {list(present)} and not {list(absent)}', has_settled, details=lambda: last)
    return last[2], json.loads(last[0])


def await_findings(ctl, *identifiers, absent=()):
    """Waits until `doctor` reports these findings, and none of `absent`. Returns its exit status and that JSON report.

    `ctl` is the method of a server or cluster. Members judge themselves periodically, so one call of `doctor` can be too early.
    """
    assert {*identifiers, *absent} <= set(doctor_entries()), 'no such finding'
    return await_report(ctl, ['doctor'], 'identifier', identifiers, absent)


def await_backup_problems(ctl, *causes):
    """Like await_findings, for the causes that `backup status` reports."""
    return await_report(ctl, ['backup', 'status'], 'cause', causes, ())


def expect_condition(server, name, http=None, ctl=None, secs=HANG_S):
    """Waits for the condition and checks every health output. Returns the findings of `doctor` that report it.

    `http` and `ctl` replace server.get and server.ctl if the member needs TLS.
    """
    http, ctl, row = http or server, ctl or server.ctl, TABLE[name]
    active = until(f'condition {name}', lambda: (now := active_conditions(http)) & {name} and now, secs)
    # A busy machine can add a stalled disk or a starved CPU at any moment.
    probes = {probe for other in active for probe in TABLE[other]['probes']}
    is_busy = re.compile('stalled|STALLED|starved').search

    assert (http.get('/livez')[0] == 503) == ('livez' in probes), http.get('/livez')
    status, body = http.get('/readyz?exclude=linearizable_read')
    assert (status == 503) == ('readyz' in probes) or is_busy(body), (status, body)
    assert 'readyz' not in row['probes'] or f'[-]{row["check"]} failed' in body, body
    status, body = http.get('/health')
    assert (status == 503) == ('health' in probes) or is_busy(body), (status, body)
    assert 'health' not in row['probes'] or json.loads(body)['reason'] in {TABLE[c].get('reason') for c in active}, body
    errors = json.loads(ctl('endpoint', 'status', '-w', 'json')[0])[0]['Status'].get('errors', [])
    assert any(e.startswith(f'cairn: {row["summary"]}') for e in errors) == ('status' in row['probes']), errors

    out, _, rc = ctl('doctor', '-w', 'json', ok=False)
    findings = [f for f in json.loads(out)['findings'] if f['identifier'] == name or (f['check'], name) == ('backup', 'backup_problem')]
    assert all(f['doc'] == f'{DOCTOR_PAGE}#{f["identifier"]}' and f['identifier'] in doctor_entries() for f in findings), out
    assert findings and rc >= SEVERITIES.index(row['severity']), (rc, out)
    return findings


def expect_cleared(http, name):
    """Waits until the condition is no longer active."""
    until(f'{name} is cleared', lambda: name not in active_conditions(http))
