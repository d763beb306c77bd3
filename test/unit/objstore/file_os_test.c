/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the file:// object store on the real kernel, with a full file system and with one that
 * hangs.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "objstore/objstore.h"
#include "os/os.h"

static struct env *env;
static struct objstore *store;
static char dir[64];

static bool may_mount;

/* Enters a private mount namespace, so that the mounts disappear with this process however it ends.
 * This must happen before any thread starts, because existing threads stay in the old namespace. */
static int setup_mounts(void **state)
{
    (void)state;
    may_mount = unshare(CLONE_NEWNS) == 0 && mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0;
    return 0;
}

static int setup(void **state)
{
    (void)state;
    (void)snprintf(dir, sizeof(dir), "/tmp/cairn_object_XXXXXX");
    assert_non_null(mkdtemp(dir));
    assert_int_equal(os_env_create(NULL, &env), 0);
    char url[80];
    (void)snprintf(url, sizeof(url), "file://%s", dir);
    struct buf error = BUF_INIT;
    return objstore_open(&(struct objstore_options){.env = env, .url = url}, &store, &error);
}

static int teardown(void **state)
{
    (void)state;
    objstore_close(store);
    assert_int_equal(env_remove_all(env->disk, dir), 0);
    os_env_destroy(env);
    return 0;
}

static void on_done(struct objstore_call *c)
{
    (void)c;
    os_loop_stop(env);
}

static int put(struct objstore_call *c, const char *name, size_t bytes)
{
    struct rcbuf *body = rcbuf_create(bytes);
    memset(body->data, 'x', bytes);
    body->len = bytes;
    objstore_put(store, name, body, c);
    rcbuf_unref(body);
    os_loop_run(env);
    return c->err;
}

static void full_file_system_is_reported_and_recovers(void **state)
{
    (void)state;
    if (!may_mount || mount("tmpfs", dir, "tmpfs", 0, "size=256k") != 0) {
        print_message("skipped: needs root\n");
        skip();
    }
    struct objstore_call c = {.on_done = on_done};
    assert_int_equal(put(&c, "log/1", 100 << 10), 0);
    assert_true(c.server_time_ms > INT64_C(1600000000000));
    assert_int_equal(put(&c, "log/2", 300 << 10), ERR_NO_SPACE);
    assert_non_null(strstr(c.error, "No space left on device"));
    objstore_get(store, "log/2", &c);
    os_loop_run(env);
    assert_int_equal(c.err, ERR_NOT_FOUND);
    assert_int_equal(put(&c, "log/3", 100 << 10), 0); /* the partial file was removed */
    assert_int_equal(mount("tmpfs", dir, "tmpfs", MS_REMOUNT | MS_RDONLY, NULL), 0);
    assert_int_equal(put(&c, "log/4", 1), ERR_ACCESS);
    assert_non_null(strstr(c.error, "Read-only file system"));
    objstore_call_deinit(&c);
    assert_int_equal(umount(dir), 0);
}

static const struct env_disk_ops *real_ops;

static int open_blocking(struct env_disk *d, const char *path, unsigned flags, uint32_t mode,
                         struct env_file **out)
{
    return real_ops->open(d, path, flags & ~(unsigned)ENV_OPEN_REGULAR, mode, out);
}

/* Simulates the hang with a FIFO: opening it for reading blocks until a writer opens it. */
static void hung_file_system_does_not_block_shutdown(void **state)
{
    (void)state;
    char pipe[80];
    (void)snprintf(pipe, sizeof(pipe), "%s/hangs", dir);
    assert_int_equal(mkfifo(pipe, 0600), 0);
    struct objstore_call c = {.on_done = on_done};
    objstore_get(store, "hangs", &c);
    os_loop_run(env);
    assert_int_equal(c.err, ERR_IO);     /* a pipe in a repository is rejected */
    static struct env_disk_ops blocking; /* so the test disables that check */
    real_ops = env->disk->ops;
    blocking = *real_ops;
    blocking.open = open_blocking;
    env->disk->ops = &blocking;
    c.timeout_ms = 20;
    objstore_get(store, "hangs", &c);
    os_loop_run(env);
    assert_int_equal(c.err, ERR_NET);
    assert_int_equal(put(&c, "log/1", 1), ERR_NET);
    objstore_call_deinit(&c); /* the test passes if teardown returns */
}

static const struct env_disk_ops *real_ops;
static unsigned scans;

static int scan_counted(struct env_disk *d, const char *path,
                        int (*on_name)(void *arg, const char *name), void *arg)
{
    scans++;
    return real_ops->scan(d, path, on_name, arg);
}

static void a_large_directory_is_not_read_for_each_page(void **state)
{
    enum { COUNT = 40000 };
    (void)state;
    struct objstore_call c = {.on_done = on_done};
    char first[128], path[128], after[32] = "log/0";
    assert_int_equal(put(&c, "log/000000", 1), 0);
    (void)snprintf(first, sizeof(first), "%s/log/000000", dir);
    for (int i = 1; i < COUNT; i++) {
        (void)snprintf(path, sizeof(path), "%s/log/%06d", dir, i);
        assert_int_equal(link(first, path), 0);
    }
    real_ops = env->disk->ops;
    struct env_disk_ops counted = *real_ops;
    counted.scan = scan_counted;
    env->disk->ops = &counted;
    int listed = 0;
    do {
        objstore_list(store, "log", after, false, &c);
        os_loop_run(env);
        for (size_t i = 0; i < c.count; i++) {
            (void)snprintf(after, sizeof(after), "log/%06d", listed++);
            assert_string_equal(c.entries[i].name, after);
        }
    } while (c.has_more);
    env->disk->ops = real_ops;
    assert_int_equal(listed, COUNT);
    assert_in_range(scans, 1, 4);
    objstore_call_deinit(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_large_directory_is_not_read_for_each_page, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(full_file_system_is_reported_and_recovers, setup, teardown),
        cmocka_unit_test_setup_teardown(hung_file_system_does_not_block_shutdown, setup, teardown),
    };
    return cmocka_run_group_tests_name("object/file_os", tests, setup_mounts, NULL);
}
