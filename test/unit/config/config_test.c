/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of configuration validation and derived values against the behavior of etcd 3.7.1.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/err.h"
#include "config/config.h"

enum { ARGS_MAX = 6 };

static void parse(struct flags *f, const char *const *args)
{
    char *argv[ARGS_MAX];
    size_t count = 0;
    struct buf error = BUF_INIT;
    while (count < ARGS_MAX && args[count] != NULL) {
        argv[count] = (char *)(uintptr_t)args[count];
        count++;
    }
    flags_init(f);
    assert_int_equal(flags_parse(f, argv, count, &error), 0);
    buf_deinit(&error);
}

#define NO_FILE "--log-outputs requires a single file path when --log-rotate-config-json is defined"

static const struct {
    const char *args[ARGS_MAX];
    const char *error;
} check_cases[] = {
    {{NULL}, ""},
    {{"--discovery-fallback=proxy"},
     "v2 proxy is deprecated, and --discovery-fallback can't be configured as \"proxy\""},
    {{"--logger=capnslog"}, "--logger=capnslog is removed in v3.5"},
    {{"--logger=x"}, "unknown logger option \"x\""},
    {{"--log-outputs=default,stdout"}, "multi logoutput for \"default\" is not supported yet"},
    {{"--log-outputs=/x/default,stdout"}, ""},
    {{"--log-format=x"}, "unknown log format: x, supported values json, console"},
    /* Rotation is validated after the outputs and before the format. */
    {{"--enable-log-rotation"}, NO_FILE},
    {{"--enable-log-rotation", "--log-outputs=stderr", "--log-format=x"}, NO_FILE},
    {{"--enable-log-rotation", "--log-outputs=a.log,b.log"}, NO_FILE},
    {{"--enable-log-rotation", "--log-outputs=a.log,a.log"}, ""}, /* duplicates count once */
    {{"--enable-log-rotation", "--log-outputs=default,a.log"},
     "multi logoutput for \"default\" is not supported yet"},
    {{"--enable-log-rotation", "--log-outputs=stderr,a.log"}, ""},
    {{"--enable-log-rotation", "--log-outputs=stdout,stderr"}, ""},
    {{"--log-rotation-config-json=x"}, ""},
    {{"--listen-peer-urls=http://example.com:1"},
     "expected IP in URL for binding (http://example.com:1)"},
    {{"--listen-peer-urls=http://999.1:1"}, "expected IP in URL for binding (http://999.1:1)"},
    {{"--listen-metrics-urls=http://:1"}, "expected IP in URL for binding (http://:1)"},
    {{"--listen-metrics-urls=http://[::1]:1,unix:///x"}, ""},
    {{"--initial-advertise-peer-urls=http://:2380"},
     "--initial-advertise-peer-urls \"http://:2380\" must be \"host:port\" (unexpected empty host "
     "(http://:2380))"},
    {{"--advertise-client-urls=http://:2380"},
     "--advertise-client-urls \"http://:2380\" must be in the format \"host:port\", "
     "\"unix:/path/to/socket\" or \"unixs:/path/to/socket\" (unexpected empty host "
     "(http://:2380))"},
    {{"--discovery-token=t"}, "both --discovery-token and --discovery-endpoints must be set"},
    {{"--discovery-token=t", "--discovery-endpoints=http://d:1,"},
     "--discovery-endpoints must not contain empty endpoints"},
    {{"--discovery-token=t", "--discovery-endpoints=http://d:1", "--discovery-user=u"}, ""},
    {{"--discovery-endpoints=http://d:1", "--initial-cluster=a=http://b:1"},
     "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", "
     "\"discovery-endpoints\" or \"discovery-srv\""},
    {{"--discovery-srv=d", "--initial-cluster=a=http://b:1"},
     "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", "
     "\"discovery-endpoints\" or \"discovery-srv\""},
    {{"--discovery-srv=d", "--discovery-srv-name=x", "--initial-cluster="}, ""},
    {{"--heartbeat-interval=0"}, "--heartbeat-interval must be >0 (set to 0ms)"},
    {{"--election-timeout=0"}, "--election-timeout must be >0 (set to 0ms)"},
    {{"--election-timeout=300"},
     "--election-timeout[300ms] should be at least as 5 times as --heartbeat-interval[100ms]"},
    {{"--election-timeout=60000"},
     "--election-timeout[60000ms] is too long, and should be set less than 50000ms"},
    {{"--listen-client-urls=http://127.0.0.1:1"},
     "--advertise-client-urls is required when --listen-client-urls is set explicitly"},
    {{"--log-level=Warn", "--log-format="}, ""},
    {{"--log-level="}, ""},
    {{"--log-level=bogus", "--log-format=x"}, "panic: unrecognized level: \"bogus\""},
    {{"--log-format=JSON"}, "unknown log format: JSON, supported values json, console"},
    {{"--auto-compaction-mode="}, "undefined auto-compaction-mode"},
    {{"--auto-compaction-mode=x"}, "unknown auto-compaction-mode \"x\""},
    {{"--feature-gates=LeaseCheckpointPersist=true"},
     "enabling feature gate LeaseCheckpointPersist requires enabling feature gate "
     "LeaseCheckpoint"},
    {{"--compact-hash-check-time=-1s"}, "--compact-hash-check-time must be >0 (set to -1s)"},
    {{"--tls-min-version=TLS1.1"},
     "unexpected TLS version \"TLS1.1\" (must be one of: TLS1.2, TLS1.3)"},
    {{"--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"},
     "min version (TLS1.3) is greater than max version (TLS1.2)"},
    {{"--tls-min-version=TLS1.3", "--cipher-suites=x"},
     "cipher suites cannot be configured when only TLS1.3 is enabled"},
    {{"--auto-compaction-retention=0h"}, ""},
    {{"--auto-compaction-retention=1"}, ""},
    {{"--cert-file=x"}, ""}, /* validated when the listeners are created */
    {{"--auto-tls=0", "--force-new-cluster=F"}, ""},
    /* With several errors, the one that etcd finds first is reported. */
    {{"--compact-hash-check-time=0", "--heartbeat-interval=0", "--cert-file=x"},
     "--heartbeat-interval must be >0 (set to 0ms)"},
};

