/* SPDX-License-Identifier: Apache-2.0
 *
 * `undelete`: reverts keys of a running cluster to a recovery point.
 *
 * After a mistaken `kubectl delete namespace`, the cluster is healthy, and a full restore would
 * discard everything written since. This command uses ordinary transactions instead, so there is
 * no restart, IDs stay the same, and watchers see normal events. It compares both states
 * (ctl/backup/undo.h) and prints the plan, and --apply executes it. An interrupted run can be repeated,
 * because keys that are already reverted compare as equal.
 *
 * Tests: test/e2e/backup/backup_undo_test.py.
 */
#include <inttypes.h>

#include "base/gocompat.h"
#include "base/kube_key.h"
#include "ctl/backup/backup.h"
#include "ctl/range_pager.h"
#include "ctl/backup/recovery_point.h"
#include "ctl/backup/undo_kube.h"
#include "kube/state.h"
#include "wire/response.h"
#include "ctl/backup/commands.h"
#include "cli/print_text.h"
#include "kube/object.h"
#include "ctl/backup/source_flag.h"

enum { PAGE_KEYS = 256, OUT_BYTES = 64 << 10, UPLOAD_WAIT_MS = 10000, PROGRESS_MS = 5000 };

/* A standby cannot be asked to upload from here, so the command waits for a few of its intervals. */
enum { REPOSITORY_WAIT_MS = 20000, REPOSITORY_POLL_MS = 1000 };

/* Controllers learn of each kind through its own watch, so they need time to see one stage before
 * the next begins. Their progress is not visible in the store; restored_check finds what they undid. */
enum { STAGE_PAUSE_MS = 1500 };

/* The controller manager renews this object every 2 s. */
#define CONTROLLERS_LEASE "leases/kube-system/kube-controller-manager"
enum { LEASE_WATCH_MS = 6000, LEASE_POLL_MS = 500 };

const struct cli_flag ctl_undelete_flags[] = {
    {"namespace", 'n', CLI_STRING, NULL,
     "restore this Kubernetes namespace and its objects, as they were before its deletion began or "
     "at --to"},
    {"source", 0, CLI_STRING, NULL, CTL_SOURCE_HELP "; by default, the cluster's backup"},
    {"list", 0, CLI_BOOL, NULL, "with --namespace, list every key before the summary"},
    {"to", 0, CLI_STRING, NULL, BACKUP_CMD_TO_HELP},
    {"before-delete", 0, CLI_STRING, NULL,
     "restore the state before the newest deletion of this key began; it is a prefix if it ends "
     "with / or equals --prefix"},
    {"prefix", 0, CLI_STRING, NULL, "select keys with this prefix"},
    {"match", 0, CLI_STRING, NULL,
     "select keys that match this pattern: * matches any text, including /, and ? matches one "
     "byte"},
    {"overwrite", 0, CLI_BOOL, NULL,
     "also revert keys that exist with a different value; never replaces an object that has "
     "another UID"},
    BACKUP_CMD_TIMELINE_FLAG,
    {"kube-prefix", 0, CLI_STRING, KUBE_KEY_ROOT, "the --etcd-prefix of kube-apiserver"},
    {"controllers-stopped", 0, CLI_BOOL, NULL,
     "confirm that every kube-controller-manager is stopped"},
    {"dir", 0, CLI_STRING, NULL,
     "new directory for a temporary copy of the database (default: in TMPDIR or /var/tmp)"},
    {"allow-other-cluster", 0, CLI_BOOL, NULL,
     "accept a source that is from another cluster, or cannot be identified"},
    {"apply", 0, CLI_BOOL, NULL, "apply the changes; without this flag, the command is a dry run"},
    {.name = NULL},
};

