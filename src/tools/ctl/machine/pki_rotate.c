/* SPDX-License-Identifier: Apache-2.0
 *
 * `pki rotate-ca`: replaces both CAs in steps, and checks every member before each step.
 *
 * DIR/rotation holds the old and the new CAs. It is created atomically and never changes. The
 * contents of DIR/member in each phase are a function of it, so the current phase of the directory
 * and of each member is found by comparing digests.
 *
 * Invariant: a step is written only if the directory and every member are in that phase or the one
 * before. Members in adjacent phases accept each other's certificates.
 */
#include <inttypes.h>

#include "ctl/member_query.h"
#include "ctl/machine/pki_cmd.h"
#include "wire/conditions.pb-c.h"

enum phase {
    PHASE_OLD,    /* trusts and signs with the old CA */
    PHASE_TRUST,  /* trusts both, signs with the old */
    PHASE_SWITCH, /* trusts both, signs with the new */
    PHASE_RETIRE, /* trusts and signs with the new */
    PHASE_FINISH, /* has no files of its own; also the number of phases that have */
    STEP_CANCEL,  /* not a phase: returns from PHASE_TRUST to PHASE_OLD */
};

enum {
    POLL_MS = 200,
    NS_PER_MS = 1000000,
    NEW_CA_LEFT_MIN_S = 3600, /* members must not start to sign with a CA that is about to expire */
};

static const char *const step_names[] = {NULL, "trust", "switch", "retire", "finish", "cancel"};

struct rotation {
    struct ctl *c;
    const char *dir, *member_dir, *state_dir;
    bool is_started; /* state_dir exists */
    struct pki_pair files[PKI_SIDES][PHASE_FINISH];
    uint8_t digests[PKI_SIDES][PHASE_FINISH][SHA256_BYTES];
    struct pki_ca *old_cas[PKI_SIDES], *new_cas[PKI_SIDES];
    enum phase lowest, highest; /* of the two CAs in member_dir; they differ after a crash */
};

/* ---- the directory ---- */

static int read_or_generate(struct rotation *r, enum pki_side side)
{
    struct ctl *c = r->c;
    struct pki_pair *files = r->files[side];
    const char *old_dir = r->is_started ? ctl_format(c, "%s/old", r->state_dir) : r->member_dir;
    int64_t validity_s = 0;
    int rc = ctl_pki_validity(c, "ca-validity", &validity_s);
    if (rc != 0) {
        return rc;
    }
    int err = pki_pair_read(c->env->disk, old_dir, side, &files[PHASE_OLD], &c->fail.text);
    if (err == 0 && r->is_started) {
        err = pki_pair_read(c->env->disk, ctl_format(c, "%s/new", r->state_dir), side,
                            &files[PHASE_RETIRE], &c->fail.text);
    } else if (err == 0) {
        err = pki_ca_generate(side, ctl_now_s(c), validity_s, &files[PHASE_RETIRE], &c->fail.text);
    }
    return ctl_status_of(c, err);
}

/* Derives the two intermediate phases from the first and the last, and computes all digests. */
static int derive_phases(struct rotation *r, enum pki_side side)
{
    struct pki_pair *files = r->files[side];
    for (enum phase p = PHASE_TRUST; p <= PHASE_SWITCH; p++) {
        buf_append_slice(&files[p].cert, buf_slice(&files[PHASE_OLD].cert));
        buf_append_byte(&files[p].cert, '\n'); /* an edited file may lack its last one */
        buf_append_slice(&files[p].cert, buf_slice(&files[PHASE_RETIRE].cert));
        buf_append_slice(&files[p].key,
                         buf_slice(&files[p == PHASE_TRUST ? PHASE_OLD : PHASE_RETIRE].key));
    }
    int rc = 0;
    for (enum phase p = PHASE_OLD; rc == 0 && p < PHASE_FINISH; p++) {
        struct pki_ca *ca = NULL;
        rc = ctl_status_of(r->c, pki_ca_create(&files[p], &ca, &r->c->fail.text));
        if (rc != 0) {
            buf_printf(&r->c->fail.text, " (%s.crt and its key in %s)", pki_side_name(side),
                       r->is_started ? r->state_dir : r->member_dir);
        } else if (p == PHASE_OLD && pki_ca_count(ca) > 1) {
            rc = cli_fail(&r->c->fail, CLI_RC_ERROR,
                          "%s/%s.crt holds several CAs, and a rotation would remove them all. "
                          "Remove the additional ones first.",
                          r->member_dir, pki_side_name(side));
        } else {
            pki_ca_digest(ca, r->digests[side][p]);
        }
        if (p == PHASE_OLD || p == PHASE_RETIRE) {
            (p == PHASE_OLD ? r->old_cas : r->new_cas)[side] = ca;
        } else {
            pki_ca_destroy(ca);
        }
    }
    return rc;
}

