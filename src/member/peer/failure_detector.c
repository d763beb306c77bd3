/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects that a peer's process has exited, without waiting for the election timeout.
 *
 * A process that exits closes its connections immediately, but connections also close for other
 * reasons. The peer is reported down only if all of these hold:
 * - It has closed both streams that carry its messages.
 * - It has no stream attached for our messages.
 * - Each of its URLs refuses connections.
 *
 * Connection limits, timeouts and failed TLS handshakes therefore do not trigger it, and neither
 * does a power or network loss. A firewall can cause a false positive, so Raft does not rely on the
 * report (raft/fast_election.c).
 *
 * Invariant: a peer is reported once, and again only after a stream has reopened.
 */
#include "peer/internal.h"

enum { BOTH_CHANNELS = 1 << PEER_CHANNEL_MESSAGE | 1 << PEER_CHANNEL_MSGAPP, URLS_MAX = 32 };

void peer_detector_check(struct peer *p)
{
    size_t count = p->urls.count;
    bool is_refused = count > 0 && count < URLS_MAX && p->detector.refused == (1U << count) - 1;
    bool has_writer =
        p->writers[PEER_CHANNEL_MESSAGE].req != NULL || p->writers[PEER_CHANNEL_MSGAPP].req != NULL;
    if (p->detector.closed == BOTH_CHANNELS && is_refused && !has_writer &&
        !p->detector.is_reported && !p->is_stopped) {
        p->detector.is_reported = true;
        peer_report_add(p->transport, p->id, PEER_REPORT_DOWN);
    }
}

void peer_detector_on_open(struct peer *p, enum peer_channel channel)
{
    p->detector = (struct peer_failure_detector){.closed = p->detector.closed & ~(1U << channel)};
}

void peer_detector_on_close(struct peer *p, enum peer_channel channel, bool by_peer)
{
    if (by_peer) {
        p->detector.closed |= 1U << channel;
        peer_detector_check(p);
    } else {
        p->detector.closed &= ~(1U << channel);
    }
}

void peer_detector_on_refused(struct peer *p, size_t url)
{
    if (url < URLS_MAX) {
        p->detector.refused |= 1U << url;
        peer_detector_check(p);
    }
}
