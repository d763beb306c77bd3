/* SPDX-License-Identifier: Apache-2.0
 *
 * The staging directory. See staging.h. D is the data directory in the comments below.
 */
#include "backup/datadir/staging.h"

#include "base/strv.h"
#include "base/limits.h"
#include "env/data_dir.h"
#include "snap/snap.h"
#include "wal/wal.h"

enum { DIR_MODE = 0700, FILE_MODE = 0600, SEGMENT_HEAD_BYTES = 4096 };

struct paths {
    char *top;        /* D/member.new */
    char *plan;       /* D/member.new/plan */
    char *point;      /* D/member.new/point.db */
    char *staged;     /* D/member.new/made */
    char *new_member; /* D/member.new/made/member */
    char *new_db;     /* .../snap/db */
    char *new_wal;    /* .../wal */
    char *member;     /* D/member */
};

static void paths_init(struct paths *p, const struct restore_staging *b)
{
    p->top = env_path_join(b->data_dir, b->name != NULL ? b->name : RESTORE_STAGING_DIR);
    p->plan = env_path_join(p->top, "plan");
    p->point = env_path_join(p->top, "point.db");
    p->staged = env_path_join(p->top, "made");
    p->new_member = data_dir_path(p->staged, DATA_DIR_MEMBER);
    p->new_db = data_dir_path(p->staged, DATA_DIR_DB);
    p->new_wal = data_dir_path(p->staged, DATA_DIR_DEFAULT_WAL);
    p->member = data_dir_path(b->data_dir, DATA_DIR_MEMBER);
}

static void paths_deinit(struct paths *p)
{
    char *all[] = {p->top,        p->plan,   p->point,   p->staged,
                   p->new_member, p->new_db, p->new_wal, p->member};
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        mem_free(all[i]);
    }
}

static int fail(const struct restore_staging *b, struct buf *error, int err, const char *what,
                const char *path)
{
    buf_printf(error, "cannot %s %s: ", what, path);
    if (b->append_errno != NULL) {
        b->append_errno(error);
    } else {
        buf_append_cstr(error, err_text(err));
    }
    return err;
}

/* ---- inspecting and clearing ---- */

int restore_staging_read_plan(const struct restore_staging *b, struct buf *plan)
{
    struct paths p;
    struct env_stat st;
    paths_init(&p, b);
    int err = b->disk->ops->stat(b->disk, p.new_db, &st);
    if (err != 0) {
        goto out;
    }
    if (snap_is_placeholder(b->disk, p.new_db)) {
        err = ERR_NOT_FOUND;
        goto out;
    }
    err = env_read_file(b->disk, p.plan, RESTORE_PLAN_BYTES_MAX, plan);
out:
    paths_deinit(&p);
    return err == ERR_NOT_DIR ? ERR_NOT_FOUND : err;
}

bool restore_staging_is_ready(const struct restore_staging *b, struct buf *plan)
{
    return restore_staging_read_plan(b, plan) == 0;
}

/* Appends the start of a WAL segment, which has the IDs of its member and cluster. */
static int segment_head_read(struct env_disk *disk, const char *dir, const char *name,
                             struct buf *out)
{
    uint8_t head[SEGMENT_HEAD_BYTES];
    struct env_file *f;
    size_t len = 0;
    char *path = env_path_join(dir, name);
    int err = disk->ops->open(disk, path, ENV_OPEN_READ, 0, &f);
    if (err == 0) {
        err = f->ops->read_at(f, head, sizeof(head), 0, &len);
        f->ops->close(f);
    }
    buf_append(out, head, err == 0 ? len : 0);
    mem_free(path);
    return err;
}

bool restore_staging_owns_wal(const struct restore_staging *b)
{
    static const char first[] = "0000000000000000-0000000000000000.wal";
    struct paths p;
    struct buf plan = BUF_INIT, staged = BUF_INIT, found = BUF_INIT;
    paths_init(&p, b);
    bool is_owned = b->wal_dir[0] != '\0' && restore_staging_is_ready(b, &plan);
    /* The staged WAL is removed only after it was copied. */
    if (is_owned && wal_exists(b->disk, p.new_wal)) {
        is_owned = segment_head_read(b->disk, p.new_wal, first, &staged) == 0 &&
                   segment_head_read(b->disk, b->wal_dir, first, &found) == 0 &&
                   slice_equal(buf_slice(&staged), buf_slice(&found));
    }
    buf_deinit(&plan);
    buf_deinit(&staged);
    buf_deinit(&found);
    paths_deinit(&p);
    return is_owned;
}