struct undo {
    struct ctl *c;
    struct ctl_runtime run;
    struct source old;
    struct ctl_range_pager current;
    const struct wire_kv *next;      /* next key of `current` */
    struct slice range;              /* common prefix of all selected keys */
    struct slice prefix;             /* --prefix */
    struct slice match;              /* --match */
    struct slice key;                /* --before-delete KEY; all three are empty if unset */
    struct backup_key_query deleted; /* --before-delete, as a key or a prefix */
    struct slice ns;                 /* --namespace; `key` is then its key */
    struct undo_plan plan;
    struct undo_kube kube;
    uint64_t cluster_timeline_id; /* that the cluster writes; 0: unknown */
    uint64_t source_timeline_id;  /* 0: unknown */
    bool is_own_timeline;         /* the cluster's timeline is the source's, or descends from it */
    const char *source_flags;     /* with which `get` reads `old`; the revision follows */
    size_t done;
    size_t conflicts; /* steps skipped because of a concurrent write */
};

/* ---- comparison ---- */

static bool is_wanted(const struct undo *u, struct slice key)
{
    return (u->prefix.len > 0 && slice_has_prefix(key, u->prefix)) ||
           (u->match.len > 0 && undo_match(u->match, key)) ||
           (u->key.len > 0 && slice_equal(u->key, key)) ||
           (u->ns.len > 0 && slice_equal(u->ns, kube_key_parse(u->kube.root, key).ns));
}

/* Plans one key. `current` is NULL if the key no longer exists. */
static void key_compare(struct undo *u, const struct wire_kv *old, const struct wire_kv *current)
{
    struct undo_plan *p = &u->plan;
    size_t at = p->count;
    undo_compare(p, old, current);
    const struct undo_object *live =
        current != NULL ? undo_kube_add_live(&u->kube, p, current) : NULL;
    if (p->count > at) {
        undo_kube_add(&u->kube, p, old, live, &p->steps[at]);
    }
}

/* Handles the current keys before `key`, which the old state lacks. With `is_end`, handles all
 * remaining keys. */
static int compare_new_keys(struct undo *u, struct slice key, bool is_end)
{
    int rc = 0;
    while (rc == 0 && u->next != NULL && (is_end || slice_compare(u->next->key, key) < 0)) {
        (void)undo_kube_add_live(&u->kube, &u->plan, u->next);
        rc = ctl_range_pager_next(&u->current, &u->next);
    }
    return rc;
}

static int on_old_key(void *arg, struct slice key)
{
    struct undo *u = arg;
    struct mvcc_offline_record r;
    if (!is_wanted(u, key)) {
        return 0;
    }
    int rc = compare_new_keys(u, key, false);
    if (rc != 0) {
        return rc;
    }
    int err = mvcc_offline_get(u->old.reader, key, u->old.revision, &r);
    if (err != 0) {
        return cli_fail(&u->c->fail, CLI_RC_ERROR, "cannot read the restored database: %s",
                        err_text(err));
    }
    bool exists = u->next != NULL && slice_equal(u->next->key, key);
    key_compare(u, &r.kv, exists ? u->next : NULL);
    mvcc_offline_release(&r);
    return exists ? ctl_range_pager_next(&u->current, &u->next) : 0;
}

/* Adds the objects outside the compared range. Any of them can be an owner, or show a hazard. */
static int other_objects_add(struct undo *u)
{
    struct ctl_range_pager pager;
    const struct wire_kv *kv;
    int rc;
    ctl_range_pager_init(&pager, &u->run, u->kube.root, PAGE_KEYS);
    while ((rc = ctl_range_pager_next(&pager, &kv)) == 0 && kv != NULL) {
        if (!slice_has_prefix(kv->key, u->range)) {
            (void)undo_kube_add_live(&u->kube, &u->plan, kv);
        }
    }
    ctl_range_pager_deinit(&pager);
    return rc;
}

static int compare(struct undo *u)
{
    int rc = ctl_range_pager_next(&u->current, &u->next);
    if (rc != 0) {
        return rc;
    }
    rc = mvcc_offline_scan(u->old.reader, u->range, u->old.revision, on_old_key, u);
    if (rc != 0) {
        return rc;
    }
    rc = compare_new_keys(u, SLICE_NULL, true);
    if (rc == 0 && u->kube.needs_all_objects && !slice_has_prefix(u->kube.root, u->range)) {
        rc = other_objects_add(u);
    }
    if (rc != 0) {
        return rc;
    }
    undo_kube_finish(&u->kube, &u->plan);
    undo_plan_sort(&u->plan);
    return 0;
}

