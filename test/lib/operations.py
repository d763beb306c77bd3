"""Parses the command blocks in docs/get-started and docs/how-to, and runs them on simulated machines.

A block that opens with ```sh title="admin" (or m1 to m4, or all) runs on that machine. A title such as "admin, built-in PKI" or
"admin, own certificates" limits it to one of the two cluster setups, and @both_setups runs a test with each.
A test declares its pages with @covers(). An `sh` block without a title is not run, and must be declared with not_run().
"""
import collections
import functools
import json
import os
import pathlib
import re
import subprocess
import tempfile
import time

import pytest

from cairn_test import ROOT, until
from machines import ADDRESSES, ADMIN, Site

DOCS = ROOT / 'docs'
DIRECTORIES = ('get-started', 'how-to')
INSTALL = 'get-started/install.md'
CLUSTER = 'get-started/tls-cluster.md'
OWN_CLUSTER = 'how-to/own-certificates.md'
ETCD_COMMANDS = 'how-to/etcd-commands.md'
BUILT_IN, OWN = 'built-in PKI', 'own certificates'
MEMBERS = ('m1', 'm2', 'm3')
DATA = '/var/lib/cairn/default'
HANG_S = 120
# The machines have no ssh. They share /srv, where each gets a home directory.
SCP = r'''cat > /usr/local/bin/scp <<'EOF'
#!/bin/bash
target=${3#root@10.0.0.}
mkdir -p /srv/m${target%:*} && cp -r "$2" /srv/m${target%:*}/${target#*:}
EOF
chmod +x /usr/local/bin/scp'''

# page: path below docs/. section: the nearest heading above the block. number: index among the page's `sh` blocks.
# mark: the machine in the title, or None. setup: BUILT_IN, OWN, or None for both.
Block = collections.namedtuple('Block', 'page section number mark setup text')

both_setups = pytest.mark.parametrize('setup', [BUILT_IN, OWN], ids=['pki', 'openssl'])

_executed = set()  # (page, number) of the blocks that the current test has run, or skipped for their setup
_covered = set()  # (page, heading or None), from covers()
_excused = {}  # (page, heading) -> number of untitled blocks, from not_run()


def read(page):
    """Returns the `sh` blocks of a page in order, without the indentation of their list item."""
    blocks, section, opening, lines = [], '', None, []
    for line in (DOCS / page).read_text().splitlines():
        fence = re.fullmatch(r'( *)```(.*)', line)
        if opening is None and fence:
            opening, lines = fence, []
        elif opening is None and line.startswith('#'):
            section = line.lstrip('#').strip()
        elif opening is not None and fence:
            shell = re.fullmatch(rf'sh(?: title="(all|admin|m[1-4])(?:, ({BUILT_IN}|{OWN}))?")?', opening[2])
            assert shell or opening[2].split(' ')[0] in ('text', 'json', 'yaml', 'ini', 'mermaid'), \
                f'{page}, "{section}": unknown language or title: {opening[0]}'
            if shell:
                blocks.append(Block(page, section, len(blocks), shell[1], shell[2], '\n'.join(lines)))
            opening = None
        elif opening is not None:
            lines.append(line.removeprefix(opening[1]))
    assert opening is None, f'{page}, "{section}": unterminated block'
    return blocks


def titled(page, heading=None):
    """Returns the titled blocks of a page, or of one of its sections."""
    return [b for b in read(page) if b.mark and heading in (None, b.section)]


def covers(*parts):
    """Decorates a test that runs every titled block of `parts`, and fails it if it omits one.

    A part is a page, or a pair (page, heading). A block for the other setup counts when it is passed to Run.run().
    """
    parts = [(part, None) if isinstance(part, str) else part for part in parts]
    _covered.update(parts)

    def decorate(test):
        @functools.wraps(test)
        def checked(*args, **fixtures):
            _executed.clear()
            test(*args, **fixtures)
            for part in parts:
                assert titled(*part), f'{part} has no titled blocks'
                omitted = [b for b in titled(*part) if (b.page, b.number) not in _executed]
                assert not omitted, f'the test did not run {omitted}'
        return checked
    return decorate


