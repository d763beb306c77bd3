/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads the system's CAs from the places where Go finds them on Linux (README.md, System CAs).
 *
 * The store belongs to the process, is filled once, and is never freed. It does not depend on an
 * env, so the files are read with the C library. Whatever cannot be read is not trusted.
 */
#include <dirent.h>
#include <openssl/err.h>
#include <openssl/sha.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/limits.h"
#include "base/log.h"
#include "tls/internal.h"

/* Totals over all files and directories. Debian 12 needs about 300 entries, 450 certificates and
 * 700 KiB, because each CA appears in the bundle, as a file and under a hashed name. */
enum {
    ENTRIES_MAX = 8192,
    CERTS_MAX = 8192,
    BYTES_MAX = 32 << 20,
    READ_BYTES = 16 << 10,
};

/* Only the first readable bundle is used. */
static const char *const default_bundles[] = {
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
};
static const char default_directories[] = "/etc/ssl/certs:/etc/pki/tls/certs";

struct loader {
    X509_STORE *store;
    struct buf digests; /* the SHA-256 of each distinct certificate so far */
    size_t entry_count;
    size_t cert_count;
    size_t read_bytes;
};

static X509_STORE *system_roots;

static bool is_over_limit(const struct loader *l)
{
    return l->entry_count > ENTRIES_MAX || l->cert_count > CERTS_MAX || l->read_bytes > BYTES_MAX;
}

/* ---- certificates ---- */

/* Returns false for a duplicate. Parsing costs far more than this search. */
static bool remember(struct loader *l, struct slice der)
{
    unsigned char digest[SHA256_DIGEST_LENGTH];
    ensure(SHA256(der.data, der.len, digest) != NULL);
    for (size_t at = 0; at < l->digests.len; at += sizeof(digest)) {
        if (memcmp(l->digests.data + at, digest, sizeof(digest)) == 0) {
            return false;
        }
    }
    buf_append(&l->digests, digest, sizeof(digest));
    return true;
}

static bool on_cert(void *arg, struct slice der)
{
    struct loader *l = arg;
    l->cert_count++;
    if (l->cert_count > CERTS_MAX) {
        return false;
    }
    if (remember(l, der)) {
        const unsigned char *at = der.data;
        X509 *cert = d2i_X509(NULL, &at, (long)der.len);
        if (cert != NULL && at == der.data + der.len) {
            (void)X509_STORE_add_cert(l->store, cert);
        }
        X509_free(cert);
    }
    return true;
}

/* ---- files ---- */

/* Reads until the end of the file, which may be a pipe, or until it exceeds the limit. */
static bool read_file(const char *path, struct buf *out)
{
    FILE *f = fopen(path, "re");
    if (f == NULL) {
        return false;
    }
    (void)setvbuf(f, NULL, _IONBF, 0); /* leaves no copy of a private key in a stdio buffer */
    while (feof(f) == 0 && ferror(f) == 0 && out->len <= LIMIT_TLS_FILE_BYTES) {
        buf_reserve(out, READ_BYTES);
        out->len += fread(out->data + out->len, 1, READ_BYTES, f);
    }
    bool is_read = ferror(f) == 0;
    (void)fclose(f);
    return is_read;
}

/* Returns whether the file is readable, even if it contains no certificate. */
static bool load_file(struct loader *l, const char *path)
{
    struct buf text = BUF_INIT;
    bool is_read = read_file(path, &text);
    l->read_bytes += text.len;
    if (text.len > LIMIT_TLS_FILE_BYTES) {
        log_warn("ignored a file of system CAs because it is too large", LOG_STR("path", path),
                 LOG_U64("max-bytes", LIMIT_TLS_FILE_BYTES));
    } else if (is_read) {
        tls_pem_each_cert(buf_slice(&text), on_cert, l);
    }
    buf_wipe(&text);
    return is_read;
}

/* Follows symbolic links. Reads only regular files, because a FIFO or a device could block. */
static void load_entry(struct loader *l, const char *directory, const char *name)
{
    char *path = env_path_join(directory, name);
    struct stat st;
    if (stat(path, &st) == 0 && S_ISREG(st.st_mode)) {
        (void)load_file(l, path);
    }
    mem_free(path);
}

static void load_directory(struct loader *l, const char *path)
{
    DIR *d = opendir(path);
    if (d == NULL) {
        return;
    }
    for (struct dirent *e = readdir(d); e != NULL && !is_over_limit(l); e = readdir(d)) {
        l->entry_count++;
        load_entry(l, path, e->d_name);
    }
    (void)closedir(d);
}

/* ---- sources ---- */

/* An empty variable counts as not set. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value == NULL || value[0] == '\0' ? NULL : value;
}

static void load_bundle(struct loader *l)
{
    const char *path = variable("SSL_CERT_FILE");
    if (path != NULL) {
        (void)load_file(l, path);
        return;
    }
    for (size_t i = 0; i < ARRAY_LEN(default_bundles); i++) {
        if (load_file(l, default_bundles[i])) {
            return;
        }
    }
}

static void load_directories(struct loader *l)
{
    const char *given = variable("SSL_CERT_DIR");
    char *list = mem_strdup(given != NULL ? given : default_directories), *rest = NULL;
    for (char *path = strtok_r(list, ":", &rest); path != NULL; path = strtok_r(NULL, ":", &rest)) {
        load_directory(l, path);
    }
    mem_free(list);
}

static void load(void)
{
    struct loader l = {.store = X509_STORE_new(), .digests = BUF_INIT};
    ensure(l.store != NULL);
    load_bundle(&l);
    load_directories(&l);
    if (is_over_limit(&l)) {
        log_warn("stopped loading the system CAs at a limit; some may not be trusted",
                 LOG_U64("directory-entries", l.entry_count), LOG_U64("certificates", l.cert_count),
                 LOG_U64("bytes", l.read_bytes),
                 LOG_STR("next", "set SSL_CERT_DIR to a directory that contains only the CAs"));
    }
    ERR_clear_error();
    buf_deinit(&l.digests);
    system_roots = l.store;
}

void tls_system_roots_prepare(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    ensure(pthread_once(&once, load) == 0);
}

X509_STORE *tls_system_roots(void)
{
    tls_system_roots_prepare();
    return system_roots;
}
