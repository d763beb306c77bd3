# SPDX-License-Identifier: Apache-2.0
"""Tests `cairnctl console`: access control, and its behavior in a real Chromium.

To regenerate docs/console*.png: pytest test/e2e/commands/console_test.py -o python_functions=screenshots
"""
import base64
import json
import re
import signal
import subprocess
import time
import urllib.parse
import urllib.request

import pytest

from browser import Browser
from cairn_test import ROOT, until
from cluster import Cluster
from grpc_client import Client
from http_raw import request

MARKUP = '<script>window.hacked = 1</script><img src=x onerror="window.hacked = 2">'
PHONE = (390, 844)


def fetch(s, path='/console', **headers):
    return request(s.client_port, 'GET', path, headers=list(headers.items()))


def post(s, path, body):
    r = urllib.request.Request(f'{s.url}/v3/{path}', json.dumps(body).encode(), {'Content-Type': 'application/json'})
    with urllib.request.urlopen(r) as answer:
        return json.load(answer)


def put(s, key, value):
    b64 = [base64.b64encode(x if isinstance(x, bytes) else x.encode()).decode() for x in (key, value)]
    return post(s, 'kv/put', {'key': b64[0], 'value': b64[1]})


def open_console(t, s, fragment='', flags=()):
    local = LocalConsole(t, ['--endpoints', s.url, *flags])
    b = Browser(t)
    b.dark(False)
    b.open(f'{local.url}/console{fragment}')
    b.wait('document.documentElement.dataset.theme')
    return b


class LocalConsole:
    """Runs `cairnctl console`. `url` ends with the token."""

    def __init__(self, t, flags):
        t.processes.append(p := subprocess.Popen([t.bin('cairnctl'), 'console', *flags], cwd=t.dir, stdout=subprocess.PIPE, text=True))
        self.url = p.stdout.readline().removesuffix('/console\n')
        self.client_port, self.path = urllib.parse.urlsplit(self.url).port, urllib.parse.urlsplit(self.url).path


# ---- access control (no browser needed) ----

def test_access_to_cairnctl_console(t):
    s = t.server().start()
    local = LocalConsole(t, ['--endpoints', s.url])
    for path in ('/console', '/console/main.js', '/console/report', '/v3/kv/range'):
        assert fetch(local, path).status == fetch(local, f'/{"0" * 32}{path}').status == 403
        for headers in ({'Host': f'evil.example:{local.client_port}'}, {'Origin': 'http://127.0.0.1:1'}, {'Origin': 'null'}):
            assert fetch(local, local.path + path, **headers).status == 403
    write = [{'request_put': {'key': 'YQ=='}}]
    for path, body in (('kv/put', {'key': 'YQ=='}), ('auth/enable', {}), ('kv/txn', {'success': write}), ('kv/txn', {'failure': write}),
                       ('kv/txn', {'success': [{'request_txn': {'success': write}}]})):
        with pytest.raises(OSError, match='403'):
            post(local, path, body)
    assert post(local, 'kv/range', {'key': 'YQ=='})['header']['revision'] == '1'


def test_headers(t):
    s = LocalConsole(t, ['--endpoints', t.server().start().url])
    a = fetch(s, f'{s.path}/console')
    policy = a.header('Content-Security-Policy')
    assert a.status == 200 and a.header('Content-Type') == 'text/html; charset=utf-8', a
    for part in ("default-src 'none'", "script-src 'self'", "frame-ancestors 'none'", "base-uri 'none'",
                 "connect-src 'self'"):
        assert part in policy.split('; '), policy
    assert 'unsafe' not in policy and '*' not in policy, policy
    assert a.header('Set-Cookie') is None and a.header('Access-Control-Allow-Origin') is None, a
    assert fetch(s, f'{s.path}/console/main.js').header('Content-Type').startswith('text/javascript')
    assert fetch(s, f'{s.path}/console/nothing').status == 404 and fetch(s, f'{s.path}/consoles').status == 404


def test_member_serves_its_history_but_no_page(t):
    s = t.server(binary=t.bin('etcd'), args=['--enable-grpc-gateway=false']).start()
    s.ctl('put', 'a', '1')
    assert fetch(s).status == fetch(s, '/console/main.js').status == 404
    local = LocalConsole(t, ['--endpoints', s.url])
    samples = json.loads(until('a report has the history', lambda: fetch(local, f'{local.path}/console/report').json['history']))['samples']
    assert (samples[0][1], samples[-1][1]) == (0, 1), samples