static void show(struct undo *u)
{
    struct ctl *c = u->c;
    const struct undo_plan *p = &u->plan;
    buf_printf(&c->out,
               "comparing revision %" PRId64 " of the source with revision %" PRId64
               " of the cluster\n",
               u->old.revision, u->current.revision);
    if (u->ns.len > 0 && u->deleted.key.len > 0 && !ctl_source_is_local(c)) {
        buf_printf(&c->out, "for an earlier deletion, see `cairnctl backup log %s` and add --to\n",
                   ctl_cstr(c, u->key));
    }
    for (size_t i = 0; i < p->count; i++) {
        if (u->ns.len == 0 || i >= undo_plan_writes(p) || cli_bool(c->cli, "list")) {
            undo_step_format(&p->steps[i], &c->out);
        }
        if (c->out.len > OUT_BYTES) {
            ctl_flush(c);
        }
    }
    buf_append_slice(&c->out, buf_slice(&u->kube.summary));
    buf_printf(&c->out, "%zu to add, %zu to revert, %zu unchanged\n", p->kind_counts[UNDO_ADD],
               p->kind_counts[UNDO_CHANGE], p->unchanged);
    if (p->leased > 0) {
        buf_printf(&c->out, "%zu skipped because they have leases\n", p->leased);
    }
    if (u->kube.hazards > 0) {
        buf_printf(&c->out,
                   "%zu skipped because writing them could harm the cluster. For the old contents "
                   "as YAML, run:\n"
                   "  cairnctl get %s %" PRId64 " --decode KEY\n",
                   u->kube.hazards, u->source_flags, u->old.revision);
    }
    size_t revertible = p->count - undo_plan_writes(p) - u->kube.hazards;
    if (revertible > 0) {
        buf_printf(&c->out,
                   "%zu skipped because they exist with a different value. Add --overwrite to "
                   "revert them\n",
                   revertible);
    }
    if (u->kube.terminating > 0) {
        buf_printf(&c->out,
                   "warning: %zu of these keys will have a deletionTimestamp, so Kubernetes will "
                   "delete them again. See docs/how-to/undelete.md#what-can-go-wrong\n",
                   u->kube.terminating);
    }
}

/* ---- Kubernetes ---- */

/* Returns `path` and `name` below the root of Kubernetes' keys, in the CLI's arena. */
static struct slice kube_key_of(struct ctl *c, const char *path, struct slice name)
{
    struct slice root = cli_text(c->cli, "kube-prefix");
    struct buf key = BUF_INIT;
    root.len -= root.len > 0 && root.data[root.len - 1] == '/';
    buf_printf(&key, "%s/%s%s", ctl_cstr(c, root), path, ctl_cstr(c, name));
    struct slice copy = slice_cstr(ctl_cstr(c, buf_slice(&key)));
    buf_deinit(&key);
    return copy;
}

struct key_state {
    int64_t cluster_rev, create_rev, mod_rev; /* the last two are 0 if the key does not exist */
    bool is_terminating;
    const char *uid; /* see uid_of */
    bool is_native;
};

/* Returns an object's escaped UID in the CLI's arena, or NULL if it cannot be read. */
static const char *uid_of(struct ctl *c, struct slice value)
{
    const char *problem;
    struct arena arena;
    struct buf text = BUF_INIT;
    arena_init(&arena, 0);
    text_escape(&text, kube_text(kube_decode(&arena, value, 0, &problem), "metadata.uid"));
    const char *uid = text.len > 0 ? ctl_cstr(c, buf_slice(&text)) : NULL;
    buf_deinit(&text);
    arena_deinit(&arena);
    return uid;
}

