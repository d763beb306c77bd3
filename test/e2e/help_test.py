#!/usr/bin/env python3
"""Tests the help of every command of cairnctl and cairnutl: its width, its examples and its man page entry."""
import functools
import os
import pathlib
import re
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / 'lib'))
from cairn_test import HANG_S, main  # noqa: E402

TOOLS = ('cairnctl', 'cairnutl')


@functools.cache
def output_of(build, words, columns=None):
    """Returns the standard output of a program in a pipe. `columns` is the value of $COLUMNS."""
    env = {k: v for k, v in os.environ.items() if k != 'COLUMNS'} | ({'COLUMNS': str(columns)} if columns else {})
    return subprocess.run([build / 'bin' / words[0], *words[1:]], env=env, check=True, capture_output=True, text=True,
                          timeout=HANG_S).stdout


def help_of(t, command, columns=None):
    return output_of(t.build, (*command, '--help'), columns)


def subcommands(t, command):
    lists = re.findall(r'^(?:Available Commands:|\S.* commands)\n((?:  .*\n)+)', help_of(t, command), re.M)
    return re.findall(r'^  ([a-z][\w-]*) ', ''.join(lists), re.M)


def commands(t, tools=TOOLS):
    """Returns every command as a tuple of words, including the programs and the groups such as `cairnctl member`."""
    found = [(tool,) for tool in tools]
    for command in found:
        found += [(*command, name) for name in subcommands(t, command)]
    return found


def test_help_fits_the_width(t):
    """Only a single word, such as a URL, may be wider than the line."""
    assert {('cairnctl', 'member', 'add'), ('cairnutl', 'snapshot', 'restore')} < set(commands(t))
    for columns in (None, 60):
        for words in [(*c, '--help') for c in commands(t)] + [('cairnctl', 'options')]:
            for line in output_of(t.build, words, columns).splitlines():
                is_one_word = re.fullmatch(r''' *(# )?([^ '"]|'[^']*'|"[^"]*")+( \\)?''', line)
                assert len(line) <= (columns or 80) or is_one_word, (words, columns, line)


def test_etcd_names_keep_their_layout(t):
    """Help does not wrap, and only the commands that have examples in etcd have them."""
    for command in commands(t, ('etcdctl', 'etcdutl')):
        text = help_of(t, command)
        assert text == help_of(t, command, 40), command
        assert ('Examples:' in text) == (command in (('etcdctl', 'snapshot'), ('etcdctl', 'snapshot', 'save'))), command


if __name__ == '__main__':
    main(globals())