static void validation_errors_match_etcd(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(check_cases); i++) {
        struct flags f;
        struct buf error = BUF_INIT;
        parse(&f, check_cases[i].args);
        enum log_level level;
        int err = config_check_log(&f, &level, &error);
        if (err == 0) {
            err = config_check(&f, true, &error);
        }
        assert_string_equal(buf_cstr(&error), check_cases[i].error);
        assert_int_equal(err == 0, check_cases[i].error[0] == 0);
        flags_deinit(&f);
        buf_deinit(&error);
    }
}

/* ---- log rotation ---- */

#define BAD_JSON "improperly formatted log rotation config: "
#define BAD_TYPE "invalid log rotation config: json: cannot unmarshal "
#define FIELD " into Go struct field logRotationConfig.Logger."

static const struct {
    const char *json;
    const char *error;
    struct os_log_rotation rotation;
} rotation_cases[] = {
    {"{\"maxsize\": 7, \"maxage\": 2, \"maxbackups\": 3, \"localtime\": true, \"compress\": true}",
     "",
     {7 << 20, 2, 3, true, true}},
    {"{\"MaxSize\":1,\"maxage\":null,\"filename\":\"x\",\"other\":[{}]}",
     "",
     {1 << 20, 0, 0, 0, 0}},
    {"{\"maxsize\":0,\"maxage\":-1,\"maxbackups\":99999999999}",
     "",
     {100 << 20, 0, UINT32_MAX, 0, 0}},
    /* etcd crashes on the first two, and drops all log lines with the third. */
    {"{}", "", {100 << 20, 0, 0, 0, 0}},
    {"null", "", {100 << 20, 0, 0, 0, 0}},
    {"{\"maxsize\":-1}", "", {100 << 20, 0, 0, 0, 0}},
    {"", BAD_JSON "unexpected end of JSON input", {0}},
    {"{\"maxsize\": true", BAD_JSON "unexpected end of JSON input", {0}},
    {"{maxsize:1}",
     BAD_JSON "invalid character 'm' looking for beginning of object key string",
     {0}},
    {"{\"maxsize\":1} x", BAD_JSON "invalid character 'x' after top-level value", {0}},
    {"[]", BAD_TYPE "array into Go value of type embed.logRotationConfig", {0}},
    {"5", BAD_TYPE "number into Go value of type embed.logRotationConfig", {0}},
    {"{\"maxsize\": true, \"compress\": 3}", BAD_TYPE "bool" FIELD "maxsize of type int", {0}},
    {"{\"maxsize\":\"1\"}", BAD_TYPE "string" FIELD "maxsize of type int", {0}},
    {"{\"maxsize\":1.5}", BAD_TYPE "number 1.5" FIELD "maxsize of type int", {0}},
    {"{\"maxage\": 99999999999999999999 }",
     BAD_TYPE "number 99999999999999999999" FIELD "maxage of type int",
     {0}},
    {"{\"maxbackups\":{}}", BAD_TYPE "object" FIELD "maxbackups of type int", {0}},
    {"{\"COMPRESS\":1}", BAD_TYPE "number" FIELD "compress of type bool", {0}},
    {"{\"localtime\":\"x\"}", BAD_TYPE "string" FIELD "localtime of type bool", {0}},
    {"{\"filename\":5}", BAD_TYPE "number" FIELD "filename of type string", {0}},
};

