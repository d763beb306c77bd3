/* SPDX-License-Identifier: Apache-2.0
 *
 * DNS discovery (--discovery-srv): builds the initial cluster from SRV records, with etcd's
 * messages.
 *
 * Each record is a member. The record that resolves to one of this member's advertised peer URLs
 * gets its name, and the others are named 0, 1, and so on. Member IDs depend on URLs, not names,
 * and each member publishes its real name later.
 */
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "os/os.h"
#include "config/config.h"

/* Resolves the advertised peer URLs, in order. A Unix socket gives "". */
static int resolve_own(const struct strv *urls, struct strv *out, struct buf *error)
{
    for (size_t i = 0; i < urls->count; i++) {
        struct buf address = BUF_INIT, from = BUF_INIT;
        int err = 0;
        if (!url_is_unix(urls->items[i])) {
            buf_append_slice(&from, url_address(urls->items[i]));
            err = os_resolve(buf_cstr(&from), &address);
        }
        if (err != 0) {
            os_lookup_error(buf_cstr(&from), error);
        }
        strv_add(out, buf_slice(&address));
        buf_deinit(&address);
        buf_deinit(&from);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

struct srv_lookup {
    const struct config *config;
    const char *scheme;
    const char *service;
    struct strv own;
    int next_name;
};

/* Returns this member's URL that resolves to `address`, or NULL. */
static const char *own_url(const struct srv_lookup *s, const char *address)
{
    const char *url = NULL;
    for (size_t i = 0; i < s->own.count; i++) {
        if (strcmp(s->own.items[i], address) == 0) {
            url = s->config->advertise_peer_urls.items[i];
        }
    }
    return url;
}

/* Adds the record's name=URL pair to *found, or stores in *error why it is unusable. */
static void add_record(struct srv_lookup *s, const struct os_srv *srv, struct strv *found,
                       struct buf *error)
{
    struct buf host = BUF_INIT, address = BUF_INIT, pair = BUF_INIT;
    buf_printf(&host, "%s:%u", srv->target, srv->port);
    if (os_resolve(buf_cstr(&host), &address) != 0) {
        buf_clear(error);
        os_lookup_error(buf_cstr(&host), error);
    } else {
        const char *own = own_url(s, buf_cstr(&address));
        const char *name = flag_text(s->config->flags, FLAG_ID_NAME);
        if (own != NULL && name[0] != '\0') {
            buf_printf(&pair, "%s=", name);
        } else {
            buf_printf(&pair, "%d=", s->next_name++);
        }
        size_t url_at = pair.len;
        buf_printf(&pair, "%s://%.*s:%u", s->scheme, (int)strlen(srv->target) - 1, srv->target,
                   srv->port);
        bool is_secure = strcmp(s->scheme, "https") == 0;
        if (own != NULL && url_is_secure(own) != is_secure) {
            buf_clear(error);
            buf_printf(error,
                       "bootstrap at %s from DNS for %s has scheme mismatch with expected peer %s",
                       buf_cstr(&pair) + url_at, s->service, own);
        } else {
            strv_add(found, buf_slice(&pair));
        }
    }
    buf_deinit(&host);
    buf_deinit(&address);
    buf_deinit(&pair);
}

/* Adds the members of one service to *found. Returns ERR_NOT_FOUND if there are none. */
static int lookup_service(struct srv_lookup *s, struct strv *found, struct buf *error)
{
    struct os_srv_list *list = mem_alloc(sizeof(*list));
    struct buf reason = BUF_INIT;
    size_t before = found->count;
    int err = resolve_own(&s->config->advertise_peer_urls, &s->own, error);
    if (err == 0) {
        const char *domain = flag_text(s->config->flags, FLAG_ID_DISCOVERY_SRV);
        err = os_lookup_srv(s->service, domain, list, &reason);
        for (size_t i = 0; err == 0 && i < list->count; i++) {
            add_record(s, &list->items[i], found, &reason);
        }
        err = found->count > before ? 0 : ERR_NOT_FOUND;
        if (err != 0) {
            buf_printf(error, "error querying DNS SRV records for _%s %s", s->service,
                       buf_cstr(&reason));
        }
    }
    strv_deinit(&s->own);
    buf_deinit(&reason);
    mem_free(list);
    return err;
}

static void log_lookup(const struct srv_lookup *s, const struct strv *found, struct buf *error)
{
    const struct config *c = s->config;
    struct buf rest = BUF_INIT, msg = BUF_INIT;
    bool is_secure = strcmp(s->scheme, "https") == 0;
    strv_json(&rest, found);
    if (error->len > 0) {
        buf_append_cstr(&rest, ",\"error\":");
        log_json_string(&rest, error->data, error->len);
    }
    buf_printf(&msg, "get cluster for etcd-server%s SRV", is_secure ? "-ssl" : "");
    log_info(
        buf_cstr(&msg), LOG_STR("service-scheme", s->scheme), LOG_STR("service-name", s->service),
        LOG_STR("server-name", flag_text(c->flags, FLAG_ID_NAME)),
        LOG_STR("discovery-srv", flag_text(c->flags, FLAG_ID_DISCOVERY_SRV)),
        LOG_STRS("advertise-peer-urls", c->advertise_peer_urls.items, c->advertise_peer_urls.count),
        LOG_JSON("found-cluster", buf_cstr(&rest)));
    buf_deinit(&rest);
    buf_deinit(&msg);
}

/* Looks up the TLS and the plain service. Appends one line to `errors` for each that fails. */
static void lookup_all(const struct config *c, struct strv *found, struct buf *errors)
{
    static const char *const kinds[][2] = {{"https", "etcd-server-ssl"}, {"http", "etcd-server"}};
    const char *suffix = flag_text(c->flags, FLAG_ID_DISCOVERY_SRV_NAME);
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        struct buf service = BUF_INIT, error = BUF_INIT;
        buf_printf(&service, "%s%s%s", kinds[i][1], suffix[0] == '\0' ? "" : "-", suffix);
        struct srv_lookup s = {.config = c, .scheme = kinds[i][0], .service = buf_cstr(&service)};
        int err = lookup_service(&s, found, &error);
        log_lookup(&s, found, &error);
        if (err != 0) {
            buf_append_cstr(errors, errors->len > 0 ? "\n" : "");
            buf_append_slice(errors, buf_slice(&error));
        }
        buf_deinit(&service);
        buf_deinit(&error);
    }
}

static bool has_member(const struct strv *found, const char *name)
{
    size_t len = strlen(name);
    bool has = false;
    for (size_t i = 0; i < found->count; i++) {
        has = has || (strncmp(found->items[i], name, len) == 0 && found->items[i][len] == '=');
    }
    return has;
}

int config_discover_srv(struct config *c, struct buf *error)
{
    struct strv found = {0};
    struct buf errors = BUF_INIT, cluster = BUF_INIT;
    const char *name = flag_text(c->flags, FLAG_ID_NAME);
    int err = 0;
    lookup_all(c, &found, &errors);
    if (errors.len > 0) {
        log_warn("failed to resolve during SRV discovery", LOG_STR("error", buf_cstr(&errors)));
    }
    for (size_t i = 0; i < found.count; i++) {
        log_info("got bootstrap from DNS for etcd-server", LOG_STR("node", found.items[i]));
    }
    if (found.count == 0) {
        buf_printf(error, "error setting up initial cluster: %s", buf_cstr(&errors));
        err = ERR_NOT_FOUND;
    } else if (!has_member(&found, name)) {
        buf_printf(error,
                   "error setting up initial cluster: cannot find local etcd member \"%s\" in SRV "
                   "records",
                   name);
        err = ERR_NOT_FOUND;
    } else {
        strv_sort(&found);
        strv_join(&cluster, &found, ",");
        config_cluster_set(c, buf_cstr(&cluster));
    }
    strv_deinit(&found);
    buf_deinit(&errors);
    buf_deinit(&cluster);
    return err;
}
