/* SPDX-License-Identifier: Apache-2.0
 *
 * Cost fuzzing: sends one connection's input to a whole member, or to a gRPC proxy in front of it,
 * and aborts if the input costs too much.
 *
 * Setup: one member on the simulated machine, with authentication enabled. It has 8 keys under "p",
 * which the user "reader" may read, and 4,000 keys under "s", which only root may read.
 *
 * Volume is the input bytes after HPACK and gzip decompression, plus the response bytes. Work is
 * the number of comparisons executed, plus the bytes copied or searched / 32. No clock is involved.
 * Password hashing runs in libcrypt and is not counted; it is rate-limited instead.
 *
 * A run fails if:
 * - Work exceeds a constant plus a multiple of the volume.
 * - Retained heap exceeds a constant plus a multiple of the volume.
 * - Retained heap exceeds what is charged to the client (http/client_quota.h).
 *
 * The input is one byte of options, then records: selector, repeat count, length (one byte each),
 * and that many bytes of a program. The program expands to the payload, so that a short input can
 * describe a long, repetitive request. Bytes stand for themselves, except:
 *
 *     FF 00 n k   append the last n + 1 bytes 8 * k times
 *     FF 01 k     append the whole payload k times
 *     FF 02 f     wrap the whole payload in protobuf field f
 *     FF other    the byte FF
 */
#ifndef FUZZ_COST_H
#define FUZZ_COST_H

#include "base/buf.h"
#include "grpc/server.h"

enum cost_port { COST_CLIENT, COST_CLIENT_TLS, COST_METRICS, COST_PROXY, COST_PORTS };

/* Bits of the options byte. The upper bits are specific to the target. */
enum {
    COST_CALLER_MASK =
        3, /* 0: anonymous; 1: reader; 2: an invalid token; 3: a token of a future login */
    COST_NO_READ = 4,   /* the client does not read from its socket */
    COST_NO_WINDOW = 8, /* HTTP/2: the client's flow-control window is 0 */
    COST_VARIANT = 16,
};

/* ---- cost.c ---- */

/* Connects. Starts the member on first use. */
void cost_begin(enum cost_port port, uint8_t options);
/* Queues bytes for the server. Returns false once the input is too long or the connection is
 * closed. */
bool cost_send(struct slice bytes);
/* Delivers the rest, checks the cost and disconnects. */
void cost_end(void);
/* The token for the current options; empty for an anonymous caller. */
struct slice cost_token(void);
/* Returns the member's gRPC server, for its method table. */
const struct grpc_server *cost_grpc_server(void);

/* ---- cost_input.c ---- */

struct cost_record {
    uint8_t selector;
    unsigned repeat; /* at least 1 */
    struct buf payload;
};

/* Consumes the next record from `*in`, reusing `out->payload`. Returns false at the end. */
bool cost_record_next(struct slice *in, struct cost_record *out);
/* Sends the HTTP/2 preface, the settings and the initial window. */
void cost_h2_begin(uint8_t options);
/* Sends a frame. Long DATA is split, and other payloads are truncated. Returns as cost_send
 * does. */
bool cost_h2_frame(unsigned type, unsigned flags, uint32_t stream, struct slice payload);
/* Opens a stream. `extra` is appended to the header block as it is. */
bool cost_h2_request(uint32_t stream, const char *method, const char *path, const char *type,
                     struct slice extra, bool is_end);
/* Runs an input as gRPC calls. Selector: the method's index, +128 for gzip. */
void cost_run_grpc(enum cost_port port, struct slice in);
/* Returns a path of the HTTP API. Those under /v3/ take POST, the others GET. */
const char *cost_http_path(unsigned selector);

/* ---- cost_meter.c ---- */

struct cost_meter {
    uint64_t work;
    uint64_t volume;
};

extern struct cost_meter cost_meter;

/* The libFuzzer entry point, defined by each target. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#endif
