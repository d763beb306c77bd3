/* SPDX-License-Identifier: Apache-2.0
 *
 * Command and flag tables of `gateway` and `grpc-proxy`. Help and the man page are generated from
 * them.
 */
#include "proxy/cmd.h"

#define END                                                                                        \
    {                                                                                              \
        .use = NULL                                                                                \
    }
#define FLAGS_END                                                                                  \
    {                                                                                              \
        .name = NULL                                                                               \
    }

static const struct cli_flag gateway_flags[] = {
    {"listen-addr", 0, CLI_STRING, "127.0.0.1:23790", "where clients connect"},
    {"endpoints", 0, CLI_STRINGS, "127.0.0.1:2379", "members, comma separated"},
    {"discovery-srv", 0, CLI_STRING, NULL, "domain whose SRV records name the members"},
    {"discovery-srv-name", 0, CLI_STRING, NULL, "suffix of the service in those records"},
    {"insecure-discovery", 0, CLI_BOOL, NULL, "take the members found without trying them by TLS"},
    {"retry-delay", 0, CLI_DURATION, "1m0s",
     "how long a member that cannot be reached is left out"},
    {"trusted-ca-file", 0, CLI_STRING, NULL, "CAs for trying the members that SRV records name"},
    FLAGS_END,
};

static const struct cli_flag grpc_flags[] = {
    {"listen-addr", 0, CLI_STRING, "127.0.0.1:23790", "where clients connect, for gRPC and pages"},
    {"discovery-srv", 0, CLI_STRING, NULL, "domain whose SRV records name the members"},
    {"discovery-srv-name", 0, CLI_STRING, NULL, "suffix of the service in those records"},
    {"metrics-addr", 0, CLI_STRING, NULL, "one more URL for the pages alone"},
    {"insecure-discovery", 0, CLI_BOOL, NULL, "take the members found without trying them by TLS"},
    {"endpoints", 0, CLI_STRINGS, "127.0.0.1:2379", "members, comma separated"},
    {"endpoints-auto-sync-interval", 0, CLI_DURATION, NULL,
     "how often the members are asked for their endpoints; 0: never"},
    {"advertise-client-url", 0, CLI_STRING, "127.0.0.1:23790",
     "address that clients reach this proxy by; empty: no check of itself"},
    {"resolver-prefix", 0, CLI_STRING, NULL, "key prefix where the proxies of a cluster register"},
    {"resolver-ttl", 0, CLI_INT, NULL, "seconds until a proxy that is gone leaves that list"},
    {"namespace", 0, CLI_STRING, NULL, "prefix before all keys, which clients do not see"},
    {"enable-pprof", 0, CLI_BOOL, NULL, "not there: Go's profiles"},
    {"data-dir", 0, CLI_STRING, "default.proxy", "where --auto-tls keeps its certificate"},
    {"max-send-bytes", 0, CLI_INT, "1572864", "largest request to the cluster"},
    {"max-recv-bytes", 0, CLI_INT, "2147483647", "largest answer of the cluster"},
    {"dial-keepalive-time", 0, CLI_DURATION, NULL, "between pings to the cluster; 0: none"},
    {"dial-keepalive-timeout", 0, CLI_DURATION, "20s", "how long their answer is waited for"},
    {"permit-without-stream", 0, CLI_BOOL, NULL, "ping the cluster also while nothing is asked"},
    {"cert", 0, CLI_STRING, NULL, "certificate for the cluster, without a common name"},
    {"key", 0, CLI_STRING, NULL, "its key"},
    {"cacert", 0, CLI_STRING, NULL, "CAs that the members' certificates are checked with"},
    {"insecure-skip-tls-verify", 0, CLI_BOOL, NULL, "do not check the members' certificates"},
    {"cert-file", 0, CLI_STRING, NULL, "certificate shown to clients"},
    {"key-file", 0, CLI_STRING, NULL, "its key"},
    {"trusted-ca-file", 0, CLI_STRING, NULL, "CAs; clients must have a certificate of theirs"},
    {"client-crl-file", 0, CLI_STRING, NULL, "certificates of clients that are revoked"},
    {"auto-tls", 0, CLI_BOOL, NULL, "TLS for clients with a certificate made here"},
    {"self-signed-cert-validity", 0, CLI_UINT64, "1", "years that it is good for"},
    {"listen-cipher-suites", 0, CLI_STRINGS, NULL, "cipher suites for clients, comma separated"},
    {"tls-min-version", 0, CLI_STRING, "TLS1.2", "oldest TLS version for clients",
     .choices = "TLS1.2 TLS1.3"},
    {"tls-max-version", 0, CLI_STRING, NULL, "newest TLS version for clients",
     .choices = "TLS1.2 TLS1.3"},
    {"experimental-serializable-ordering", 0, CLI_BOOL, NULL, "not there"},
    {"experimental-leasing-prefix", 0, CLI_STRING, NULL, "not there"},
    {"experimental-enable-grpc-logging", 0, CLI_BOOL, NULL, "not there"},
    {"debug", 0, CLI_BOOL, NULL, "log more"},
    {"max-concurrent-streams", 0, CLI_UINT32, "4294967295", "calls that a client may have open"},
    {"grpc-keepalive-min-time", 0, CLI_DURATION, "5s", "least time between a client's pings"},
    {"grpc-keepalive-interval", 0, CLI_DURATION, "2h0m0s", "between pings to clients; 0: none"},
    {"grpc-keepalive-timeout", 0, CLI_DURATION, "20s", "how long their answer is waited for"},
    FLAGS_END,
};

static const struct cli_cmd grpc_subs[] = {
    {.use = "start",
     .brief = "speak for a cluster: gRPC calls, watches of many clients made one",
     .flags = grpc_flags,
     .run = proxy_grpc_run},
    END,
};

static const struct cli_cmd gateway_subs[] = {
    {.use = "start",
     .brief = "forward connections to the members of a cluster",
     .flags = gateway_flags,
     .run = proxy_gateway_run},
    END,
};

static const struct cli_cmd subs[] = {
    {.use = "gateway", .brief = "TCP forwarder in front of a cluster", .subs = gateway_subs},
    {.use = "grpc-proxy", .brief = "gRPC proxy in front of a cluster", .subs = grpc_subs},
    END,
};

const struct cli_cmd proxy_root = {
    .use = "@", .brief = "what stands between clients and a cluster", .subs = subs};