static int key_read(struct undo *u, struct slice key, struct key_state *out)
{
    struct wire_range_resp r = {0};
    struct buf body = BUF_INIT, reply = BUF_INIT;
    wire_range_req_encode(&body, &(struct wire_range_req){.key = key});
    int rc = ctl_rpc(u->c, u->run.client, "/etcdserverpb.KV/Range", CTL_RETRYABLE, buf_slice(&body),
                     &reply);
    int err = 0;
    if (rc == 0) {
        err = wire_range_resp_decode(buf_slice(&reply), &u->c->cli->arena, &r);
    }
    const struct wire_kv kv = err == 0 && r.kv_count > 0 ? r.kvs[0] : (struct wire_kv){0};
    *out = (struct key_state){r.header.revision,      kv.create_revision,
                              kv.mod_revision,        kube_state_of(kv.value) == KUBE_TERMINATING,
                              uid_of(u->c, kv.value), kube_is_native(kv.value)};
    buf_deinit(&body);
    buf_deinit(&reply);
    return err != 0 ? ctl_bad_reply(u->c, err) : rc;
}

/* Prints what a running controller manager would do to this plan. Returns true if it must be stopped. */
static bool controllers_explain(struct undo *u)
{
    bool is_unordered = u->kube.unreadable > 0 && undo_plan_writes(&u->plan) > 1;
    if (is_unordered) {
        buf_printf(&u->c->out,
                   "%zu objects are encrypted or unreadable, so their owners are unknown\n",
                   u->kube.unreadable);
    } else if (u->kube.replaceable > 0) {
        buf_printf(&u->c->out,
                   "a running kube-controller-manager may replace %zu dependent objects with new "
                   "ones, because their namespace exists or must be written first\n",
                   u->kube.replaceable);
    }
    return is_unordered || (u->kube.replaceable > 0 && u->ns.len > 0);
}

#define STOP_CONTROLLERS                                                                           \
    "Stop kube-controller-manager on every control plane node, run the command with --apply "      \
    "--controllers-stopped, and start it again"

/* The lease can only contradict the flag: without leader election, there is none. */
static int controllers_check(struct undo *u)
{
    struct slice lease = kube_key_of(u->c, CONTROLLERS_LEASE, SLICE_LIT(""));
    struct key_state first, now;
    if (!cli_bool(u->c->cli, "controllers-stopped")) {
        return cli_fail(&u->c->fail, CLI_RC_ERROR, "nothing was changed. " STOP_CONTROLLERS);
    }
    ctl_flush(u->c);
    int rc = key_read(u, lease, &first);
    for (unsigned ms = 0; rc == 0 && first.mod_rev != 0 && ms < LEASE_WATCH_MS;
         ms += LEASE_POLL_MS) {
        ctl_sleep(u->c, LEASE_POLL_MS);
        rc = key_read(u, lease, &now);
        if (rc == 0 && now.mod_rev != first.mod_rev) {
            rc = cli_fail(&u->c->fail, CLI_RC_ERROR,
                          "nothing was changed, because a controller manager still renews "
                          "%s. " STOP_CONTROLLERS,
                          ctl_cstr(u->c, lease));
        }
    }
    return rc;
}

/* Lists the objects that were added and have been deleted again, and counts them in *missing. */
static int restored_check(struct undo *u, size_t *missing)
{
    int rc = 0;
    for (size_t i = 0, checked = 0; rc == 0 && i < u->plan.count; i++) {
        const struct undo_step *s = &u->plan.steps[i];
        struct key_state now;
        if (s->object == NULL || s->kind != UNDO_ADD || s->written_rev == 0) {
            continue;
        }
        if (checked++ == 0) {
            ctl_sleep(u->c, STAGE_PAUSE_MS);
        }
        rc = key_read(u, s->key, &now);
        if (rc == 0 && (now.create_rev != s->written_rev ||
                        (now.is_terminating && now.mod_rev != s->written_rev))) {
            buf_append_cstr(&u->c->out, "deleted again: ");
            gocompat_quote(&u->c->out, s->key);
            buf_append_byte(&u->c->out, '\n');
            ++*missing;
        }
    }
    return rc;
}

/* ---- execution ---- */

