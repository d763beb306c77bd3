/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parsers of credentials from files, instance metadata and STS. An accepted session
 * token must be safe to put into an HTTP header.
 */
#include "objstore/s3_config.h"
#include "objstore/s3_credentials.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(int err, struct s3_credentials *s)
{
    ensure(err != 0 || (s->access_key_id.len > 0 && s->secret_key.len > 0));
    for (size_t i = 0; err == 0 && i < s->session_token.len; i++) {
        ensure(s->session_token.data[i] > ' ' && s->session_token.data[i] < 0x7f);
    }
    s3_credentials_deinit(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice text = slice_make(data, size);
    struct s3_credentials s = {.expiry_s = 0};
    ensure(s3_config_value(text, "default", NULL, "region").len <= text.len);
    ensure(s3_config_value(text, "default", "s3", "endpoint_url").len <= text.len);
    check(s3_credentials_parse_ini(text, "default", &s), &s);
    check(s3_credentials_parse_json(text, &s), &s);
    check(s3_credentials_parse_xml(text, &s), &s);
    return 0;
}
