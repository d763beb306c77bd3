/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/local_member.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/gocompat.h"
#include "config/yaml_to_json.h"
#include "membership/join_list.h"
#include "utl/settings.h"

/* How likely a candidate is the member. Only those of the highest rank count. */
enum rank { RANK_ABSENT, RANK_PRESENT, RANK_ENABLED, RANK_RUNNING };
enum { CANDIDATES = 3 };

const char *local_member_setting(const struct local_member *m, const char *variable)
{
    return ctl_service_value(&m->unit.variables, variable);
}

static void setting_add(struct ctl *c, struct local_member *m, const char *variable,
                        const char *value)
{
    strv_add(&m->unit.variables, slice_cstr(ctl_format(c, "%s=%s", variable, value)));
}

void local_member_deinit(struct local_member *m)
{
    ctl_service_deinit(&m->unit);
    *m = (struct local_member){0};
}

/* ---- finding it ---- */

void local_member_find_installed(struct ctl *c, struct local_member *out)
{
    static const char *const names[] = {"CAIRN_PKI_DIR", "CAIRN_JOIN", "ETCD_ADVERTISE_CLIENT_URLS",
                                        "ETCD_LISTEN_CLIENT_URLS"};
    struct buf text = BUF_INIT;
    member_settings_read(c->env->disk, MEMBER_SETTINGS_FILE, &text);
    if (member_settings_find(buf_slice(&text), names[0]).len > 0 &&
        member_settings_find(buf_slice(&text), names[1]).len > 0) {
        out->kind = LOCAL_INSTALLED;
        out->origin = MEMBER_SETTINGS_FILE;
        for (size_t i = 0; i < ARRAY_LEN(names); i++) {
            setting_add(c, out, names[i],
                        ctl_cstr(c, member_settings_find(buf_slice(&text), names[i])));
        }
    }
    buf_wipe(&text);
}

static bool has_property(const struct local_member *m, const char *name, const char *value)
{
    return strcmp(ctl_service_value(&m->unit.properties, name), value) == 0;
}

/* etcd.service can be another name of cairn.service. */
static enum rank unit_find(const char *name, struct local_member *out)
{
    *out = (struct local_member){.kind = LOCAL_UNIT, .origin = name};
    if (!ctl_service_find(name, &out->unit) || !has_property(out, "Id", name)) {
        return RANK_ABSENT;
    }
    if (has_property(out, "ActiveState", "active") ||
        has_property(out, "ActiveState", "activating")) {
        return RANK_RUNNING;
    }
    return has_property(out, "UnitFileState", "enabled") ? RANK_ENABLED : RANK_PRESENT;
}

/* The package installs the unit also on machines that only use the tools. */
static enum rank cairn_find(struct ctl *c, struct local_member *out)
{
    enum rank rank = unit_find(SERVICE_NAME, out);
    local_member_find_installed(c, out);
    return rank == RANK_PRESENT ? RANK_ABSENT : rank;
}

static enum rank pod_find(struct ctl *c, struct local_member *out)
{
    *out = (struct local_member){.kind = LOCAL_STATIC_POD, .origin = KUBEADM_MANIFEST};
    if (env_exists(c->env->disk, out->origin)) {
        return RANK_RUNNING;
    }
    out->origin = KUBEADM_STOPPED_MANIFEST;
    return env_exists(c->env->disk, out->origin) ? RANK_ENABLED : RANK_ABSENT;
}

int local_member_find(struct ctl *c, bool accepts_stopped, struct local_member *out)
{
    struct local_member all[CANDIDATES];
    const enum rank ranks[CANDIDATES] = {cairn_find(c, &all[0]), unit_find("etcd.service", &all[1]),
                                         pod_find(c, &all[2])};
    enum rank best = accepts_stopped ? RANK_PRESENT : RANK_RUNNING;
    const char *others = "";
    for (size_t i = 0; i < CANDIDATES; i++) {
        best = ranks[i] > best ? ranks[i] : best;
    }
    for (size_t i = 0; i < CANDIDATES; i++) {
        if (ranks[i] == best && out->kind == LOCAL_NONE) {
            *out = all[i];
            continue;
        }
        if (ranks[i] == best) {
            others = ctl_format(c, "%s, %s", others, all[i].origin);
        }
        local_member_deinit(&all[i]);
    }
    if (others[0] != '\0') {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "this machine has several members: %s%s",
                        out->origin, others);
    }
    if (out->kind == LOCAL_NONE) { /* its list also leads to the other members */
        local_member_find_installed(c, out);
    }
    return 0;
}

/* ---- its settings ---- */