/* Sends the transaction for these steps. `resp` points into `raw` and `arena`. */
static int txn_send(struct undo *u, const struct undo_step *steps, size_t count,
                    struct arena *arena, struct buf *raw, struct wire_txn_resp *resp)
{
    struct mvcc_offline_record records[UNDO_TXN_OPS];
    struct slice values[UNDO_TXN_OPS] = {{NULL, 0}};
    struct buf body = BUF_INIT;
    size_t held = 0;
    int err = 0;
    for (; held < count; held++) {
        err = mvcc_offline_get(u->old.reader, steps[held].key, u->old.revision, &records[held]);
        if (err != 0) {
            break;
        }
        values[held] = records[held].kv.value;
    }
    if (err == 0) {
        undo_txn_encode(steps, values, count, &body);
    }
    for (size_t i = 0; i < held; i++) {
        mvcc_offline_release(&records[i]);
    }
    int rc = err != 0
                 ? cli_fail(&u->c->fail, CLI_RC_ERROR, "cannot read the restored database: %s",
                            err_text(err))
                 : ctl_rpc(u->c, u->run.client, "/etcdserverpb.KV/Txn", 0, buf_slice(&body), raw);
    buf_deinit(&body);
    err = 0;
    if (rc == 0) {
        err = wire_txn_resp_decode(buf_slice(raw), arena, resp);
    }
    return err != 0 ? ctl_bad_reply(u->c, err) : rc;
}

/* Applies one batch. After a conflict, retries without the conflicting keys. */
static int batch_apply(struct undo *u, struct undo_step *steps, size_t count)
{
    struct arena arena;
    struct buf raw = BUF_INIT;
    int rc = 0;
    arena_init(&arena, 0);
    while (rc == 0 && count > 0) {
        struct wire_txn_resp resp;
        size_t remaining = 0;
        arena_reset(&arena);
        rc = txn_send(u, steps, count, &arena, &raw, &resp);
        if (rc == 0 && resp.succeeded) {
            u->done += count;
            steps[0].written_rev = resp.header.revision;
        } else if (rc == 0) {
            int err = undo_partition_conflicts(steps, count, &resp, &remaining);
            rc = err != 0 ? ctl_bad_reply(u->c, err) : 0;
            for (size_t i = remaining; rc == 0 && i < count; i++) {
                buf_append_cstr(&u->c->out, "skipped, modified concurrently: ");
                undo_step_format(&steps[i], &u->c->out);
                u->conflicts++;
            }
        }
        count = remaining;
    }
    arena_deinit(&arena);
    buf_deinit(&raw);
    return rc;
}

static int apply(struct undo *u)
{
    struct undo_plan *p = &u->plan;
    int rc = 0;
    size_t missing = p->kind_counts[UNDO_BLOCKED];
    uint64_t progress_ms = env_mono_ms(u->c->env);
    ctl_flush(u->c);
    for (size_t at = 0, end = undo_plan_writes(p); rc == 0 && at < end;) {
        size_t n = undo_batch_size(p->steps + at, end - at);
        if (at > 0 && p->steps[at].stage > p->steps[at - 1].stage) {
            ctl_sleep(u->c, STAGE_PAUSE_MS);
        }
        if (env_mono_ms(u->c->env) >= progress_ms + PROGRESS_MS) {
            progress_ms = env_mono_ms(u->c->env);
            buf_printf(&u->c->err, "written %zu of %zu\n", at, end);
            ctl_flush(u->c);
        }
        rc = batch_apply(u, p->steps + at, n);
        at += n;
    }
    buf_printf(&u->c->out, "%zu applied\n", u->done);
    if (rc != 0) {
        buf_append_cstr(&u->c->advice,
                        "  Run the same command again to write the remaining keys.\n");
        return rc;
    }
    rc = restored_check(u, &missing);
    if (rc == 0 && missing > 0) {
        rc = cli_fail(&u->c->fail, CLI_RC_ERROR,
                      "%zu of the objects above were skipped or deleted again. See "
                      "docs/how-to/undelete.md#what-can-go-wrong",
                      missing);
    }
    /* With UNDO_MISSING, a conflict is a key that exists again, which is skipped on purpose. */
    if (rc == 0 && u->conflicts > 0 && p->scope != UNDO_MISSING) {
        rc = cli_fail(&u->c->fail, CLI_RC_ERROR,
                      "%zu keys were skipped because another client modified them concurrently. "
                      "Review them, and run the command again to revert them too",
                      u->conflicts);
    }
    return rc;
}