/* Returns PHASE_FINISH for a digest that belongs to no phase. */
static enum phase phase_of(const struct rotation *r, enum pki_side side, const uint8_t *digest)
{
    enum phase p = PHASE_OLD;
    while (p < PHASE_FINISH && memcmp(r->digests[side][p], digest, SHA256_BYTES) != 0) {
        p++;
    }
    return p;
}

static int find_local_phase(struct rotation *r, enum pki_side side)
{
    struct ctl *c = r->c;
    struct pki_ca *ca = NULL;
    uint8_t digest[SHA256_BYTES];
    int rc = ctl_status_of(c, pki_ca_read(c->env->disk, r->member_dir, side, &ca, &c->fail.text));
    if (rc != 0) {
        return rc;
    }
    pki_ca_digest(ca, digest);
    pki_ca_destroy(ca);
    enum phase p = phase_of(r, side, digest);
    if (p == PHASE_FINISH) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "%s/%s.crt or its key was changed during the rotation. Restore both from a "
                        "member.",
                        r->member_dir, pki_side_name(side));
    }
    r->lowest = p < r->lowest ? p : r->lowest;
    r->highest = p > r->highest ? p : r->highest;
    return 0;
}

static int load(struct rotation *r)
{
    int rc = 0;
    r->is_started = env_exists(r->c->env->disk, r->state_dir);
    r->lowest = PHASE_FINISH;
    for (enum pki_side side = 0; rc == 0 && side < PKI_SIDES; side++) {
        rc = read_or_generate(r, side);
        if (rc != 0) {
            return rc;
        }
        rc = derive_phases(r, side);
        if (rc != 0) {
            return rc;
        }
        rc = find_local_phase(r, side);
    }
    return rc;
}

static int fill_state_dir(struct ctl *c, const char *dir, void *arg)
{
    const struct rotation *r = arg;
    int rc = 0;
    for (enum pki_side side = 0; rc == 0 && side < PKI_SIDES; side++) {
        const struct pki_pair *files = r->files[side];
        rc = ctl_pki_write_ca(c, ctl_format(c, "%s/old", dir), side, &files[PHASE_OLD]);
        if (rc != 0) {
            return rc;
        }
        rc = ctl_pki_write_ca(c, ctl_format(c, "%s/new", dir), side, &files[PHASE_RETIRE]);
    }
    return rc;
}

/* Replaces the one file of a CA that differs from the previous phase. */
static int write_phase(struct rotation *r, enum pki_side side, enum phase step)
{
    struct ctl *c = r->c;
    struct env_disk *d = c->env->disk;
    const struct pki_pair *files = &r->files[side][step];
    bool is_key = step == PHASE_SWITCH;
    const char *path =
        ctl_format(c, "%s/%s.%s", r->member_dir, pki_side_name(side), is_key ? "key" : "crt");
    return ctl_status_of(c, pki_file_write(d, path, buf_slice(is_key ? &files->key : &files->cert),
                                           is_key ? 0600 : 0644, &c->fail.text));
}

/* Ends the rotation by renaming the state directory to `to`. Then removes `unneeded`, a path in or
 * equal to `to`, so that no copy of the current keys remains. */
static int close_state_dir(struct rotation *r, enum phase step, const char *to,
                           const char *unneeded)
{
    struct ctl *c = r->c;
    struct env_disk *d = c->env->disk;
    int err = d->ops->rename(d, r->state_dir, to);
    if (err != 0) {
        (void)pki_file_error(d, "rename", r->state_dir, err, &c->fail.text);
        buf_printf(&c->fail.text, ". Correct that, and run `cairnctl pki rotate-ca %s` again.",
                   step_names[step]);
        return ctl_status_of(c, err);
    }
    err = env_sync_parent(d, to);
    if (err == 0) {
        err = env_remove_all(d, unneeded);
    }
    if (err != 0) {
        (void)pki_file_error(d, "remove", unneeded, err, &c->fail.text);
        buf_printf(&c->fail.text,
                   ". It holds the current CA keys, so remove it yourself. "
                   "The step %s is otherwise complete.",
                   step_names[step]);
    }
    return ctl_status_of(c, err);
}

