/* SPDX-License-Identifier: Apache-2.0 */
#include "server/startup_error.h"

#include <stdlib.h>
#include <string.h>

#include "os/os.h"

/* Returns the text after `pattern`, up to any character of `ends`. */
static struct slice text_after(const char *error, const char *pattern, const char *ends)
{
    const char *at = strstr(error, pattern);
    at = at == NULL ? "" : at + strlen(pattern);
    return (struct slice){(const uint8_t *)at, strcspn(at, ends)};
}

/* Extracts the address from "listen tcp 10.0.0.1:2379: bind: ...". */
static struct slice address_of(const char *error)
{
    struct slice s = text_after(error, "listen tcp ", " ");
    s.len -= s.len > 0;
    return s;
}

static unsigned port_of(const char *error)
{
    struct slice s = address_of(error);
    size_t at = s.len;
    while (at > 0 && s.data[at - 1] != ':') {
        at--;
    }
    return at == 0 ? 0 : (unsigned)strtoul((const char *)s.data + at, NULL, 10);
}

/* Extracts the path in an error, which starts at its first slash. */
static struct slice path_of(const char *error)
{
    const char *at = strchr(error, '/');
    return at == NULL ? (struct slice){NULL, 0}
                      : (struct slice){(const uint8_t *)at, strcspn(at, ":;,")};
}

/* ---- one function per cause ---- */

#define LISTEN_FLAGS "--listen-client-urls, --listen-peer-urls or --listen-metrics-urls"

static void port_in_use(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    unsigned port = port_of(f->error);
    buf_printf(problem, "port %u is taken by ", port);
    os_port_owner(port, problem);
    buf_append_cstr(next, "stop it, or choose another port with " LISTEN_FLAGS);
}

static void no_such_address(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, "this machine does not have the address ");
    buf_append_slice(problem, address_of(f->error));
    buf_append_cstr(next, "`ip address` shows those it has; set " LISTEN_FLAGS);
}

static void no_such_port(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, "there is no such port: ");
    buf_append_slice(problem, address_of(f->error));
    buf_append_cstr(next, "ports go from 1 to 65535; set " LISTEN_FLAGS);
}

static void privileged_port(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "port %u is for root alone", port_of(f->error));
    buf_append_cstr(next, "choose one from 1024 on with " LISTEN_FLAGS);
}

/* Returns the data directory, or the path in the error if that is outside it. */
static struct slice affected_path(const struct startup_error *f, bool *out_is_data)
{
    struct slice path = path_of(f->error);
    *out_is_data = path.len == 0 || strstr(f->error, f->data_dir) != NULL;
    return *out_is_data ? slice_cstr(f->data_dir) : path;
}

static void permission_denied(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    bool is_data;
    struct slice path = affected_path(f, &is_data);
    buf_append_cstr(problem, "user ");
    os_user_name(problem);
    buf_append_cstr(problem, " may not use ");
    buf_append_slice(problem, path);
    buf_append_cstr(next, is_data ? "as root: chown -R " : "as root: chown ");
    os_user_name(next);
    buf_append_cstr(next, ": ");
    buf_append_slice(next, path);
}

static void read_only(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    bool is_data;
    buf_append_slice(problem, affected_path(f, &is_data));
    buf_append_cstr(problem, " may only be read");
    buf_append_cstr(next,
                    "under systemd the unit says where a member may write: `systemctl edit cairn`, "
                    "and there [Service] and ReadWritePaths=; elsewhere `dmesg` says why the disk "
                    "is mounted read-only");
}

static void no_such_file(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, "there is no file ");
    buf_append_slice(problem, path_of(f->error));
    buf_append_cstr(next, "is its name right in the flags, in ETCD_... or in the --config-file?");
}

static void data_dir_locked(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "another member runs on the data directory %s", f->data_dir);
    buf_append_cstr(next, "stop it first, or give this one a --data-dir of its own");
}

static void no_such_name(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "--initial-cluster does not name this member, %s: %s", f->name,
               f->initial_cluster);
    buf_printf(next, "set --name to one that stands there, or add %s=%s to it, on all members",
               f->name, f->advertise_peer);
}

static void already_bootstrapped(const struct startup_error *f, struct buf *problem,
                                 struct buf *next)
{
    buf_printf(problem, "this disk is new, but the cluster knows member %s from before: it has ",
               f->name);
    buf_append_cstr(problem, "promised what only its old disk knew");
    buf_printf(
        next,
        "where cairnctl reaches the others: `cairnctl member replace %s`; it prints what to do "
        "here",
        f->name);
}

static void cluster_unreachable(const struct startup_error *f, struct buf *problem,
                                struct buf *next)
{
    buf_printf(problem, "no member of the cluster answers: %s", f->initial_cluster);
    buf_append_cstr(next, "--initial-cluster-state=existing joins a cluster that runs: start the "
                          "others first; a cluster that begins now wants =new on all members");
}

static void not_added(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "the cluster that runs does not have the members of --initial-cluster: %s",
               f->initial_cluster);
    buf_printf(next,
               "on a member that runs: `cairnctl member add %s --peer-urls=%s`; it prints the "
               "right --initial-cluster for this one",
               f->name, f->advertise_peer);
}

/* The first matching pattern wins. */
static const struct {
    const char *pattern;
    void (*explain)(const struct startup_error *f, struct buf *problem, struct buf *next);
} causes[] = {
    {"bind: address already in use", port_in_use},
    {"bind: cannot assign requested address", no_such_address},
    {"bind: permission denied", privileged_port},
    {"bind: invalid argument", no_such_port},
    {"ermission denied", permission_denied},
    {"ead-only file system", read_only},
    {"is in use: another process", data_dir_locked},
    {": no such file or directory", no_such_file},
    {"couldn't find local name", no_such_name},
    {"has already been bootstrapped", already_bootstrapped},
    {"could not retrieve cluster information", cluster_unreachable},
    {"error validating peerURLs", not_added},
};

void startup_error_explain(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    for (size_t i = 0; i < ARRAY_LEN(causes); i++) {
        if (strstr(f->error, causes[i].pattern) != NULL) {
            causes[i].explain(f, problem, next);
            return;
        }
    }
}