def note_executed(block):
    """Counts the block for covers(), and returns it."""
    _executed.add((block.page, block.number))
    return block


def not_run(page, heading, reason, count=1):
    """Declares that a section has `count` untitled `sh` blocks, which no test can run for `reason`."""
    assert reason
    _excused[page, heading] = count


def untested():
    """Returns a message for each block that neither covers() nor not_run() accounts for, and for each outdated
    not_run(). The caller must have imported all test files that use them.
    """
    pages = sorted(str(p.relative_to(DOCS)) for d in DIRECTORIES for p in (DOCS / d).glob('*.md'))
    blocks = [b for page in pages for b in read(page)]
    problems = [f'{b.page}, "{b.section}": no test runs block {b.number + 1}' for b in blocks
                if b.mark and not {(b.page, None), (b.page, b.section)} & _covered]
    untitled = collections.Counter((b.page, b.section) for b in blocks if not b.mark)
    return problems + [f'{key}: {untitled[key]} untitled blocks, but not_run() lists {_excused.get(key, 0)}'
                       for key in sorted({*untitled, *_excused}) if untitled[key] != _excused.get(key, 0)]


def for_member(text, name):
    """Rewrites m1's commands with the name and address of another member. The list of all members is unchanged."""
    if name == 'm1':
        return text
    own = {'m1': name, '10.0.0.1': ADDRESSES[name]}
    return re.sub(r'm1=(https://)?10\.0\.0\.1\b|\b(m1|10\.0\.0\.1)\b', lambda m: own.get(m[0], m[0]), text)


# Runs `make install` on an overlay, which captures its changes and leaves the real tree untouched.
CONFIGURE = '''
mount --make-rprivate /
mount -t overlay cairn-test -o "lowerdir=$REPO,upperdir=$LAYER/up,workdir=$LAYER/work" "$REPO"
cd "$REPO"
make install $INSTALL DESTDIR="$LAYER/installed"
rm -r "$LAYER/installed"
'''
_configured = {}


def configured(t, install):
    """Returns an overlay layer in which the tree is already configured for `make install <install>`, or None if that
    fails.

    The layer is built once per run. Otherwise each machine would configure the tree, which dominates the test time.
    """
    if install not in _configured:
        directory = tempfile.TemporaryDirectory(prefix='cairn-configured-')
        for name in ('up', 'work'):
            (pathlib.Path(directory.name) / name).mkdir()
        env = dict(os.environ, REPO=str(ROOT), LAYER=directory.name, INSTALL=install, BUILD=t.build.name)
        r = subprocess.run(['unshare', '--mount', 'sh', '-ec', CONFIGURE], env=env, capture_output=True, timeout=HANG_S * 3)
        _configured[install] = directory if r.returncode == 0 else None
    layer = _configured[install]
    return f'{layer.name}/up' if layer else None