# ---- content ----

def test_conditions(t):
    c = Cluster(t)
    c.members[1].args = ['--memory-limit', '100000']
    b = open_console(t, c.start().members[0])
    b.wait_text('m2: this member is above its memory limit')


@pytest.mark.parametrize('version', [None, pytest.param('3.5', marks=pytest.mark.nightly), pytest.param('3.7', marks=pytest.mark.nightly)])
def test_kubernetes_values(t, version):
    s = t.server(binary=version and t.reference(version)['etcd']).start()
    for password in ('b25l', 'dHdv'):
        put(s, 's', json.dumps({'kind': 'Secret', 'metadata': {}, 'data': {'p': password}}, separators=(',', ':')))
    b = open_console(t, s, '#keys//s', ['--write'])
    b.wait_text('  p: <hidden>', '.value')
    b.click_text('Changes')
    b.wait_text('+   p: <hidden, changed>', '.value')
    b.click_text('Reveal data')
    b.wait_text('p: dHdv', '.value')
    b.click_text('Delete')
    b.click_text('Confirm deletion')
    until('the key is deleted', lambda: not s.ctl('get', 's')[0])
    b.run("location.hash = '#watch'")
    b.click_text('Watch')
    until('an event is shown', lambda: put(s, 'watched', 'v') and 'watched' in b.text('.stream'))
    b.run("location.hash = ''")
    b.wait_text('is the only voting member')


@pytest.mark.nightly
def test_overview(t):
    c = Cluster(t).start()
    leader = c.leader()
    s = next(m for m in c.members if m is not leader)
    b = open_console(t, s)
    b.wait_text(f'{leader.name} is the leader')
    rows = b.wait("[...document.querySelectorAll('tbody tr')].map((r) => r.innerText).join('|')")
    assert all(m.name in rows and m.url in rows for m in c.members) and rows.count('Leader') == 1, rows
    b.wait("[...document.querySelectorAll('.dot.up')].length === 3")
    b.wait_text(f'{leader.name} is the leader of 3 voting members. The cluster tolerates 1 failure.')
    put(s, 'a', 'b')
    b.wait("document.querySelector('.chart .line').getAttribute('d')")
    leader.kill()
    b.wait_text(f'{leader.name}: is unreachable', '.findings')
    b.wait_text(f'cairnctl member replace {leader.name}', '.findings')
    path, heading = b.wait("""document.querySelector('.findings a[href$=member_unreachable]').getAttribute('href')""").split('#:~:text=')
    assert f'\n{urllib.parse.unquote(heading)}\n' in b.run(f"fetch('{path}').then((r) => r.text())")
    assert not b.run("document.querySelector('h1').classList.contains('good')")
    b.wait("document.querySelectorAll('.events li').length > 1")
    next(m for m in c.members if m not in (s, leader)).kill()
    b.wait_text('No leader')
    b.wait_text('Quorum lost', 'h1')
    assert 'cairnutl recover' in b.text('.findings') and 'member replace' not in b.text('.findings')
    s.kill()
    b.wait_text('No response', 'h1')
    b.wait_text('no server is listening', '.findings')


@pytest.mark.nightly
def test_history_version_and_recovery_window(t):
    """The charts include writes from before the page was opened."""
    (t.dir / 'repository').mkdir()
    s = t.server(args=[f'--backup-to=file://{t.dir}/repository', '--backup-interval=1s']).start()
    for i in range(20):
        put(s, 'k', str(i))
    until('a sample has the writes', lambda: any(row[1] == 20 for row in fetch(s, '/console/history').json['samples'][:-1]))
    b = open_console(t, s)
    label = b.wait("document.querySelector('.chart svg').getAttribute('aria-label')")
    assert float(re.search(r'at most ([\d.]+)', label)[1]) > 0, label
    b.wait_text(b.run("fetch('console/about').then((r) => r.json()).then((r) => r.version)"), '.brand')
    oldest, newest = b.wait("/Oldest\\s+(\\S+Z)\\s+Newest\\s+(\\S+Z)/.exec(document.querySelector('.window').innerText).slice(1)")
    assert oldest <= newest and oldest in s.ctl('backup', 'ls')[0], (oldest, newest)


