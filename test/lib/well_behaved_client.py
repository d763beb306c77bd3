"""A well-behaved client that does 20 puts and 20 gets per second and keeps a 5 s lease alive.

Every error counts as a failure, because etcd's client libraries could hide none of them: they do not retry a put,
and they report a lost lease.
"""
import random
import threading
import time

import h2raw as h2
from abuse import PUT, RANGE, put
from api import LEASE, pb

PACE_S, TTL_S = 0.05, 5


def percentile_ms(times, part):
    """Returns the quantile `part` (0 to 1) of the latencies `times`, converted from seconds to milliseconds."""
    return sorted(times)[min(len(times) - 1, int(len(times) * part))] * 1000 if times else 0


class WellBehavedClient:
    """Context manager that runs the client. Afterward, `times` holds the latencies in seconds and `wrong` the
    errors.
    """

    def __init__(self, endpoint):
        self.endpoint, self.key = endpoint, b'mine/%d' % random.getrandbits(40)
        self.times, self.wrong, self.is_stopped = [], [], False
        self.threads = [threading.Thread(target=self.guard, args=(fn,), daemon=True) for fn in (self.request, self.renew)]

    def guard(self, fn):
        try:
            fn()
        except Exception as e:  # an application would have seen any exception
            self.wrong.append(f'{fn.__name__}, after {len(self.times)} requests: {type(e).__name__} {e}')

    def request(self):
        p = self.endpoint.peer()
        due = time.monotonic()
        while not self.is_stopped:
            value = b'%d' % len(self.times)
            for path, body in ((PUT, put(self.key, value)), (RANGE, pb.RangeRequest(key=self.key))):
                began = time.monotonic()
                answer = p.request(path, body)
                self.times.append(time.monotonic() - began)
            assert pb.RangeResponse.FromString(answer).kvs[0].value == value, f'put {value}, but read {answer}'
            due = max(due + PACE_S, time.monotonic())
            time.sleep(max(0, due - time.monotonic()))
        p.close()

    def renew(self):
        lease, p = random.getrandbits(62) + 1, self.endpoint.peer()
        p.request(LEASE + 'LeaseGrant', pb.LeaseGrantRequest(TTL=TTL_S, ID=lease))
        sid = p.open(path=LEASE + 'LeaseKeepAlive')
        while not self.is_stopped:
            p.send(h2.data(sid, pb.LeaseKeepAliveRequest(ID=lease)))
            f = p.until(lambda kind, flags, st, payload: st == sid and kind in (h2.DATA, h2.RST) or flags & h2.END_STREAM)
            assert f is not None and f[0] == h2.DATA and pb.LeaseKeepAliveResponse.FromString(f[3][5:]).TTL == TTL_S, f'lost its lease: {f}'
            for _ in range(int(TTL_S / 3 / PACE_S)):
                if not self.is_stopped:
                    time.sleep(PACE_S)
        p.close()

    def __enter__(self):
        for t in self.threads:
            t.start()
        return self

    def __exit__(self, *_):
        self.is_stopped = True
        for t in self.threads:
            t.join()

    p50_ms = property(lambda self: percentile_ms(self.times, 0.5))
    p99_ms = property(lambda self: percentile_ms(self.times, 0.99))
    max_ms = property(lambda self: percentile_ms(self.times, 1))
