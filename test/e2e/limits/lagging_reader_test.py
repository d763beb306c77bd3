# SPDX-License-Identifier: Apache-2.0
"""Tests that memory does not grow with the traffic of a client that always has unread responses.

The test measures the resident memory (RSS) of the member and the proxy, not their own accounting.
"""
import dataclasses

import pytest

from unusual_clients import JsonHttp1, LaggingPipeline, LaggingWatch, deployment, protocols
from unusual_transport import TLS13, Quirks

WARM_UP_BYTES = 6_000_000
GROWTH_MIB = 15  # a quarter of the traffic after the warm-up
PLAINTEXT = Quirks(receive_buffer=65536, window=30_000)
TLS = dataclasses.replace(PLAINTEXT, tls=TLS13, max_fragment=4096, key_update_bytes=100_000)
CASES = [pytest.param(route, quirks, protocol, kind,
                      id=f'{route}-{"tls" if quirks.tls else "plaintext"}-{protocol.__name__}-{kind.__name__}')
         for route, quirks in [('member', PLAINTEXT), ('member', TLS), ('gateway', PLAINTEXT), ('grpc-proxy', TLS)]
         for protocol in protocols(route, quirks)
         for kind in [LaggingWatch] + [LaggingPipeline] * (protocol is JsonHttp1)]


@pytest.mark.nightly
@pytest.mark.parametrize('route, quirks, protocol, kind', CASES)
def test_memory_does_not_grow_with_traffic(t, route, quirks, protocol, kind):
    with deployment(t, route, quirks) as d:
        reader = kind(d, protocol(t, d.port, quirks), protocol.LAG_BYTES)
        reader.transfer(WARM_UP_BYTES)
        before = d.memory_mib()
        reader.transfer(10 * WARM_UP_BYTES)
        growth = {name: round(mib - before[name], 1) for name, mib in d.memory_mib().items()}
        print(f'growth in MiB: {growth}')
        assert max(growth.values()) < GROWTH_MIB, growth
        reader.read_until(0)
