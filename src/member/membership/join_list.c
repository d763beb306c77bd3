/* SPDX-License-Identifier: Apache-2.0 */
#include "membership/join_list.h"

#include <stdlib.h>

#include "base/err.h"
#include "base/gocompat.h"
#include "base/strv.h"

enum { DEFAULT_PEER_PORT = 2380, TEXT_BYTES_MAX = 253 /* the longest DNS name */ };

#define DIGITS "0123456789"
#define HOST_CHARS DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ._-"

/* Returns the length of the host at the start of `text`, or 0 if there is none. */
static size_t host_length(const char *text)
{
    if (text[0] != '[') {
        return text[0] == '.' ? 0 : strspn(text, HOST_CHARS);
    }
    size_t len = 1 + strspn(text + 1, DIGITS "abcdefABCDEF:.");
    return len > 2 && text[len] == ']' ? len + 1 : 0;
}

static char *default_name(const struct join_entry *e)
{
    if (e->host[0] == '[') {
        return mem_strndup(e->host + 1, strlen(e->host) - 2);
    }
    return mem_strndup(e->host, e->is_address ? strlen(e->host) : strcspn(e->host, "."));
}

static bool entry_parse(const char *text, struct join_entry *out)
{
    const char *equals = strchr(text, '=');
    const char *host = equals == NULL ? text : equals + 1;
    size_t name_len = equals == NULL ? 0 : (size_t)(equals - text);
    size_t len = host_length(host);
    uint64_t port = DEFAULT_PEER_PORT;
    bool is_name_valid = equals == NULL || (name_len > 0 && name_len <= TEXT_BYTES_MAX &&
                                            strspn(text, HOST_CHARS ":") == name_len);
    bool is_port_valid =
        host[len] == '\0' ||
        (host[len] == ':' && gocompat_parse_uint(slice_cstr(host + len + 1), 10, 16, &port) == 0);
    if (!is_name_valid || len == 0 || len > TEXT_BYTES_MAX || !is_port_valid || port < 2) {
        return false;
    }
    *out = (struct join_entry){.host = mem_strndup(host, len),
                               .peer_port = (unsigned)port,
                               .client_port = (unsigned)port - 1,
                               .is_address = host[0] == '[' || strspn(host, DIGITS ".") == len};
    out->name = equals == NULL ? default_name(out) : mem_strndup(text, name_len);
    return true;
}

static int entry_add(struct join_list *list, const char *text, struct buf *error)
{
    struct join_entry *e = &list->items[list->count];
    if (!entry_parse(text, e)) {
        buf_printf(error,
                   "\"%s\" is not of the form [NAME=]HOST[:PORT]. Use entries such as "
                   "m1.example.com or m1=10.0.0.1:2380, without a scheme or spaces",
                   text);
        return ERR_INVALID;
    }
    list->count++;
    for (const struct join_entry *other = list->items; other < e; other++) {
        if (strcmp(other->name, e->name) == 0) {
            buf_printf(error, "the name %s occurs twice. Give each machine its own, as in NAME=%s",
                       e->name, e->host);
            return ERR_INVALID;
        }
        if (strcmp(other->host, e->host) == 0 && other->peer_port == e->peer_port) {
            buf_printf(error, "the address %s:%u occurs twice. List each machine once", e->host,
                       e->peer_port);
            return ERR_INVALID;
        }
    }
    return 0;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct join_entry *)a)->name, ((const struct join_entry *)b)->name);
}

int join_list_parse(const char *text, struct join_list *out, struct buf *error)
{
    struct strv entries = {0};
    int err = 0;
    out->count = 0;
    strv_split(&entries, text, ',');
    if (entries.count > ARRAY_LEN(out->items)) {
        buf_printf(error, "the list has more than %zu machines", ARRAY_LEN(out->items));
        err = ERR_INVALID;
    }
    for (size_t i = 0; err == 0 && i < entries.count; i++) {
        err = entry_add(out, entries.items[i], error);
    }
    if (err == 0 && out->count % 2 == 0) {
        buf_printf(error,
                   "the list has %zu machines. List an odd number, such as 3 or 5: an even number "
                   "tolerates no more failures than one machine fewer",
                   out->count);
        err = ERR_INVALID;
    }
    if (err != 0) {
        join_list_deinit(out);
    }
    qsort(out->items, out->count, sizeof(out->items[0]), compare_names);
    strv_deinit(&entries);
    return err;
}

void join_list_deinit(struct join_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        mem_free(list->items[i].name);
        mem_free(list->items[i].host);
    }
    list->count = 0;
}

const struct join_entry *join_list_find(const struct join_list *list, const char *name)
{
    for (size_t i = 0; i < list->count; i++) {
        if (strcmp(list->items[i].name, name) == 0) {
            return &list->items[i];
        }
    }
    return NULL;
}

void join_list_initial_cluster(const struct join_list *list, const char *scheme, struct buf *out)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct join_entry *e = &list->items[i];
        buf_printf(out, "%s%s=%s://%s:%u", i > 0 ? "," : "", e->name, scheme, e->host,
                   e->peer_port);
    }
}
