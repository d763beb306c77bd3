"""Parses the command blocks of docs/operations.md and runs them on simulated machines."""
import collections
import os
import pathlib
import re
import subprocess
import tempfile
import time

from cairn_test import ROOT
from machines import ADDRESSES, ADMIN, Site

PAGE = ROOT / 'docs' / 'operations.md'
MEMBERS = ('m1', 'm2', 'm3')
HANG_S = 120

Block = collections.namedtuple('Block', 'section number mark text')


def read(path=PAGE):
    """Returns all shell blocks in order. Each belongs to the heading above it and is marked with the machine that
    runs it.
    """
    blocks, section, mark, lines = [], '', None, []
    for line in pathlib.Path(path).read_text().splitlines():
        if mark is None and line.startswith('#'):
            section = line.lstrip('#').strip()
        elif mark is None and line.startswith('```'):
            m = re.fullmatch(r'```sh (all|admin|m[1-4])', line)
            assert m, f'{section}: a block must be marked with where it runs: {line}'
            mark, lines = m.group(1), []
        elif mark is not None and line.startswith('```'):
            number = sum(b.section == section for b in blocks)
            blocks.append(Block(section, number, mark, '\n'.join(lines)))
            mark = None
        elif mark is not None:
            lines.append(line)
    assert mark is None, f'{section}: unterminated code block'
    return blocks


def for_member(text, name):
    """Rewrites m1's commands with the name and address of another member. The list of all members is unchanged."""
    if name == 'm1':
        return text
    keep = r'm1=https://10\.0\.0\.1:2380'
    text = re.sub(keep, '\0', text)
    text = re.sub(r'\bm1\b', name, text)
    text = re.sub(r'\b10\.0\.0\.1\b', ADDRESSES[name], text)
    return text.replace('\0', 'm1=https://10.0.0.1:2380')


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
    """Runs the document on a Site. `members` are the machines that the mark `all` selects. `install` holds the
    arguments of `make install`.
    """

    def __init__(self, t, names=MEMBERS, install='PREFIX=/usr', **site):
        self.t = t
        self.blocks = read()
        self.site = Site(t, names, over_repo=configured(t, install) if os.getuid() == 0 else None, **site)
        self.members = list(names)
        self.prelude = next(b for b in self.blocks if b.section == 'Operations').text

    def section(self, title, count):
        """Returns the blocks of the section, and asserts their number so that the test notices changes to the
        document.
        """
        blocks = [b for b in self.blocks if b.section == title]
        assert len(blocks) == count, f'"{title}" has {len(blocks)} blocks, the test expects {count}: {blocks}'
        return blocks

    def at(self, name, text, ok=True, cwd='/srv'):
        """Runs shell commands on a machine. On the admin machine, the document's first block runs before them."""
        if name == ADMIN:
            text = f'{self.prelude}\n{text}'
        return self.site[name].sh(text, ok=ok, cwd=cwd)

    def admin(self, text, ok=True):
        """Runs shell commands on the admin machine."""
        return self.at(ADMIN, text, ok)

    def run(self, block, on=None, cwd='/srv'):
        """Runs the block on the machines that its mark names. Returns the stdout of the last one.

        With `on`, it adapts m1's block to these members and runs it on all of them concurrently.
        """
        print(f'   {block.section} {block.number + 1} ({block.mark}{" as " + ",".join(on) if on else ""})', flush=True)
        names = on or (self.members if block.mark == 'all' else [block.mark])
        outs = self.site.everywhere(
            lambda m: self.at(m.name, for_member(block.text, m.name) if on else block.text, cwd=cwd), names)
        return outs[-1][0]

    def start_all(self):
        """Runs the sections that every test begins with: installation, certificates and the first start."""
        install, = self.section('Install', 1)
        self.run(install, cwd=str(ROOT))
        self.site[ADMIN].sh('make install PREFIX=/usr', cwd=str(ROOT))
        make, member, client = self.section('Certificates', 3)
        self.run(make)
        self.run(member, on=self.members)
        self.run(client)
        settings, start, wait = self.section('The first start', 3)
        self.run(settings, on=self.members)
        self.run(start)
        self.run(wait)
        self.admin('cairnctl put /registry/one 1')

    @staticmethod
    def settle():
        """Waits, because a membership change requires that members have been connected for 5 s."""
        time.sleep(6)

    def wait_healthy(self):
        """Waits until all members pass `endpoint health`."""
        end = time.monotonic() + HANG_S
        while True:
            out, err, rc = self.admin('cairnctl endpoint health --cluster', ok=False)
            if rc == 0:
                return
            assert time.monotonic() < end, out + err
            time.sleep(0.2)

    def member_names(self):
        """Returns the sorted member names."""
        return sorted(line.split(', ')[2] for line in self.admin('cairnctl member list')[0].splitlines())

    def assert_equal(self):
        """Waits until all members report the same hash."""
        end = time.monotonic() + HANG_S
        while True:
            out = self.admin('cairnctl endpoint hashkv --cluster')[0]
            if len({line.split(', ')[1] for line in out.splitlines()}) == 1:
                return
            assert time.monotonic() < end, out
            time.sleep(0.2)