/* Rejects foreign files, because a user may have a directory of the same name. */
static int check_entry_name(void *arg, const char *name)
{
    static const char *const known[] = {"plan", "point.db", "made"};
    struct buf *error = arg;
    for (size_t i = 0; i < ARRAY_LEN(known); i++) {
        /* the prefix match also accepts plan.tmp */
        if (strncmp(name, known[i], strlen(known[i])) == 0) {
            return 0;
        }
    }
    buf_printf(error, "unexpected file %s", name);
    return ERR_EXISTS;
}

int restore_staging_clear(const struct restore_staging *b, struct buf *error)
{
    struct paths p;
    struct env_disk *disk = b->disk;
    paths_init(&p, b);
    int err = 0;
    if (env_exists(disk, p.top)) {
        err = disk->ops->list(disk, p.top, check_entry_name, error);
        if (err == 0) {
            /* Remove the plan durably first (I1). */
            err = env_remove_all(disk, p.plan);
            if (err == 0) {
                err = disk->ops->sync_dir(disk, p.top);
            }
            if (err == 0) {
                err = env_remove_all(disk, p.top);
            }
            if (err != 0) {
                err = fail(b, error, err, "remove", p.top);
            }
        } else if (err == ERR_EXISTS) {
            buf_printf(error, " in %s, the staging directory for restores. Move it elsewhere",
                       p.top);
        }
    }
    paths_deinit(&p);
    return err;
}

/* ---- building ---- */

/* Removes `member` if it holds only empty directories. Fails for a mount point, which a rename
 * cannot replace. */
static int remove_empty_member_dir(const struct restore_staging *b, const char *member,
                                   struct buf *error)
{
    struct env_disk *disk = b->disk;
    static const char *const below[] = {"snap", "wal"};
    for (size_t i = 0; i < ARRAY_LEN(below); i++) {
        char *path = env_path_join(member, below[i]);
        (void)disk->ops->rmdir(disk, path);
        mem_free(path);
    }
    int err = disk->ops->rmdir(disk, member);
    if (err == 0 || err == ERR_NOT_FOUND) {
        return 0;
    }
    err = fail(b, error, err, "replace the directory", member);
    buf_append_cstr(error,
                    ". It holds no usable member, so move it aside; if it is a mount point, "
                    "restore manually with `cairnctl backup get` and `cairnutl snapshot restore`");
    return err;
}

int restore_staging_begin(const struct restore_staging *b, char **out_file, struct buf *error)
{
    struct paths p;
    int err = restore_staging_clear(b, error);
    if (err != 0) {
        return err;
    }
    paths_init(&p, b);
    /* fail before gigabytes are downloaded */
    err = b->keeps_member ? 0 : remove_empty_member_dir(b, p.member, error);
    if (err == 0) {
        err = env_mkdir_all(b->disk, p.top, DIR_MODE);
        err = err == 0 ? 0 : fail(b, error, err, "create", p.top);
    }
    *out_file = err == 0 ? mem_strdup(p.point) : NULL;
    paths_deinit(&p);
    return err;
}

int restore_staging_build(const struct restore_staging *b, const struct restore_conf *conf,
                          struct buf *error)
{
    struct restore_conf c = *conf;
    char *staged_dir = restore_staging_data_dir(b);
    c.disk = b->disk;
    c.append_errno = b->append_errno;
    c.data_dir = staged_dir;
    c.wal_dir = "";
    int err = restore_snapshot(&c, error);
    if (err == 0) {
        (void)b->disk->ops->unlink(b->disk, c.file);
    }
    mem_free(staged_dir);
    return err;
}

char *restore_staging_data_dir(const struct restore_staging *b)
{
    struct paths p;
    paths_init(&p, b);
    char *dir = mem_strdup(p.staged);
    paths_deinit(&p);
    return dir;
}

int restore_staging_write_plan(const struct restore_staging *b, struct slice plan,
                               struct buf *error)
{
    ensure(plan.len <= RESTORE_PLAN_BYTES_MAX); /* a longer one could not be read back */
    struct paths p;
    paths_init(&p, b);
    int err = env_write_file(b->disk, p.plan, plan, FILE_MODE);
    err = err == 0 ? 0 : fail(b, error, err, "write", p.plan);
    paths_deinit(&p);
    return err;
}

/* ---- installing ---- */

