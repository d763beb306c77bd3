/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements db_access.h. This file does not include internal.h, so the service tests can link it
 * against their fake core.
 */
#include "core/db_access.h"

#include "bolt/whole_file.h"
#include "core/components.h"

/* ---- authentication and authorization ---- */

bool core_auth_is_enabled(struct core *c)
{
    return auth_is_enabled(core_auth(c));
}

uint64_t core_auth_revision(struct core *c)
{
    return auth_revision(core_auth(c));
}

int core_auth_identify(struct core *c, const struct auth_credentials *creds, uint64_t now_ms,
                       struct auth_info *out)
{
    return auth_identify(core_auth(c), creds, now_ms, out);
}

int core_auth_check_root(struct core *c, const struct auth_info *info)
{
    return auth_check_root(core_auth(c), info);
}

int core_auth_check_authenticated(struct core *c, const struct auth_info *info)
{
    return auth_check_authenticated(core_auth(c), info);
}

int core_auth_check_read(struct core *c, const struct auth_info *info, struct slice key,
                         struct slice range_end)
{
    return auth_check_read(core_auth(c), info, key, range_end);
}

int core_auth_check_write(struct core *c, const struct auth_info *info, struct slice key)
{
    return auth_check_write(core_auth(c), info, key, SLICE_NULL);
}

bool core_auth_is_grant_shadowed(struct core *c, struct slice role, struct slice perm)
{
    return auth_is_grant_shadowed(core_auth(c), role, perm);
}

int core_auth_password_hash(struct core *c, struct slice name, struct slice *out_hash)
{
    return auth_get_password_hash(core_auth(c), name, out_hash);
}

int core_auth_login_locally(struct core *c, struct slice name, struct slice prefix, uint64_t now_ms,
                            struct buf *out)
{
    return auth_login(core_auth(c), name, prefix, core_applied_index(c) - 1, now_ms, out);
}

struct auth_tokens *core_auth_tokens(struct core *c)
{
    return auth_store_tokens(core_auth(c));
}

/* ---- leases ---- */

size_t core_lease_count(struct core *c)
{
    return lessor_count(core_lessor(c));
}

size_t core_leased_key_count(struct core *c)
{
    return lessor_key_total(core_lessor(c));
}

void core_lease_times(struct core *c, struct lease_time *out)
{
    lessor_times(core_lessor(c), out);
}

int core_lease_info(struct core *c, int64_t id, uint64_t now_ms, struct lease_info *out)
{
    return lessor_info(core_lessor(c), id, now_ms, out);
}

size_t core_lease_copy_keys(struct core *c, int64_t id, struct lease_copy *out)
{
    struct lessor *l = core_lessor(c);
    lessor_keys_copy(l, id, out);
    return lessor_key_count(l, id);
}

bool core_is_primary_lessor(struct core *c)
{
    return lessor_is_primary(core_lessor(c));
}

/* ---- cost estimates ---- */

uint64_t core_delete_write_bytes(struct core *c, const struct wire_delete_req *req)
{
    return mvcc_delete_write_bytes(core_store(c), req);
}

int core_check_write_memory(struct core *c, uint64_t write_bytes)
{
    return mvcc_check_write_memory(core_store(c), write_bytes);
}

int core_put_check_lease_size(struct core *c, const struct wire_put_req *req)
{
    return mvcc_put_check_lease_size(core_store(c), req);
}

int core_txn_check_lease_sizes(struct core *c, const struct wire_txn_req *req)
{
    return mvcc_txn_check_lease_sizes(core_store(c), req);
}

struct mvcc_txn_cost core_txn_cost(struct core *c, const struct auth_info *info,
                                   const struct wire_txn_req *req)
{
    return mvcc_txn_cost(core_store(c), req, apply_writes_unreadable(core_apply(c), info, req));
}

/* ---- statistics ---- */

uint64_t core_key_count(struct core *c)
{
    return mvcc_key_count(core_store(c));
}

size_t core_largest(struct core *c, enum mvcc_grouping by, struct buf *storage,
                    struct mvcc_usage *out, size_t max)
{
    return mvcc_largest(core_store(c), by, storage, out, max);
}

const struct mvcc_counts *core_op_counts(struct core *c)
{
    return mvcc_counts(core_store(c));
}

const struct lease_ttls *core_lease_ttls(struct core *c)
{
    return lessor_ttls(core_lessor(c));
}

uint32_t core_open_views(struct core *c)
{
    return backend_open_views(core_backend(c));
}

/* ---- integrity checks and repair ---- */

struct backend_view *core_acquire_view(struct core *c)
{
    return backend_view_acquire(core_backend(c));
}

size_t core_compaction_hashes(struct core *c, struct mvcc_hash_value out[MVCC_HASHES_MAX])
{
    return mvcc_hash_list_cached(core_store(c), out);
}

struct bolt_corruption core_db_corruption(struct core *c)
{
    return backend_corruption(core_backend(c));
}

uintptr_t core_db_identity(struct core *c)
{
    return (uintptr_t)core_backend(c);
}

int core_repair_page(struct core *c, const struct bolt_missing_page *missing,
                     const struct bolt_item *items, size_t count)
{
    return backend_page_repair(core_backend(c), missing, items, count);
}

/* ---- backup ---- */

int64_t core_history_rev(struct core *c)
{
    return mvcc_history_rev(core_store(c));
}

int64_t core_first_buffered_rev(struct core *c)
{
    return backend_buffer_first_rev(core_backend(c));
}

struct mvcc_store *core_store_for_backup(struct core *c)
{
    return core_store(c);
}