static int finish(struct rotation *r)
{
    struct ctl *c = r->c;
    const char *to =
        ctl_pki_unique_path(c, ctl_format(c, "%s-%" PRId64, r->state_dir, ctl_now_s(c)));
    int rc = close_state_dir(r, PHASE_FINISH, to, ctl_format(c, "%s/new", to));
    if (rc == 0) {
        buf_printf(&c->out,
                   "The rotation is complete. The old CAs and their keys are archived in %s, which "
                   "you can delete.\n"
                   "If a key has leaked, restart the members one at a time, which closes the "
                   "connections that were opened with an old certificate.\n",
                   to);
    }
    return rc;
}

static int apply(struct rotation *r, enum phase step)
{
    if (step == PHASE_FINISH) {
        return finish(r);
    }
    int rc = r->is_started ? 0 : ctl_pki_create_dir(r->c, r->state_dir, fill_state_dir, r);
    if (rc == 0 && step == PHASE_SWITCH) {
        /* First, so that the admin certificate is new whenever the keys are. */
        rc = ctl_pki_write_admin(r->c, r->dir, &r->files[PKI_CLIENT_CA][PHASE_RETIRE]);
    }
    for (enum pki_side side = 0; rc == 0 && side < PKI_SIDES; side++) {
        rc = write_phase(r, side, step);
    }
    return rc;
}

/* ---- readiness ---- */

/* Returns the name of a condition that forbids a step, or NULL. */
static const char *find_blocker(const Cairnpb__HealthStatusResponse *report)
{
    static const char *const blockers[] = {"no_leader", "peer_unreachable", "certificate_expired"};
    const char *blocker = NULL;
    for (size_t i = 0; i < report->n_conditions; i++) {
        for (size_t j = 0; j < ARRAY_LEN(blockers); j++) {
            blocker = strcmp(report->conditions[i]->name, blockers[j]) == 0 ? blockers[j] : blocker;
        }
    }
    return blocker;
}

/* Returns NULL if the member is ready for `step`, or else the end of a sentence about it. */
static const char *judge(const struct rotation *r, const Cairnpb__HealthStatusResponse *report,
                         enum phase step)
{
    if (report->ca_digests.len != PKI_SIDES * SHA256_BYTES) {
        return "cannot load its --pki-dir. Run `cairnctl doctor` for the reason.";
    }
    for (enum pki_side side = 0; side < PKI_SIDES; side++) {
        enum phase p = phase_of(r, side, report->ca_digests.data + side * SHA256_BYTES);
        if (p == PHASE_FINISH || p + 1 < step || p > step) {
            return ctl_format(r->c,
                              "does not use the current %s.crt and %s.key. Copy the files in %s "
                              "to its --pki-dir, then run the command again.",
                              pki_side_name(side), pki_side_name(side), r->member_dir);
        }
    }
    const char *blocker = find_blocker(report);
    return blocker == NULL
               ? NULL
               : ctl_format(r->c, "reports %s. Run `cairnctl doctor`, and fix that first.",
                            blocker);
}

/* Fails unless a member whose clock shows `now_s` can sign with the new CAs. */
static int check_new_cas(const struct rotation *r, const Etcdserverpb__Member *m, int64_t now_s)
{
    struct buf reason = BUF_INIT;
    bool is_usable = true;
    for (size_t side = 0; is_usable && side < PKI_SIDES; side++) {
        is_usable = pki_ca_is_valid_at(r->new_cas[side], now_s, &reason);
        if (is_usable && pki_ca_expiry_s(r->new_cas[side]) - now_s < NEW_CA_LEFT_MIN_S) {
            buf_append_cstr(&reason, "they expire within an hour");
            is_usable = false;
        }
    }
    bool can_cancel = r->is_started && r->highest <= PHASE_TRUST;
    const char *text = ctl_format(
        r->c, "cannot use the new CAs: %s. Check --ca-validity and the clocks of both machines.%s",
        buf_cstr(&reason),
        can_cancel ? " To start again, run `cairnctl pki rotate-ca cancel`." : "");
    buf_deinit(&reason);
    return is_usable ? 0 : ctl_fail_member(r->c, m, text);
}

