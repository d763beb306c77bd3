/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3: a store that is a bucket of S3, or of something that speaks like it.
 *
 * Problem     Libraries for it are large, or sign in a way that strict servers refuse; and none
 *             runs in the simulator.  What backups need of S3 is four requests.
 * Design      A call goes to the backup lane first, which reads the credentials and hashes the
 *             body; then it is a signed request (s3_request.c) and its answer (s3_refusal.c).  It
 *             is asked again by itself only when the server has said what was wrong with the form:
 *             our clock, headers that it does not know, a page of a list without any name of ours.
 * Invariants  I1  A call is on the lane, or waits for credentials, or has a request under way, or
 *                 is being answered.
 *             I2  The store lives as long as one of its calls is on the lane.
 * Thread      main loop; job_run on the lane.
 * Limits      LIMIT_OBJECT_CALLS, those that were given up on the lane too; S3_TRIES requests a
 *             call, pages of lists beside.
 */
#include "objstore/s3.h"

#include <stdio.h>

#include "base/log.h"
#include "objstore/sigv4.h"

static struct s3_store *store_of(struct object_store *o)
{
    return container_of(o, struct s3_store, base);
}

static void store_unref(struct s3_store *s)
{
    if (!s->is_closed || s->jobs > 0) {
        return;
    }
    object_http_destroy(s->http);
    tls_context_unref(s->tls);
    s3_keys_destroy(s->keys);
    s3_place_deinit(&s->place);
    object_proxy_deinit(&s->proxy);
    buf_deinit(&s->problem);
    buf_deinit(&s->route);
    mem_free(s);
}

/* ---- the end of a call ---- */

static void call_free(struct s3_call *k)
{
    k->store->calls--;
    object_http_cancel(&k->ask);
    object_ask_deinit(&k->ask);
    object_call_deinit(&k->answer);
    s3_giver_leave(&k->wait);
    s3_text_wipe(&k->proof);
    s3_secret_deinit(&k->secret);
    s3_request_deinit(&k->request);
    buf_deinit(&k->page.token);
    rcbuf_unref(k->body);
    mem_free(k);
}

/* Not on the lane. */
static void call_end(struct s3_call *k)
{
    struct object_call *c = object_pending_detach(&k->pending);
    object_answer_move(c, &k->answer);
    call_free(k);
    c->on_done(c);
}

/* The call is the caller's again; what is on the lane ends in job_done. */
static struct object_call *call_give_up(struct object_pending *p)
{
    struct s3_call *k = container_of(p, struct s3_call, pending);
    struct object_call *c = object_pending_detach(p);
    if (!k->is_on_lane) {
        call_free(k);
    }
    return c;
}

static void on_late(struct object_pending *p)
{
    struct s3_store *s = container_of(p, struct s3_call, pending)->store;
    struct object_call *c = call_give_up(p);
    (void)object_answer_fail(c, ERR_NET,
                             "%s: no answer from %s in time; look at the way there (everything but "
                             "backups goes on)",
                             s->base.url, buf_cstr(&s->route));
    c->on_done(c);
}

/* ---- the request ---- */

static void on_answer(struct object_ask *a, int err);

static void call_ask(struct s3_call *k)
{
    struct s3_store *s = k->store;
    int64_t now_s = s->env->clock->ops->wall_ns(s->env->clock) / 1000000000 + s->skew_s;
    s3_request_make(k, now_s);
    k->ask.answer_max =
        k->verb == S3_GET || k->is_checking ? LIMIT_OBJECT_BYTES : LIMIT_OBJECT_LIST_BYTES;
    k->ask.on_end = on_answer;
    int err = object_http_ask(s->http, &k->ask);
    if (err != 0) {
        s3_unreachable(k, err);
        call_end(k);
    }
}

