"""The users and roles that the tests of authentication share, and a member with an audit log."""
import json

ARGS = ['--bcrypt-cost', '4']
ROOT = ('--user', 'root:rpw')
ALICE = ('--user', 'alice:apw')
DENIED = 'etcdserver: permission denied'
EMPTY = 'etcdserver: user name is empty'


def expect_error(run, text, *args, **kw):
    _, err, rc = run(*args, ok=False, **kw)
    assert rc != 0 and text in err, (args, rc, err)


def populate(run):
    """Creates root and alice and enables authentication. alice may read and write [a, c), and read p* and all keys
    from x on.
    """
    run('user', 'add', 'root:rpw')
    run('user', 'grant-role', 'root', 'root')
    run('user', 'add', 'alice:apw')
    run('role', 'add', 'r')
    run('user', 'grant-role', 'alice', 'r')
    run('role', 'grant-permission', 'r', 'readwrite', 'a', 'b')
    run('role', 'grant-permission', 'r', 'readwrite', 'b', 'c')
    run('role', 'grant-permission', 'r', 'read', 'p', '--prefix')
    run('role', 'grant-permission', 'r', 'read', 'x', '--from-key')
    for key in ('a', 'b', 'c', 'p1', 'x', 'z'):
        run('put', key, 'v')
    run('auth', 'enable')


def audited(t, *args, name='default'):
    s = t.server(name=name)
    s.audit = t.dir / 'log' / f'{name}-audit.log'
    s.args = ['--audit-log', str(s.audit), *ARGS, *args]
    return s.start()


def lines(s, **want):
    """Returns the audit records that have the given field values. The log is only complete after the member has
    exited.
    """
    got = [json.loads(x) for x in s.audit.read_text().split('\n')[:-1]]
    return [x for x in got if all(x.get(k) == v for k, v in want.items())]
