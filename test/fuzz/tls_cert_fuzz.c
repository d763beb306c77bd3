/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes certificate handling. A DER certificate is verified against itself as a server's and as a
 * client's, and its names are formatted for the log.
 */
#include <openssl/err.h>
#include <stdint.h>
#include <stdlib.h>

#include "tls/internal.h"

static void verify(X509 *cert, bool is_server)
{
    struct buf error = BUF_INIT;
    X509_STORE *store = X509_STORE_new();
    struct tls_verify_options j = {.roots = store,
                                   .now_ns = INT64_C(1700000000000000000),
                                   .is_server = is_server,
                                   .host = is_server ? "a.example" : NULL};
    if (store == NULL || X509_STORE_add_cert(store, cert) != 1) {
        abort();
    }
    /* Every rejection must have a reason. */
    if ((tls_verify_chain(&j, cert, NULL, &error) == TLS_VERIFY_OK) != (error.len == 0)) {
        abort();
    }
    X509_STORE_free(store);
    buf_deinit(&error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf text = BUF_INIT;
    X509 *cert = d2i_X509(NULL, &data, (long)size);
    if (cert != NULL) {
        verify(cert, true);
        verify(cert, false);
        (void)tls_common_name(cert, &text);
        (void)tls_san_ips(cert, ",", "\"", &text);
        (void)tls_san_dns(cert, ",", "\"", &text);
        (void)tls_cert_expiry_s(cert);
    }
    X509_free(cert);
    ERR_clear_error();
    buf_deinit(&text);
    return 0;
}
