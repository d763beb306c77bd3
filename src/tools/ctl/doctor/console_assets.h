/* SPDX-License-Identifier: Apache-2.0
 *
 * Serves the files of console/, embedded at build time, for `cairnctl console`.
 *
 * Thread: main.
 */
#ifndef CTL_DOCTOR_CONSOLE_ASSETS_H
#define CTL_DOCTOR_CONSOLE_ASSETS_H

#include "net/http.h"

/* Responds with headers that isolate the page from other sites. */
void console_respond(struct net_http_req *req, int status, const char *type, struct slice body);
/* Responds with the file at `path`, which is "/console" or lies below it, or with 404. /console/about
 * tells the page whether it may write, and describes its `source`, which is "" for a cluster. */
void console_respond_asset(struct net_http_req *req, struct slice path, bool writes,
                           const char *source);

#endif
