/* SPDX-License-Identifier: Apache-2.0
 *
 * The s3:// store: a bucket on Amazon S3 or a compatible service.
 *
 * Backups need only four requests. Existing libraries are large or produce signatures that strict
 * servers reject, and none runs in the simulator.
 *
 * A call first runs on the backup thread, which reads the credentials and hashes the body. It then
 * sends a signed request (s3_request.c) and interprets the response (s3_error.c). It is retried
 * only for clock skew or an unsupported header, up to S3_TRIES attempts. A listing also continues
 * past up to S3_LIST_PAGES_MAX pages without valid names. At most LIMIT_OBJECT_CALLS calls run at
 * once, including abandoned ones on the worker.
 *
 * Some servers do not list in name order. The call that detects this fails, because earlier pages
 * may have lacked names. Every later call reads the whole directory and sorts it.
 *
 * Invariants:
 * - I1: a call is on the worker, waiting for credentials, waiting for a response, or being
 *   completed.
 * - I2: the store stays allocated while one of its calls is on the worker.
 *
 * Thread: main; job_run on the backup thread.
 */
#include "objstore/s3_internal.h"

#include <stdio.h>

#include "base/log.h"
#include "objstore/sigv4.h"

static struct s3_store *store_of(struct objstore *o)
{
    return container_of(o, struct s3_store, base);
}

static void store_maybe_free(struct s3_store *s)
{
    if (!s->is_closed || s->jobs > 0) {
        return;
    }
    net_conn_pool_destroy(s->pool);
    tls_context_unref(s->base.tls);
    s3_credential_chain_destroy(s->credential_chain);
    s3_endpoint_deinit(&s->endpoint);
    objstore_proxy_deinit(&s->proxy);
    buf_deinit(&s->config_error);
    buf_deinit(&s->route);
    mem_free(s);
}

/* ---- completion ---- */

static void call_free(struct s3_call *call)
{
    call->store->calls--;
    net_exchange_deinit(&call->http);
    objstore_call_deinit(&call->result);
    s3_credential_waiter_cancel(&call->waiter);
    buf_wipe(&call->identity_token);
    s3_credentials_deinit(&call->credentials);
    s3_request_deinit(&call->request);
    buf_deinit(&call->page.token);
    rcbuf_unref(call->body);
    mem_free(call);
}

/* Completes a call that is not on the worker. */
static void call_end(struct s3_call *call)
{
    struct objstore_call *c = objstore_pending_detach(&call->pending);
    objstore_result_move(c, &call->result);
    call_free(call);
    c->on_done(c);
}

/* Detaches and returns the caller's struct. A call that is on the worker is freed later, in
 * job_done. */
static struct objstore_call *call_abandon(struct objstore_pending *p)
{
    struct s3_call *call = container_of(p, struct s3_call, pending);
    struct objstore_call *c = objstore_pending_detach(p);
    if (!call->is_on_worker) {
        call_free(call);
    }
    return c;
}

static void on_timeout(struct objstore_pending *p)
{
    struct s3_call *call = container_of(p, struct s3_call, pending);
    struct s3_store *s = call->store;
    if (net_http_client_has_progressed(call->http.client)) {
        s->env->exec->ops->timer_start(s->env->exec, &p->timer, p->call->timeout_ms);
        return;
    }
    int err = net_http_client_timeout_err(call->http.client);
    struct objstore_call *c = call_abandon(p);
    (void)objstore_result_fail(c, ERR_NET,
                               "%s: the request to %s %s%s; check the network and the endpoint "
                               "(only backups are affected)",
                               s->base.url, buf_cstr(&s->route),
                               err == ERR_TIMED_OUT ? "" : "failed: ", err_text(err));
    c->on_done(c);
}

/* ---- request ---- */

static void on_response(struct net_exchange *req, int err);

static void call_send(struct s3_call *call)
{
    struct s3_store *s = call->store;
    int64_t now_s = s->env->clock->ops->wall_ns(s->env->clock) / 1000000000 + s->skew_s;
    s3_request_build(call, now_s);
    call->http.response_max = call->op == S3_GET || call->is_checking_existence
                                  ? LIMIT_OBJECT_BYTES
                                  : LIMIT_OBJECT_LIST_BYTES;
    call->http.on_end = on_response;
    call->http.server = objstore_proxy_route(&s->proxy, s->env, s->endpoint.addr, s->endpoint.host,
                                             s->endpoint.is_tls ? &s->tls_profile.factory : NULL);
    call->http.pool = s->pool;
    call->http.header_name = "x-amz-bucket-region";
    int err = net_exchange_send(&call->http);
    if (err != 0) {
        s3_fail_unreachable(call, err);
        call_end(call);
    }
}

