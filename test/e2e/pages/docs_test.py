# SPDX-License-Identifier: Apache-2.0
"""Builds the documentation site, which checks its links, and compares docs/reference/ with the programs."""
import re
import signal
import socket
import subprocess
import sys

import pytest

import docs_reference
from browser import Browser
from cairn_test import HANG_S, PROXY_ENV, ROOT, Skip, Test, free_port, until
from http_raw import request

NOT_FOUND = '404 page not found\n'


def table(page, heading):
    """Returns the cells of the first table under a heading of a reference page, without backticks."""
    text = (docs_reference.PAGES / page).read_text().split(f'\n## {heading}\n')[1]
    lines = re.search(r'(?:^\|.*\n)+', text, re.M)[0].splitlines()[2:]
    return [[cell.strip(' `') for cell in line.split('|')[1:-1]] for line in lines]


def paths(heading):
    return {row[0] for row in table('http-endpoints.md', heading)}


def in_source(pattern, *files):
    return {match for file in files for match in re.findall(pattern, docs_reference.source(f'src/{file}'))}


def string_literals():
    """Returns the string literals of the programs. Adjacent literals are joined, and comments are skipped."""
    literal = r'"((?:\\.|[^"\\\n])*)"'
    token = re.compile(rf"/\*.*?\*/|//[^\n]*|'(?:\\.|[^'\\])+'|((?:{literal}(?:\s|\\\n|PRI\w+)*)+)", re.S)
    files = [path for top in ('src', 'api') for path in (ROOT / top).rglob('*') if path.suffix in ('.c', '.h', '.def')]
    return [''.join(re.findall(literal, match[1]))
            for path in files for match in token.finditer(path.read_text()) if match[1]]


@pytest.fixture(scope='module')
def site(build):
    """The directory of the built site. The build fails on a broken link or anchor, and on a page that is missing from the navigation."""
    t = Test(build, 'site')
    try:
        _, log, rc = t.run([str(ROOT / 'tools/docs/docs.sh'), str(build), 'build', '--site-dir', str(t.dir / 'site')], ok=False, env=PROXY_ENV)
        if rc == 77:
            raise Skip(log.strip().splitlines()[-1])
        assert rc == 0, f'`make docs` fails:\n{log}'
        yield t.dir / 'site'
    finally:
        t.close(keep=False)


def test_site_builds_and_needs_no_network(site):
    pages = {path: path.read_text() for path in site.rglob('*.html')}
    for path, html in pages.items():
        remote = re.findall(r'<(?:script|link|img|iframe)\b[^>]*(?:src|href)="(?:https?:)?//[^"]*|class="mermaid"', html)
        assert not remote, f'{path} loads from the network: {remote}'
        assert not re.search(r'class="filename">(admin|all|m\d)[<,]', html), f'{path} has an unexplained block title'
    assert any('Run on machine m1' in html for html in pages.values())


def test_search_finds_flags_and_situations(t, site):
    """Without docs/site.js, a query that starts with dashes finds nothing."""
    b = Browser(t)
    port = free_port()
    t.processes.append(subprocess.Popen([sys.executable, '-m', 'http.server', str(port), '-b', '127.0.0.1', '-d', site],
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))

    def is_listening():
        with socket.socket() as s:
            return s.connect_ex(('127.0.0.1', port)) == 0

    until('the web server listens', is_listening)
    b.open(f'http://127.0.0.1:{port}/index.html?q=--backup-interval')
    b.wait("""document.querySelector('.md-search-result a[href$="#--backup-interval"]')""")
    for query, page in (('disk replaced', 'replace-member'), ('two nodes down', 'disaster-recovery'),
                        ('back to etcd', 'return-to-etcd')):
        b.run(f"""Object.assign(document.querySelector('.md-search__input'), {{ value: '{query}' }})
                  .dispatchEvent(new KeyboardEvent('keyup'))""")
        b.wait(f"document.querySelector('.md-search-result__item a')?.pathname === '/how-to/{page}.html'")


def test_links_of_the_readme():
    for target in re.findall(r'\]\(([^)#]+)', (ROOT / 'README.md').read_text()):
        assert (ROOT / target).exists(), f'README.md links to {target}, which does not exist'


def test_index_links_to_every_page():
    """docs/index.md is the table of contents in the repository. docs/etcd/ has its own."""
    docs = ROOT / 'docs'
    linked = set(re.findall(r'\]\(([^)#]+)', (docs / 'index.md').read_text()))
    pages = {str(path.relative_to(docs)) for path in docs.rglob('*.md') if path.parent.name != 'etcd'}
    assert pages - linked == {'index.md'}, f'docs/index.md lacks {sorted(pages - linked - {"index.md"})}'


