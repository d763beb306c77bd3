/* SPDX-License-Identifier: Apache-2.0
 *
 * Issues and renews the member's certificates. See renewal.h.
 */
#include "certificates/renewal.h"

#include <inttypes.h>

#include "base/log.h"
#include "base/url.h"
#include "membership/initial_cluster.h"
#include "os/os.h"
#include "tls/pki.h"

enum {
    NS_PER_S = 1000000000,
    VALIDITY_MIN_S = 10,   /* the last third must span several checks */
    RENEWAL_MARGIN_S = 3,  /* so that a check precedes the expiry warning for a short validity */
    FAILURES_PER_LOG = 60, /* one log line per minute */
};

/* The value of the TLS flags, which appears in messages instead of a path. */
#define IN_MEMORY "(from --pki-dir)"

/* The certificate of one port. */
struct identity {
    enum pki_side ca_side;
    struct pki_request request; /* owns its hosts */
    struct pki_ca *ca;          /* the last accepted one; NULL before the start */
    struct pki_retired retired;
    struct pki_pair pair;
    struct buf bundle;
    struct tls_texts texts; /* points to `pair` and `bundle` */
};

struct outcome {
    uint8_t digests[PKI_SIDES][SHA256_BYTES];
    bool has_digests;
    bool is_in_rotation;
    struct buf problem; /* empty if there is none */
};

struct cert_renewal {
    struct env *env;
    const char *dir;
    /* The renewal job owns these while it runs. */
    struct identity identities[PKI_SIDES];
    struct outcome latest;
    uint64_t failures; /* consecutive */
    /* Main thread only. */
    struct outcome published;
};

/* ---- flags ---- */