static const struct yaml_value NO_VALUE = {.kind = YAML_VALUE_NULL};

/* Follows keys that are separated by dots. */
static const struct yaml_value *yaml_at(const struct yaml_value *v, const char *path)
{
    size_t len = strcspn(path, ".");
    for (size_t i = 0; v->kind == YAML_VALUE_OBJECT && i < v->count; i++) {
        if (slice_equal(v->items[i]->key, slice_make(path, len))) {
            return path[len] == '\0' ? v->items[i] : yaml_at(v->items[i], path + len + 1);
        }
    }
    return &NO_VALUE;
}

static const char *yaml_text(const struct yaml_value *v, const char *path)
{
    v = yaml_at(v, path);
    return v->kind == YAML_VALUE_NULL || v->text.len == 0 ? "" : (const char *)v->text.data;
}

static const struct yaml_value *yaml_named(const struct yaml_value *list, const char *name)
{
    for (size_t i = 0; i < list->count; i++) {
        if (strcmp(yaml_text(list->items[i], "name"), name) == 0) {
            return list->items[i];
        }
    }
    return &NO_VALUE;
}

static int yaml_read(struct ctl *c, const char *path, const struct yaml_value **out)
{
    struct buf text = BUF_INIT, cause = BUF_INIT;
    int rc = ctl_require_root_only(c, "the member", path);
    if (rc == 0) {
        rc = ctl_service_file_read(c, path, &text);
    }
    if (rc == 0 &&
        (text.len == 0 || yaml_value_parse(&c->cli->arena, buf_slice(&text), out, &cause) != 0)) {
        rc = cli_fail(&c->fail, CLI_RC_ERROR, "cannot parse %s: %s", path,
                      text.len == 0 ? "it is missing or empty" : buf_cstr(&cause));
    }
    buf_wipe(&text);
    buf_deinit(&cause);
    return rc;
}

/* The file replaces all of etcd's flags and variables. */
static int config_file_apply(struct ctl *c, struct local_member *m, const char *path)
{
    const struct yaml_value *root = &NO_VALUE;
    int rc = yaml_read(c, path, &root);
    for (enum flag_id id = 0; rc == 0 && id < FLAG_COUNT; id++) {
        const char *value = yaml_text(root, flag_spec(id)->file_key);
        const char *variable = ctl_variable_of_flag(c, flag_spec(id)->name);
        if (!flag_is_extension(id) || local_member_setting(m, variable)[0] == '\0') {
            setting_add(c, m, variable, value);
        }
    }
    return rc;
}

/* Returns where the container's `path` is on this machine, or "". */
static const char *host_path(struct ctl *c, const struct yaml_value *pod,
                             const struct yaml_value *container, const char *path)
{
    const struct yaml_value *mounts = yaml_at(container, "volumeMounts");
    const char *found = "";
    size_t longest = 0;
    for (size_t i = 0; i < mounts->count; i++) {
        const char *at = yaml_text(mounts->items[i], "mountPath");
        size_t len = strlen(at);
        len -= len > 0 && at[len - 1] == '/';
        if (len <= longest || strncmp(path, at, len) != 0 ||
            (path[len] != '/' && path[len] != '\0')) {
            continue;
        }
        const char *volume =
            yaml_text(yaml_named(yaml_at(pod, "spec.volumes"), yaml_text(mounts->items[i], "name")),
                      "hostPath.path");
        const char *sub = yaml_text(mounts->items[i], "subPath");
        longest = len;
        found = volume[0] == '\0'
                    ? ""
                    : ctl_format(c, "%s%.*s%s%s", volume, sub[0] != '\0', "/", sub, path + len);
    }
    return found;
}

static void paths_translate(struct ctl *c, struct local_member *m, const struct yaml_value *pod,
                            const struct yaml_value *container)
{
    for (enum flag_id id = 0; id < FLAG_COUNT; id++) {
        const char *variable = ctl_variable_of_flag(c, flag_spec(id)->name);
        const char *value = local_member_setting(m, variable);
        if (value[0] == '/') {
            const char *path = host_path(c, pod, container, value);
            setting_add(c, m, variable,
                        path[0] != '\0' ? path : ctl_format(c, "(only in the pod) %s", value));
        }
    }
}

static int references_reject(struct ctl *c, const struct local_member *m)
{
    for (size_t i = 0; i < m->unit.variables.count; i++) {
        if (strstr(m->unit.variables.items[i], "$(") != NULL) {
            return cli_fail(&c->fail, CLI_RC_ERROR,
                            "%s has a setting with $(NAME), which only the kubelet can expand. "
                            "Write its value there, or see docs/how-to/etcd-commands.md",
                            m->origin);
        }
    }
    return 0;
}

