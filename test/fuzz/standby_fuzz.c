/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the path of a source's watch response: the assembler, the entry and the store.
 */
#include "base/err.h"
#include "lease/lessor.h"
#include "lib/fake_backend.h"
#include "mvcc/mvcc.h"
#include "standby/assemble.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int on_overlap(void *arg, uint64_t digest)
{
    (void)arg;
    (void)digest;
    return 0;
}

static int entry_apply(struct mvcc_store *store, struct slice body)
{
    struct wire_standby entry;
    int64_t before = mvcc_rev(store);
    int err = wire_standby_decode(body, &entry);
    if (err == 0) {
        err = ERR_AGAIN;
    }
    while (err == ERR_AGAIN) {
        err = mvcc_apply_revision(store, entry.revision, entry.events, 0);
    }
    ensure(mvcc_rev(store) == before + (err == 0));
    mvcc_check(store);
    return err;
}

static int on_revision(void *store, int64_t revision, struct buf *body)
{
    (void)revision;
    return entry_apply(store, buf_slice(body));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct backend *backend = fake_backend_create();
    struct lessor *lessor = lessor_create(&(struct lessor_options){.backend = backend});
    struct mvcc_store *store =
        mvcc_create(&(struct mvcc_options){.backend = backend, .lessor = lessor, .write_keys = 2});
    struct assembler a = {.overlap_rev = 1,
                          .bytes_max = 1000,
                          .on_overlap = on_overlap,
                          .on_revision = on_revision,
                          .arg = store};
    (void)!standby_assembler_add(&a, slice_make(data, size), false);
    (void)entry_apply(store, slice_make(data, size));
    standby_assembler_deinit(&a);
    mvcc_destroy(store);
    lessor_destroy(lessor);
    fake_backend_destroy(backend);
    return 0;
}
