"""Tests `cairnctl member replace`, which replaces a lost member in one command that can be repeated after an
interruption.
"""
import json
import re
import shutil
import subprocess
import time

from cairn_test import until
from cluster import Cluster


def lose(m):
    m.kill()
    shutil.rmtree(m.data_dir)


def settings(script):
    """Returns the variables that the script sets on the new machine, such as {ETCD_NAME: m3}."""
    assert subprocess.run(['sh', '-n'], input=script, text=True).returncode == 0, script
    return dict(re.findall(r'^(ETCD_\w+)="(.*)"$', script, re.M))


def start_replacement(c, m, variables):
    assert variables['ETCD_NAME'] == m.name and variables['ETCD_INITIAL_ADVERTISE_PEER_URLS'] == m.peer_url, variables
    m.initial = (variables['ETCD_INITIAL_CLUSTER_STATE'], variables['ETCD_INITIAL_CLUSTER'])
    m.start()
    # The promotion waits until the new member has the data.
    until('m3 has published its name', lambda: f', {m.name}, ' in c.ctl('member', 'list', members=c.members[:2])[0])
    assert 'promoted in cluster' in c.ctl('member', 'promote', m.name, members=c.members[:2])[0]
    c.wait()
    members = c.json('member', 'list')['members']
    assert len(members) == 3 and not any(x.get('isLearner') for x in members), members
    assert len(set(c.hashes())) == 1


def test_a_lost_member(t):
    c = Cluster(t).start()
    c.ctl('put', 'a', '1')
    lost, rest = c.members[2], c.members[:2]
    out, err, rc = c.ctl('member', 'replace', 'm3', ok=False)
    assert (out, rc) == ('', 1) and 'm3: it is still running at' in err and 'stop it first' in err, err
    lose(lost)
    # Any endpoint works, even if the lost member is listed first.
    script, err, _ = c.ctl('member', 'replace', 'm3', members=[lost, rest[0]])
    assert 'removing member m3' in err, err
    again = c.ctl('member', 'replace', 'm3', members=rest[1:])[0]
    assert again == script, again
    added = json.loads(c.ctl('member', 'replace', 'm3', '-w', 'json', members=rest)[0])
    assert added['member']['peerURLs'] == [lost.peer_url] and len(added['members']) == 3, added
    start_replacement(c, lost, settings(script))


def test_interrupted_replace_can_be_repeated(t):
    """The command is killed after its first message. Running it again completes the replacement."""
    c = Cluster(t).start()
    lost, rest = c.members[2], c.members[:2]
    lose(lost)
    run = subprocess.Popen([str(t.bin('cairnctl')), *c.flags(rest), 'member', 'replace', 'm3'],
                           stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
    assert b'removing member m3' in run.stderr.readline()
    run.kill()
    run.wait()
    variables = settings(c.ctl('member', 'replace', 'm3', f'--peer-urls={lost.peer_url}', members=rest)[0])
    assert len(c.json('member', 'list', members=rest)['members']) == 3
    start_replacement(c, lost, variables)
    # After an interruption between the removal and the addition, the old peer URLs are unknown.
    lose(lost)
    c.wait(rest)
    time.sleep(1)  # member IDs are derived from the URLs and the time in seconds
    assert 'removed from' in c.ctl('member', 'remove', 'm3', members=rest)[0]
    err = c.ctl('member', 'replace', 'm3', members=rest, ok=False)[1]
    assert 'no member is named m3' in err and '--peer-urls=' in err, err
    start_replacement(c, lost, settings(c.ctl('member', 'replace', 'm3', f'--peer-urls={lost.peer_url}', members=rest)[0]))


def test_replace_never_breaks_the_quorum(t):
    """cairnctl cannot reach m3, but m1 needs it for its quorum."""
    c = Cluster(t)
    c.members[2].args = ['--advertise-client-urls', 'http://127.0.0.1:1']
    c.start()
    c.members[1].kill()
    c.wait(c.members[:1])
    out, err, rc = c.ctl('member', 'replace', 'm3', members=c.members[:1], ok=False)
    assert (out, rc) == ('', 1) and 'there would be no quorum, because only 1 of the 2 other voting members' in err, err
    assert 'm2 is unreachable' in err, err
    assert len(c.json('member', 'list', members=c.members[:1])['members']) == 3
    one = t.server(name='alone').start()
    err = one.ctl('member', 'replace', 'alone', ok=False)[1]
    assert 'alone: it is still running' in err, err
    assert 'replace' not in one.ctl('member', '--help', ctl='etcdctl')[0]