static int pod_load(struct ctl *c, struct local_member *m)
{
    const struct yaml_value *pod = &NO_VALUE;
    int rc = yaml_read(c, m->origin, &pod);
    if (rc != 0) {
        return rc;
    }
    const struct yaml_value *container = yaml_named(yaml_at(pod, "spec.containers"), "etcd");
    const struct yaml_value *lists[] = {yaml_at(container, "command"), yaml_at(container, "args")};
    const struct yaml_value *env = yaml_at(container, "env");
    struct strv words = {0};
    for (size_t i = 0; i < env->count; i++) {
        setting_add(c, m, yaml_text(env->items[i], "name"), yaml_text(env->items[i], "value"));
    }
    for (size_t l = 0; l < ARRAY_LEN(lists); l++) {
        for (size_t i = 0; i < lists[l]->count; i++) {
            strv_add(&words, lists[l]->items[i]->text);
        }
    }
    ctl_variables_of_any_flags(c, &words, &m->unit.variables);
    strv_deinit(&words);
    m->user = yaml_text(container, "securityContext.runAsUser");
    m->user = m->user[0] != '\0' ? m->user : yaml_text(pod, "spec.securityContext.runAsUser");
    if (local_member_setting(m, "ETCD_ADVERTISE_CLIENT_URLS")[0] == '\0' ||
        local_member_setting(m, "ETCD_CONFIG_FILE")[0] != '\0') {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "%s has no container `etcd` with flags such as kubeadm writes", m->origin);
    }
    paths_translate(c, m, pod, container);
    return references_reject(c, m);
}

static int unit_load(struct ctl *c, struct service_unit *u)
{
    struct strv files = {0};
    int rc = 0;
    strv_split(&files, ctl_service_value(&u->properties, "FragmentPath"), ' ');
    strv_split(&files, ctl_service_value(&u->properties, "DropInPaths"), ' ');
    for (size_t i = 0; rc == 0 && i < files.count; i++) {
        if (files.items[i][0] == '/') {
            rc = ctl_require_root_only(c, u->name, files.items[i]);
        }
    }
    strv_deinit(&files);
    if (rc != 0) {
        return rc;
    }
    u->accepts_any_flags = true;
    return ctl_service_load(c, u);
}

int local_member_load(struct ctl *c, struct local_member *m)
{
    m->user = ctl_service_value(&m->unit.properties, "User");
    if (m->kind == LOCAL_STATIC_POD) {
        return pod_load(c, m);
    }
    if (m->kind != LOCAL_UNIT) {
        return 0;
    }
    int rc = unit_load(c, &m->unit);
    const char *file = local_member_setting(m, "ETCD_CONFIG_FILE");
    if (rc != 0 || file[0] == '\0') {
        return rc;
    }
    return config_file_apply(c, m, file);
}

/* A static program cannot use the C library's name services. */
static bool id_find(const char *option, const char *user, uint32_t *out)
{
    struct strv words = {0};
    struct buf output = BUF_INIT;
    uint64_t id = 0;
    strv_split(&words, option, ' ');
    strv_add(&words, slice_cstr(user));
    bool is_found = gocompat_parse_uint(slice_cstr(user), 10, 32, &id) == 0 ||
                    (ctl_program_run(&words, &output) &&
                     gocompat_parse_uint(gocompat_trim(buf_slice(&output)), 10, 32, &id) == 0);
    *out = (uint32_t)id;
    strv_deinit(&words);
    buf_deinit(&output);
    return is_found;
}

int local_member_owner(struct ctl *c, const struct local_member *m, struct os_owner *out)
{
    *out = (struct os_owner){0};
    if (m->user[0] == '\0' ||
        (id_find("id -u --", m->user, &out->uid) && id_find("id -g --", m->user, &out->gid))) {
        return 0;
    }
    return cli_fail(&c->fail, CLI_RC_ERROR, "the user %s of %s does not exist", m->user, m->origin);
}

/* ---- how to reach it ---- */

static const char *client_urls(const struct local_member *m)
{
    const char *urls = local_member_setting(m, "ETCD_ADVERTISE_CLIENT_URLS");
    return urls[0] != '\0' ? urls : local_member_setting(m, "ETCD_LISTEN_CLIENT_URLS");
}

