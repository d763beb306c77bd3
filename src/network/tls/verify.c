/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks allowed names and revocation, and formats a certificate's names for messages.
 */
#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <strings.h>

#include "tls/internal.h"

/* ---- names ---- */

bool tls_is_ip(const char *host)
{
    unsigned char bytes[16];
    return inet_pton(AF_INET, host, bytes) == 1 || inet_pton(AF_INET6, host, bytes) == 1;
}

static struct slice text_of(const ASN1_STRING *s)
{
    return slice_make(ASN1_STRING_get0_data(s), (size_t)ASN1_STRING_length(s));
}

static GENERAL_NAMES *names_of(const X509 *cert)
{
    return X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
}

bool tls_common_name(X509 *cert, struct buf *out)
{
    X509_NAME *subject = X509_get_subject_name(cert);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at < 0) {
        return false;
    }
    /* If there are several, Go uses the last one. */
    for (int next = at; next >= 0;) {
        at = next;
        next = X509_NAME_get_index_by_NID(subject, NID_commonName, at);
    }
    unsigned char *text = NULL;
    ASN1_STRING *data = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
    int len = ASN1_STRING_to_UTF8(&text, data);
    if (len < 0) {
        ERR_clear_error();
        return false;
    }
    /* Reject an embedded NUL, which would make different names compare equal. */
    bool ok = memchr(text, '\0', (size_t)len) == NULL;
    if (ok) {
        buf_append(out, text, (size_t)len);
    }
    OPENSSL_free(text);
    return ok;
}

bool tls_is_allowed(const struct tls_config *conf, X509 *leaf)
{
    if (conf->allowed_cns.count == 0 && conf->allowed_hosts.count == 0) {
        return true;
    }
    bool ok = false;
    struct buf cn = BUF_INIT;
    (void)tls_common_name(leaf, &cn);
    for (size_t i = 0; !ok && i < conf->allowed_cns.count; i++) {
        ok = slice_equal_cstr(buf_slice(&cn), conf->allowed_cns.items[i]);
    }
    buf_deinit(&cn);
    for (size_t i = 0; !ok && i < conf->allowed_hosts.count; i++) {
        ok = tls_matches_host(leaf, conf->allowed_hosts.items[i]);
    }
    return ok;
}

/* ---- subject alternative names ---- */

static bool ip_text(const ASN1_OCTET_STRING *ip, char *out)
{
    int len = ASN1_STRING_length(ip);
    const unsigned char *at = ASN1_STRING_get0_data(ip);
    return (len == 4 || len == 16) &&
           inet_ntop(len == 4 ? AF_INET : AF_INET6, at, out, INET6_ADDRSTRLEN) != NULL;
}

static void append_item(struct buf *out, struct slice item, size_t n, const char *separator,
                        const char *quote)
{
    buf_printf(out, "%s%s%.*s%s", n == 0 ? "" : separator, quote, (int)item.len,
               (const char *)item.data, quote);
}

/* Returns whether the name can be placed in a quoted string without escaping. */
static bool is_clean(struct slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        if (s.data[i] < 0x20 || s.data[i] > 0x7e || s.data[i] == '"' || s.data[i] == '\\') {
            return false;
        }
    }
    return true;
}

/* Returns the number of names of this kind, including those that are unsafe to print and are left
 * out. */
static size_t append_names(X509 *cert, int kind, const char *separator, const char *quote,
                           struct buf *out)
{
    GENERAL_NAMES *names = names_of(cert);
    size_t n = 0, written = 0;
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *g = sk_GENERAL_NAME_value(names, i);
        char text[INET6_ADDRSTRLEN];
        struct slice item = SLICE_NULL;
        if (g->type != kind) {
            continue;
        }
        if (kind == GEN_DNS) {
            item = text_of(g->d.dNSName);
        } else if (ip_text(g->d.iPAddress, text)) {
            item = slice_cstr(text);
        }
        if (item.len > 0 && is_clean(item)) {
            append_item(out, item, written++, separator, quote);
        }
        n++;
    }
    GENERAL_NAMES_free(names);
    ERR_clear_error();
    return n;
}

size_t tls_san_ips(X509 *cert, const char *separator, const char *quote, struct buf *out)
{
    return append_names(cert, GEN_IPADD, separator, quote, out);
}

size_t tls_san_dns(X509 *cert, const char *separator, const char *quote, struct buf *out)
{
    return append_names(cert, GEN_DNS, separator, quote, out);
}

/* ---- revocation ---- */

/* Returns the magnitude of a serial number. Go ignores the sign and leading zeros when
 * comparing. */
