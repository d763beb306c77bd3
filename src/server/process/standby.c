/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens the standby (standby/standby.h) with this process's flags.
 */
#include "standby/standby.h"

#include <string.h>

#include "os/os.h"
#include "process/run.h"
#include "standby/switch.h"

enum { NS_PER_S = 1000000000 };

static bool has_text(const struct flags *f, enum flag_id id)
{
    return flag_text(f, id)[0] != '\0';
}

static bool is_interval(const struct flags *f, enum flag_id id)
{
    return flag_int(f, id) == 0 || flag_int(f, id) >= NS_PER_S;
}

/* A standby has one member, whose data comes only from its source and is in one directory. */
static int flags_check(const struct server_run *r, struct buf *error)
{
    static const enum flag_id excluded[] = {FLAG_ID_WAL_DIR, FLAG_ID_DISCOVERY_SRV,
                                            FLAG_ID_DISCOVERY_ENDPOINTS};
    const struct flags *f = r->flags;
    for (size_t i = 0; i < ARRAY_LEN(excluded); i++) {
        if (has_text(f, excluded[i]) && flag_is_given(f, excluded[i])) {
            buf_printf(error, "remove --%s, which does not apply to a standby",
                       flag_spec(excluded[i])->name);
            return ERR_INVALID;
        }
    }
    size_t entries = 1;
    for (const char *p = r->config.initial_cluster; *p != '\0'; p++) {
        entries += *p == ',';
    }
    if (entries > r->config.advertise_peer_urls.count) {
        buf_append_cstr(
            error, "a standby has one member. List only this machine in --join or "
                   "--initial-cluster. If it was promoted earlier, remove --standby-of instead");
    } else if (strchr(flag_text(f, FLAG_ID_STANDBY_OF), '@') != NULL) {
        buf_append_cstr(error, "a URL contains credentials. Use --standby-user and "
                               "CAIRN_STANDBY_PASSWORD");
    } else if (!is_interval(f, FLAG_ID_STANDBY_VERIFY_INTERVAL) ||
               !is_interval(f, FLAG_ID_STANDBY_SNAPSHOT_INTERVAL)) {
        buf_append_cstr(
            error,
            "--standby-snapshot-interval and --standby-verify-interval must be 0 or at least 1s");
    } else if (has_text(f, FLAG_ID_STANDBY_USER) != has_text(f, FLAG_ID_STANDBY_PASSWORD)) {
        buf_append_cstr(error, "set both --standby-user and CAIRN_STANDBY_PASSWORD, or neither");
    }
    return error->len == 0 ? 0 : ERR_INVALID;
}

int server_standby_open(void *run, bool has_data, struct buf *error)
{
    struct server_run *r = run;
    const struct restore_staging dirs = {r->env->disk, os_append_errno, r->config.data_dir,
                                         "",           false,           NULL};
    const struct flags *f = r->flags;
    struct server_config *sc = &r->config.server;
    struct strv endpoints = {0};
    struct buf reason = BUF_INIT;
    bool has_source = has_text(f, FLAG_ID_STANDBY_OF);
    bool has_switched;
    int err = standby_switch_finish(&dirs, &has_switched, &reason);
    bool is_promoted = standby_state_exists(r->env->disk, r->config.data_dir, DATA_DIR_PROMOTED);
    if (has_source) {
        flag_list(f, FLAG_ID_STANDBY_OF, &endpoints);
    }
    const struct standby_options o = {
        .wait = os_wait(r->env),
        .endpoints = &endpoints,
        .cert = flag_text(f, FLAG_ID_STANDBY_CERT),
        .key = flag_text(f, FLAG_ID_STANDBY_KEY),
        .ca = flag_text(f, FLAG_ID_STANDBY_CACERT),
        .user = flag_text(f, FLAG_ID_STANDBY_USER),
        .password = flag_text(f, FLAG_ID_STANDBY_PASSWORD),
        .verify_interval_s = flag_int(f, FLAG_ID_STANDBY_VERIFY_INTERVAL) / NS_PER_S,
        .snapshot_interval_s = flag_int(f, FLAG_ID_STANDBY_SNAPSHOT_INTERVAL) / NS_PER_S,
        .tls = &r->standby_tls,
        .has_data = has_data,
        .on_status = server_startup_status};
    if (err != 0) {
        goto out;
    }
    if (has_source && !is_promoted) {
        err = flags_check(r, &reason);
    }
    if (err != 0) {
        goto out;
    }
    err = standby_open(&o, &sc->member, &sc->standby, &reason);
    if (err == 0 && !has_source && !is_promoted) {
        err = flags_check(r, &reason);
    }
out:
    if (err != 0) {
        buf_printf(error, "cannot start the standby: %s", buf_cstr(&reason));
        os_loop_run_for(r->env, 0); /* the event loop frees the connections to the source */
    }
    if (r->standby_tls.context != NULL && r->tls.contexts[SERVER_TLS_STANDBY] == NULL) {
        r->tls.contexts[SERVER_TLS_STANDBY] = tls_context_ref(r->standby_tls.context);
    }
    strv_deinit(&endpoints);
    buf_deinit(&reason);
    return err;
}
