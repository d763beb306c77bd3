/* SPDX-License-Identifier: Apache-2.0
 *
 * Command and flag tables of `gateway` and `grpc-proxy`. Help and the man page are generated from
 * them.
 */
#include "cmd/proxy/cmd.h"

#define END                                                                                        \
    {                                                                                              \
        .use = NULL                                                                                \
    }
#define FLAGS_END                                                                                  \
    {                                                                                              \
        .name = NULL                                                                               \
    }

static const struct cli_flag gateway_flags[] = {
    {"listen-addr", 0, CLI_STRING, "127.0.0.1:23790", "address to listen on"},
    {"endpoints", 0, CLI_STRINGS, "127.0.0.1:2379", "endpoints of the cluster, comma-separated"},
    {"discovery-srv", 0, CLI_STRING, NULL, "DNS domain whose SRV records list the endpoints"},
    {"discovery-srv-name", 0, CLI_STRING, NULL, "suffix of the SRV service name"},
    {"insecure-discovery", 0, CLI_BOOL, NULL,
     "accept discovered endpoints without verifying them over TLS"},
    {"retry-delay", 0, CLI_DURATION, "1m0s", "time before an unreachable endpoint is retried"},
    {"trusted-ca-file", 0, CLI_STRING, NULL, "CA bundle for verifying discovered endpoints"},
    FLAGS_END,
};

static const struct cli_flag grpc_flags[] = {
    {"listen-addr", 0, CLI_STRING, "127.0.0.1:23790", "address to listen on for gRPC and HTTP"},
    {"discovery-srv", 0, CLI_STRING, NULL, "DNS domain whose SRV records list the endpoints"},
    {"discovery-srv-name", 0, CLI_STRING, NULL, "suffix of the SRV service name"},
    {"metrics-addr", 0, CLI_STRING, NULL,
     "additional URL to listen on for metrics and health checks"},
    {"insecure-discovery", 0, CLI_BOOL, NULL,
     "accept discovered endpoints without verifying them over TLS"},
    {"endpoints", 0, CLI_STRINGS, "127.0.0.1:2379", "endpoints of the cluster, comma-separated"},
    {"endpoints-auto-sync-interval", 0, CLI_DURATION, NULL,
     "time between refreshes of the endpoint list; 0 disables them"},
    {"advertise-client-url", 0, CLI_STRING, "127.0.0.1:23790",
     "address that clients use to reach this proxy; empty disables its self-check"},
    {"resolver-prefix", 0, CLI_STRING, NULL, "key prefix under which this proxy registers itself"},
    {"resolver-ttl", 0, CLI_INT, NULL, "TTL of the proxy's registration in seconds"},
    {"namespace", 0, CLI_STRING, NULL, "prefix that is added to all keys and hidden from clients"},
    {"enable-pprof", 0, CLI_BOOL, NULL, "not supported"},
    {"data-dir", 0, CLI_STRING, "default.proxy", "directory for the certificate of --auto-tls"},
    {"max-send-bytes", 0, CLI_INT, "1572864", "maximum size of a request to the cluster in bytes"},
    {"max-recv-bytes", 0, CLI_INT, "2147483647",
     "maximum size of a response from the cluster in bytes"},
    {"dial-keepalive-time", 0, CLI_DURATION, NULL,
     "time between keepalive pings to the cluster; 0 disables them"},
    {"dial-keepalive-timeout", 0, CLI_DURATION, "20s",
     "time to wait for the response to a keepalive ping"},
    {"permit-without-stream", 0, CLI_BOOL, NULL,
     "send keepalive pings to the cluster even without active requests"},
    {"cert", 0, CLI_STRING, NULL,
     "client certificate file for the cluster; it must not have a common name"},
    {"key", 0, CLI_STRING, NULL, "private key file for the certificate"},
    {"cacert", 0, CLI_STRING, NULL, "CA bundle for verifying the members' certificates"},
    {"insecure-skip-tls-verify", 0, CLI_BOOL, NULL, "do not verify the members' certificates"},
    {"cert-file", 0, CLI_STRING, NULL, "server certificate file for client connections"},
    {"key-file", 0, CLI_STRING, NULL, "private key file for the certificate"},
    {"trusted-ca-file", 0, CLI_STRING, NULL,
     "CA bundle for verifying client certificates, which become mandatory"},
    {"client-crl-file", 0, CLI_STRING, NULL, "certificate revocation list for client connections"},
    {"auto-tls", 0, CLI_BOOL, NULL, "use TLS for clients with a self-signed certificate"},
    {"self-signed-cert-validity", 0, CLI_UINT64, "1",
     "validity of the self-signed certificate in years"},
    {"listen-cipher-suites", 0, CLI_STRINGS, NULL,
     "TLS cipher suites for clients, comma-separated"},
    {"tls-min-version", 0, CLI_STRING, "TLS1.2", "minimum TLS version for clients",
     .choices = "TLS1.2 TLS1.3"},
    {"tls-max-version", 0, CLI_STRING, NULL, "maximum TLS version for clients",
     .choices = "TLS1.2 TLS1.3"},
    {"experimental-serializable-ordering", 0, CLI_BOOL, NULL, "not supported"},
    {"experimental-leasing-prefix", 0, CLI_STRING, NULL, "not supported"},
    {"experimental-enable-grpc-logging", 0, CLI_BOOL, NULL, "not supported"},
    {"debug", 0, CLI_BOOL, NULL, "enable debug logging"},
    {"max-concurrent-streams", 0, CLI_UINT32, "4294967295",
     "maximum number of concurrent streams per client connection"},
    {"grpc-keepalive-min-time", 0, CLI_DURATION, "5s",
     "minimum time between keepalive pings from a client"},
    {"grpc-keepalive-interval", 0, CLI_DURATION, "2h0m0s",
     "time between keepalive pings to clients; 0 disables them"},
    {"grpc-keepalive-timeout", 0, CLI_DURATION, "20s",
     "time to wait for the response to a keepalive ping"},
    FLAGS_END,
};

static const struct cli_cmd grpc_subs[] = {
    {.use = "start",
     .brief = "Start a gRPC proxy that forwards requests and coalesces watches",
     .example = "cairn grpc-proxy start --endpoints=10.0.0.1:2379,10.0.0.2:2379 "
                "--listen-addr=127.0.0.1:23790",
     .flags = grpc_flags,
     .run = proxy_grpc_run},
    END,
};

static const struct cli_cmd gateway_subs[] = {
    {.use = "start",
     .brief = "Start a gateway that forwards TCP connections to the members",
     .example = "cairn gateway start --endpoints=10.0.0.1:2379,10.0.0.2:2379 "
                "--listen-addr=127.0.0.1:23790",
     .flags = gateway_flags,
     .run = proxy_gateway_run},
    END,
};

static const struct cli_cmd subs[] = {
    {.use = "gateway", .brief = "TCP gateway for a cluster", .subs = gateway_subs},
    {.use = "grpc-proxy", .brief = "gRPC proxy for a cluster", .subs = grpc_subs},
    END,
};

const struct cli_cmd proxy_root = {
    .use = "@", .brief = "Proxies between clients and a cluster", .subs = subs};