/* True: there is a reason to ask once more, in another form. */
static bool call_mend(struct s3_call *k, const struct s3_error *e)
{
    struct s3_store *s = k->store;
    if (++k->tries >= S3_TRIES) {
        return false;
    }
    if (strcmp(e->code, "RequestTimeTooSkewed") == 0 && k->ask.date_s != 0) {
        s->skew_s = k->ask.date_s - s->env->clock->ops->wall_ns(s->env->clock) / 1000000000;
        return true;
    }
    bool is_unknown = k->ask.status == 501 || strcmp(e->code, "NotImplemented") == 0 ||
                      strstr(e->message, "nsupported header") != NULL;
    if (k->verb != S3_PUT || !is_unknown || k->form == S3_FORM_NO_CONDITION) {
        return false;
    }
    /* One 501 may come from a proxy that is restarting, so the same request is repeated first. */
    k->form += k->was_unsupported ? 1 : 0;
    k->was_unsupported = true;
    k->is_checking = k->form == S3_FORM_NO_CONDITION;
    return true;
}

/* A PUT has succeeded in this form.  A weaker one is used for S3_FORM_MS, and never silently. */
static void form_adopt(struct s3_store *s, const struct s3_call *k)
{
    if (k->form > s->form) {
        log_warn(k->form == S3_FORM_NO_CONDITION
                     ? "the S3 server rejects If-None-Match; each upload now checks first that its "
                       "name is free, which does not protect against a simultaneous writer"
                     : "the S3 server rejects x-amz-checksum-sha256; uploads continue without it",
                 LOG_STR("store", s->base.url));
    }
    if (k->was_unsupported) {
        s->form_until_ms = env_mono_ms(s->env) + S3_FORM_MS;
    }
    s->form = k->form;
    s->base.lacks_conditions = k->form == S3_FORM_NO_CONDITION;
}

/* ---- the answer ---- */

/* False: this page had no name of ours, the next one is asked for. */
static bool page_take(struct s3_call *k)
{
    struct slice xml = k->ask.answer == NULL ? SLICE_NULL : rcbuf_slice(k->ask.answer);
    if (s3_page_read(xml, &k->page, &k->answer) != 0) {
        (void)object_answer_fail(&k->answer, ERR_IO,
                                 "%s: %s answers, but not as S3 does; is the endpoint right?",
                                 k->store->base.url, k->store->place.addr);
        return true;
    }
    k->answer.is_more |= k->page.is_truncated;
    return k->answer.count > 0 || !k->page.is_truncated || k->page.token.len == 0;
}

static void on_answer(struct object_ask *a, int err)
{
    struct s3_call *k = container_of(a, struct s3_call, ask);
    struct s3_error e;
    k->answer.store_ms = a->date_s * 1000;
    if (err != 0) {
        s3_unreachable(k, err);
    } else if (a->status / 100 == 2) {
        if (k->is_checking) {
            (void)object_answer_fail(&k->answer, ERR_EXISTS, "%s: %s is there already",
                                     k->store->base.url, k->name);
        } else if (k->verb == S3_PUT) {
            form_adopt(k->store, k);
        } else if (k->verb == S3_GET) {
            k->answer.bytes = a->answer == NULL ? rcbuf_create(0) : rcbuf_ref(a->answer);
        } else if (k->verb == S3_LIST && !page_take(k)) {
            call_ask(k);
            return;
        }
    } else {
        s3_error_read(a->answer == NULL ? SLICE_NULL : rcbuf_slice(a->answer), &e);
        bool is_name_free = k->is_checking && a->status == 404;
        k->is_checking = k->is_checking && !is_name_free;
        if (is_name_free || call_mend(k, &e)) {
            call_ask(k);
            return;
        }
        s3_refused(k, &e);
        if (k->answer.err == ERR_ACCESS && s3_keys_giver(k->store->keys) != NULL) {
            s3_giver_renew(s3_keys_giver(k->store->keys));
        }
    }
    call_end(k);
}

/* ---- the lane ---- */

