/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the process that listens on a port, for error messages.
 */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "os/internal.h"

enum { LISTENING = 0x0a, PATH_BYTES = 320, NAME_BYTES = 64 };

/* Returns the inode of the socket that listens on `port`, or 0. */
static unsigned long listener_inode(const char *table, unsigned port)
{
    char line[512];
    unsigned long inode = 0;
    FILE *f = fopen(table, "re");
    while (f != NULL && inode == 0 && fgets(line, sizeof(line), f) != NULL) {
        unsigned local = 0, state = 0;
        unsigned long found = 0;
        /* NOLINTNEXTLINE(cert-err34-c): the kernel writes numbers of these types. */
        bool is_row = sscanf(line,
                             " %*[0-9]: %*[0-9A-Fa-f]:%x %*[0-9A-Fa-f]:%*x %x %*x:%*x %*x:%*x %*x "
                             "%*u %*u %lu",
                             &local, &state, &found) == 3;
        inode = is_row && local == port && state == LISTENING ? found : 0;
    }
    if (f != NULL) {
        (void)fclose(f);
    }
    return inode;
}

static bool has_socket(const char *pid, const char *link)
{
    char path[PATH_BYTES], target[NAME_BYTES];
    (void)snprintf(path, sizeof(path), "/proc/%s/fd", pid);
    DIR *fds = opendir(path);
    bool is_found = false;
    for (struct dirent *e; fds != NULL && !is_found && (e = readdir(fds)) != NULL;) {
        ssize_t n = readlinkat(dirfd(fds), e->d_name, target, sizeof(target) - 1);
        target[n > 0 ? n : 0] = '\0';
        is_found = strcmp(target, link) == 0;
    }
    if (fds != NULL) {
        (void)closedir(fds);
    }
    return is_found;
}

static void append_command(const char *pid, struct buf *out)
{
    char path[PATH_BYTES], name[NAME_BYTES] = "";
    (void)snprintf(path, sizeof(path), "/proc/%s/comm", pid);
    FILE *f = fopen(path, "re");
    if (f != NULL) {
        if (fgets(name, sizeof(name), f) != NULL) {
            name[strcspn(name, "\n")] = '\0';
            buf_printf(out, " (%s)", name);
        }
        (void)fclose(f);
    }
}

void os_port_owner(unsigned port, struct buf *out)
{
    char link[NAME_BYTES];
    bool is_found = false;
    unsigned long inode = listener_inode("/proc/net/tcp", port);
    inode = inode != 0 ? inode : listener_inode("/proc/net/tcp6", port);
    (void)snprintf(link, sizeof(link), "socket:[%lu]", inode);
    DIR *all = inode != 0 ? opendir("/proc") : NULL;
    for (struct dirent *e; all != NULL && !is_found && (e = readdir(all)) != NULL;) {
        is_found = e->d_name[0] >= '0' && e->d_name[0] <= '9' && has_socket(e->d_name, link);
        if (is_found) {
            buf_printf(out, "process %s", e->d_name);
            append_command(e->d_name, out);
        }
    }
    if (all != NULL) {
        (void)closedir(all);
    }
    if (!is_found) { /* /proc hides the descriptors of other users' processes */
        buf_append_cstr(out, "another process");
    }
}
