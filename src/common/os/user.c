/* SPDX-License-Identifier: Apache-2.0
 *
 * The effective user. The files in /etc are read directly, because static programs have no NSS.
 */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/strv.h"
#include "os/internal.h"

enum { GROUPS_MAX = 64, LINKS_MAX = 40 };

/* Returns NULL for an unknown user. The result is valid until the next call. */
static const struct passwd *user_find(uid_t uid)
{
    const struct passwd *user = NULL;
    FILE *f = fopen("/etc/passwd", "re");
    if (f != NULL) {
        do {
            user = fgetpwent(f);
        } while (user != NULL && user->pw_uid != uid);
        (void)fclose(f);
    }
    return user;
}

void os_user_name(struct buf *out)
{
    const struct passwd *user = user_find(geteuid());
    if (user != NULL) {
        buf_append_cstr(out, user->pw_name);
    } else {
        buf_printf(out, "%u", (unsigned)geteuid());
    }
}

static size_t groups_find(const char *user, gid_t out[GROUPS_MAX])
{
    size_t count = 0;
    FILE *f = fopen("/etc/group", "re");
    if (f == NULL) {
        return 0;
    }
    for (const struct group *g; (g = fgetgrent(f)) != NULL;) {
        for (char **name = g->gr_mem; *name != NULL && count < GROUPS_MAX; name++) {
            if (strcmp(*name, user) == 0) {
                out[count++] = g->gr_gid;
            }
        }
    }
    (void)fclose(f);
    return count;
}

int os_act_as(struct os_owner owner)
{
    gid_t groups[GROUPS_MAX] = {0};
    if (getuid() != 0) {
        return 0;
    }
    if (seteuid(0) != 0 || setegid(getgid()) != 0) {
        return os_fail();
    }
    if (owner.uid == 0) {
        return 0;
    }
    const struct passwd *user = user_find(owner.uid);
    os_setenv("HOME", user != NULL ? user->pw_dir : "/");
    bool is_done = setgroups(user != NULL ? groups_find(user->pw_name, groups) : 0, groups) == 0 &&
                   setegid(user != NULL ? user->pw_gid : owner.gid) == 0 && seteuid(owner.uid) == 0;
    return is_done ? 0 : os_fail();
}

/* Resolves a path through descriptors, so that no component can change after its check. */
struct walk {
    int fd;         /* of the last component that exists */
    uid_t link_uid; /* of the links so far, other than root's; or 0 */
    unsigned links;
    bool has_other_writer;
};

static int walk_path(struct walk *w, const char *path);

static int walk_link(struct walk *w, int fd, uid_t uid)
{
    char target[PATH_MAX] = "";
    if (++w->links > LINKS_MAX) {
        return os_fail_with(ELOOP);
    }
    if (readlinkat(fd, "", target, sizeof(target) - 1) < 0) {
        return os_fail();
    }
    if (uid != 0 && w->link_uid != 0 && uid != w->link_uid) {
        return ERR_MISMATCH;
    }
    w->link_uid = uid != 0 ? uid : w->link_uid;
    return walk_path(w, target);
}

static int walk_name(struct walk *w, const char *name)
{
    struct stat st = {0};
    int fd = openat(w->fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC), err = 0;
    if (fd < 0) {
        return os_fail();
    }
    if (fstat(fd, &st) != 0 || (!S_ISLNK(st.st_mode) && dup3(fd, w->fd, O_CLOEXEC) < 0)) {
        err = os_fail();
    } else if (S_ISLNK(st.st_mode)) {
        err = walk_link(w, fd, st.st_uid);
    }
    mode_t others = st.st_gid == 0 ? S_IWOTH : S_IWGRP | S_IWOTH;
    w->has_other_writer |= st.st_uid != 0 || (!S_ISLNK(st.st_mode) && (st.st_mode & others) != 0);
    (void)close(fd);
    return err;
}

static int walk_path(struct walk *w, const char *path)
{
    struct strv names = {0};
    int err = path[0] == '/' ? walk_name(w, "/") : 0;
    strv_split(&names, path, '/');
    for (size_t i = 0; err == 0 && i < names.count; i++) {
        if (names.items[i][0] != '\0') {
            err = walk_name(w, names.items[i]);
        }
    }
    strv_deinit(&names);
    return err;
}

int os_path_owner(const char *path, struct os_owner *out)
{
    struct walk w = {.fd = open(path[0] == '/' ? "/" : ".", O_PATH | O_CLOEXEC)};
    struct stat st = {0};
    if (w.fd < 0) {
        return os_fail();
    }
    int err = walk_path(&w, path);
    if (err == 0 || err == ERR_NOT_FOUND) {
        err = fstat(w.fd, &st) == 0 ? 0 : os_fail();
    }
    (void)close(w.fd);
    if (err != 0) {
        return err;
    }
    *out = (struct os_owner){st.st_uid, st.st_gid, !w.has_other_writer};
    return w.link_uid == 0 || w.link_uid == st.st_uid ? 0 : ERR_MISMATCH;
}
