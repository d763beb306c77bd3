/* SPDX-License-Identifier: Apache-2.0
 *
 * Credentials as a file, a machine or STS has them: what is taken can stand in a header.
 * deps: object_dep
 */
#include "objstore/s3_config.h"
#include "objstore/s3_secret.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(int err, struct s3_secret *s)
{
    ensure(err != 0 || (s->access.len > 0 && s->secret.len > 0));
    for (size_t i = 0; err == 0 && i < s->token.len; i++) {
        ensure(s->token.data[i] > ' ' && s->token.data[i] < 0x7f);
    }
    s3_secret_deinit(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice text = slice_make(data, size);
    struct s3_secret s = {.end_s = 0};
    ensure(s3_config_value(text, "default", NULL, "region").len <= text.len);
    ensure(s3_config_value(text, "default", "s3", "endpoint_url").len <= text.len);
    check(s3_secret_read_ini(text, "default", &s), &s);
    check(s3_secret_read_json(text, &s), &s);
    check(s3_secret_read_xml(text, &s), &s);
    return 0;
}
