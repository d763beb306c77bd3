/* SPDX-License-Identifier: Apache-2.0
 *
 * The server side of a WebSocket connection after the handshake, without sockets.
 *
 * wslay parses and formats the frames. This file checks their sequence and answers ping and close
 * frames. It buffers no message, so the caller must bound what it keeps. As in etcd, text and
 * binary messages are equivalent, text is not checked for UTF-8, and there are no extensions.
 *
 * Thread: any, one at a time. Source: RFC 6455 sections 5 and 7. Tests:
 * test/fuzz/websocket_fuzz.c, test/e2e/protocol/websocket_test.py.
 */
#ifndef HTTPAPI_WEBSOCKET_H
#define HTTPAPI_WEBSOCKET_H

#include "base/buf.h"
#include "base/err.h"

struct websocket;

/* Creates a connection. `on_write` receives borrowed bytes for the client, and must accept all of
 * them without calling back into the connection. */
struct websocket *websocket_create(void (*on_write)(void *arg, struct slice bytes), void *arg);
/* Frees the connection, which may be NULL. Writes nothing. */
void websocket_destroy(struct websocket *ws);

/* Decodes bytes from the client, which may be split anywhere. Appends the message data to
 * `out_lines`, with a newline after each message. It appends at most bytes.len + 1 bytes.
 *
 * Returns ERR_CLOSED after a close frame, or ERR_MALFORMED after a protocol violation. In both
 * cases a close frame was written, `out_lines` has the data that preceded it, and the caller must
 * close the connection without calling this function again. */
MUST_USE int websocket_recv(struct websocket *ws, struct slice bytes, struct buf *out_lines);
/* Writes `text` as one frame of a text message. `is_final` ends the message. Writes nothing after a
 * close frame. */
void websocket_send(struct websocket *ws, struct slice text, bool is_final);

#endif
