/* SPDX-License-Identifier: Apache-2.0
 *
 * Test bed and conformance checks for object stores; see bed.h.
 */
#include "test/unit/objstore/bed.h"

#include <stdio.h>

enum { WAIT_MS = 300000 };

struct bed *bed_create(void)
{
    struct bed *b = mem_zalloc(sizeof(*b));
    b->env = sim_env_create(1);
    b->call = (struct objstore_call){.on_done = bed_on_done, .arg = b};
    return b;
}

void bed_destroy(struct bed *b)
{
    objstore_call_deinit(&b->call);
    objstore_close(b->store);
    sim_run_ready(sim_of(b->env));
    sim_env_destroy(b->env);
    buf_deinit(&b->text);
    mem_free(b);
}

void bed_on_done(struct objstore_call *c)
{
    struct bed *b = c->arg;
    assert_false(b->is_done);
    assert_null(c->pending);
    assert_int_equal(c->err == 0, c->error[0] == '\0');
    b->is_done = true;
}

static bool is_done(void *arg)
{
    return ((struct bed *)arg)->is_done;
}

int bed_wait(struct bed *b)
{
    assert_false(b->is_done); /* an operation never completes synchronously */
    assert_true(sim_run_until(sim_of(b->env), is_done, b, WAIT_MS));
    b->is_done = false;
    return b->call.err;
}

int bed_put(struct bed *b, const char *name, const char *content)
{
    struct rcbuf *body = rcbuf_from(slice_cstr(content));
    objstore_put(b->store, name, body, &b->call);
    rcbuf_unref(body);
    return bed_wait(b);
}

int bed_get(struct bed *b, const char *name)
{
    objstore_get(b->store, name, &b->call);
    return bed_wait(b);
}

int bed_list(struct bed *b, const char *dir, const char *after, bool directories)
{
    objstore_list(b->store, dir, after, directories ? OBJSTORE_DIRS : OBJSTORE_RECURSIVE, &b->call);
    int err = bed_wait(b);
    buf_clear(&b->text);
    for (size_t i = 0; i < b->call.count; i++) {
        buf_printf(&b->text, "%s%s", i == 0 ? "" : " ", b->call.entries[i].name);
    }
    (void)buf_cstr(&b->text);
    return err;
}

int bed_remove(struct bed *b, const char *name)
{
    objstore_remove(b->store, name, &b->call);
    return bed_wait(b);
}

/* ---- conformance checks ---- */

static void check_list(struct bed *b, const char *dir, const char *after, bool directories,
                       const char *want)
{
    assert_int_equal(bed_list(b, dir, after, directories), 0);
    assert_string_equal(buf_cstr(&b->text), want);
    assert_false(b->call.has_more);
}

static void check_single_objects(struct bed *b)
{
    assert_int_equal(bed_get(b, "one"), ERR_NOT_FOUND);
    assert_non_null(strstr(b->call.error, b->store->url));
    assert_int_equal(bed_put(b, "one", "first"), 0);
    assert_int_equal(bed_put(b, "one", "second"), ERR_EXISTS);
    assert_int_equal(bed_get(b, "one"), 0);
    assert_true(slice_equal_cstr(rcbuf_slice(b->call.bytes), "first"));
    assert_int_equal(bed_put(b, "none", ""), 0);
    assert_int_equal(bed_get(b, "none"), 0);
    assert_int_equal(b->call.bytes->len, 0);
    check_list(b, "", NULL, false, "none one");
    assert_int_equal(b->call.entries[1].bytes, 5);
    assert_int_equal(bed_remove(b, "one"), 0);
    assert_int_equal(bed_remove(b, "one"), 0);
    assert_int_equal(bed_remove(b, "none"), 0);
    check_list(b, "", NULL, false, "");
}

static void check_directories(struct bed *b)
{
    static const char *const names[] = {"a-b", "a.b",    "a/0",   "a/1/x", "a/1/y",
                                        "a/2", "a0/one", "b/log", "c"};
    check_list(b, "a", NULL, false, "");
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        assert_int_equal(bed_put(b, names[ARRAY_LEN(names) - 1 - i], "x"), 0);
    }
    check_list(b, "", NULL, false, "a-b a.b a/0 a/1/x a/1/y a/2 a0/one b/log c");
    check_list(b, "", NULL, true, "a/ a0/ b/");
    check_list(b, "", "a/", true, "a0/ b/");
    check_list(b, "a", NULL, true, "a/1/");
    check_list(b, "a", NULL, false, "a/0 a/1/x a/1/y a/2");
    check_list(b, "a", "a/1/x", false, "a/1/y a/2");
    check_list(b, "", "a.b", false, "a/0 a/1/x a/1/y a/2 a0/one b/log c");
    check_list(b, "", "a/1/y", false, "a/2 a0/one b/log c");
    check_list(b, "a", "c", false, "");
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        assert_int_equal(bed_remove(b, names[i]), 0);
    }
    check_list(b, "", NULL, true, "");
}

static void check_pagination(struct bed *b)
{
    enum { COUNT = LIMIT_OBJECT_NAMES + 5 };
    char name[32], last[32];
    for (int i = 0; i < COUNT; i++) {
        (void)snprintf(name, sizeof(name), "log/%06d", i);
        assert_int_equal(bed_put(b, name, "x"), 0);
    }
    assert_int_equal(bed_list(b, "log", NULL, false), 0);
    assert_in_range(b->call.count, LIMIT_OBJECT_NAMES - 1, LIMIT_OBJECT_NAMES);
    assert_true(b->call.has_more);
    (void)snprintf(last, sizeof(last), "%s", b->call.entries[LIMIT_OBJECT_NAMES - 2].name);
    check_list(b, "log", last, false,
               "log/000999 log/001000 log/001001 log/001002 log/001003 log/001004");
    for (int i = 0; i < COUNT; i++) {
        (void)snprintf(name, sizeof(name), "log/%06d", i);
        assert_int_equal(bed_remove(b, name), 0);
    }
}

void bed_check_store(struct bed *b)
{
    check_single_objects(b);
    check_directories(b);
    check_pagination(b);
}
