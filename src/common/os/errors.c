/* SPDX-License-Identifier: Apache-2.0
 *
 * Maps errno values to ERR_* codes, and keeps the errno value of each thread's last failure.
 */
#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>

#include "base/error_text.h"
#include "os/internal.h"

enum {
    TEXT_BYTES = 128,
    ERRNO_NO_HOST = -1, /* DNS failures, which have no errno value */
    ERRNO_LOOKUP = -2,
};

/* Thread-local like errno, because several threads use the disk. */
static _Thread_local int last_errno;
static _Thread_local char last_path[ERROR_SUBJECT_BYTES];

struct errno_row {
    int errnum;
    int err;
};

static const struct errno_row rows[] = {
    {ENOMEM, ERR_NOMEM},
    {EINVAL, ERR_INVALID},
    {EISDIR, ERR_INVALID},
    {ENAMETOOLONG, ERR_INVALID},
    {EBADF, ERR_INVALID},
    {ELOOP, ERR_INVALID},
    {EXDEV, ERR_INVALID},
    {EAFNOSUPPORT, ERR_INVALID},
    {ENOENT, ERR_NOT_FOUND},
    {ESRCH, ERR_NOT_FOUND},
    {EEXIST, ERR_EXISTS},
    {EADDRINUSE, ERR_EXISTS},
    {ENOSPC, ERR_NO_SPACE},
    {EDQUOT, ERR_NO_SPACE},
    {EACCES, ERR_ACCESS},
    {EPERM, ERR_ACCESS},
    {EROFS, ERR_ACCESS},
    {ENOTDIR, ERR_NOT_DIR},
    {ENOTEMPTY, ERR_NOT_EMPTY},
    {EMFILE, ERR_TOO_MANY_FILES},
    {ENFILE, ERR_TOO_MANY_FILES},
    {EBUSY, ERR_BUSY},
    {ETXTBSY, ERR_BUSY},
    {EAGAIN, ERR_AGAIN},
    {EFBIG, ERR_TOO_LARGE},
    {EOVERFLOW, ERR_TOO_LARGE},
    {ETIMEDOUT, ERR_TIMED_OUT},
    {ECONNREFUSED, ERR_REFUSED},
    {EPIPE, ERR_CLOSED},
    {ECONNRESET, ERR_RESET},
    {ECONNABORTED, ERR_ABORTED},
    {ENOTCONN, ERR_NOT_CONNECTED},
    {EHOSTUNREACH, ERR_NO_ROUTE},
    {EHOSTDOWN, ERR_HOST_DOWN},
    {ENETUNREACH, ERR_NET_UNREACHABLE},
    {ENETDOWN, ERR_NET_DOWN},
    {EADDRNOTAVAIL, ERR_NO_ADDRESS},
    {ENOSYS, ERR_UNSUPPORTED},
    {EOPNOTSUPP, ERR_UNSUPPORTED},
};

int os_err_from_errno(int errnum)
{
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (rows[i].errnum == errnum) {
            return rows[i].err;
        }
    }
    return ERR_IO;
}

int os_fail_with(int errnum)
{
    last_errno = errnum;
    last_path[0] = '\0';
    if (errnum == ENOSPC || errnum == EDQUOT) {
        error_facts_set(CAUSE_DISK_FULL, "");
    }
    return os_err_from_errno(errnum);
}

int os_fail(void)
{
    return os_fail_with(errno);
}

int os_fail_path(const char *path)
{
    int err = os_fail();
    (void)snprintf(last_path, sizeof(last_path), "%s", path);
    if (err == ERR_ACCESS || err == ERR_NO_SPACE) {
        enum error_cause cause = CAUSE_FILE_DENIED;
        if (err == ERR_NO_SPACE) {
            cause = CAUSE_DISK_FULL;
        } else if (last_errno == EROFS) {
            cause = CAUSE_READ_ONLY;
        }
        error_facts_set(cause, path);
    }
    return err;
}

int os_fail_lookup(int status)
{
    if (status == EAI_SYSTEM) {
        return os_fail();
    }
    bool is_denied = status == EAI_NONAME || status == EAI_NODATA || status == EAI_ADDRFAMILY;
    last_errno = is_denied ? ERRNO_NO_HOST : ERRNO_LOOKUP;
    return is_denied ? ERR_NO_HOST : ERR_LOOKUP;
}

void os_append_strerror(struct buf *error)
{
    char text[TEXT_BYTES];
    if (last_errno == ENOENT &&
        last_path[0] != '\0') { /* a missing file is normal unless it is reported */
        error_facts_set(CAUSE_FILE_MISSING, last_path);
    }
    if (last_errno < 0) { /* Go's texts, which etcd shows to users */
        buf_append_cstr(error, last_errno == ERRNO_NO_HOST ? "No such host" : "Server misbehaving");
    } else if (last_errno != 0) {
        buf_append_cstr(error, strerror_r(last_errno, text, sizeof(text)));
    }
}

void os_append_errno(struct buf *error)
{
    size_t start = error->len;
    os_append_strerror(error);
    if (error->len > start) {
        error->data[start] = (uint8_t)tolower(error->data[start]);
    }
}

int os_last_errno(void)
{
    return last_errno;
}