/* Fails if waiting cannot help. Otherwise sets *out_problem to the result of `judge`. */
static int poll_member(const struct rotation *r, const Etcdserverpb__Member *m, enum phase step,
                       const char **out_problem)
{
    struct ctl *c = r->c;
    struct client *client;
    struct buf reply = BUF_INIT;
    Cairnpb__HealthStatusResponse report = CAIRNPB__HEALTH_STATUS_RESPONSE__INIT;
    int rc = ctl_connect_member(c, m, &client);
    if (rc == 0) {
        rc = ctl_rpc(c, client, "/cairnpb.Health/Status", CTL_RETRYABLE, SLICE_NULL, &reply);
        client_destroy(client);
    }
    if (rc == 0) {
        rc = ctl_unpack(c, report.base.descriptor, buf_slice(&reply), &report.base);
    }
    if (rc != 0 && c->error.code != GRPC_UNIMPLEMENTED) {
        rc = ctl_fail_member(c, m,
                             ctl_format(c, "cannot be checked, so nothing was changed: %s",
                                        buf_cstr(&c->fail.text)));
    } else if (report.member_id == 0) {
        buf_clear(&c->advice); /* for etcd, it is about the backup commands */
        rc = ctl_fail_member(c, m, "does not use --pki-dir, so its CAs cannot be checked.");
    } else if (report.member_id != m->id) {
        rc = ctl_fail_member(c, m, "cannot be checked: another member answers at its client URL.");
    } else {
        /* An interrupted switch cannot be canceled, so it must be able to finish. */
        bool is_reversible = step <= PHASE_SWITCH && r->highest < PHASE_SWITCH;
        rc = is_reversible ? check_new_cas(r, m, (uint32_t)report.now_s) : 0;
        *out_problem = judge(r, &report, step);
    }
    buf_deinit(&reply);
    return rc;
}

static int check_members(const struct rotation *r, enum phase step)
{
    struct ctl *c = r->c;
    Etcdserverpb__MemberListResponse list;
    int64_t wait_ms = cli_number(c->cli, "wait") / NS_PER_MS;
    int rc = ctl_fetch_started_members(c, &list);
    uint64_t start_ms = env_mono_ms(c->env);
    for (size_t i = 0; rc == 0 && i < list.n_members;) {
        const char *problem = NULL;
        rc = poll_member(r, list.members[i], step, &problem);
        if (rc == 0 && problem == NULL) {
            buf_printf(&c->out, "%s: ready\n", list.members[i++]->name);
        } else if (rc == 0 && (int64_t)(env_mono_ms(c->env) - start_ms) >= wait_ms) {
            rc = ctl_fail_member(c, list.members[i], problem);
        } else if (rc == 0) {
            ctl_sleep(c, POLL_MS);
        }
    }
    return rc;
}

/* Sets *out_verdict to the result of pki_check for a client certificate and the old CA. */
static int check_against_old_ca(const struct rotation *r, const char *path, int *out_verdict)
{
    struct ctl *c = r->c;
    const struct pki_request request = {.role = PKI_CLIENT, .now_s = ctl_now_s(c)};
    struct pki_pair file = {0}; /* it may contain a key */
    struct buf ignored = BUF_INIT;
    int64_t expiry_s;
    int rc = ctl_status_of(c, pki_file_read(c->env->disk, path, &file.key, &c->fail.text));
    *out_verdict = pki_check(r->old_cas[PKI_CLIENT_CA], &request, buf_slice(&file.key), SLICE_NULL,
                             &expiry_s, &ignored);
    pki_pair_deinit(&file);
    buf_deinit(&ignored);
    return rc;
}

/* Fails if the certificate is valid only as long as the old CA is trusted. */
static int check_client(const struct rotation *r, const char *path, const char *remedy)
{
    int verdict;
    int rc = check_against_old_ca(r, path, &verdict);
    if (rc != 0 || verdict != 0) {
        return rc;
    }
    return cli_fail(&r->c->fail, CLI_RC_ERROR,
                    "%s is from the old CA, so this step would lock its client out. %s", path,
                    remedy);
}

/* Checks the certificate that this command connects with. */
static int check_caller(const struct rotation *r)
{
    int rc = ctl_load_settings(r->c);
    const char *path = ctl_cstr(r->c, cli_text(r->c->cli, "cert"));
    if (rc != 0 || path[0] == '\0') {
        return rc;
    }
    return check_client(r, path, "Connect with the admin.pem that the step switch wrote.");
}

