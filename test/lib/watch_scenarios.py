"""Watch scenarios with their exact responses (client-api 2.2). They run against a member, the proxy and etcd."""
from watch_stream import WatchStream, describe, short


def expect(w, *texts):
    for text in texts:
        got = describe(w.read())
        assert got == text, f'expected: {text}\n     got: {got}'


def events(w, count):
    """Reads responses until `count` events have arrived. Returns them in short form."""
    out = []
    while len(out) < count:
        out += w.read().events
    return [short(e) for e in out]


def test_live(t):
    s = t.server().start()
    w = WatchStream(s.client_port)
    w.create(b'k', prev_kv=True)
    expect(w, 'id=0 created rev=1')
    w.create(b'k', b'l')
    expect(w, 'id=1 created rev=1')
    s.ctl('put', 'k', '1')
    got = sorted(describe(w.read()) for _ in range(2))
    assert got == ['id=0 rev=2 PUT k=1@2', 'id=1 rev=2 PUT k=1@2'], got
    s.ctl('put', 'ka', 'x')
    expect(w, 'id=1 rev=3 PUT ka=x@3')
    w.cancel(1)
    expect(w, 'id=1 canceled rev=3')
    w.cancel(77)
    s.ctl('put', 'k', '2')
    expect(w, 'id=0 rev=4 PUT k=2@4 (was 1@2)')
    s.ctl('del', 'k')
    expect(w, 'id=0 rev=5 DELETE k@5 (was 2@4)')
    w.half_close()
    s.ctl('put', 'k', '3')
    expect(w, 'id=0 rev=6 PUT k=3@6')
    w.close()


def test_txn_is_one_response(t):
    s = t.server().start()
    w = WatchStream(s.client_port)
    w.create(b'', b'\0')
    expect(w, 'id=0 created rev=1')
    s.ctl('txn', input='\nput b 1\nput a 2\nput c 3\n\n\n')
    expect(w, 'id=0 rev=2 PUT b=1@2 PUT a=2@2 PUT c=3@2')
    s.ctl('del', '', '--from-key')
    expect(w, 'id=0 rev=3 DELETE a@3 DELETE b@3 DELETE c@3')
    w.close()


def test_ids(t):
    s = t.server().start()
    w = WatchStream(s.client_port)
    w.create(b'a', watch_id=1)
    w.create(b'a')
    w.create(b'a')
    w.create(b'a', watch_id=1)
    w.create(b'a', watch_id=-5)
    expect(w, 'id=1 created rev=1', 'id=0 created rev=1', 'id=2 created rev=1',
           'id=-1 created canceled rev=1 "mvcc: duplicate watch ID provided on the WatchStream"',
           'id=-5 created rev=1')
    w.cancel(0)
    w.create(b'a')
    expect(w, 'id=0 canceled rev=1', 'id=3 created rev=1')
    w.create(b'b', b'a')
    w.create(b'b', b'b')
    expect(w, *['id=-1 created canceled rev=1 "mvcc: watcher range is empty"'] * 2)
    w.create(b'a', start_revision=-1)
    expect(w, 'id=-1 created canceled rev=1 "etcdserver: mvcc: required revision has been compacted"')
    w.send(b'')
    w.create(b'z')
    expect(w, 'id=4 created rev=1')
    w.close()


def test_revisions(t):
    s = t.server().start()
    for i in range(2, 8):
        s.ctl('put', f'k{i % 3}', str(i))
    w = WatchStream(s.client_port)
    w.create(b'k', b'l', start_revision=4, prev_kv=True)
    expect(w, 'id=0 created rev=7')
    assert events(w, 4) == ['PUT k1=4@4', 'PUT k2=5@5 (was 2@2)', 'PUT k0=6@6 (was 3@3)',
                            'PUT k1=7@7 (was 4@4)']
    w.cancel(0)
    expect(w, 'id=0 canceled rev=7')
    w.create(b'k', b'l', start_revision=9)
    expect(w, 'id=1 created rev=7')
    s.ctl('put', 'k', 'early')
    w.progress()  # no response before the watch's start revision
    s.ctl('put', 'k', 'late')
    expect(w, 'id=1 rev=9 PUT k=late@9')
    w.progress()
    expect(w, 'id=-1 rev=9')
    w.close()


