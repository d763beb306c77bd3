/* SPDX-License-Identifier: Apache-2.0
 *
 * `backup serve`: serves a recovery point read-only to ordinary clients.
 *
 * A user can thus inspect an earlier state with the usual tools and without a spare machine. The
 * recovery point becomes the data directory of a single-member cluster, with every version since
 * its base backup. A member that rejects all writes runs on it in this process. Revisions are not
 * bumped, so they are the original ones. Leases are removed, so no key expires.
 *
 *     check the address -> DIR/copy/point.db -> DIR/copy/data -> serve -> remove
 *
 * The copy is decrypted, so it is served on a Unix socket in a private directory. With --listen,
 * every local user can connect, but web pages of other origins cannot read it.
 *
 * The copy is in a temporary directory (utl/tmpdir.h). SIGINT or SIGTERM stops the member. Before
 * the member starts, they remove the copy and end the program.
 *
 * See test/e2e/backup/backup_serve_test.py.
 */
#include <inttypes.h>
#include <signal.h>

#include "node/node.h"
#include "auth/password.h"
#include "base/error_text.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/url.h"
#include "ctl/backup/backup_cmd.h"
#include "ctl/backup/backup.h"
#include "utl/tmpdir.h"
#include "os/os.h"
#include "backup/datadir/restore.h"

#define NAME "copy"
#define PEER_URL "http://127.0.0.1:1" /* never used, because there are no peers */
enum { HEARTBEAT_MS = 100, ELECTION_MS = 1000, TIMEOUT_MS = 7000, SEGMENT_BYTES = 1 << 20 };
enum { SOCKET_PATH_BYTES_MAX = 100 }; /* sockaddr_un has 108 */

const struct cli_flag ctl_backup_serve_flags[] = {
    {"to", 0, CLI_STRING, "latest", BACKUP_CMD_TO_HELP},
    BACKUP_CMD_TIMELINE_FLAG,
    {"listen", 0, CLI_STRING, NULL,
     "listen on this TCP address, such as 127.0.0.1:12379, instead of a private Unix socket; "
     "anyone who can connect can read the data"},
    {"dir", 0, CLI_STRING, "backup-mount.tmp",
     "temporary directory for the copy; needs twice the database size and is removed afterward"},
    {"without-auth", 0, CLI_BOOL, NULL,
     "disable authentication; by default, the users and passwords of the recovery point apply"},
    {.name = NULL},
};

struct backup_server {
    struct backup_cmd cmd;
    struct tmpdir copy;
    struct node_config config;
    struct node *member;
    char *url;
    struct strv hosts; /* accepted in the Host header */
    char *data_dir;
    struct backup_point point;
    struct buf member_error; /* the member's error, if it failed */
};

static void print_instructions(struct backup_server *m)
{
    char time[BACKUP_RFC3339_BYTES];
    struct buf out = BUF_INIT;
    backup_time_rfc3339(m->point.time_s, time);
    buf_printf(&out,
               "serving revision %" PRId64 " (%s) read-only at %s\n"
               "in another terminal: ETCDCTL_ENDPOINTS=%s cairnctl get --prefix KEY\n"
               "`get --rev` can read revision %" PRId64 " and later\n",
               m->point.revision, time, m->url, m->url, m->point.base);
    buf_printf(&out, "web console: ETCDCTL_ENDPOINTS=%s cairnctl console\n", m->url);
    if (url_is_unix(m->url)) {
        buf_append_cstr(&out, "only your user can open this socket\n");
    }
    buf_append_cstr(&out, "press Ctrl-C to stop the server and remove the copy\n");
    (void)!os_write(OS_STDOUT, buf_slice(&out));
    buf_deinit(&out);
}

/* ---- the member ---- */

static void on_serving(void *arg)
{
    print_instructions(arg);
}

static void on_fatal(void *arg, int err, const char *text)
{
    struct backup_server *m = arg;
    (void)err;
    buf_clear(&m->member_error);
    buf_append_cstr(&m->member_error, text);
}

