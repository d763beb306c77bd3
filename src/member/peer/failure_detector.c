/* SPDX-License-Identifier: Apache-2.0
 *
 * peer/failure_detector: has the process of a peer ended?
 *
 * Problem     A process that dies closes its connections at once; who waits for its silence waits
 *             for an election time-out.  But connections end for many reasons.
 * Design      The sign is both: the peer has closed the two streams of its messages, has none of
 *             ours, and its machine says of each of its URLs that nobody listens there.  So neither
 *             our own bounds nor its (accepted, then closed), neither silence nor a certificate
 *             that does not fit (a failed handshake) is one; a machine that has lost its power or
 *             its cable says nothing.  It can still be false (a firewall that answers in its name):
 *             raft does not rely on it (raft/fast_election.c).
 * Invariants  Told once; the next time when a stream was there again.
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