/* ---- commands ---- */

/* Checks connectivity and read permission before gigabytes are downloaded. */
static int cluster_check(struct undo *u, int64_t *out_revision)
{
    struct key_state state;
    struct slice key = slice_make("", 1);
    if (u->ns.len > 0) {
        key = u->key;
    } else if (u->range.len > 0) {
        key = u->range;
    }
    int rc = key_read(u, key, &state);
    *out_revision = state.cluster_rev;
    if (rc == 0 && u->ns.len > 0 && state.is_terminating) {
        const char *ns = ctl_cstr(u->c, u->ns);
        rc = cli_fail(&u->c->fail, CLI_RC_ERROR,
                      "the namespace %s is still terminating, so Kubernetes would delete its "
                      "objects again. Repeat this command when it is gone. `kubectl describe "
                      "namespace %s` shows what it waits for. To keep it, see "
                      "docs/how-to/undelete.md#cancel-the-deletion-of-a-namespace",
                      ns, ns);
    }
    return rc;
}

/* Learns the cluster's timeline, and requests an upload of `revision` unless that is 0. A failure
 * does not matter here, because backup_end_check and identity_check judge the result. */
static void cluster_backup_ask(struct undo *u, int64_t revision)
{
    struct ctl_backup *b = ctl_backup_create(u->c, u->run.client, true);
    if (ctl_backup_poll(b, false, 0) == 0) {
        const struct backup_report *r = b->status.observer;
        u->cluster_timeline_id =
            (b->status.uploader != NULL ? b->status.uploader : r)->state.timeline_id;
        if (revision != 0 && (!r->observed.is_confirmed || r->observed.revision < revision)) {
            (void)!ctl_backup_await(b, revision, UPLOAD_WAIT_MS);
        }
    }
    ctl_backup_destroy(b);
    ctl_clear_failure(u->c);
}

/* Cluster IDs prove nothing: clusters with equal flags have equal ones. A parent precedes its child. */
static void timelines_compare(struct undo *u, const struct backup_cmd *b)
{
    uint64_t id = u->cluster_timeline_id;
    u->source_timeline_id = b->timelines[b->chosen].id;
    for (size_t i = b->timeline_count - 1; i > b->chosen; i--) {
        if (b->timelines[i].id == id) {
            id = b->timelines[i].origin.parent_id;
        }
    }
    u->is_own_timeline = id != 0 && id == u->source_timeline_id;
}

static void identity_print(struct ctl *c, const char *side, const char *uid, uint64_t timeline_id)
{
    buf_printf(&c->out, "%-8s UID of kube-system %s", side, uid != NULL ? uid : "unknown");
    if (timeline_id != 0) {
        buf_printf(&c->out, ", timeline ID %016" PRIx64, timeline_id);
    }
    buf_append_byte(&c->out, '\n');
}

static int identity_check(struct undo *u)
{
    struct ctl *c = u->c;
    struct slice key = kube_key_of(c, "namespaces/", SLICE_LIT("kube-system"));
    struct mvcc_offline_record r;
    struct key_state live;
    const char *uid = NULL;
    if (mvcc_offline_get(u->old.reader, key, u->old.revision, &r) == 0) {
        uid = uid_of(c, r.kv.value);
        mvcc_offline_release(&r);
    }
    if (key_read(u, key, &live) != 0) { /* the user may have access only to other keys */
        ctl_clear_failure(c);
    }
    identity_print(c, "source:", uid, u->source_timeline_id);
    identity_print(c, "cluster:", live.uid, u->cluster_timeline_id);
    u->kube.has_apiserver = live.is_native;
    bool has_uids = uid != NULL && live.uid != NULL;
    u->kube.is_other_cluster = has_uids ? strcmp(uid, live.uid) != 0 : !u->is_own_timeline;
    if (!u->kube.is_other_cluster || cli_bool(c->cli, "allow-other-cluster")) {
        return 0;
    }
    return cli_fail(&c->fail, CLI_RC_ERROR,
                    "%s. Nothing was changed. Check the source and --endpoints. If both are right, "
                    "add --allow-other-cluster",
                    has_uids ? "the source is from another Kubernetes cluster"
                             : "nothing shows that the source is from this cluster");
}