static void on_ended(void *arg)
{
    struct backup_server *m = arg;
    os_loop_stop(m->cmd.env);
}

static const struct node_events events = {
    .on_serving = on_serving, .on_fatal = on_fatal, .on_ended = on_ended};

static void configure(struct backup_server *m)
{
    m->config = (struct node_config){
        .env = m->cmd.env,
        .driver = {.name = NAME,
                   .data_dir = m->data_dir,
                   .wal_dir = "",
                   .initial_cluster = NAME "=" PEER_URL,
                   .initial_cluster_token = "",
                   .advertise_peer_urls = PEER_URL,
                   .advertise_client_urls = m->url,
                   .heartbeat_ms = HEARTBEAT_MS,
                   .election_ms = ELECTION_MS,
                   .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
                   .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
                   .quota_bytes = -1,
                   .wal_segment_bytes = SEGMENT_BYTES,
                   .no_sync = true,
                   .is_read_only = true},
        .service = {.request_timeout_ms = TIMEOUT_MS, .bcrypt_cost = AUTH_BCRYPT_COST_MIN},
        .tokens = {.spec = "simple"},
        .client_urls = {{m->url}, 1},
        .host_whitelist = &m->hosts,
        .rejects_other_sites = true,
        .has_json_gateway = true,
        .events = &events,
        .arg = m,
    };
}

static void on_signal(void *arg, int signo)
{
    struct backup_server *m = arg;
    (void)signo;
    node_stop(m->member);
}

static int signals_watch(struct backup_server *m)
{
    int err = os_signal_watch(m->cmd.env, SIGINT, on_signal, m);
    if (err != 0) {
        return err;
    }
    return os_signal_watch(m->cmd.env, SIGTERM, on_signal, m);
}

static int serve(struct backup_server *m)
{
    int err = node_open(&m->config, &m->member, &m->member_error);
    if (err != 0) {
        return err;
    }
    err = node_listen(m->member, &m->member_error);
    if (err == 0) {
        err = signals_watch(m);
    }
    if (err == 0) {
        node_start(m->member);
        os_loop_run(m->cmd.env);
        err = node_has_failed(m->member) ? ERR_CLOSED : 0;
    }
    node_close(m->member);
    return err;
}

/* ---- data directory and address ---- */

static int directory_create(struct backup_server *m)
{
    char *file = tmpdir_path(&m->copy, "point.db");
    int err = backup_cmd_fetch_point(&m->cmd, file, &m->point);
    /* The temporary member is not pinned, so it can serve a backup of any version. */
    struct restore_conf conf = restore_conf_make(m->cmd.env->disk, os_append_errno, NULL, NAME);
    conf.file = file;
    conf.initial_cluster = NAME "=" PEER_URL;
    conf.initial_advertise_peer_urls = PEER_URL;
    conf.data_dir = m->data_dir;
    conf.is_skip_hash_check = true; /* verified when the pieces were joined */
    if (err == 0) {
        log_level_set(LOG_WARN); /* a temporary member's info messages are only noise */
        err = restore_snapshot(&conf, m->cmd.error);
        (void)m->cmd.env->disk->ops->unlink(m->cmd.env->disk, file);
    }
    mem_free(file);
    return err;
}

/* Chooses the socket's URL. The path is absolute if that fits into a socket address and a URL, so
 * that it works from any directory. */
static int socket_choose(struct backup_server *m)
{
    char *path = env_path_join(m->copy.dir, "copy/socket");
    char *absolute = tmpdir_path(&m->copy, "socket"); /* short if `path` could be replaced */
    const char *const candidates[] = {absolute, path};
    struct buf url = BUF_INIT;
    for (size_t i = 0; i < ARRAY_LEN(candidates) && m->url == NULL; i++) {
        if (strlen(candidates[i]) <= SOCKET_PATH_BYTES_MAX &&
            strpbrk(candidates[i], " ,%?#") == NULL) {
            buf_printf(&url, "unix://%s", candidates[i]);
            m->url = mem_strdup(buf_cstr(&url));
            strv_add(&m->hosts, SLICE_LIT("*")); /* no browser reaches the socket */
        }
    }
    if (m->url == NULL) {
        buf_printf(m->cmd.error,
                   "cannot use %s as a socket path. Choose a shorter --dir without spaces or "
                   "special characters",
                   path);
    }
    buf_deinit(&url);
    mem_free(absolute);
    mem_free(path);
    return m->url == NULL ? ERR_INVALID : 0;
}

