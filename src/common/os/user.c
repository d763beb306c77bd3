/* SPDX-License-Identifier: Apache-2.0
 *
 * The effective user. The files in /etc are read directly, because static programs have no NSS.
 */
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "os/internal.h"

enum { GROUPS_MAX = 64 };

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

int os_act_as_owner(const char *path)
{
    struct stat st = {0};
    gid_t groups[GROUPS_MAX] = {0};
    if (getuid() != 0) {
        return 0;
    }
    if (seteuid(0) != 0 || setegid(getgid()) != 0 || (path != NULL && stat(path, &st) != 0)) {
        return os_fail();
    }
    if (st.st_uid == 0) {
        return 0;
    }
    const struct passwd *user = user_find(st.st_uid);
    os_setenv("HOME", user != NULL ? user->pw_dir : "/");
    bool is_done = setgroups(user != NULL ? groups_find(user->pw_name, groups) : 0, groups) == 0 &&
                   setegid(user != NULL ? user->pw_gid : st.st_gid) == 0 && seteuid(st.st_uid) == 0;
    return is_done ? 0 : os_fail();
}