def test_prefixes_wrap_only_at_slashes(t):
    s = t.server().start()
    put(s, '/registry/validating-webhook-configurations/a', 'v')
    put(s, 'without-a-slash', 'v')
    b = open_console(t, s)
    b.wait(r"/\(all keys\)\s+2\s/.test(document.querySelector('.costs article:nth-child(3)').innerText)")
    for width in (1200, PHONE[0]):
        b.size(width, 900)
        b.wait_text('validating-webhook', '.costs article:nth-child(3)')
        heights = b.run("[...document.querySelectorAll('.costs .segment')].map((e) => e.offsetHeight)")
        assert len(set(heights)) == 1, heights


def test_overview_after_a_restart(t):
    """The round-trip time is computed from the counters of one process only."""
    b = open_console(t, t.server().start())
    means = b.run("""import(new URL('console/overview.js', location)).then(({ Overview }) => {
      const view = Object.assign(Object.create(Overview.prototype), { samples: [], leaders: [] });
      const rtt = 'etcd_network_peer_round_trip_time_seconds';
      const row = (value) => [{ labels: { To: 'a' }, value }];
      // [process start time, number of round trips, their total seconds]
      return [[100, 10, 50], [100, 12, 52], [200, 1, 2], [200, 21, 42]].map(([start, n, total], i) => {
        const families = new Map([['process_start_time_seconds', row(start)], [`${rtt}_count`, row(n)],
          [`${rtt}_sum`, row(total)]]);
        view.addSample({ at: i * 2000, families }, {});
        return view.rtt?.('a') ?? null;
      });
    })""")
    assert means == [None, 1, None, 2], means


def test_top_panels(t):
    """Shows the busiest and largest prefixes and the slowest requests, including keys that contain markup."""
    s = t.server().start()
    slow = f'/registry/{MARKUP}'
    put(s, slow, 'v')
    b = open_console(t, s)
    running = subprocess.Popen([str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', s.endpoint, '--op', 'put',
                                '--prefix', '/registry/pods/', '--secs', '600'], stdout=subprocess.DEVNULL)
    try:
        b.wait_text('/registry/pods/', '.costs article:first-child')
        b.wait_text('127.0.0.1', '.costs article:nth-child(2)')
        b.wait_text('/registry/pods/', '.costs article:nth-child(3)')
    finally:
        running.kill()
        running.wait()
    b.wait_text('KV/Put', '.costs .wide')
    assert b.run("[typeof window.hacked, document.querySelectorAll('main img, main script').length].join()") == 'undefined,0'
    assert b.console_errors == [], b.console_errors


def test_text_is_only_text(t):
    """Markup in keys and values is displayed as text in every view."""
    s = t.server().start()
    put(s, 'x' + MARKUP, MARKUP)
    put(s, 'x' + MARKUP, MARKUP + MARKUP)
    b = open_console(t, s, '#keys', ['--write'])
    b.click('.keys a')  # the '/' in the key creates a directory entry
    b.click('.keys a.key')
    b.wait_text(MARKUP + MARKUP, '.value')
    b.wait_text('x' + MARKUP, '.detail h2')
    b.click_text('Older versions')
    b.wait("document.querySelectorAll('.versions li').length === 2")
    b.click('.versions li:last-child button')
    b.wait(f"document.querySelector('.value').textContent === {json.dumps(MARKUP)}")
    b.click_text('Edit')
    b.wait("document.querySelector('textarea')")
    b.run("location.hash = '#watch'")
    b.click_text('Watch')
    b.wait_text('Waiting for changes', '#watch')
    until('the watch has started', lambda: 'watcher_total 1' in s.get('/metrics')[1])
    put(s, MARKUP, MARKUP)
    b.click('.stream summary')
    b.wait_text(MARKUP, '.stream .value')
    assert b.run("[typeof window.hacked, document.querySelectorAll('main img, main script').length].join()") == 'undefined,0'
    assert b.console_errors == [], b.console_errors


