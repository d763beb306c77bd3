/* SPDX-License-Identifier: Apache-2.0
 *
 * Resolves --discovery-srv to endpoints through DNS SRV records (cli.md 2.7).
 */
#include "ctl/ctl.h"
#include "os/os.h"

static void add_endpoint(void *arg, bool is_secure, const struct os_srv *srv)
{
    struct ctl *c = arg;
    struct buf url = BUF_INIT;
    buf_printf(&url, "%s://%s:%u", is_secure ? "https" : "http", srv->target, srv->port);
    if (is_secure || cli_bool(c->cli, "insecure-discovery")) {
        c->endpoints[c->endpoint_count++] = slice_cstr(ctl_cstr(c, buf_slice(&url)));
    } else {
        buf_printf(&c->err, "ignoring discovered insecure endpoint \"%s\"\n", buf_cstr(&url));
        ctl_flush(c); /* the next step may be slow */
    }
    buf_deinit(&url);
}

int ctl_discover(struct ctl *c)
{
    const struct cli_value *given = cli_value(c->cli, "endpoints");
    struct slice domain = cli_text(c->cli, "discovery-srv");
    struct buf error = BUF_INIT;
    int rc = 0;
    if (domain.len > 0) {
        c->endpoints = arena_alloc(&c->cli->arena, OS_SRV_CLIENTS_MAX * sizeof(*c->endpoints));
        if (!os_lookup_clients(ctl_cstr(c, domain),
                               ctl_cstr(c, cli_text(c->cli, "discovery-srv-name")), add_endpoint, c,
                               &error)) {
            rc = cli_fail(&c->fail, CLI_RC_ERROR, "dns lookup errors: %s", buf_cstr(&error));
        }
    }
    /* As in etcdctl, falls back to --endpoints if no usable record was found. */
    if (c->endpoint_count == 0) {
        c->endpoints = given->list;
        c->endpoint_count = given->list_count;
    }
    buf_deinit(&error);
    return rc;
}