static void job_run(struct env_job *job)
{
    struct s3_call *k = container_of(job, struct s3_call, job);
    const struct s3_store *s = k->store;
    if (s->problem.len > 0) {
        (void)object_answer_fail(&k->answer, ERR_ACCESS, "%s: %.*s", s->base.url,
                                 (int)s->problem.len, (const char *)s->problem.data);
    } else if (s3_keys_read(k->store->keys, &k->secret, &k->proof, &k->answer) == 0) {
        sha256_of(k->body == NULL ? SLICE_NULL : rcbuf_slice(k->body), k->body_hash);
    }
}

static void on_given(struct s3_wait *w, const struct s3_secret *secret, const char *why)
{
    struct s3_call *k = container_of(w, struct s3_call, wait);
    if (secret != NULL) {
        s3_secret_copy(&k->secret, secret);
        call_ask(k);
        return;
    }
    (void)object_answer_fail(&k->answer, ERR_ACCESS,
                             "%s: there are no credentials: no file and no AWS_ACCESS_KEY_ID is "
                             "set, and who gives them out here does not: %s",
                             k->store->base.url, why);
    call_end(k);
}

static void job_done(struct env_job *job)
{
    struct s3_call *k = container_of(job, struct s3_call, job);
    struct s3_store *s = k->store;
    struct s3_giver *giver = s3_keys_giver(s->keys);
    s->jobs--;
    k->is_on_lane = false;
    if (k->pending.call == NULL) {
        call_free(k);
        store_unref(s);
    } else if (k->answer.err != 0) {
        call_end(k);
    } else if (giver != NULL) {
        k->wait.on_given = on_given;
        s3_giver_ask(giver, buf_slice(&k->proof), &k->wait);
    } else {
        call_ask(k);
    }
}

/* ---- the table ---- */

static struct s3_call *call_create(struct object_store *o, enum s3_verb verb, const char *name)
{
    struct s3_call *k = mem_zalloc(sizeof(*k));
    k->store = store_of(o);
    k->store->calls++;
    k->verb = verb;
    memcpy(k->name, name, strlen(name) + 1);
    return k;
}

static void call_begin(struct s3_call *k, struct object_call *c)
{
    struct s3_store *s = k->store;
    if (s->calls > LIMIT_OBJECT_CALLS) {
        object_pending_begin(&k->pending, s->env, c, 0, on_late);
        return;
    }
    object_pending_begin(&k->pending, s->env, c, c->timeout_ms, on_late);
    k->job = (struct env_job){.run = job_run, .done = job_done};
    k->is_on_lane = true;
    s->jobs++;
    s->env->exec->ops->submit(s->env->exec, ENV_LANE_BACKUP, &k->job);
}

static void s3_put(struct object_store *o, const char *name, struct rcbuf *body,
                   struct object_call *c)
{
    struct s3_call *k = call_create(o, S3_PUT, name);
    struct s3_store *s = k->store;
    k->body = rcbuf_ref(body);
    k->form = env_mono_ms(s->env) < s->form_until_ms ? s->form : S3_FORM_FULL;
    k->is_checking = k->form == S3_FORM_NO_CONDITION;
    call_begin(k, c);
}

static void s3_get(struct object_store *o, const char *name, struct object_call *c)
{
    call_begin(call_create(o, S3_GET, name), c);
}

static void s3_list(struct object_store *o, const char *under, const char *after, bool folders,
                    struct object_call *c)
{
    struct s3_call *k = call_create(o, S3_LIST, under);
    (void)snprintf(k->after, sizeof(k->after), "%s", after == NULL ? "" : after);
    k->page = (struct s3_page){.root = k->store->place.root, .after = k->after, .folders = folders};
    call_begin(k, c);
}

static void s3_remove(struct object_store *o, const char *name, struct object_call *c)
{
    call_begin(call_create(o, S3_REMOVE, name), c);
}