static int file_copy(struct env_disk *disk, const char *from, const char *to)
{
    struct env_file *in;
    struct env_file *out;
    int err = disk->ops->open(disk, from, ENV_OPEN_READ, 0, &in);
    if (err != 0) {
        return err;
    }
    err = disk->ops->open(disk, to,
                          ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC | ENV_OPEN_BACKGROUND,
                          FILE_MODE, &out);
    if (err == 0) {
        err = env_file_copy(in, out, NULL, NULL);
        if (err == 0) {
            err = out->ops->sync(out);
        }
        out->ops->close(out);
    }
    in->ops->close(in);
    return err;
}

int restore_wal_copy(struct env_disk *disk, const char *from_dir, const char *to_dir,
                     const char *name)
{
    struct buf tmp_name = BUF_INIT;
    buf_printf(&tmp_name, "%s.tmp", name);
    char *from = env_path_join(from_dir, name);
    char *to = env_path_join(to_dir, name);
    char *tmp = env_path_join(to_dir, buf_cstr(&tmp_name));
    int err = file_copy(disk, from, tmp);
    if (err != 0) {
        goto out;
    }
    err = disk->ops->rename(disk, tmp, to);
    if (err != 0) {
        goto out;
    }
    err = disk->ops->sync_dir(disk, to_dir);
out:
    mem_free(from);
    mem_free(to);
    mem_free(tmp);
    buf_deinit(&tmp_name);
    return err;
}

/* Moves the WAL to its own directory. The copy is durable before the staged WAL is removed, and the
 * removal is synced so that a stale WAL cannot reappear. */
static int wal_move(const struct restore_staging *b, const struct paths *p, struct buf *error)
{
    struct strv names = {0};
    if (b->wal_dir[0] == '\0' || !env_exists(b->disk, p->new_wal)) {
        return 0;
    }
    if (wal_exists(b->disk, b->wal_dir) && !restore_staging_owns_wal(b)) {
        buf_printf(error,
                   "%s contains the WAL of another member, which a restore never replaces. Check "
                   "--wal-dir and the mounts",
                   b->wal_dir);
        return ERR_EXISTS;
    }
    int err = env_mkdir_all(b->disk, b->wal_dir, DIR_MODE);
    if (err == 0) {
        err = env_list_names(b->disk, p->new_wal, &names);
    }
    for (size_t i = 0; err == 0 && i < names.count; i++) {
        err = restore_wal_copy(b->disk, p->new_wal, b->wal_dir, names.items[i]);
    }
    strv_deinit(&names);
    if (err != 0) {
        goto out;
    }
    err = env_sync_parent(b->disk, b->wal_dir);
    if (err != 0) {
        goto out;
    }
    err = env_remove_all(b->disk, p->new_wal);
    if (err != 0) {
        goto out;
    }
    err = b->disk->ops->sync_dir(b->disk, p->new_member);
out:
    return err == 0 ? 0 : fail(b, error, err, "write the WAL to", b->wal_dir);
}

int restore_staging_install(const struct restore_staging *b, struct buf *error)
{
    struct paths p;
    struct env_disk *disk = b->disk;
    paths_init(&p, b);
    int err = wal_move(b, &p, error);
    if (err == 0) {
        err = remove_empty_member_dir(b, p.member, error);
    }
    if (err == 0) {
        err = disk->ops->rename(disk, p.new_member, p.member);
        if (err == 0) {
            err = disk->ops->sync_dir(disk, p.staged);
        }
        if (err == 0) {
            err = env_sync_parent(disk, p.member);
        }
        if (err != 0) {
            err = fail(b, error, err, "move the restored data to", p.member);
        }
    }
    paths_deinit(&p);
    if (err != 0) {
        return err;
    }
    return restore_staging_clear(b, error);
}

/* The old WAL moves from --wal-dir to the data directory, which makes room for the new one. */
struct restore_space restore_staging_space(const struct restore_staging *b)
{
    enum { WAL_SEGMENTS = 3 }; /* two of the new member, and the next one of the old */
    struct restore_space space = {0};
    struct strv moved = {0};
    char *dir = env_path_existing(b->disk, b->data_dir);
    if (b->wal_dir[0] != '\0') {
        (void)!env_list_names(b->disk, b->wal_dir, &moved);
    }
    if (b->disk->ops->free_space != NULL &&
        b->disk->ops->free_space(b->disk, dir, &space.free_bytes) == 0) {
        space.overhead_bytes = (WAL_SEGMENTS + moved.count) * (uint64_t)LIMIT_WAL_SEGMENT_BYTES;
    }
    strv_deinit(&moved);
    mem_free(dir);
    return space;
}