/* Checks the certificates that `pki issue` left. */
static int check_clients(const struct rotation *r)
{
    struct ctl *c = r->c;
    const char *dir = ctl_format(c, "%s/" CTL_PKI_CLIENTS_DIR, r->dir);
    struct strv names = {0};
    int err = env_list_names(c->env->disk, dir, &names), rc = 0;
    if (err != 0 && err != ERR_NOT_FOUND) {
        rc = ctl_status_of(c, pki_file_error(c->env->disk, "list", dir, err, &c->fail.text));
    }
    for (size_t i = 0; rc == 0 && i < names.count; i++) {
        const char *suffix = strrchr(names.items[i], '.');
        if (suffix != NULL && strcmp(suffix, ".crt") == 0) {
            rc = check_client(r, ctl_format(c, "%s/%s", dir, names.items[i]),
                              "Move it and its key away. If the client is still needed, run "
                              "`cairnctl pki issue` and install the new files first.");
        }
    }
    strv_deinit(&names);
    return rc;
}

/* ---- the command ---- */

/* Prints what follows after the directory has reached phase `done`. */
static void print_next(const struct rotation *r, enum phase done)
{
    static const char *const client_tasks[PHASE_FINISH] = {
        [PHASE_TRUST] = "Install member/ca.crt on every client. It now holds both CAs.",
        [PHASE_SWITCH] = "Give every client a new certificate from `cairnctl pki issue`. "
                         "admin.pem has been replaced.",
        [PHASE_RETIRE] = "Install member/ca.crt on every client. It now holds only the new CA.",
    };
    if (done == PHASE_OLD && r->is_started) {
        buf_append_cstr(
            &r->c->out,
            "The step trust or cancel was interrupted. Run `cairnctl pki rotate-ca trust` to "
            "continue the rotation, or `cairnctl pki rotate-ca cancel` to end it.\n");
        return;
    }
    if (done == PHASE_OLD) {
        buf_append_cstr(&r->c->out, "To start a rotation, run `cairnctl pki rotate-ca trust`.\n");
        return;
    }
    buf_printf(&r->c->out,
               "The step %s is written to %s. Next steps:\n"
               "  1. Copy the files in %s to the --pki-dir of every member and standby.\n"
               "  2. %s A standby is a client too.\n"
               "  3. Run `cairnctl pki rotate-ca %s`.\n",
               step_names[done], r->dir, r->member_dir, client_tasks[done], step_names[done + 1]);
}

/* Needs no member, because none has received the new keys before the step switch. */
static int cancel(struct rotation *r)
{
    struct ctl *c = r->c;
    if (!r->is_started) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "no rotation is in progress. If you have canceled one, copy the files in "
                        "%s to the --pki-dir of every member.",
                        r->member_dir);
    }
    if (r->highest > PHASE_TRUST) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "a rotation can be canceled only between the steps trust and switch. The "
                        "next step is `cairnctl pki rotate-ca %s`.",
                        step_names[r->lowest + 1]);
    }
    const char *admin = ctl_format(c, "%s/" PKI_ADMIN_FILE, r->dir);
    int verdict = 0;
    int rc = env_exists(c->env->disk, admin) ? check_against_old_ca(r, admin, &verdict) : 0;
    if (rc == 0 && verdict == ERR_MISMATCH) { /* an interrupted switch has replaced it */
        rc = ctl_pki_write_admin(c, r->dir, &r->files[PKI_CLIENT_CA][PHASE_OLD]);
    }
    for (enum pki_side side = 0; rc == 0 && side < PKI_SIDES; side++) {
        rc = write_phase(r, side, PHASE_OLD);
    }
    const char *tmp = ctl_pki_unique_path(c, ctl_format(c, "%s.tmp", r->state_dir));
    if (rc != 0) {
        return rc;
    }
    rc = close_state_dir(r, STEP_CANCEL, tmp, tmp);
    if (rc == 0) {
        buf_printf(&c->out,
                   "The rotation is canceled. Copy the files in %s to the --pki-dir of every "
                   "member, and member/ca.crt to every client.\n",
                   r->member_dir);
    }
    return rc;
}