static void log_rotation_config_is_parsed(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rotation_cases); i++) {
        const struct os_log_rotation *want = &rotation_cases[i].rotation;
        struct os_log_rotation r = {0};
        struct flags f;
        struct buf error = BUF_INIT;
        const char *const args[ARGS_MAX] = {"--enable-log-rotation", "--log-outputs=a.log",
                                            "--log-rotation-config-json", rotation_cases[i].json};
        parse(&f, args);
        assert_int_equal(config_log_rotation(&f, &r, &error) == 0, want->bytes_max > 0);
        assert_string_equal(buf_cstr(&error), rotation_cases[i].error);
        assert_int_equal(r.bytes_max, want->bytes_max);
        assert_int_equal(r.days_max, want->days_max);
        assert_int_equal(r.files_max, want->files_max);
        assert_int_equal(r.is_local_time, want->is_local_time);
        assert_int_equal(r.is_compressed, want->is_compressed);
        flags_deinit(&f);
        buf_deinit(&error);
    }
}

/* ---- derived values ---- */

static const struct {
    const char *args[ARGS_MAX];
    const char *host;
    const char *dir, *cluster, *peers, *clients;
} derived_cases[] = {
    {{NULL},
     "",
     "default.etcd",
     "default=http://localhost:2380",
     "http://localhost:2380",
     "http://localhost:2379"},
    {{"--name=m1", "--data-dir=/d"},
     "",
     "/d",
     "m1=http://localhost:2380",
     "http://localhost:2380",
     "http://localhost:2379"},
    {{"--name=m1", "--initial-advertise-peer-urls=http://b:1,http://a:1"},
     "",
     "m1.etcd",
     "m1=http://a:1,m1=http://b:1",
     "http://a:1,http://b:1",
     "http://localhost:2379"},
    {{"--name=m1", "--initial-cluster=x=http://a:1"},
     "",
     "m1.etcd",
     "x=http://a:1",
     "http://localhost:2380",
     "http://localhost:2379"},
    /* With SRV discovery, the members do not come from the flags. */
    {{"--name=m1", "--discovery-srv=d"},
     "",
     "m1.etcd",
     "",
     "http://localhost:2380",
     "http://localhost:2379"},
    /* v3 discovery starts with only the local member. */
    {{"--discovery-token=t", "--discovery-endpoints=http://d:1",
      "--initial-advertise-peer-urls=http://a:1"},
     "",
     "default.etcd",
     "default=http://a:1",
     "http://a:1",
     "http://localhost:2379"},
    /* The default name keeps the default cluster, regardless of the URLs. */
    {{"--initial-advertise-peer-urls=http://a:1"},
     "",
     "default.etcd",
     "default=http://localhost:2380",
     "http://a:1",
     "http://localhost:2379"},
    {{"--name=m1", "--listen-peer-urls=http://0.0.0.0:7", "--listen-client-urls=http://0.0.0.0:8",
      "--advertise-client-urls=http://localhost:2379"},
     "192.0.2.2",
     "m1.etcd",
     "m1=http://192.0.2.2:7",
     "http://192.0.2.2:7",
     "http://192.0.2.2:8"},
    {{"--name=m1", "--listen-peer-urls=http://0.0.0.0:7"},
     "",
     "m1.etcd",
     "m1=http://localhost:2380",
     "http://localhost:2380",
     "http://localhost:2379"},
};

static void defaults_are_derived(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(derived_cases); i++) {
        struct flags f;
        struct config c;
        struct buf error = BUF_INIT;
        parse(&f, derived_cases[i].args);
        assert_int_equal(config_build(&f, derived_cases[i].host, &c, &error), 0);
        assert_string_equal(c.server.member.driver.data_dir, derived_cases[i].dir);
        assert_string_equal(c.server.member.driver.initial_cluster, derived_cases[i].cluster);
        assert_string_equal(c.server.member.driver.advertise_peer_urls, derived_cases[i].peers);
        assert_string_equal(c.server.member.driver.advertise_client_urls, derived_cases[i].clients);
        assert_int_equal(config_uses_default_host(&c), derived_cases[i].host[0] != 0);
        config_deinit(&c);
        flags_deinit(&f);
        buf_deinit(&error);
    }
}