/* Members that set their own client URLs normally all use the same port. */
static int installed_client(struct ctl *c, const struct local_member *m, struct ctl_config *out)
{
    struct join_list list = {0};
    const char *port = strrchr(client_urls(m), ':');
    if (join_list_parse(local_member_setting(m, "CAIRN_JOIN"), &list, &c->fail.text) != 0) {
        return cli_fail(&c->fail, CLI_RC_ERROR, "CAIRN_JOIN: %s",
                        ctl_cstr(c, buf_slice(&c->fail.text)));
    }
    out->endpoints = arena_alloc(&c->cli->arena, list.count * sizeof(*out->endpoints));
    for (const struct join_entry *e = list.items; e < list.items + list.count; e++) {
        out->endpoints[out->endpoint_count++] =
            slice_cstr(port != NULL ? ctl_format(c, "https://%s%s", e->host, port)
                                    : ctl_format(c, "https://%s:%u", e->host, e->client_port));
    }
    join_list_deinit(&list);
    out->cacert = ctl_format(c, "%s/ca.crt", local_member_setting(m, "CAIRN_PKI_DIR"));
    return 0;
}

/* The server's user may own its TLS files, which gives it no more than it has. */
static int tls_file_check(struct ctl *c, const struct local_member *m, const char *path)
{
    struct os_owner server, owner;
    int rc = local_member_owner(c, m, &server);
    if (rc != 0 || (server.uid != 0 && path[0] == '/' && os_path_owner(path, &owner) == 0 &&
                    owner.uid == server.uid)) {
        return rc;
    }
    return ctl_require_root_only(c, m->origin, path);
}

static bool is_client_certificate(struct ctl *c, const char *path)
{
    struct buf text = BUF_INIT;
    X509 *cert = NULL;
    if (env_read_file(c->env->disk, path, MEMBER_SETTINGS_BYTES_MAX, &text) == 0 && text.len > 0) {
        BIO *bio = BIO_new_mem_buf(text.data, (int)text.len);
        cert = PEM_read_bio_X509(bio, NULL, NULL, NULL);
        BIO_free(bio);
    }
    bool is_client = cert != NULL && (X509_get_extended_key_usage(cert) & XKU_SSL_CLIENT) != 0;
    X509_free(cert);
    buf_wipe(&text);
    return is_client;
}

static void certificate_choose(struct ctl *c, const struct local_member *m, struct ctl_config *out)
{
    static const char *const pairs[][2] = {{"ETCDCTL_CERT", "ETCDCTL_KEY"},
                                           {"ETCD_CLIENT_CERT_FILE", "ETCD_CLIENT_KEY_FILE"},
                                           {"ETCD_CERT_FILE", "ETCD_KEY_FILE"},
                                           {"ETCD_PEER_CERT_FILE", "ETCD_PEER_KEY_FILE"}};
    char *dir = env_path_dir(out->cacert);
    const char *probe = ctl_format(c, "%s/healthcheck-client.crt", dir);
    if (m->kind == LOCAL_STATIC_POD && is_client_certificate(c, probe)) {
        out->cert = probe;
        out->key = ctl_format(c, "%s/healthcheck-client.key", dir);
    }
    mem_free(dir);
    for (size_t i = 0; out->cert == NULL && i < ARRAY_LEN(pairs); i++) {
        const char *cert = local_member_setting(m, pairs[i][0]);
        if (cert[0] != '\0' && is_client_certificate(c, cert)) {
            out->cert = ctl_cstr(c, slice_cstr(cert));
            out->key = ctl_cstr(c, slice_cstr(local_member_setting(m, pairs[i][1])));
        }
    }
}

/* The certificate names the advertised host, but not always a loopback address. */
int local_member_client(struct ctl *c, const struct local_member *m, struct ctl_config *out)
{
    if (m->kind == LOCAL_INSTALLED) {
        return installed_client(c, m, out);
    }
    const char *urls = client_urls(m), *ca = local_member_setting(m, "ETCD_TRUSTED_CA_FILE");
    if (urls[0] == '\0') {
        urls = ca[0] != '\0' ? "https://127.0.0.1:2379" : "http://127.0.0.1:2379";
    }
    out->endpoints = arena_alloc(&c->cli->arena, sizeof(*out->endpoints));
    out->endpoints[0] = slice_cstr(ctl_cstr(c, slice_make(urls, strcspn(urls, ","))));
    out->endpoint_count = 1;
    if (ca[0] == '\0' || slice_has_prefix(out->endpoints[0], SLICE_LIT("http://"))) {
        return 0;
    }
    out->cacert = ctl_cstr(c, slice_cstr(ca));
    certificate_choose(c, m, out);
    const char *files[] = {out->cacert, out->cert, out->key};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(files) && files[i] != NULL; i++) {
        rc = tls_file_check(c, m, files[i]);
    }
    return rc;
}
