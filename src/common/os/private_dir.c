/* SPDX-License-Identifier: Apache-2.0 */
#include "os/private_dir.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "os/internal.h"

int os_private_dir_create(char *pattern)
{
    return mkdtemp(pattern) != NULL ? 0 : os_fail();
}

/* In a sticky directory, other users cannot rename or remove our entries. */
static bool protects_entries(const char *path)
{
    struct stat st;
    return lstat(path, &st) == 0 && S_ISDIR(st.st_mode) &&
           (st.st_uid == 0 || st.st_uid == geteuid()) &&
           ((st.st_mode & (S_IWGRP | S_IWOTH)) == 0 || (st.st_mode & S_ISVTX) != 0);
}

/* Checks from the top, so that each answer stays true. `path` is absolute, and restored on return. */
static bool is_stable_name(char *path, const struct stat *dir)
{
    struct stat st;
    for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        bool is_protected = protects_entries(path);
        *slash = '/';
        if (!is_protected) {
            return false;
        }
    }
    return lstat(path, &st) == 0 && st.st_dev == dir->st_dev && st.st_ino == dir->st_ino;
}

int os_private_dir_open(const char *path, struct os_private_dir *out)
{
    char name[PATH_MAX];
    struct stat st;
    int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return os_fail();
    }
    if (fstat(fd, &st) != 0 || !S_ISDIR(st.st_mode) || st.st_uid != geteuid() ||
        (st.st_mode & (S_IWGRP | S_IWOTH)) != 0) {
        (void)close(fd);
        return ERR_MISMATCH;
    }
    if (realpath(path, name) == NULL || !is_stable_name(name, &st)) {
        char pid[16] =
            ""; /* as /proc numbers it, so that the user's other processes can use the name */
        (void)!readlink("/proc/self", pid, sizeof(pid) - 1);
        (void)snprintf(name, sizeof(name), "/proc/%s/fd/%d", pid, fd);
    }
    *out = (struct os_private_dir){mem_strdup(name), fd};
    return 0;
}

void os_private_dir_close(struct os_private_dir *dir)
{
    if (dir->path != NULL) {
        (void)close(dir->fd);
    }
    mem_free(dir->path);
    dir->path = NULL;
}