def test_documented_messages_exist():
    """Each heading of the message page is part of one string literal. In a heading, "..." matches any text."""
    page = (ROOT / 'docs/troubleshooting/messages.md').read_text()
    messages = re.findall(r'^### `(.+)`$', page, re.M)
    assert messages and len(messages) == page.count('\n### '), 'each entry needs its message in backticks as its heading'
    texts = '\n'.join(string_literals())
    stale = [m for m in messages if not re.search('.+'.join(map(re.escape, m.split('...'))), texts)]
    assert not stale, f'docs/troubleshooting/messages.md has messages that no program prints: {stale}'


def test_pages_named_in_messages_exist():
    pages = set(re.findall(r'\bdocs/[\w/-]+\.md', '\n'.join(string_literals())))
    missing = [page for page in pages if not (ROOT / page).exists()]
    assert pages and not missing, f'a message names a page that does not exist: {missing}'


def test_reference_is_current(t):
    out, log, rc = t.run([sys.executable, str(ROOT / 'tools/docs/docs_reference.py'), '--build', str(t.build), '--check'],
                         ok=False)
    assert rc == 0, out + log


def test_generator_misses_nothing(t):
    """The generator parses C sources, so compare its results with what the programs report."""
    def headings(page):
        return set(re.findall(r'^#+ `(.*)`$', (docs_reference.PAGES / page).read_text(), re.M))

    flags = set(re.findall(r'^  (--[\w-]+)', t.run([str(t.bin('cairn')), '--help-all'])[0], re.M))
    assert flags == {h for h in headings('flags.md') if h.startswith('--')}, flags ^ headings('flags.md')
    served = set(re.findall(r'^# TYPE (\w+)', t.server().start().get('/metrics')[1], re.M))
    assert served and served <= headings('metrics.md'), served - headings('metrics.md')


def test_http_endpoints_match_the_handler_tables():
    client = in_source(r'(?:_endpoint\(api|_handler\(api->gateway), "(/[^"]+)"', 'member/httpapi/httpapi.c')
    client = {path for path in client if path.rstrip('/') not in client - {path}}  # /livez/ belongs to /livez
    assert client == paths('Client and metrics ports'), client ^ paths('Client and metrics ports')
    peer = in_source(r'(?:\.prefix = |SLICE_LIT\(|_PATH )"(/[^"]+)"', 'member/peer/endpoints.c', 'member/peer/endpoints.h',
                     'member/peer/internal.h', 'member/membership/machine_status.h')
    peer |= in_source(r'\.prefix = "(/[^"]+)"', 'member/peer/handlers.c', 'member/startup/handlers.c')
    peer -= {'/cairn/'} | client - {'/version'}
    assert peer == paths('Peer port'), peer ^ paths('Peer port')
    assert in_source(r'\.prefix = "(/[^"]+)"', 'server/proxy/http_handlers.c') == paths('gRPC proxy')


def test_http_endpoints_are_served_on_the_documented_ports(t):
    metrics_port = free_port()
    s = t.server(args=['--enable-pprof', '--listen-metrics-urls', f'http://127.0.0.1:{metrics_port}']).start()
    assert s.get('/no-such-path') == (404, NOT_FOUND)
    for path, on_metrics_port, _ in table('http-endpoints.md', 'Client and metrics ports'):
        path += {'/v3/': 'kv/range', '/v3beta/': 'kv/range', '/debug/pprof/': 'cmdline'}.get(path, '')
        assert s.get(path)[0] != 404, path
        assert request(metrics_port, 'GET', path).status == (200 if on_metrics_port == 'yes' else 404), path


def test_exit_codes(t):
    """Provokes each documented exit code of the tools and the server."""
    def documented(heading):
        return {int(code) for row in table('exit-codes.md', heading) for code in row[0].split(',')}

    s = t.server().start()
    cases = {0: ['get', 'absent'], 1: ['get', 'a', '--rev', '1000'], 2: ['lease', 'list', '--endpoints='], 3: ['txn'],
             4: ['get', 'a', '--order', 'sideways'], 5: ['snapshot', 'save', 'no/such/directory'], 128: ['put']}
    defined = {int(code) for code in in_source(r'CLI_RC_\w+ = (\d+)', 'tools/cli/failure.h')}
    assert {*cases, 10} == defined == documented('cairnctl and cairnutl')  # restore_plan_test.py has 10
    for code, args in cases.items():
        endpoints = [] if '--endpoints=' in args else ['--endpoints', s.endpoint]
        result = t.run([str(t.bin('cairnctl')), *endpoints, *args], ok=False, input='nonsense\n\n\n\n')
        assert result[2] == code, (args, result)
    seen = {t.run([str(t.bin('cairn')), arg], ok=False)[2] for arg in ('--help', '--heartbeat-interval=0', '--unknown')}
    for number in (signal.SIGINT, signal.SIGTERM):
        member = t.server(name=number.name).start()
        member.process.send_signal(number)
        seen.add(128 - member.process.wait(HANG_S))
    assert seen == documented('cairn'), seen