/* Flags whose effect is not visible from outside the member. */
static void internal_settings_reach_the_member(void **state)
{
    (void)state;
    static const struct {
        const char *args[ARGS_MAX];
        bool advances;
        uint64_t read_ms, write_ms;
    } cases[] = {
        {{NULL}, true, 5000, 5000},
        {{"--initial-election-tick-advance=F", "--raft-read-timeout=30s",
          "--raft-write-timeout=1m"},
         false,
         30000,
         60000},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct flags f;
        struct config c;
        struct buf error = BUF_INIT;
        parse(&f, cases[i].args);
        assert_int_equal(config_build(&f, "", &c, &error), 0);
        assert_int_equal(!c.server.member.driver.no_initial_tick_advance, cases[i].advances);
        assert_int_equal(c.server.member.peer_read_ms, cases[i].read_ms);
        assert_int_equal(c.server.member.peer_write_ms, cases[i].write_ms);
        config_deinit(&c);
        flags_deinit(&f);
        buf_deinit(&error);
    }
}

/* ---- listener and cluster checks ---- */

static const struct {
    const char *args[ARGS_MAX];
    const char *listeners, *cluster;
} late_check_cases[] = {
    {{NULL}, "", ""},
    {{"--listen-client-urls=http://127.0.0.1:1", "--listen-client-http-urls=http://127.0.0.1:1"},
     "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url "
     "http://127.0.0.1:1",
     ""},
    {{"--listen-client-urls=https://127.0.0.1:1", "--listen-client-http-urls=http://127.0.0.1:1"},
     "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url "
     "http://127.0.0.1:1",
     ""},
    {{"--listen-metrics-urls=https://127.0.0.1:1"},
     "",
     "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"},
    {{"--initial-cluster=bogus"},
     "",
     "error setting up initial cluster: URL scheme must be http, https, unix, or unixs: "},
    {{"--auto-compaction-retention=abc"},
     "",
     "error parsing CompactionRetention: time: invalid duration \"abc\""},
    {{"--auto-compaction-retention=-1"},
     "",
     "error parsing CompactionRetention: time: missing unit in duration \"-1\""},
    {{"--auto-compaction-retention=-1h"},
     "",
     "error parsing CompactionRetention: -1h is out of range"},
    {{"--auto-compaction-retention=2562048"},
     "",
     "error parsing CompactionRetention: 2562048 is out of range"},
    {{"--auto-compaction-retention=2562047"}, "", ""},
    {{"--auto-compaction-mode=revision", "--auto-compaction-retention=1000"}, "", ""},
    {{"--auto-compaction-mode=revision", "--auto-compaction-retention=1h"}, "", ""},
};

static void listener_and_cluster_errors_match_etcd(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(late_check_cases); i++) {
        struct flags f;
        struct config c;
        struct buf error = BUF_INIT;
        parse(&f, late_check_cases[i].args);
        assert_int_equal(config_build(&f, "", &c, &error), 0);
        int err = config_check_listeners(&c, &error);
        assert_string_equal(buf_cstr(&error), late_check_cases[i].listeners);
        assert_int_equal(err == 0, error.len == 0);
        buf_clear(&error);
        err = config_check_cluster(&c, false, &error);
        assert_string_equal(buf_cstr(&error), late_check_cases[i].cluster);
        assert_int_equal(err == 0, error.len == 0);
        config_deinit(&c);
        flags_deinit(&f);
        buf_deinit(&error);
    }
}

/* URLs beyond the limit are an error and are not dropped silently. */
static void too_many_urls_are_rejected(void **state)
{
    (void)state;
    struct flags f;
    struct config c;
    struct buf list = BUF_INIT, error = BUF_INIT;
    for (int i = 0; i <= NODE_URLS_MAX; i++) {
        buf_printf(&list, "%shttp://127.0.0.1:%d", i == 0 ? "" : ",", i + 1);
    }
    flags_init(&f);
    assert_int_equal(
        flag_set(&f, FLAG_ID_LISTEN_METRICS_URLS, buf_cstr(&list), FLAG_BY_COMMAND, &error), 0);
    assert_int_equal(config_build(&f, "", &c, &error), ERR_LIMIT);
    assert_string_equal(buf_cstr(&error), "--listen-metrics-urls: more than 16 URLs");
    flags_deinit(&f);
    buf_deinit(&list);
    buf_deinit(&error);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(validation_errors_match_etcd),
        cmocka_unit_test(log_rotation_config_is_parsed),
        cmocka_unit_test(defaults_are_derived),
        cmocka_unit_test(internal_settings_reach_the_member),
        cmocka_unit_test(listener_and_cluster_errors_match_etcd),
        cmocka_unit_test(too_many_urls_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