def test_keys(t):
    s = t.server().start()
    for i in range(230):
        put(s, f'flat-{i:03}', 'x')
    for i in range(3):
        put(s, f'/registry/pods/default/web-{i}', b'k8s\0\n\x03Pod\xff')
    put(s, b'\xff\x00', '{"id": 9007199254740993}')
    b = open_console(t, s, '#keys')
    b.wait_text('234 keys')
    b.wait("document.querySelectorAll('.keys li').length === 100")
    b.click_text('Show more')
    b.wait("document.querySelectorAll('.keys li').length === 200")
    b.click_text('Show more')
    b.wait("document.querySelectorAll('.keys li').length === 232")
    b.click('.keys li:last-child a')
    b.wait_text('9007199254740993', '.value')
    assert b.text('.detail h2') == '\\xff\\x00'
    b.press('/')  # keyboard navigation from here on
    b.run("document.activeElement.select()")
    b.type('/registry/pods/')
    b.press('Enter')
    b.wait_text('default/', '.keys')
    b.wait_text('3 keys', '.keys')
    b.run("document.querySelector('.keys a').focus()")
    b.press('Enter')
    b.wait_text('web-2', '.keys')
    b.run("document.querySelector('.keys a').focus()")
    b.press('ArrowDown')
    b.press('Enter')
    b.wait_text('/registry/pods/default/web-1', '.detail h2')
    b.click_text('Printable')
    b.wait_text('Pod', '.value')
    b.press('1')
    b.wait("!document.querySelector('#overview').hidden")
    assert b.console_errors == [], b.console_errors


def test_keys_of_a_standby(t):
    source = t.server().start()
    s = t.server(name='standby', args=[f'--standby-of={source.url}']).start()
    put(source, 'dir/key', 'value')
    until('the key is copied', lambda: s.ctl('get', 'dir/key', '--consistency=s')[0])
    b = open_console(t, s, '#keys')
    b.wait_text('1 key', '.keys')
    b.click('.keys a')
    b.wait("document.querySelector('.keys a').textContent.startsWith('key')")
    b.click('.keys a')
    b.wait_text('value', '.value')
    b.run("location.hash = ''")
    b.wait_text('0 revisions, at most')


def test_compacted_history(t):
    s = t.server().start()
    for i in range(5):
        put(s, 'k', str(i))
    s.ctl('compaction', '4')
    b = open_console(t, s, '#keys//k')
    b.click_text('Older versions')
    b.wait_text('Older versions were compacted.')
    assert b.run("document.querySelectorAll('.versions li').length") == 3


def test_permissions_of_the_caller_apply(t):
    s = t.server(args=['--bcrypt-cost', '4']).start()
    put(s, 'mine/a', 'seen')
    put(s, 'other', 'hidden')
    for command in ('role add r', 'role grant-permission --prefix=true r readwrite mine/', 'user add root:rpw', 'user add alice:apw',
                    'user grant-role alice r', 'user grant-role root root', 'auth enable'):
        s.ctl(*command.split())
    b = open_console(t, s, '#keys', ['--user=alice:apw'])
    b.wait_text('Permission denied. Enter a prefix')
    b.run("location.hash = '#keys/mine%2F/mine%2Fa'")
    b.wait_text('seen', '.value')
    assert b.run('document.cookie + localStorage.length + sessionStorage.length') == '00'


def test_write(t):
    s = t.server(name='read').start()
    put(s, 'k', 'one')
    b = open_console(t, s, '#keys//k')
    b.wait_text('one', '.value')
    assert 'Edit' not in b.text() and 'New key' not in b.text()
    b.open(LocalConsole(t, ['--endpoints', s.url, '--write']).url + '/console#keys//k')
    b.wait_text('one', '.value')
    b.click_text('Edit')
    b.wait("document.querySelector('textarea')")
    put(s, 'k', 'two')  # a concurrent write
    b.run("document.querySelector('textarea').value = 'three'")
    b.click_text('Save')
    b.wait_text('Another client changed this key')
    assert s.ctl('get', 'k', '--print-value-only')[0] == 'two\n'
    b.click_text('New key')
    b.wait("document.querySelector('.detail input')")
    b.run("document.querySelector('.detail input').value = 'new'; document.querySelector('textarea').value = 'ü'")
    b.click_text('Save')
    b.wait_text('ü', '.value')
    assert s.ctl('get', 'new', '--print-value-only')[0] == 'ü\n'
    b.click_text('Delete')
    b.click_text('Confirm deletion')
    b.wait_text('1 key', '.total')
    assert s.ctl('get', 'new')[0] == ''