static int timelines_reload(struct backup_cmd *b)
{
    mem_free(b->timelines);
    b->timelines = NULL;
    int err = backup_fetch_timelines(&b->fetch, &b->timelines, &b->timeline_count, b->error);
    if (err != 0) {
        return err;
    }
    return backup_cmd_choose_timeline(b);
}

/* A backup that lacks the newest deletion would select an older one, which may have been intended. */
static int backup_end_check(struct ctl *c, struct backup_cmd *b, int64_t revision)
{
    int err = backup_cmd_choose_timeline(b);
    for (unsigned ms = 0;
         err == 0 && b->timelines[b->chosen].revision < revision && ms < REPOSITORY_WAIT_MS;
         ms += REPOSITORY_POLL_MS) {
        if (ms == 0) {
            buf_printf(&c->err, "waiting until the backup has revision %" PRId64 "\n", revision);
            ctl_flush(c);
        }
        ctl_sleep(c, REPOSITORY_POLL_MS);
        err = timelines_reload(b);
    }
    if (err != 0 || b->timelines[b->chosen].revision >= revision) {
        return err;
    }
    buf_printf(
        b->error,
        "the backup ends at revision %" PRId64 " and the cluster is at %" PRId64
        ", so the newest deletion may be missing. Check that it is this cluster's backup. If it is "
        "failing or slow, choose a revision with `cairnctl backup log` and pass it to --to",
        b->timelines[b->chosen].revision, revision);
    return ERR_NOT_FOUND;
}

static int compare_and_apply(struct undo *u)
{
    struct ctl *c = u->c;
    undo_kube_init(&u->kube, kube_key_of(c, "", SLICE_LIT("")));
    ctl_range_pager_init(&u->current, &u->run, u->range, PAGE_KEYS);
    int rc = identity_check(u);
    if (rc == 0) {
        rc = compare(u);
    }
    if (rc == 0 && u->ns.len > 0 && u->plan.count + u->plan.unchanged == 0) {
        rc = cli_fail(&c->fail, CLI_RC_ERROR,
                      "%s does not exist at revision %" PRId64
                      ". Check the name, or choose an earlier --to",
                      ctl_cstr(c, u->key), u->old.revision);
    }
    if (rc == 0) {
        show(u);
        bool needs_stop = controllers_explain(u);
        if (cli_bool(c->cli, "apply")) {
            rc = needs_stop ? controllers_check(u) : 0;
            if (rc == 0) {
                rc = apply(u);
            }
        } else if (needs_stop) {
            buf_append_cstr(&c->out, "dry run: nothing was changed. " STOP_CONTROLLERS "\n");
        } else if (undo_plan_writes(&u->plan) > 0) {
            buf_append_cstr(&c->out,
                            "dry run: nothing was changed. Add --apply to make these changes\n");
        }
    }
    if (u->kube.new_owners > 0 && !cli_bool(c->cli, "controllers-stopped")) {
        buf_append_cstr(&c->out, "\nIMPORTANT: restart kube-controller-manager, unless you have "
                                 "done so since the deletion; best before\n"
                                 "--apply. Its garbage collector remembers the deleted UIDs, and "
                                 "can delete their dependents later.\n");
    }
    undo_kube_deinit(&u->kube);
    ctl_range_pager_deinit(&u->current);
    return rc;
}

/* Opens u->old from the backup. `revision` is the cluster's. Returns ERR_*. */
static int backup_open(struct undo *u, struct backup_cmd *b, int64_t revision)
{
    struct ctl *c = u->c;
    bool needs_newest = u->deleted.key.len > 0 && cli_number(c->cli, "timeline") == 0;
    cluster_backup_ask(u, needs_newest ? revision : 0);
    int err = backup_cmd_open(b, 0);
    if (err == 0 && needs_newest) {
        err = backup_end_check(c, b, revision);
    }
    if (err != 0) {
        return err;
    }
    err = ctl_recovery_point_open(&u->old, b, ctl_cstr(c, cli_text(c->cli, "dir")), u->deleted);
    if (err == 0) {
        timelines_compare(u, b);
        u->source_flags = ctl_format(c, "--source '%s' --timeline %" PRIu32 " --to", b->url,
                                     b->timelines[b->chosen].timeline.number);
    }
    return err;
}