static void s3_cancel(struct object_store *o, struct object_call *c)
{
    (void)o;
    (void)call_give_up(c->pending);
}

static void s3_close(struct object_store *o)
{
    struct s3_store *s = store_of(o);
    s->is_closed = true;
    store_unref(s);
}

static const struct object_ops s3_ops = {s3_put, s3_get, s3_list, s3_remove, s3_cancel, s3_close};

/* ---- life ---- */

/* For the bucket, or for who gives out credentials. */
static int tls_open(struct s3_store *s, const char *ca_file, struct buf *why)
{
    struct s3_giver *giver = s3_keys_giver(s->keys);
    bool giver_needs = giver != NULL && s3_giver_needs_tls(giver);
    if (!s->place.is_tls && !giver_needs) {
        return 0;
    }
    struct tls_config conf = {.side = TLS_CLIENT, .ca_file = ca_file == NULL ? "" : ca_file};
    int err = tls_context_create(s->env, &conf, &s->tls, why);
    if (err != 0) {
        return err;
    }
    net_tls_profile_init(&s->source, s->tls);
    s->source.alpn = "http/1.1";
    if (giver_needs) {
        s3_giver_tls_set(giver, &s->source.factory);
    }
    return 0;
}

/* A wrong URL is an error.  A wrong default from the environment is a problem of the store. */
static int place_find(const char *url, struct s3_config *config, struct s3_place *out,
                      struct buf *why)
{
    const struct s3_place_defaults defaults = {config->region, config->endpoint, config->style};
    struct buf reason = BUF_INIT;
    int err = s3_place_parse(url, &defaults, out, &reason);
    if (err != 0) {
        err = s3_place_parse(url, &(struct s3_place_defaults){0}, out, why);
        buf_printf(&config->problem,
                   "AWS_ENDPOINT_URL, AWS_REGION or the AWS profile is invalid (%s)",
                   buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return err;
}

static int store_init(struct s3_store *s, const struct object_options *o, struct s3_config *config,
                      struct buf *why)
{
    const struct s3_place *p = &s->place;
    bool has_own_ca = o->ca_file != NULL && o->ca_file[0] != '\0';
    s->env = o->env;
    s->base = (struct object_store){.ops = &s3_ops, .url = p->url, .location = p->location};
    s->keys = s3_keys_create(o, config, p->url, p->region);
    s->http = object_http_create(o->env, p->addr, p->host, p->is_tls ? &s->source.factory : NULL,
                                 &s->proxy);
    if (config->problem.len == 0) {
        (void)!object_proxy_select(o, p->addr, p->is_tls, &s->proxy, &config->problem);
    }
    buf_append_cstr(&s->route, p->addr);
    if (s->proxy.addr != NULL) {
        buf_printf(&s->route, " through the proxy %s", s->proxy.addr);
    }
    struct buf reason = BUF_INIT;
    int err = tls_open(s, has_own_ca ? o->ca_file : config->ca_file, &reason);
    if (err != 0 && !has_own_ca && config->ca_file != NULL) {
        buf_printf(&s->problem, "cannot use AWS_CA_BUNDLE or ca_bundle: %s", buf_cstr(&reason));
        err = 0;
    } else {
        buf_append_slice(why, buf_slice(&reason));
        buf_append_slice(&s->problem, buf_slice(&config->problem));
    }
    buf_deinit(&reason);
    return err;
}

int object_s3_open(const struct object_options *o, struct object_store **out, struct buf *why)
{
    struct s3_store *s = mem_zalloc(sizeof(*s));
    struct s3_config config;
    s3_config_load(o, &config);
    int err = place_find(o->url, &config, &s->place, why);
    if (err != 0) {
        mem_free(s);
    } else if (store_init(s, o, &config, why) != 0) {
        s3_close(&s->base);
        err = ERR_INVALID;
    } else {
        *out = &s->base;
    }
    s3_config_deinit(&config);
    return err;
}