static int check_conflicts(const struct flags *f, struct buf *error)
{
    static const enum flag_id replaced[] = {FLAG_ID_CERT_FILE,
                                            FLAG_ID_KEY_FILE,
                                            FLAG_ID_CLIENT_CERT_FILE,
                                            FLAG_ID_CLIENT_KEY_FILE,
                                            FLAG_ID_TRUSTED_CA_FILE,
                                            FLAG_ID_AUTO_TLS,
                                            FLAG_ID_PEER_CERT_FILE,
                                            FLAG_ID_PEER_KEY_FILE,
                                            FLAG_ID_PEER_CLIENT_CERT_FILE,
                                            FLAG_ID_PEER_CLIENT_KEY_FILE,
                                            FLAG_ID_PEER_TRUSTED_CA_FILE,
                                            FLAG_ID_PEER_AUTO_TLS};
    static const enum flag_id implied[] = {FLAG_ID_CLIENT_CERT_AUTH, FLAG_ID_PEER_CLIENT_CERT_AUTH};
    for (size_t i = 0; i < ARRAY_LEN(replaced); i++) {
        const struct flag_spec *spec = flag_spec(replaced[i]);
        if (!flag_texts_equal(replaced[i], flag_text(f, replaced[i]), spec->def)) {
            buf_printf(error, "it conflicts with --%s. Remove one of them", spec->name);
            return ERR_INVALID;
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(implied); i++) {
        if (flag_is_given(f, implied[i]) && !flag_bool(f, implied[i])) {
            buf_printf(error, "it requires client certificates. Remove --%s=false",
                       flag_spec(implied[i])->name);
            return ERR_INVALID;
        }
    }
    return 0;
}

/* Rejects settings under which the issued certificates would be useless. */
static int check_usable(const struct flags *f, struct buf *error)
{
    const char *suites = flag_text(f, FLAG_ID_CIPHER_SUITES), *problem = NULL;
    struct strv names = {0};
    flag_list(f, FLAG_ID_PEER_CERT_ALLOWED_CN, &names);
    if (names.count > 0 && !strv_contains(&names, PKI_MEMBER_NAME)) {
        problem = "add " PKI_MEMBER_NAME " to --peer-cert-allowed-cn; it is the common name of "
                  "the members' certificates";
    } else if (strstr(suites, "_RSA_") != NULL && strstr(suites, "_ECDSA_") == NULL) {
        problem = "the certificates have ECDSA keys. Add an ECDSA suite to --cipher-suites";
    } else if (flag_int(f, FLAG_ID_PKI_CERT_VALIDITY) / NS_PER_S < VALIDITY_MIN_S) {
        problem = "--pki-cert-validity must be at least 10s";
    }
    strv_deinit(&names);
    buf_append_cstr(error, problem != NULL ? problem : "");
    return problem != NULL ? ERR_INVALID : 0;
}

static int add_url_hosts(struct strv *hosts, const struct strv *urls, struct buf *error)
{
    for (size_t i = 0; i < urls->count; i++) {
        if (!url_is_secure(urls->items[i])) {
            buf_printf(error, "%s does not use TLS. Use https in all client and peer URLs",
                       urls->items[i]);
            return ERR_INVALID;
        }
        struct buf address = BUF_INIT;
        url_net_address(urls->items[i], &address);
        pki_hosts_add(hosts, buf_cstr(&address));
        buf_deinit(&address);
    }
    return 0;
}

/* kubeadm passes the node name as --name, and includes it in the certificates. */
static void add_node_name(struct strv *hosts, const char *name)
{
    bool is_dns_name = name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789.-")] == '\0' &&
                       name[0] != '.' && strstr(name, "..") == NULL;
    if (is_dns_name) {
        struct buf address = BUF_INIT;
        buf_printf(&address, "%s:0", name);
        pki_hosts_add(hosts, buf_cstr(&address));
        buf_deinit(&address);
    }
}

/* Peers require the address that a connection comes from. On a machine with several addresses, the
 * kernel may choose another one than the advertised one. */
static void add_source_addresses(struct strv *hosts, const struct config *c)
{
    struct initial_cluster ic = {0};
    struct strv peers = {0};
    struct buf ignored = BUF_INIT;
    bool is_valid =
        initial_cluster_parse(flag_text(c->flags, FLAG_ID_INITIAL_CLUSTER), &ic, NULL) == 0;
    for (size_t i = 0; is_valid && i < ic.count; i++) {
        if (strcmp(ic.items[i].name, flag_text(c->flags, FLAG_ID_NAME)) != 0) {
            (void)!add_url_hosts(&peers, &ic.items[i].urls, &ignored);
        }
    }
    for (size_t i = 0; i < peers.count; i++) {
        char source[OS_HOST_NAME_MAX];
        if (os_source_address(peers.items[i], source, sizeof(source)) == 0 &&
            !strv_contains(hosts, source)) {
            strv_add(hosts, slice_cstr(source));
        }
    }
    buf_deinit(&ignored);
    strv_deinit(&peers);
    initial_cluster_deinit(&ic);
}

static int collect_hosts(struct cert_renewal *p, const struct config *c, struct buf *error)
{
    const struct strv *urls[PKI_SIDES][3] = {
        {&c->advertise_client_urls, &c->listen_client, &c->listen_client_http},
        {&c->advertise_peer_urls, &c->listen_peer}};
    int err = 0;
    for (size_t side = 0; err == 0 && side < PKI_SIDES; side++) {
        struct strv *hosts = &p->identities[side].request.hosts;
        if (p->identities[PKI_PEER_CA].ca_side == PKI_CLIENT_CA) {
            add_node_name(hosts, flag_text(c->flags, FLAG_ID_NAME));
        }
        for (size_t i = 0; err == 0 && i < ARRAY_LEN(urls[side]) && urls[side][i] != NULL; i++) {
            err = add_url_hosts(hosts, urls[side][i], error);
        }
        if (err == 0) {
            err = pki_hosts_add_list(hosts, flag_text(c->flags, FLAG_ID_PKI_EXTRA_HOSTS),
                                     "pki-extra-hosts", error);
        }
    }
    add_source_addresses(&p->identities[PKI_PEER_CA].request.hosts, c);
    return err;
}

static void set_flag(struct config *c, enum flag_id id, const char *text)
{
    struct buf error = BUF_INIT;
    int err = flag_set(c->flags, id, text, FLAG_BY_COMMAND, &error);
    ensure(err == 0); /* any text is a valid path */
    buf_deinit(&error);
}

static void set_tls_flags(struct config *c)
{
    static const enum flag_id files[] = {FLAG_ID_CERT_FILE,       FLAG_ID_KEY_FILE,
                                         FLAG_ID_TRUSTED_CA_FILE, FLAG_ID_PEER_CERT_FILE,
                                         FLAG_ID_PEER_KEY_FILE,   FLAG_ID_PEER_TRUSTED_CA_FILE};
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        set_flag(c, files[i], IN_MEMORY);
    }
    set_flag(c, FLAG_ID_CLIENT_CERT_AUTH, "true");
    set_flag(c, FLAG_ID_PEER_CLIENT_CERT_AUTH, "true");
    c->server.member.service.client_cert_auth = true;
}