static int snapshot_open(struct undo *u)
{
    u->source_flags = ctl_format(u->c, "--source '%s' --rev", backup_cmd_source(u->c->cli));
    return ctl_source_open_before(u->c, &u->old, u->deleted);
}

static int undo_run(struct undo *u)
{
    struct ctl *c = u->c;
    struct backup_cmd b = {.env = c->env, .ctx = c->cli, .out = &c->out, .error = &c->fail.text};
    struct client *client;
    if (c->cli->arg_count == 1 && !slice_contains_cstr(c->cli->args[0], "://")) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "the argument must be the URL of a backup. Pass a snapshot with --source");
    }
    if (c->cli->arg_count + cli_is_changed(c->cli, "source") > 1) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "too many arguments: the only argument is the repository URL");
    }
    int rc = ctl_backup_prepare(c, 0);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    ctl_runtime_init(&u->run, c, client);
    int64_t revision = 0;
    rc = cluster_check(u, &revision);
    if (rc == 0) {
        rc = ctl_source_is_local(c) ? snapshot_open(u)
                                    : backup_cmd_close(&b, backup_open(u, &b, revision));
    }
    if (rc == 0) {
        rc = compare_and_apply(u);
    }
    source_close(&u->old);
    ctl_runtime_deinit(&u->run);
    client_destroy(client);
    undo_plan_deinit(&u->plan);
    return rc;
}

static struct slice common_prefix(struct slice a, struct slice b)
{
    size_t n = 0;
    while (n < a.len && n < b.len && a.data[n] == b.data[n]) {
        n++;
    }
    return slice_make(a.data, n);
}

static int namespace_undelete(struct undo *u)
{
    if (u->prefix.len + u->match.len + u->key.len > 0) {
        return cli_fail(&u->c->fail, CLI_RC_BAD_ARGS,
                        "--namespace selects the keys; omit --prefix, --match and --before-delete");
    }
    u->range = kube_key_of(u->c, "", SLICE_LIT(""));
    u->key = kube_key_of(u->c, "namespaces/", u->ns);
    u->deleted.key = cli_text(u->c->cli, "to").len > 0 ? SLICE_NULL : u->key;
    return undo_run(u);
}

int ctl_run_undelete(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct undo u = {.c = c,
                     .prefix = cli_text(ctx, "prefix"),
                     .match = cli_text(ctx, "match"),
                     .key = cli_text(ctx, "before-delete"),
                     .ns = cli_text(ctx, "namespace")};
    undo_plan_init(&u.plan, cli_bool(ctx, "overwrite") ? UNDO_CHANGED : UNDO_MISSING);
    if (u.ns.len > 0) {
        return namespace_undelete(&u);
    }
    bool has_both = u.prefix.len > 0 && u.match.len > 0;
    if ((u.key.len > 0) == (cli_text(ctx, "to").len > 0)) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "specify either --to with a time or revision, or --before-delete with a "
                        "key or prefix, or --namespace");
    }
    if (has_both || (u.key.len == 0 && u.prefix.len == 0 && u.match.len == 0)) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "specify either --prefix or --match; use --match '*' to select all keys");
    }
    u.deleted = backup_cmd_key_query(u.key, u.key.len > 0 && slice_equal(u.key, u.prefix));
    if (u.deleted.is_prefix) { /* it selects the keys, unless another flag does */
        u.prefix = u.prefix.len == 0 && u.match.len == 0 ? u.key : u.prefix;
        u.key = SLICE_NULL;
    }
    if (u.match.len > 0) {
        u.range = undo_match_prefix(u.match);
    } else if (u.prefix.len > 0) {
        u.range = u.prefix;
    } else {
        u.range = u.key;
    }
    u.range = u.key.len > 0 ? common_prefix(u.range, u.key) : u.range;
    return undo_run(&u);
}
