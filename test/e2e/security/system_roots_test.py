# SPDX-License-Identifier: Apache-2.0
"""Tests which of the system's CAs are trusted. Go's rules are in src/network/tls/README.md.

test/interop/system_roots_etcd_test.py runs the same cases with etcd's own etcdctl.
"""
import os
import shutil

from cluster import Cluster
from system_roots import VARIABLE_CASES, Site


def test_variables(t):
    Site(t, t.bin('etcdctl')).check(VARIABLE_CASES)


def test_default_locations(t):
    Site(t, t.bin('etcdctl')).check_defaults()


def test_unusual_entries_are_skipped(t):
    site, directory = Site(t, t.bin('etcdctl')), t.dir / 'cas'
    directory.mkdir()
    os.mkfifo(directory / 'fifo')
    for name, target in {'zero': '/dev/zero', 'loop': 'loop', 'dangling': 'missing'}.items():
        (directory / name).symlink_to(target)
    (directory / 'large').write_text(site.ca + '\n' * (4 << 20))
    env = {'SSL_CERT_FILE': '/dev/zero', 'SSL_CERT_DIR': str(directory)}
    assert not site.is_trusted(env)
    (directory / 'ca').symlink_to('../certs/ca.crt')
    assert site.is_trusted(env)


def test_cluster_forms_with_a_mounted_ca(t):
    """The directory has the layout of a Kubernetes ConfigMap. Both ports verify certificates without a CA file."""
    c, directory = Cluster(t, size=2, is_tls=True, args=['--trusted-ca-file=', '--peer-trusted-ca-file=']), t.dir / 'cas'
    (directory / '..data').mkdir(parents=True)
    shutil.copy(c.certs / 'ca.crt', directory / '..data/corp-ca.pem')
    (directory / 'corp-ca.pem').symlink_to('..data/corp-ca.pem')
    for m in c.members:
        m.env = {'SSL_CERT_DIR': str(directory)}
    assert c.start().ctl('put', 'a', '1')[0] == 'OK\n'
