# SPDX-License-Identifier: Apache-2.0
"""Row of bench.py for the overhead that the usage accounting of `cairnctl top` adds to a put."""
import instructions

PUT = 'top: counting a put'
SHARE_MOST = 1  # percent
COUNT = 10_000


def names():
    return [PUT]


def run(bench, binary):
    """Counts server instructions with callgrind, because the overhead is too small to show in throughput."""
    got = instructions.request(bench.t, binary, 'put', COUNT)
    whole = sum(got.values())
    ours = sum(n for (room, _), n in got.items() if room == 'member/usage')
    share = 100 * ours / whole
    line = (f'{PUT}: {ours:.0f} of {whole:.0f} instructions, {share:.2f} % '
            f'[at most {SHARE_MOST}: {"met" if share <= SHARE_MOST else "MISSED"}]')
    print(line, flush=True)
    bench.lines.append(line)