/* Adjusts the clock skew or the PUT mode after an error response. Returns true if the request
 * should be retried. */
static bool call_prepare_retry(struct s3_call *call, const struct s3_error *e)
{
    struct s3_store *s = call->store;
    if (++call->tries >= S3_TRIES) {
        return false;
    }
    if (strcmp(e->code, "RequestTimeTooSkewed") == 0 && call->http.date_s != 0) {
        s->skew_s = call->http.date_s - s->env->clock->ops->wall_ns(s->env->clock) / 1000000000;
        return true;
    }
    bool is_unsupported = call->http.status == 501 || strcmp(e->code, "NotImplemented") == 0 ||
                          strstr(e->message, "nsupported header") != NULL;
    if (call->op != S3_PUT || !is_unsupported || call->put_mode == S3_PUT_MODE_NEITHER) {
        return false;
    }
    /* One 501 may come from a proxy that is restarting, so the same request is repeated first. */
    call->put_mode += call->was_unsupported ? 1 : 0;
    call->was_unsupported = true;
    call->is_checking_existence = (call->put_mode & S3_PUT_MODE_NO_CONDITION) != 0;
    return true;
}

/* Remembers the mode of a successful PUT. A downgrade is logged and lasts S3_PUT_FALLBACK_MS. */
static void put_mode_adopt(struct s3_store *s, const struct s3_call *call)
{
    unsigned dropped = call->put_mode & ~(unsigned)s->put_mode;
    if ((dropped & S3_PUT_MODE_NO_CONDITION) != 0) {
        log_warn("the S3 server rejects If-None-Match; each upload now checks first that its "
                 "name is free, which does not protect against a simultaneous writer",
                 LOG_STR("repository", s->base.url));
    }
    if ((dropped & S3_PUT_MODE_NO_CHECKSUM) != 0) {
        log_warn("the S3 server rejects x-amz-checksum-sha256; uploads continue without it",
                 LOG_STR("repository", s->base.url));
    }
    if (call->was_unsupported) {
        s->put_mode_until_ms = env_mono_ms(s->env) + S3_PUT_FALLBACK_MS;
    }
    s->put_mode = call->put_mode;
    s->base.lacks_conditional_put = (call->put_mode & S3_PUT_MODE_NO_CONDITION) != 0;
}

/* ---- response ---- */

/* Returns false if the next page must be requested. */
static bool process_list_page(struct s3_call *call)
{
    struct slice xml = net_exchange_body(&call->http);
    const char *problem = call->page.reads_all
                              ? "the directory has too many pages to sort"
                              : "too many consecutive pages have no new name of this repository";
    if (s3_xml_parse_list(xml, &call->page, &call->result) != 0) {
        problem = call->page.problem;
        call->store->lists_unsorted |= call->page.is_unsorted;
    } else if (!call->page.is_truncated) {
        return true;
    } else if (call->result.count > 1 && !call->page.reads_all) {
        /* The next call gets this name again, and so checks the order across the two pages. */
        objstore_result_defer_last(&call->result);
        return true;
    } else if (++call->pages < S3_LIST_PAGES_MAX) {
        return false;
    }
    (void)objstore_result_fail(
        &call->result, ERR_IO,
        "%s: cannot prove that the listing is complete: %s; check that %s is an S3 service with "
        "ListObjectsV2 and that no proxy changes the query or the response, or copy the repository "
        "to a directory and use file://",
        call->store->base.url, problem, call->store->endpoint.addr);
    return true;
}

static void on_response(struct net_exchange *req, int err)
{
    struct s3_call *call = container_of(req, struct s3_call, http);
    struct s3_error e;
    call->result.server_time_ms = req->date_s * 1000;
    if (err != 0) {
        s3_fail_unreachable(call, err);
    } else if (req->status / 100 == 2) {
        if (call->is_checking_existence) {
            (void)objstore_result_fail(&call->result, ERR_EXISTS, "%s: %s already exists",
                                       call->store->base.url, call->name);
        } else if (call->op == S3_PUT) {
            put_mode_adopt(call->store, call);
        } else if (call->op == S3_GET) {
            call->result.bytes = req->response == NULL ? rcbuf_create(0) : rcbuf_ref(req->response);
        } else if (call->op == S3_LIST && !process_list_page(call)) {
            call_send(call);
            return;
        }
    } else {
        s3_xml_parse_error(net_exchange_body(req), &e);
        bool is_name_free = call->is_checking_existence && req->status == 404;
        call->is_checking_existence = call->is_checking_existence && !is_name_free;
        if (is_name_free || call_prepare_retry(call, &e)) {
            call_send(call);
            return;
        }
        s3_fail_rejected(call, &e);
        if (call->is_checking_existence && call->result.err == ERR_ARCHIVED) {
            call->result.err = ERR_EXISTS;
        }
        if (call->result.err == ERR_ACCESS &&
            s3_credential_chain_provider(call->store->credential_chain) != NULL) {
            s3_credential_provider_invalidate(
                s3_credential_chain_provider(call->store->credential_chain));
        }
    }
    call_end(call);
}

