/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared body of the fuzz targets for peer streams.
 *
 * Decoding the input at once and in fragments must yield the same messages or the same error. The
 * first four input bytes set the fragment lengths.
 */
#ifndef FUZZ_PEER_STREAM_H
#define FUZZ_PEER_STREAM_H

#include "peer/frame.h"

struct decoded_messages {
    struct buf bytes;
    size_t count;
};

static int on_message(void *arg, const struct raft_message *m)
{
    struct decoded_messages *s = arg;
    s->count++;
    struct peer_snapshot_part part = {.meta = m->snapshot == NULL ? NULL : &m->snapshot->meta};
    peer_message_encode(&s->bytes, m, m->snapshot == NULL ? NULL : &part, compat_rules(COMPAT_3_6));
    return 0;
}

static void decoder_make(struct peer_decoder *d, enum peer_channel channel,
                         struct decoded_messages *s)
{
    peer_decoder_init(d, channel);
    d->from = 2;
    d->to = 1;
    d->on_message = on_message;
    d->arg = s;
}

/* Runs one input through the decoder of `channel`. Always returns 0. */
static int peer_stream_fuzz(enum peer_channel channel, const uint8_t *data, size_t size)
{
    enum { CUTS = 4 };
    if (size < CUTS) {
        return 0;
    }
    struct slice in = slice_make(data + CUTS, size - CUTS);
    struct decoded_messages whole = {.bytes = BUF_INIT}, fragmented = {.bytes = BUF_INIT};
    struct peer_decoder d;
    decoder_make(&d, channel, &whole);
    int whole_err = peer_decoder_feed(&d, in);
    peer_decoder_deinit(&d);
    decoder_make(&d, channel, &fragmented);
    int fragmented_err = 0;
    for (size_t i = 0; in.len > 0 && fragmented_err == 0; i++) {
        size_t n = 1 + data[i % CUTS];
        n = n < in.len ? n : in.len;
        fragmented_err = peer_decoder_feed(&d, slice_make(in.data, n));
        in = slice_skip(in, n);
    }
    peer_decoder_deinit(&d);
    ensure(whole_err == fragmented_err && whole.count == fragmented.count);
    ensure(slice_equal(buf_slice(&whole.bytes), buf_slice(&fragmented.bytes)));
    buf_deinit(&whole.bytes);
    buf_deinit(&fragmented.bytes);
    return 0;
}

#endif
