/* SPDX-License-Identifier: Apache-2.0 */
#include "membership/version.h"

#include "base/log.h"

static struct semver to_minor(struct semver v)
{
    v.patch = 0;
    return v;
}

static bool is_one_below(struct semver from, struct semver to)
{
    return from.minor > 0 && to.major == from.major && to.minor == from.minor - 1;
}

/* Parses a full version such as "3.6.14", as etcd members send it. */
static int parse_server(const char *text, struct semver *out)
{
    const char *dot = strchr(text, '.');
    return dot != NULL && strchr(dot + 1, '.') != NULL ? semver_parse(slice_cstr(text), out)
                                                       : ERR_MALFORMED;
}

static bool server_version(const struct member_version_info *a, struct semver *out)
{
    if (parse_server(a->versions.server, out) != 0) {
        log_warn("failed to parse server version of remote member",
                 LOG_HEX("remote-member-id", a->id),
                 LOG_STR("remote-member-version", a->versions.server), LOG_ERR(ERR_MALFORMED));
        return false;
    }
    *out = to_minor(*out);
    return true;
}

/* ---- Downgrade RPC ---- */

int version_target_parse(struct slice text, struct semver *out)
{
    struct semver v;
    /* etcd accepts neither a "v" prefix nor a single number. */
    bool has_dot = text.len > 0 && memchr(text.data, '.', text.len) != NULL;
    if (!has_dot || text.data[0] == 'v' || semver_parse(text, &v) != 0) {
        return ERR_RPC_DOWNGRADE_FORMAT;
    }
    *out = to_minor(v);
    return 0;
}

int version_downgrade_check(struct semver cluster, struct semver target,
                            const struct schema_downgrade *downgrade)
{
    /* There is no compatibility version below 3.5. */
    if (!is_one_below(cluster, target) || target.minor < COMPAT_3_5) {
        return ERR_RPC_DOWNGRADE_INVALID;
    }
    return downgrade->enabled ? ERR_RPC_DOWNGRADE_IN_PROGRESS : 0;
}

/* ---- joining ---- */

static bool is_cluster_supported(const struct member_version_info *a, struct semver cluster)
{
    const struct semver min = {3, 0, 0};
    const struct semver max = compat_rules(COMPAT_LATEST)->version;
    char low[SEMVER_TEXT_MAX], high[SEMVER_TEXT_MAX];
    semver_format(min, low);
    semver_format(max, high);
    if (semver_compare(cluster, min) < 0) {
        log_warn("cluster version of remote member is not compatible; too low",
                 LOG_HEX("remote-member-id", a->id),
                 LOG_STR("remote-member-cluster-version", a->versions.cluster),
                 LOG_STR("minimum-cluster-version-supported", low));
        return false;
    }
    if (semver_compare(max, cluster) < 0) {
        log_warn("cluster version of remote member is not compatible; too high",
                 LOG_HEX("remote-member-id", a->id),
                 LOG_STR("remote-member-cluster-version", a->versions.cluster),
                 LOG_STR("maximum-cluster-version-supported", high));
        return false;
    }
    return true;
}

/* The joining member adopts the cluster version. While that is undecided (3.0.0), the lowest server
 * version predicts it. */
int version_of_joined_cluster(const struct member_version_info *others, size_t count,
                              struct semver *out)
{
    struct semver highest = {0}, low = {0}, v;
    for (size_t i = 0; i < count; i++) {
        const struct member_version_info *a = &others[i];
        if (!a->is_known) {
            continue;
        }
        if (semver_parse(slice_cstr(a->versions.cluster), &v) != 0) {
            log_warn("failed to parse cluster version of remote member",
                     LOG_HEX("remote-member-id", a->id),
                     LOG_STR("remote-member-cluster-version", a->versions.cluster),
                     LOG_ERR(ERR_MALFORMED));
            continue;
        }
        if (!is_cluster_supported(a, v)) {
            return ERR_VERSION;
        }
        highest = semver_compare(v, highest) > 0 ? v : highest;
        if (server_version(a, &v)) {
            low = semver_is_none(low) || semver_compare(v, low) < 0 ? v : low;
        }
    }
    if (semver_is_none(highest)) {
        return ERR_VERSION;
    }
    *out = semver_is_undecided(highest) && !semver_is_none(low) ? low : highest;
    return 0;
}