static void set_backup_key(const struct cert_renewal *p, struct config *c)
{
    char *path = env_path_join(p->dir, PKI_BACKUP_KEY_FILE);
    if (!flag_is_given(c->flags, FLAG_ID_BACKUP_AUTH_KEY_FILE) && env_exists(p->env->disk, path)) {
        set_flag(c, FLAG_ID_BACKUP_AUTH_KEY_FILE, path);
        c->server.member.backup_auth_key_files = flag_text(c->flags, FLAG_ID_BACKUP_AUTH_KEY_FILE);
    }
    mem_free(path);
}

/* ---- renewal ---- */

static bool is_in_last_third(const struct pki_request *r, int64_t expiry_s)
{
    return expiry_s - r->now_s <= r->validity_s / 3 + RENEWAL_MARGIN_S;
}

/* Compares `ca` with what the running member holds. Fails if the member must not accept it. */
static int check_successor(const struct identity *id, const struct pki_ca *ca, bool *out_needs_pair,
                           struct buf *error)
{
    struct buf ignored = BUF_INIT;
    int64_t expiry_s = 0;
    int err =
        pki_check(ca, &id->request, buf_slice(&id->pair.cert), SLICE_NULL, &expiry_s, &ignored);
    buf_deinit(&ignored);
    if (pki_retired_has_any(&id->retired, ca)) {
        buf_printf(error,
                   "%s.crt has a CA that was retired, so it is an outdated copy. Install the "
                   "current files before the member restarts",
                   pki_side_name(id->ca_side));
        return ERR_MISMATCH;
    }
    if (err == ERR_MISMATCH) {
        buf_printf(error,
                   "%s.crt lacks the CA of the current certificate. Restore the file, or restart "
                   "the member to accept the new CA",
                   pki_side_name(id->ca_side));
        return ERR_MISMATCH;
    }
    /* A certificate that already ends with its CA cannot be extended. */
    bool is_due = is_in_last_third(&id->request, expiry_s) && expiry_s < pki_ca_expiry_s(ca);
    /* The CA may have been signed again with its name in another encoding. OpenSSL still verifies
     * the old certificate then, but Go compares names byte for byte. */
    *out_needs_pair = err != 0 || is_due || !pki_ca_has_same_signer(id->ca, ca);
    return 0;
}

static int replace_pair(struct identity *id, const struct pki_ca *ca, struct buf *error)
{
    struct pki_pair pair = {0};
    int err = pki_issue(ca, &id->request, &pair, error);
    if (err != 0) {
        pki_pair_deinit(&pair);
        return err;
    }
    pki_pair_deinit(&id->pair);
    id->pair = pair;
    log_info("issued a certificate",
             LOG_STR("endpoint", id->request.role == PKI_PEER ? "peer" : "client"),
             LOG_STRS("hosts", id->request.hosts.items, id->request.hosts.count));
    return 0;
}

/* Takes ownership of `ca` on success. A failure changes nothing. */
static int renew_identity(struct identity *id, struct pki_ca *ca, struct buf *error)
{
    bool needs_pair = true;
    int err = id->ca == NULL ? 0 : check_successor(id, ca, &needs_pair, error);
    if (err == 0 && needs_pair) {
        err = replace_pair(id, ca, error);
    }
    if (err != 0) {
        return err;
    }
    if (id->ca != NULL) {
        pki_retired_add(&id->retired, id->ca, ca);
    }
    pki_ca_destroy(id->ca);
    id->ca = ca;
    buf_clear(&id->bundle);
    buf_append_slice(&id->bundle, pki_ca_bundle(ca));
    return 0;
}