/* ---- worker job ---- */

static void job_run(struct env_job *job)
{
    struct s3_call *call = container_of(job, struct s3_call, job);
    const struct s3_store *s = call->store;
    if (s->config_error.len > 0) {
        (void)objstore_result_fail(&call->result, ERR_ACCESS, "%s: %.*s", s->base.url,
                                   (int)s->config_error.len, (const char *)s->config_error.data);
    } else if (s3_credential_chain_read(call->store->credential_chain, &call->credentials,
                                        &call->identity_token, &call->result) == 0) {
        sha256_of(call->body == NULL ? SLICE_NULL : rcbuf_slice(call->body), call->body_hash);
    }
}

static void on_credentials(struct s3_credential_waiter *w, const struct s3_credentials *credentials,
                           const char *error)
{
    struct s3_call *call = container_of(w, struct s3_call, waiter);
    if (credentials != NULL) {
        s3_credentials_copy(&call->credentials, credentials);
        call_send(call);
        return;
    }
    (void)objstore_result_fail(&call->result, ERR_ACCESS,
                               "%s: no credentials found: neither a credentials file nor "
                               "AWS_ACCESS_KEY_ID is set, and the credential provider failed: %s",
                               call->store->base.url, error);
    call_end(call);
}

static void job_done(struct env_job *job)
{
    struct s3_call *call = container_of(job, struct s3_call, job);
    struct s3_store *s = call->store;
    struct s3_credential_provider *provider = s3_credential_chain_provider(s->credential_chain);
    s->jobs--;
    call->is_on_worker = false;
    if (call->pending.call == NULL) {
        call_free(call);
        store_maybe_free(s);
    } else if (call->result.err != 0) {
        call_end(call);
    } else if (provider != NULL) {
        call->waiter.on_credentials = on_credentials;
        s3_credential_provider_get(provider, buf_slice(&call->identity_token), &call->waiter);
    } else {
        call_send(call);
    }
}

/* ---- operations ---- */

static struct s3_call *call_create(struct objstore *o, enum s3_op op, const char *name)
{
    struct s3_call *call = mem_zalloc(sizeof(*call));
    call->store = store_of(o);
    call->store->calls++;
    call->op = op;
    memcpy(call->name, name, strlen(name) + 1);
    return call;
}

static void call_begin(struct s3_call *call, struct objstore_call *c)
{
    struct s3_store *s = call->store;
    if (s->calls > LIMIT_OBJECT_CALLS) {
        objstore_pending_begin(&call->pending, s->env, c, 0, on_timeout);
        return;
    }
    objstore_pending_begin(&call->pending, s->env, c, c->timeout_ms, on_timeout);
    call->job = (struct env_job){.run = job_run, .done = job_done};
    call->is_on_worker = true;
    s->jobs++;
    s->env->exec->ops->submit(s->env->exec, ENV_THREAD_BACKUP, &call->job);
}

static void s3_put(struct objstore *o, const char *name, struct rcbuf *body,
                   struct objstore_call *c)
{
    struct s3_call *call = call_create(o, S3_PUT, name);
    struct s3_store *s = call->store;
    call->body = rcbuf_ref(body);
    call->put_mode = env_mono_ms(s->env) < s->put_mode_until_ms ? s->put_mode : S3_PUT_MODE_FULL;
    call->is_checking_existence = (call->put_mode & S3_PUT_MODE_NO_CONDITION) != 0;
    call_begin(call, c);
}

static void s3_get(struct objstore *o, const char *name, struct objstore_call *c)
{
    call_begin(call_create(o, S3_GET, name), c);
}

static void s3_list(struct objstore *o, const char *parent, const char *after,
                    enum objstore_scope scope, struct objstore_call *c)
{
    struct s3_call *call = call_create(o, S3_LIST, parent);
    (void)snprintf(call->after, sizeof(call->after), "%s", after == NULL ? "" : after);
    call->page =
        (struct s3_list_page){.prefix = call->store->endpoint.prefix,
                              .parent = call->name,
                              .after = call->after,
                              .scope = scope,
                              .reads_all = scope == OBJSTORE_FILES || call->store->lists_unsorted};
    call_begin(call, c);
}