static struct slice serial_of(const ASN1_INTEGER *n)
{
    struct slice s = text_of(n);
    while (s.len > 0 && s.data[0] == 0) {
        s = slice_skip(s, 1);
    }
    return s;
}

/* Searches linearly, because OpenSSL's lookup skips entries that belong to another issuer. */
static bool is_revoked(X509_CRL *crl, const X509 *cert)
{
    STACK_OF(X509_REVOKED) *list = X509_CRL_get_REVOKED(crl);
    struct slice serial = serial_of(X509_get0_serialNumber(cert));
    bool ok = false;
    for (int i = 0; !ok && i < sk_X509_REVOKED_num(list); i++) {
        const X509_REVOKED *entry = sk_X509_REVOKED_value(list, i);
        ok = slice_equal(serial, serial_of(X509_REVOKED_get0_serialNumber(entry)));
    }
    return ok;
}

X509 *tls_find_revoked(X509_CRL *crl, X509 *leaf, STACK_OF(X509) * chain)
{
    if (is_revoked(crl, leaf)) {
        return leaf;
    }
    for (int i = 0; i < sk_X509_num(chain); i++) {
        if (is_revoked(crl, sk_X509_value(chain, i))) {
            return sk_X509_value(chain, i);
        }
    }
    return NULL;
}

void tls_serial_hex(X509 *cert, struct buf *out)
{
    buf_append_hex(out, serial_of(X509_get0_serialNumber(cert)));
}

/* ---- error messages ---- */

/* Appends the item verbatim, except that NUL is written as \0 so that it does not end the
 * message. */
static void append_raw(struct buf *out, struct slice item, size_t n)
{
    buf_append_cstr(out, n == 0 ? "" : ", ");
    for (size_t i = 0; i < item.len; i++) {
        if (item.data[i] == '\0') {
            buf_append_cstr(out, "\\0");
        } else {
            buf_append_byte(out, item.data[i]);
        }
    }
}

/* Joins the names with ", ", as Go does, and returns their number. */
static size_t join_names(X509 *leaf, int kind, struct buf *out)
{
    GENERAL_NAMES *names = names_of(leaf);
    size_t n = 0;
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *g = sk_GENERAL_NAME_value(names, i);
        char text[INET6_ADDRSTRLEN] = "";
        if (g->type == kind) {
            struct slice item = SLICE_NULL;
            if (kind == GEN_DNS) {
                item = text_of(g->d.dNSName);
            } else if (ip_text(g->d.iPAddress, text)) {
                item = slice_cstr(text);
            }
            append_raw(out, item, n++);
        }
    }
    GENERAL_NAMES_free(names);
    ERR_clear_error();
    return n;
}

/* Returns whether the certificate has no alternative names and would match under the legacy common
 * name rule. */
static bool relies_on_common_name(X509 *leaf, const char *host)
{
    struct buf cn = BUF_INIT;
    bool ok =
        X509_get_ext_by_NID(leaf, NID_subject_alt_name, -1) < 0 && tls_common_name(leaf, &cn) &&
        cn.len > 0 &&
        (strcasecmp(buf_cstr(&cn), host) == 0 || X509_check_host(leaf, host, 0, 0, NULL) == 1);
    buf_deinit(&cn);
    return ok;
}

void tls_host_error(X509 *leaf, const char *host, struct buf *out)
{
    enum { NAMES_MAX = 100 }; /* from this many on, Go prints only the count */
    struct buf names = BUF_INIT;
    bool is_ip = tls_is_ip(host);
    size_t n = join_names(leaf, is_ip ? GEN_IPADD : GEN_DNS, &names);
    if (relies_on_common_name(leaf, host)) {
        buf_append_cstr(out, "x509: certificate relies on legacy Common Name field, use SANs "
                             "instead");
    } else if (n == 0 && is_ip) {
        buf_printf(out,
                   "x509: cannot validate certificate for %s because it doesn't contain any IP "
                   "SANs",
                   host);
    } else if (n >= NAMES_MAX) {
        buf_printf(out, "x509: certificate is valid for %zu %s, but none matched %s", n,
                   is_ip ? "IP SANs" : "names", host);
    } else if (names.len == 0) {
        buf_printf(out, "x509: certificate is not valid for any names, but wanted to match %s",
                   host);
    } else {
        buf_append_cstr(out, "x509: certificate is valid for ");
        buf_append_slice(out, buf_slice(&names));
        buf_printf(out, ", not %s", host);
    }
    buf_deinit(&names);
}