/* Updates one port's identity and its part of p->latest. The first problem is kept. */
static int renew_side(struct cert_renewal *p, enum pki_side side)
{
    struct identity *id = &p->identities[side];
    struct pki_ca *ca = NULL;
    struct buf problem = BUF_INIT;
    id->request.now_s = p->env->clock->ops->wall_ns(p->env->clock) / NS_PER_S;
    int err = pki_ca_read(p->env->disk, p->dir, id->ca_side, &ca, &problem);
    if (err == 0) {
        err = renew_identity(id, ca, &problem);
    }
    if (err == 0) {
        pki_ca_digest(ca, p->latest.digests[side]);
    } else {
        pki_ca_destroy(ca);
    }
    if (err == 0 && is_in_last_third(&id->request, pki_ca_expiry_s(ca))) {
        buf_printf(&problem, "the CA in %s.crt expires in %" PRId64 " h",
                   pki_side_name(id->ca_side), (pki_ca_expiry_s(ca) - id->request.now_s) / 3600);
    }
    if (p->latest.problem.len == 0 || (err != 0 && p->latest.has_digests)) {
        buf_clear(&p->latest.problem); /* a failure replaces a warning about the expiry */
        buf_append_slice(&p->latest.problem, buf_slice(&problem));
    }
    buf_deinit(&problem);
    return err;
}

/* Returns true if both ports have current certificates. A failure on one does not affect the other. */
static bool renew_all(struct cert_renewal *p)
{
    buf_clear(&p->latest.problem);
    p->latest.has_digests = true;
    p->latest.is_in_rotation = false;
    for (enum pki_side side = 0; side < PKI_SIDES; side++) {
        const struct identity *id = &p->identities[side];
        if (renew_side(p, side) != 0) {
            p->latest.has_digests = false;
        }
        p->latest.is_in_rotation |= id->ca != NULL && pki_ca_is_in_rotation(id->ca, id->ca_side);
    }
    return p->latest.has_digests;
}

const struct tls_texts *cert_renewal_texts(const struct cert_renewal *p, bool is_peer)
{
    return p == NULL ? NULL : &p->identities[is_peer ? PKI_PEER_CA : PKI_CLIENT_CA].texts;
}

void cert_renewal_run(struct cert_renewal *p)
{
    (void)renew_all(p);
    if (p->latest.problem.len == 0) {
        p->failures = 0;
    } else if (p->failures++ % FAILURES_PER_LOG == 0) {
        log_error("cannot renew certificates; keeping the current ones", LOG_STR("pki-dir", p->dir),
                  LOG_STR("error", buf_cstr(&p->latest.problem)));
    }
}

void cert_renewal_publish(struct cert_renewal *p, bool is_loaded)
{
    memcpy(p->published.digests, p->latest.digests, sizeof(p->latest.digests));
    p->published.has_digests = p->latest.has_digests && is_loaded;
    p->published.is_in_rotation = p->latest.is_in_rotation;
    buf_clear(&p->published.problem);
    buf_append_slice(&p->published.problem, buf_slice(&p->latest.problem));
}

struct slice cert_renewal_digests(const struct cert_renewal *p)
{
    return slice_make(p->published.digests,
                      p->published.has_digests ? sizeof(p->published.digests) : 0);
}

void cert_renewal_conditions(const struct cert_renewal *p, struct condition_set *set)
{
    const struct buf *problem = &p->published.problem;
    condition_raise_if(set, CONDITION_CA_ROTATION_UNFINISHED, p->published.is_in_rotation);
    if (problem->len > 0) {
        condition_raise(set, CONDITION_CERTIFICATE_RENEWAL_FAILING, "%.*s", (int)problem->len,
                        (const char *)problem->data);
    }
}

/* ---- lifecycle ---- */

static bool has_file(const struct cert_renewal *p, const char *name)
{
    char *path = env_path_join(p->dir, name);
    bool exists = env_exists(p->env->disk, path);
    mem_free(path);
    return exists;
}

