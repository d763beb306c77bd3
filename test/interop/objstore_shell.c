/* SPDX-License-Identifier: Apache-2.0
 *
 * Command interpreter for the object store client, used by s3_test.py.
 *
 * Usage: objstore_shell URL [CREDENTIALS [CA]]
 *
 * Reads one command per line from standard input and prints one result line for each:
 *
 *     put NAME TEXT
 *     fill NAME BYTES                  stores an object of that many bytes
 *     get NAME                         prints the content, or the length of a long object
 *     list PREFIX AFTER files|folders
 *     remove NAME
 *
 * "-" stands for an empty argument.
 */
#include <stdio.h>
#include <string.h>

#include "objstore/objstore.h"
#include "os/os.h"

enum { LINE_BYTES = 4096, TEXT_BYTES = 64 };

static struct env *env;
static struct objstore *store;

static void on_done(struct objstore_call *c)
{
    (void)c;
    os_loop_stop(env);
}

static const char *next_token(char **rest)
{
    const char *w = strsep(rest, " ");
    return w == NULL || strcmp(w, "-") == 0 ? "" : w;
}

static void print_result(const struct objstore_call *c)
{
    if (c->err != 0) {
        printf("%s %s\n", err_name(c->err), c->error);
        return;
    }
    printf("ok");
    if (c->bytes != NULL && c->bytes->len > TEXT_BYTES) {
        printf(" %zu", c->bytes->len);
    } else if (c->bytes != NULL) {
        printf(" %.*s", (int)c->bytes->len, (const char *)c->bytes->data);
    }
    for (size_t i = 0; i < c->count; i++) {
        printf(" %s:%llu", c->entries[i].name, (unsigned long long)c->entries[i].bytes);
    }
    printf("%s\n", c->has_more ? " ..." : "");
}

static void put(const char *name, struct rcbuf *body, struct objstore_call *c)
{
    objstore_put(store, name, body, c);
    rcbuf_unref(body);
}

static bool start_command(char *line, struct objstore_call *c)
{
    const char *verb = next_token(&line), *name = next_token(&line);
    if (strcmp(verb, "put") == 0) {
        put(name, rcbuf_from(slice_cstr(line == NULL ? "" : line)), c);
    } else if (strcmp(verb, "fill") == 0) {
        unsigned long long bytes = 0;
        (void)sscanf(line == NULL ? "" : line, "%llu", &bytes);
        struct rcbuf *body = rcbuf_create(bytes);
        memset(body->data, 'x', bytes);
        body->len = bytes;
        put(name, body, c);
    } else if (strcmp(verb, "get") == 0) {
        objstore_get(store, name, c);
    } else if (strcmp(verb, "remove") == 0) {
        objstore_remove(store, name, c);
    } else if (strcmp(verb, "list") == 0) {
        const char *after = next_token(&line);
        objstore_list(
            store, name, after,
            strcmp(next_token(&line), "folders") == 0 ? OBJSTORE_DIRS : OBJSTORE_RECURSIVE, c);
    } else {
        return false;
    }
    return true;
}

int main(int argc, char **argv)
{
    struct objstore_options o = {.url = argc > 1 ? argv[1] : "", .get_env = os_getenv};
    struct buf error = BUF_INIT;
    char line[LINE_BYTES];
    if (os_env_create(NULL, &env) != 0) {
        return 1;
    }
    o.env = env;
    o.credentials_file = argc > 2 && argv[2][0] != '\0' ? argv[2] : NULL;
    o.ca_file = argc > 3 ? argv[3] : NULL;
    if (objstore_open(&o, &store, &error) != 0) {
        printf("%s\n", buf_cstr(&error));
        return 1;
    }
    struct objstore_call c = {.on_done = on_done, .timeout_ms = 10000};
    while (fgets(line, sizeof(line), stdin) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        if (!start_command(line, &c)) {
            printf("what is \"%s\"?\n", line);
            return 1;
        }
        os_loop_run(env);
        print_result(&c);
        (void)fflush(stdout);
    }
    objstore_call_deinit(&c);
    objstore_close(store);
    os_env_destroy(env);
    return 0;
}
