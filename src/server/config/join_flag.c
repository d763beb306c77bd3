/* SPDX-License-Identifier: Apache-2.0
 *
 * Expands --join into etcd's flags for the initial cluster and for this member's URLs.
 */
#include "base/err.h"
#include "base/url.h"
#include "config/config.h"
#include "membership/join_list.h"

static bool has_text(const struct flags *f, enum flag_id id)
{
    return flag_text(f, id)[0] != '\0';
}

/* A URL that is given decides. Otherwise the certificate settings do. */
static const char *scheme_of(const struct flags *f, enum flag_id urls, enum flag_id cert_file,
                             enum flag_id auto_tls)
{
    bool is_tls =
        flag_is_given(f, urls) && has_text(f, urls)
            ? strstr(flag_text(f, urls), "https://") != NULL
            : has_text(f, FLAG_ID_PKI_DIR) || has_text(f, cert_file) || flag_bool(f, auto_tls);
    return is_tls ? "https" : "http";
}

static int default_set(struct flags *f, enum flag_id id, struct buf *text, struct buf *error)
{
    int err = flag_is_given(f, id) ? 0 : flag_set(f, id, buf_cstr(text), FLAG_BY_COMMAND, error);
    buf_clear(text);
    return err;
}

/* A listener needs an IP address, and a name may not resolve before the member runs. */
static const char *listen_host(const struct join_entry *self)
{
    return self->is_address || strcmp(self->host, "localhost") == 0 ? self->host : "0.0.0.0";
}

static int peer_flags_set(struct flags *f, const struct join_entry *self, const char *scheme,
                          struct buf *error)
{
    const enum flag_id advertise = FLAG_ID_INITIAL_ADVERTISE_PEER_URLS;
    struct buf url = BUF_INIT;
    int err = 0;
    buf_printf(&url, "%s://%s:%u", scheme, self->host, self->peer_port);
    if (flag_is_given(f, advertise) && strcmp(flag_text(f, advertise), buf_cstr(&url)) != 0) {
        buf_printf(error,
                   "the entry of %s gives the peer URL %s, but --initial-advertise-peer-urls is "
                   "%s. Use the host and port that `cairnctl member list` shows in both",
                   self->name, buf_cstr(&url), flag_text(f, advertise));
        err = ERR_INVALID;
    }
    if (err == 0) {
        err = default_set(f, advertise, &url, error);
    }
    buf_printf(&url, "%s://%s:%u", scheme, listen_host(self), self->peer_port);
    if (err == 0) {
        err = default_set(f, FLAG_ID_LISTEN_PEER_URLS, &url, error);
    }
    buf_deinit(&url);
    return err;
}

/* Appends this machine's host with the scheme and the port of its first TCP client listener. */
static void client_url_derive(const struct flags *f, const struct join_entry *self, struct buf *out)
{
    struct strv urls = {0};
    flag_list(f, FLAG_ID_LISTEN_CLIENT_URLS, &urls);
    for (size_t i = 0; out->len == 0 && i < urls.count; i++) {
        const char *url = urls.items[i];
        if (url[0] != '\0' && !url_is_unix(url)) {
            buf_printf(out, "%s://%s%s", url_is_secure(url) ? "https" : "http", self->host,
                       strrchr(url, ':'));
        }
    }
    strv_deinit(&urls);
}

static int client_flags_set(struct flags *f, const struct join_entry *self, struct buf *error)
{
    const char *scheme =
        scheme_of(f, FLAG_ID_ADVERTISE_CLIENT_URLS, FLAG_ID_CERT_FILE, FLAG_ID_AUTO_TLS);
    struct buf urls = BUF_INIT;
    buf_printf(&urls, "%s://%s:%u", scheme, listen_host(self), self->client_port);
    if (self->is_address && !url_is_local(buf_cstr(&urls))) {
        buf_printf(&urls, ",%s://127.0.0.1:%u", scheme, self->client_port);
    }
    int err = default_set(f, FLAG_ID_LISTEN_CLIENT_URLS, &urls, error);
    client_url_derive(f, self, &urls);
    if (err == 0 && urls.len > 0) {
        err = default_set(f, FLAG_ID_ADVERTISE_CLIENT_URLS, &urls, error);
    }
    buf_deinit(&urls);
    return err;
}

static int flags_set(struct flags *f, const struct join_list *list, struct buf *error)
{
    const char *name = flag_text(f, FLAG_ID_NAME);
    const struct join_entry *self = join_list_find(list, name);
    const char *scheme = scheme_of(f, FLAG_ID_INITIAL_ADVERTISE_PEER_URLS, FLAG_ID_PEER_CERT_FILE,
                                   FLAG_ID_PEER_AUTO_TLS);
    if (self == NULL) {
        buf_printf(error, "no entry has this member's name %s. Set --name to one of", name);
        for (size_t i = 0; i < list->count; i++) {
            buf_printf(error, " %s,", list->items[i].name);
        }
        buf_printf(error, " or write this machine's entry as %s=HOST", name);
        return ERR_INVALID;
    }
    if (flag_is_given(f, FLAG_ID_INITIAL_CLUSTER) && f->replaced_list == NULL) {
        f->replaced_list = mem_strdup(flag_text(f, FLAG_ID_INITIAL_CLUSTER));
    }
    struct buf cluster = BUF_INIT;
    join_list_initial_cluster(list, scheme, &cluster);
    int err = peer_flags_set(f, self, scheme, error);
    if (err != 0) {
        goto out;
    }
    err = client_flags_set(f, self, error);
    if (err != 0) {
        goto out;
    }
    err = flag_set(f, FLAG_ID_INITIAL_CLUSTER, buf_cstr(&cluster), FLAG_BY_COMMAND, error);
    /* At every start, so that an interrupted join is never resumed as a bootstrap. */
    if (err != 0) {
        goto out;
    }
    err = flag_set(f, FLAG_ID_INITIAL_CLUSTER_STATE, "existing", FLAG_BY_COMMAND, error);
out:
    buf_deinit(&cluster);
    return err;
}

int config_expand_join(struct flags *f, struct buf *error)
{
    struct join_list list = {0};
    struct buf reason = BUF_INIT;
    if (!has_text(f, FLAG_ID_JOIN)) {
        return 0;
    }
    int err = join_list_parse(flag_text(f, FLAG_ID_JOIN), &list, &reason);
    if (err == 0 &&
        (has_text(f, FLAG_ID_DISCOVERY_SRV) || has_text(f, FLAG_ID_DISCOVERY_ENDPOINTS))) {
        buf_append_cstr(&reason, "it replaces discovery. Remove the --discovery-* flags");
        err = ERR_INVALID;
    }
    if (err == 0) {
        err = flags_set(f, &list, &reason);
    }
    if (err != 0) {
        buf_printf(error, "cannot use --join: %s", buf_cstr(&reason));
    }
    join_list_deinit(&list);
    buf_deinit(&reason);
    return err;
}