/* Selects the CA for peers. This happens only once, so that a file that disappears later cannot
 * open the peer port to clients. */
static int detect_layout(struct cert_renewal *p, struct buf *error)
{
    struct pki_ca *ca = NULL;
    if (has_file(p, PKI_ADMIN_FILE)) {
        buf_append_cstr(error,
                        "it contains the admin key " PKI_ADMIN_FILE ", which does not belong "
                        "on a member. Copy and use only the subdirectory member");
        return ERR_INVALID;
    }
    int err = pki_ca_read(p->env->disk, p->dir, PKI_CLIENT_CA, &ca, error);
    bool is_shared = err == 0 && pki_ca_is_shared(p->env->disk, p->dir, ca);
    p->identities[PKI_PEER_CA].ca_side = is_shared ? PKI_CLIENT_CA : PKI_PEER_CA;
    pki_ca_destroy(ca);
    return err;
}

static struct cert_renewal *allocate(struct env *env, const struct config *c)
{
    struct cert_renewal *p = mem_zalloc(sizeof(*p));
    p->env = env;
    p->dir = flag_text(c->flags, FLAG_ID_PKI_DIR);
    for (enum pki_side side = 0; side < PKI_SIDES; side++) {
        bool is_peer = side == PKI_PEER_CA;
        struct identity *id = &p->identities[side];
        *id = (struct identity){
            .ca_side = side,
            .request = {.role = is_peer ? PKI_PEER : PKI_SERVER,
                        .name = PKI_MEMBER_NAME,
                        .validity_s = flag_int(c->flags, FLAG_ID_PKI_CERT_VALIDITY) / NS_PER_S},
            .texts = {&id->pair.cert, &id->pair.key, &id->bundle}};
    }
    return p;
}

static int start(struct cert_renewal *p, struct config *c, struct buf *error)
{
    int err = check_conflicts(c->flags, error);
    if (err != 0) {
        return err;
    }
    err = check_usable(c->flags, error);
    if (err != 0) {
        return err;
    }
    err = detect_layout(p, error);
    if (err != 0) {
        return err;
    }
    err = collect_hosts(p, c, error);
    if (err == 0 && !renew_all(p)) {
        buf_append_slice(error, buf_slice(&p->latest.problem));
        return ERR_INVALID;
    }
    return err;
}

int cert_renewal_create(struct env *env, struct config *c, struct cert_renewal **out,
                        struct buf *error)
{
    if (flag_text(c->flags, FLAG_ID_PKI_DIR)[0] == '\0') {
        if (flag_is_default(c->flags, FLAG_ID_PKI_EXTRA_HOSTS) &&
            !flag_is_given(c->flags, FLAG_ID_PKI_CERT_VALIDITY)) {
            return 0;
        }
        buf_append_cstr(error, "--pki-cert-validity and --pki-extra-hosts require --pki-dir");
        return ERR_INVALID;
    }
    struct cert_renewal *p = allocate(env, c);
    struct buf reason = BUF_INIT;
    int err = start(p, c, &reason);
    if (err == 0) {
        set_tls_flags(c);
        set_backup_key(p, c);
        cert_renewal_publish(p, true); /* the member starts only if TLS loads these certificates */
        *out = p;
    } else {
        buf_printf(error, "cannot use --pki-dir: %s", buf_cstr(&reason));
        cert_renewal_destroy(p);
    }
    buf_deinit(&reason);
    return err;
}

void cert_renewal_destroy(struct cert_renewal *p)
{
    if (p == NULL) {
        return;
    }
    for (size_t side = 0; side < PKI_SIDES; side++) {
        strv_deinit(&p->identities[side].request.hosts);
        pki_ca_destroy(p->identities[side].ca);
        pki_pair_deinit(&p->identities[side].pair);
        buf_deinit(&p->identities[side].bundle);
    }
    buf_deinit(&p->latest.problem);
    buf_deinit(&p->published.problem);
    mem_free(p);
}

const struct strv *cert_renewal_hosts(const struct cert_renewal *p, bool is_peer)
{
    return &p->identities[is_peer ? PKI_PEER_CA : PKI_CLIENT_CA].request.hosts;
}