/* Restricts the Host header to prevent DNS rebinding. */
static void hosts_allow(struct backup_server *m)
{
    struct slice host = url_address(m->url);
    host.len = (size_t)((const uint8_t *)memrchr(host.data, ':', host.len) - host.data);
    strv_add(&m->hosts, host);
}

static int address_check(struct backup_server *m)
{
    struct buf url = BUF_INIT;
    struct buf normalized = BUF_INIT;
    buf_append_cstr(&url, "http://");
    buf_append_slice(&url, cli_text(m->cmd.ctx, "listen"));
    int err = url_check(buf_slice(&url), &normalized, m->cmd.error);
    m->url = mem_strdup(buf_cstr(&normalized));
    buf_deinit(&url);
    buf_deinit(&normalized);
    if (err != 0) {
        buf_append_cstr(m->cmd.error,
                        ": --listen requires an address and a port, such as 127.0.0.1:12379");
        return err;
    }
    hosts_allow(m);
    configure(m);
    err = node_probe_ports(&m->config, &m->member_error);
    if (err != 0) {
        buf_printf(m->cmd.error, "cannot listen on %s: ", m->url);
        os_append_errno(m->cmd.error);
    }
    os_loop_run_for(m->cmd.env, 1); /* the test socket closes in the next loop iteration */
    if (err == 0) {
        log_warn("every user who can connect to this address can read the decrypted backup",
                 LOG_STR("address", m->url));
    }
    return err;
}

/* ---- the command ---- */

static int run(struct backup_server *m)
{
    struct cli_ctx *ctx = m->cmd.ctx;
    const char *dir = cli_cstr(ctx, cli_text(ctx, "dir"));
    bool is_tcp = cli_text(ctx, "listen").len > 0;
    int err = is_tcp ? address_check(m) : 0;
    if (err != 0) {
        return err;
    }
    err = backup_cmd_open(&m->cmd, 0);
    if (err != 0) {
        return err;
    }
    err = tmpdir_open(&m->copy, m->cmd.env, dir, m->cmd.error);
    if (err != 0) {
        return err;
    }
    if (!is_tcp) {
        err = socket_choose(m);
    }
    if (err != 0) {
        return err;
    }
    m->data_dir = tmpdir_path(&m->copy, "data");
    m->cmd.fetch.has_history = true;
    m->cmd.fetch.overrides = (struct backup_overrides){true, cli_bool(ctx, "without-auth")};
    configure(m);
    err = directory_create(m);
    if (err != 0) {
        return err;
    }
    return serve(m);
}

int ctl_run_backup_serve(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    int rc = ctl_backup_prepare(c, 0);
    if (rc != 0) {
        return rc;
    }
    struct backup_server m = {.cmd = {.ctx = ctx, .out = &c->out, .error = &c->fail.text}};
    /* a member needs an env with its own threads */
    if (os_env_create(NULL, &m.cmd.env) != 0) {
        return cli_fail(&c->fail, CLI_RC_ERROR, "cannot start the event loop");
    }
    int err = run(&m);
    if (err != 0 && c->fail.text.len == 0) {
        buf_append_cstr(&c->fail.text, error_cstr(&m.member_error, err));
    }
    buf_deinit(&m.member_error);
    rc = backup_cmd_close(&m.cmd, err);
    tmpdir_close(&m.copy);
    os_env_destroy(m.cmd.env);
    mem_free(m.data_dir);
    mem_free(m.url);
    strv_deinit(&m.hosts);
    return rc;
}