/* The new CAs never change, so a later --ca-validity must agree with them. */
static int check_validity_flag(const struct rotation *r)
{
    int64_t wanted_s = 0, actual_s = pki_ca_validity_s(r->new_cas[PKI_CLIENT_CA]);
    int rc = ctl_pki_validity(r->c, "ca-validity", &wanted_s);
    if (rc != 0 || !cli_is_changed(r->c->cli, "ca-validity") || wanted_s == actual_s) {
        return rc;
    }
    return cli_fail(&r->c->fail, CLI_RC_ERROR,
                    "the new CAs already exist with --ca-validity=%" PRId64 "s. Omit the flag, or "
                    "run `cairnctl pki rotate-ca cancel` before the step switch and start again.",
                    actual_s);
}

static int run_step(struct rotation *r, enum phase step)
{
    if (r->lowest + 1 < step || r->highest > step) {
        return cli_fail(&r->c->fail, CLI_RC_ERROR,
                        "%s. The next step is `cairnctl pki rotate-ca %s`.",
                        r->is_started ? "this step is out of order" : "no rotation is in progress",
                        step_names[r->lowest + 1]);
    }
    int rc = check_validity_flag(r);
    if (rc == 0 && step == PHASE_RETIRE) {
        rc = check_caller(r);
        if (rc != 0) {
            return rc;
        }
        rc = check_clients(r);
    }
    if (rc != 0) {
        return rc;
    }
    rc = check_members(r, step);
    if (rc != 0) {
        return rc;
    }
    rc = apply(r, step);
    if (rc == 0 && step != PHASE_FINISH) {
        print_next(r, step);
    }
    return rc;
}

/* Sets *out to PHASE_OLD if there is no argument. */
static int parse_step(struct ctl *c, enum phase *out)
{
    *out = PHASE_OLD;
    for (enum phase p = PHASE_TRUST; c->cli->arg_count == 1 && p <= STEP_CANCEL; p++) {
        *out = slice_equal_cstr(c->cli->args[0], step_names[p]) ? p : *out;
    }
    return c->cli->arg_count == 0 || *out != PHASE_OLD
               ? 0
               : cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                          "pki rotate-ca takes one step: trust, switch, retire, finish or cancel");
}

/* The caller closes *out if it is set, also after a failure. */
static int lock_dir(const struct rotation *r, struct env_file **out)
{
    struct ctl *c = r->c;
    struct env_disk *d = c->env->disk;
    const char *path = ctl_format(c, "%s/rotation.lock", r->dir);
    if (!env_exists(d, ctl_format(c, "%s/peer-ca.key", r->member_dir))) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "%s/peer-ca.key is missing or unreadable. Set --dir to a directory that "
                        "`cairnctl pki init` created. Other CAs, such as kubeadm's, are never "
                        "changed.",
                        r->member_dir);
    }
    int err = d->ops->open(d, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, 0600, out);
    if (err == 0) {
        err = (*out)->ops->lock(*out, ENV_LOCK_FLOCK_EX);
    }
    if (err == ERR_LOCKED) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "another `cairnctl pki rotate-ca` is running in %s. Wait until it ends.",
                        r->dir);
    }
    return ctl_status_of(c, err == 0 ? 0 : pki_file_error(d, "lock", path, err, &c->fail.text));
}

int ctl_run_pki_rotate_ca(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct rotation r = {.c = c, .dir = ctl_pki_dir(c)};
    struct env_file *lock = NULL;
    enum phase step;
    r.member_dir = ctl_format(c, "%s/" CTL_PKI_MEMBER_DIR, r.dir);
    r.state_dir = ctl_format(c, "%s/rotation", r.dir);
    int rc = parse_step(c, &step);
    if (rc != 0) {
        goto out;
    }
    rc = lock_dir(&r, &lock);
    if (rc != 0) {
        goto out;
    }
    rc = load(&r);
    if (rc == 0 && step == PHASE_OLD) {
        print_next(&r, r.lowest);
    } else if (rc == 0) {
        rc = step == STEP_CANCEL ? cancel(&r) : run_step(&r, step);
    }
out:
    for (size_t side = 0; side < PKI_SIDES; side++) {
        pki_ca_destroy(r.old_cas[side]);
        pki_ca_destroy(r.new_cas[side]);
        for (size_t p = 0; p < PHASE_FINISH; p++) {
            pki_pair_deinit(&r.files[side][p]);
        }
    }
    if (lock != NULL) {
        lock->ops->close(lock);
    }
    return rc;
}