static void s3_remove(struct objstore *o, const char *name, struct objstore_call *c)
{
    call_begin(call_create(o, S3_REMOVE, name), c);
}

static void s3_cancel(struct objstore *o, struct objstore_call *c)
{
    (void)o;
    (void)call_abandon(c->pending);
}

static void s3_close(struct objstore *o)
{
    struct s3_store *s = store_of(o);
    s->is_closed = true;
    store_maybe_free(s);
}

static const struct objstore_ops s3_ops = {s3_put, s3_get, s3_list, s3_remove, s3_cancel, s3_close};

/* ---- lifecycle ---- */

/* Creates the TLS context if the bucket or the credential provider needs one. */
static int tls_open(struct s3_store *s, const char *ca_file, struct buf *error)
{
    struct s3_credential_provider *provider = s3_credential_chain_provider(s->credential_chain);
    bool provider_needs_tls = provider != NULL && s3_credential_provider_needs_tls(provider);
    if (!s->endpoint.is_tls && !provider_needs_tls) {
        return 0;
    }
    struct tls_config conf = {.side = TLS_CLIENT, .ca_file = ca_file == NULL ? "" : ca_file};
    int err = tls_context_create(s->env, &conf, &s->base.tls, error);
    if (err != 0) {
        return err;
    }
    net_tls_profile_init(&s->tls_profile, s->base.tls);
    s->tls_profile.alpn = "http/1.1";
    if (provider_needs_tls) {
        s3_credential_provider_set_tls(provider, &s->tls_profile.factory);
    }
    return 0;
}

/* An invalid URL is returned as an error. An invalid default from the environment is only recorded
 * in config->error. */
static int endpoint_resolve(const char *url, struct s3_config *config, struct s3_endpoint *out,
                            struct buf *error)
{
    const struct s3_endpoint_defaults defaults = {config->region, config->endpoint, config->style};
    struct buf reason = BUF_INIT;
    int err = s3_endpoint_resolve(url, &defaults, out, &reason);
    if (err != 0) {
        err = s3_endpoint_resolve(url, &(struct s3_endpoint_defaults){0}, out, error);
        buf_printf(&config->error,
                   "AWS_ENDPOINT_URL, AWS_REGION or the AWS profile is invalid (%s)",
                   buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return err;
}

static int store_init(struct s3_store *s, const struct objstore_options *o,
                      struct s3_config *config, struct buf *error)
{
    const struct s3_endpoint *p = &s->endpoint;
    bool has_own_ca = o->ca_file != NULL && o->ca_file[0] != '\0';
    s->env = o->env;
    s->base = (struct objstore){.ops = &s3_ops, .url = p->url, .location = p->location};
    s->credential_chain = s3_credential_chain_create(o, config, p->url, p->region);
    s->pool = net_conn_pool_create(o->env, OBJSTORE_IDLE_MAX, OBJSTORE_IDLE_MS);
    if (config->error.len == 0) {
        (void)!objstore_proxy_select(o, p->addr, p->is_tls, &s->proxy, &config->error);
    }
    buf_append_cstr(&s->route, p->addr);
    if (s->proxy.addr != NULL) {
        buf_printf(&s->route, " through the proxy %s", s->proxy.addr);
    }
    struct buf reason = BUF_INIT;
    int err = tls_open(s, has_own_ca ? o->ca_file : config->ca_file, &reason);
    if (err != 0 && !has_own_ca && config->ca_file != NULL) {
        buf_printf(&s->config_error, "cannot use AWS_CA_BUNDLE or ca_bundle: %s",
                   buf_cstr(&reason));
        err = 0;
    } else {
        buf_append_slice(error, buf_slice(&reason));
        buf_append_slice(&s->config_error, buf_slice(&config->error));
    }
    buf_deinit(&reason);
    return err;
}

int objstore_s3_open(const struct objstore_options *o, struct objstore **out, struct buf *error)
{
    struct s3_store *s = mem_zalloc(sizeof(*s));
    struct s3_config config;
    s3_config_load(o, &config);
    int err = endpoint_resolve(o->url, &config, &s->endpoint, error);
    if (err != 0) {
        mem_free(s);
    } else if (store_init(s, o, &config, error) != 0) {
        s3_close(&s->base);
        err = ERR_INVALID;
    } else {
        *out = &s->base;
    }
    s3_config_deinit(&config);
    return err;
}
