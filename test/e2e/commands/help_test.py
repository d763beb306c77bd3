"""Tests the help of every command of cairnctl and cairnutl: its width, its examples and its man page entry."""
import functools
import itertools
import os
import re
import shlex
import subprocess

from cairn_test import HANG_S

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


@functools.cache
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


def examples_of(t, command, columns=None):
    """Returns the example commands as lists of words, as a shell would read them."""
    section = re.search(r'^Examples:\n((?:  .*\n|\n)+)', help_of(t, command, columns), re.M)
    lines = section[1].replace('\\\n', '').splitlines() if section else []
    return [words for line in lines if (words := shlex.split(line, comments=True))]


def check_example(t, words):
    """Checks the commands and flags in each part of a pipeline that runs one of the tools. Returns those commands."""
    found = []
    for start in (i for i, word in enumerate(words) if word in TOOLS):
        args = list(itertools.takewhile(lambda word: word not in ('|', '<', '>', '&&', '--'), words[start + 1:]))
        # With --help, the parser resolves the command and parses every flag and value, but runs nothing.
        text = output_of(t.build, (words[start], *args, '--help'))
        usage = re.search(r'^Usage:\n  (.*)', text, re.M)[1].split()
        command = max((c for c in commands(t) if list(c) == usage[:len(c)]), key=len)
        assert not subcommands(t, command) and all(name in args for name in command[1:]), (words, command)
        for flag in (arg.split('=')[0] for arg in args if arg.startswith('--')):  # hidden aliases also parse
            assert re.search(rf' {flag}\s', text.split('Flags:', 1)[1] + output_of(t.build, ('cairnctl', 'options'))), (words, flag)
        found.append(command)
    return found


def test_every_command_has_a_valid_example(t):
    missing = []
    for command in commands(t):
        examples = examples_of(t, command)
        assert examples == examples_of(t, command, 60), command
        shown = [c for words in examples for c in check_example(t, words)]
        if not subcommands(t, command) and command not in shown:
            missing.append(' '.join(command))
    assert not missing, missing


def test_man_pages_have_the_examples(t):
    for tool in TOOLS:
        page = (t.build / 'src/cmd' / f'{tool}.1').read_text().replace('\\-', '-')
        sections = page.split('\n.SS ')[1:]
        assert len(sections) == sum(not subcommands(t, c) for c in commands(t, (tool,)))
        assert [s.split('\n')[0] for s in sections if '\nExamples:\n' not in s] == []


def test_the_recovery_group_and_the_version_flag(t):
    assert re.search(r'Backup and recovery commands\n(  .*\n)*  snapshot', help_of(t, ('cairnctl',)))
    assert re.search(r'Cluster maintenance commands\n(  .*\n)*  snapshot', help_of(t, ('etcdctl',)))
    assert 'recovery' not in help_of(t, ('etcdctl',)) and t.run([t.bin('etcdctl'), '--version'], ok=False)[2] != 0
    for tool in TOOLS:
        assert output_of(t.build, (tool, '--version')) == output_of(t.build, (tool, 'version'))