class Run:
    """Runs command blocks on a Site. `members` are the machines that the mark `all` selects. `install` holds the
    arguments of `make install`, and `setup` is BUILT_IN or OWN.
    """

    def __init__(self, t, setup, names=MEMBERS, install='PREFIX=/usr', **site):
        self.t, self.setup = t, setup
        self.site = Site(t, names, over_repo=configured(t, install) if os.getuid() == 0 else None, **site)
        self.members = [name for name in names if name in MEMBERS]
        self.is_installed = False
        self.page = CLUSTER if setup == BUILT_IN else OWN_CLUSTER

    @staticmethod
    def blocks(page, count, heading=None):
        """Returns the titled blocks of a page or of one section. Asserts their number, so that the test notices
        changes to the page.
        """
        blocks = titled(page, heading)
        assert len(blocks) == count, f'{page}, {heading}: {len(blocks)} blocks, but the test expects {count}: {blocks}'
        return blocks

    def at(self, name, text, ok=True, cwd='/srv'):
        """Runs shell commands on a machine. On the admin machine, the client's variables are set first."""
        if name == ADMIN:
            text = f'[ ! -e ~/cairn.env ] || . ~/cairn.env\n{text}'
        return self.site[name].sh(text, ok=ok, cwd=cwd)

    def admin(self, text, ok=True):
        """Runs shell commands on the admin machine."""
        return self.at(ADMIN, text, ok)

    def run(self, block, on=None, cwd='/srv'):
        """Runs the block on the machines that its mark names. Returns the stdout of the last one, or None if the
        block is for the other setup.

        With `on`, it adapts m1's block to these members and runs it on all of them concurrently.
        """
        note_executed(block)
        if block.setup not in (None, self.setup):
            return None
        print(f'   {block.page} {block.number + 1} ({block.mark}{" as " + ",".join(on) if on else ""})', flush=True)
        names = on or (self.members if block.mark == 'all' else [block.mark])
        outs = self.site.everywhere(
            lambda m: self.at(m.name, for_member(block.text, m.name) if on else block.text, cwd=cwd), names)
        return outs[-1][0]

    def run_all(self, blocks, on=None):
        """Runs the blocks in order."""
        for block in blocks:
            self.run(block, on)

    def prepare_admin(self):
        """Creates the certificates, and configures the client."""
        make, *others = self.blocks(self.page, 1 if self.setup == BUILT_IN else 3, 'Create the certificates')
        self.run_all([make, *others[1:], *self.blocks(self.page, 1, 'Configure the client')])

    def install_programs(self):
        """Installs Cairn on all machines, once."""
        if not self.is_installed:
            self.run(self.blocks(INSTALL, 1)[0], on=list(self.site.machines), cwd=str(ROOT))
            self.admin(SCP)
        self.is_installed = True

    def run_at_home(self, block, *names):
        """Runs the unchanged block on one machine after the other, where `scp` has put their files."""
        return [self.run(block._replace(mark=name), cwd=f'/srv/{name}') for name in names][-1]

    def start_all(self):
        """Sets up the documented cluster, and writes one key. Returns the output of the command that creates it."""
        self.install_programs()
        self.prepare_admin()
        if self.setup == BUILT_IN:
            copy, install, bootstrap = self.blocks(CLUSTER, 3, 'Install the members')
            self.run(copy)
            self.run_at_home(install, 'm1', 'm2')
            out = self.run_at_home(bootstrap, 'm3')
        else:
            _, certificates, _, _, start, bootstrap = self.blocks(OWN_CLUSTER, 6)
            self.run_all([certificates, start], on=self.members)
            out = self.run(bootstrap)
        self.admin('cairnctl put /registry/one 1')
        return out

    def json(self, *args):
        return json.loads(self.admin(f'cairnctl {" ".join(args)} -w json')[0])

    def revision(self):
        return self.json('get', 'x')['header']['revision']

    def lose(self, *names, restarts=False):
        """Kills the members and destroys their data."""
        for name in names:
            self.site[name].kill()
        for name in names:
            self.at(name, f'rm -r {DATA}' + '; systemctl start --no-block cairn' * restarts)

    def enable_authentication(self):
        """Runs the steps of the authentication page."""
        self.run_all(self.blocks('how-to/authentication.md', 7, 'Enable RBAC'))

    def quiet_time(self):
        """Returns a time at which the cluster has its current contents, given that a restore may be 2 s early."""
        time.sleep(3)
        now = self.admin('date -u +%Y-%m-%dT%H:%M:%SZ')[0].strip()
        time.sleep(2)
        return now

    def wait_healthy(self):
        """Waits until all members pass `endpoint health`."""
        health = functools.partial(self.admin, 'cairnctl endpoint health --cluster', ok=False)
        until('the members are healthy', lambda: health()[2] == 0, HANG_S, health)

    def member_names(self):
        """Returns the sorted member names."""
        return sorted(line.split(', ')[2] for line in self.admin('cairnctl member list')[0].splitlines())

    def assert_equal(self):
        """Waits until all members report the same hash."""
        hashes = functools.partial(self.admin, 'cairnctl endpoint hashkv --cluster')
        until('the hashes are equal', lambda: len({line.split(', ')[1] for line in hashes()[0].splitlines()}) == 1, HANG_S, hashes)