def test_filters(t):
    s = t.server().start()
    w = WatchStream(s.client_port)
    w.create(b'k', filters=[0])
    w.create(b'k', filters=[1])
    w.create(b'k', filters=[0, 1])
    w.create(b'k', filters=[7])
    for i in range(4):
        expect(w, f'id={i} created rev=1')
    s.ctl('put', 'k', '1')
    assert sorted(describe(w.read()) for _ in range(2)) == ['id=1 rev=2 PUT k=1@2', 'id=3 rev=2 PUT k=1@2']
    s.ctl('del', 'k')
    assert sorted(describe(w.read()) for _ in range(2)) == ['id=0 rev=3 DELETE k@3', 'id=3 rev=3 DELETE k@3']
    w.close()


def test_compacted(t):
    s = t.server().start()
    for i in range(2, 12):
        s.ctl('put', 'k', str(i))
    s.ctl('compact', '8', '--physical')
    w = WatchStream(s.client_port)
    w.create(b'k', start_revision=7)
    expect(w, 'id=0 created rev=11', 'id=0 canceled rev=0 compacted=8')
    w.create(b'k', watch_id=0)
    expect(w, 'id=1 created rev=11')
    w.cancel(0)
    expect(w, 'id=0 canceled rev=11')
    w.create(b'k', start_revision=8, prev_kv=True)
    expect(w, 'id=2 created rev=11')
    assert events(w, 4) == ['PUT k=8@8', 'PUT k=9@9 (was 8@8)', 'PUT k=10@10 (was 9@9)',
                            'PUT k=11@11 (was 10@10)']
    w.close()


def test_progress(t):
    s = t.server(args=['--watch-progress-notify-interval', '200ms']).start()
    w = WatchStream(s.client_port)
    w.progress()  # no response without watches
    w.create(b'k', progress_notify=True)
    w.create(b'l')
    expect(w, 'id=0 created rev=1', 'id=1 created rev=1', 'id=0 rev=1')
    s.ctl('put', 'l', '1')
    got = w.read()
    while not got.events:
        assert describe(got) == 'id=0 rev=1' or describe(got) == 'id=0 rev=2', got
        got = w.read()
    got = w.read()
    while describe(got) != 'id=0 rev=2':
        assert describe(got) == 'id=0 rev=1', got
        got = w.read()
    w.close()


def test_fragments(t):
    s = t.server(args=['--max-request-bytes', '300000']).start()
    for i in range(12):
        s.ctl('put', f'k{i:02}', input='v' * 200000)
    puts = ''.join(f'del k{i:02}\n' for i in range(12))
    w = WatchStream(s.client_port, window=65535)  # smaller than any fragment
    w.create(b'k', b'l', prev_kv=True, fragment=True)
    expect(w, 'id=0 created rev=13')
    s.ctl('txn', input=f'\n{puts}\n\n')
    got = [w.read()]
    while got[-1].fragment:
        got.append(w.read())
    assert [len(r.events) for r in got] == [4, 4, 4], got
    assert all(r.header.revision == 14 and r.watch_id == 0 for r in got)
    w.close()


def test_slow_and_restart(t):
    """A slow stream receives all events eventually, and the history survives a restart."""
    s = t.server().start()
    slow = WatchStream(s.client_port, window=1000)
    slow.create(b'k', b'l')
    expect(slow, 'id=0 created rev=1')
    value = 'v' * 4000
    count = 400
    for base in range(0, count, 100):
        puts = ''.join(f'put k{i} {value}\n' for i in range(base, base + 100))
        s.ctl('txn', input=f'\n{puts}\n\n')
    got = []
    while len(got) < count:
        got += [e.kv.key.decode() for e in slow.read().events]
    assert got == [f'k{i}' for i in range(count)]
    slow.close()
    s.stop()
    s.start()
    w = WatchStream(s.client_port)
    w.create(b'k', b'l', start_revision=2)
    expect(w, 'id=0 created rev=5')
    got = []
    while len(got) < count:
        got += [e.kv.key.decode() for e in w.read().events]
    assert got == [f'k{i}' for i in range(count)]
    w.close()
