/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the entry that gives a standby its source's users and roles.
 */
#include "auth/auth.h"
#include "lib/fakedb.h"
#include "schema/schema.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fakedb *db = fakedb_create(SCHEMA_BUCKET_NAMES, SCHEMA_BUCKET_COUNT);
    struct auth_store *auth = auth_store_create(fakedb_backend(db), NULL);
    int err = auth_replace(auth, slice_make(data, size));
    ensure((err == 0) == (auth_revision(auth) > 0));
    auth_store_check(auth);
    auth_store_destroy(auth);
    fakedb_destroy(db);
    return 0;
}
