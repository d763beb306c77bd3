# SPDX-License-Identifier: Apache-2.0
"""Row of bench.py for the overhead that the usage accounting of `cairnctl top` adds to a put."""
import instructions

PUT = 'top: counting a put'
SHARE_MAX = 1  # percent
COUNT = 10_000


def names():
    return [PUT]


def run(bench, binary):
    """Counts server instructions with callgrind, because the overhead is too small to show in throughput."""
    got = instructions.request(bench.t, binary, 'put', COUNT)
    total = sum(got.values())
    ours = sum(n for (module, _), n in got.items() if module == 'member/usage')
    share = 100 * ours / total
    line = (f'{PUT}: {ours:.0f} of {total:.0f} instructions, {share:.2f} % '
            f'[at most {SHARE_MAX}: {"met" if share <= SHARE_MAX else "MISSED"}]')
    print(line, flush=True)
    bench.lines.append(line)