def test_phone_layout_and_dark_theme(t):
    """No view is wider than a phone screen, and the system color scheme is used."""
    s = t.server().start()
    put(s, 'a/' + 'long' * 60, json.dumps({'k': 'v' * 300}))
    b = open_console(t, s)
    b.size(*PHONE, 2, True)
    b.dark(True)
    b.wait("document.documentElement.dataset.theme === 'dark'")
    for hash_, ready in (('overview', 'tbody tr'), ('keys/a%2F', '.keys .key'), ('watch', '.stream')):
        b.run(f"location.hash = '{hash_}'")
        b.wait(f"document.querySelector('{ready}')")
        assert b.run('document.documentElement.scrollWidth') <= PHONE[0], hash_
    b.run("location.hash = '#keys/a%2F'")
    b.click('.keys .key')
    b.wait("document.querySelector('.value')")
    assert b.run('document.documentElement.scrollWidth') <= PHONE[0]
    for _ in range(2):  # from another view and from the same one, navigation scrolls to the top
        b.run('scrollTo(0, 300)')
        b.click('nav a')
        b.wait("!document.querySelector('#overview').hidden && scrollY === 0")


def screenshots(t):
    """Writes docs/console.png and docs/console-keys.png from a cluster under load."""
    (t.dir / 'prod').mkdir()
    c = Cluster(t, args=[f'--backup-to=file://{t.dir}/prod']).start()
    s = c.members[0]
    put_demo_objects(s)
    s.ctl('snapshot', 'save', 'snapshot.db')
    b = open_console(t, s)
    for op, rate in (('put', 2000), ('get', 5000)):
        t.processes.append(subprocess.Popen(
            [str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', s.endpoint, '--op', op, '--rate', str(rate), '--secs', '60',
             '--connections', '4', '--streams', '8', '--keys', '5000', '--prefix', 'orders/'], stdout=subprocess.DEVNULL))
    time.sleep(55)  # collect data for the charts
    b.wait("document.querySelectorAll('.dot.up').length === 3")
    b.size(1200, 1032)
    b.screenshot(ROOT / 'docs' / 'console.png')
    b.size(1200, 720)
    b.open(LocalConsole(t, ['--source', 'snapshot.db']).url + '/console#keys/prod/%2Fregistry%2Fdeployments%2Fprod%2Fweb')
    b.wait_text('nginx', '.value')
    b.screenshot(ROOT / 'docs' / 'console-keys.png')


def test_a_snapshot_file(t):
    s = t.server().start()
    for value in ('first', 'second'):
        put(s, '/a/b/c', value)
    s.ctl('snapshot', 'save', 's.db')
    s.stop()
    b = open_console(t, s, flags=['--source', t.dir / 's.db'])
    b.wait_text('revision 3, 1 keys, checksum verified', '#source')
    b.wait_text('1 key', 'a.directory')
    b.run('location.hash = "#keys/%2Fa%2Fb%2F/%2Fa%2Fb%2Fc"')
    b.wait_text('second', '.detail')
    b.click_text('Older versions')
    b.wait_text('This is the first version', '.detail')
    assert 'Watch' not in b.text()


def put_demo_objects(s):
    for key, value in json.loads((ROOT / 'test/data/kube/objects.json').read_text()).items():
        put(s, key, base64.b64decode(value))


def test_search_inside_names(t):
    s = t.server().start()
    put_demo_objects(s)
    put(s, '/registry/pods/default/product', 'x')
    b = open_console(t, s, '#keys/prod')
    b.wait_text('product', '.keys')
    b.click_text('Only /prod/', '.total a')
    b.wait_text('contain "/prod/"', '.total')
    assert 'product' not in b.text('.keys') and all(kind in b.text('.keys') for kind in ('namespaces', 'deployments', 'pods'))
    b.click('.keys a')
    b.wait_text('apiVersion:', '.value .field')
    Client(s.client_port).fill(b'/a/', 50_000)
    b.run("location.hash = '#keys/settings'")
    b.wait_text('0 of the first 50,000 of', '.total')
    b.click_text('Show more')
    b.wait_text('settings', '.keys')


def test_a_hung_leader_is_withdrawn_before_the_next_report(t):
    c = Cluster(t).start()
    leader = c.leader()
    b = open_console(t, next(m for m in c.members if m is not leader))
    b.wait_text(f'{leader.name} is the leader', '.state')
    assert 'this member' not in b.text().lower()
    b.run("{ const real = fetch; window.fetch = (url, o) => (url === 'console/report' ? new Promise(() => {}) : real(url, o)); } 0")
    leader.process.send_signal(signal.SIGSTOP)
    b.wait(f"!document.querySelector('.leader')?.closest('tr').innerText.startsWith('{leader.name}')")
