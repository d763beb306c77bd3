/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/survey: see the header.
 */
#include "backup/survey.h"

#include "base/err.h"
#include "base/log.h"

enum { REFRESH_MS = 1000 };

static void rest(struct backup_survey *s, uint64_t ms)
{
    s->is_busy = false;
    s->env->exec->ops->timer_start(s->env->exec, &s->timer, ms);
}

static void ask(struct backup_survey *s, void (*on_done)(struct object_call *c))
{
    s->call.on_done = on_done;
    s->call.arg = s;
    s->call.timeout_ms = SURVEY_RETRY_MS;
}

/* ---- relations ---- */

struct backup_life backup_survey_own(const struct backup_survey *s)
{
    struct backup_life own = {0};
    for (size_t i = 0; i < s->birth_count; i++) {
        own = s->births[i].life.cluster_id == s->cluster_id ? s->births[i].life : own;
    }
    return own;
}

static void tell(const struct backup_survey *s, const struct backup_birth *b, bool is_child)
{
    char name[BACKUP_NAME_BYTES];
    char time[BACKUP_SAID_BYTES];
    backup_life_name(&b->life, name);
    backup_time_say(b->origin.time_s, time);
    if (is_child) {
        log_error("this cluster was restored elsewhere, and the restored one writes a backup too; "
                  "if both serve clients, stop one of them; give a drill its own --backup-to",
                  LOG_STR("store", s->store->url), LOG_STR("life", name), LOG_STR("since", time),
                  LOG_I64("revision", b->origin.revision));
    } else {
        log_error("another cluster writes its backup to the same place: give each one of its own",
                  LOG_STR("store", s->store->url), LOG_STR("life", name));
    }
}

/* Who came later than this cluster is either made of it, or a stranger.  Told once. */
static void judge(struct backup_survey *s)
{
    struct backup_life own = backup_survey_own(s);
    s->is_superseded = false;
    for (size_t i = 0; own.number != 0 && i < s->birth_count; i++) {
        const struct backup_birth *b = &s->births[i];
        if (b->life.number > own.number) {
            bool is_child = backup_birth_descends(s->births, s->birth_count, b->life, own);
            s->is_superseded = s->is_superseded || is_child;
            if (b->life.number > s->told) {
                tell(s, b, is_child);
                s->told = b->life.number;
            }
        }
    }
}

/* ---- one look ---- */

static void ended(struct backup_survey *s, bool is_failing)
{
    if (is_failing && !s->is_failing) {
        log_error("this member cannot use the backup repository", LOG_STR("store", s->store->url),
                  LOG_STR("error", s->call.why));
    } else if (s->is_failing && !is_failing) {
        log_info("this member can use the backup repository again",
                 LOG_STR("store", s->store->url));
    }
    memcpy(s->error, s->call.why, sizeof(s->error));
    s->is_failing = is_failing;
    s->has_ended = true;
    s->result_ms = s->begun_ms;
    rest(s, is_failing ? SURVEY_RETRY_MS : SURVEY_EACH_MS);
}

static void failed(struct backup_survey *s)
{
    ended(s, true);
}

static void on_probe(struct object_call *c)
{
    struct backup_survey *s = c->arg;
    s->probes_stored = c->err == ERR_EXISTS ? 0 : s->probes_stored + (c->err == 0 ? 1 : 0);
    ended(s, c->err != 0 && c->err != ERR_EXISTS);
}

/* A repository checks permissions before it finds that the name is taken. */
static void probe(struct backup_survey *s)
{
    struct rcbuf *empty = rcbuf_from(SLICE_LIT(""));
    ask(s, on_probe);
    object_put(s->store, SURVEY_PROBE_NAME, empty, &s->call);
    rcbuf_unref(empty);
}

static void on_origin(struct object_call *c);

/* Objects never change: from the last look. */
static bool is_known(const struct backup_survey *s, struct backup_birth *b)
{
    for (size_t i = 0; i < s->birth_count; i++) {
        if (s->births[i].life.number == b->life.number &&
            s->births[i].life.cluster_id == b->life.cluster_id) {
            *b = s->births[i];
            return true;
        }
    }
    return false;
}

static void origins_read(struct backup_survey *s)
{
    char name[BACKUP_NAME_BYTES];
    while (s->read_count < s->next_count && is_known(s, &s->next[s->read_count])) {
        s->read_count++;
    }
    if (s->read_count == s->next_count) {
        memcpy(s->births, s->next, sizeof(s->births));
        s->birth_count = s->next_count;
        s->has_looked = true;
        judge(s);
        probe(s);
        return;
    }
    backup_life_under(&s->next[s->read_count].life, BACKUP_ORIGIN_NAME, name);
    ask(s, on_origin);
    object_get(s->store, name, &s->call);
}

static void on_origin(struct object_call *c)
{
    struct backup_survey *s = c->arg;
    struct backup_birth *b = &s->next[s->read_count];
    if (c->err != 0 && c->err != ERR_NOT_FOUND) {
        failed(s);
        return;
    }
    if (c->err == 0 && backup_origin_parse(rcbuf_slice(c->bytes), &b->origin) != 0) {
        b->origin = (struct backup_origin){0}; /* whoever wrote that: it says nothing */
    }
    s->read_count++;
    origins_read(s);
}

/* Names come in order; the oldest gives way. */
static void birth_add(struct backup_survey *s, struct backup_life life)
{
    if (s->next_count == SURVEY_LIVES_MAX) {
        s->next_count--;
        memmove(s->next, s->next + 1, s->next_count * sizeof(s->next[0]));
    }
    s->next[s->next_count++] = (struct backup_birth){.life = life};
}

static void on_lives(struct object_call *c)
{
    struct backup_survey *s = c->arg;
    if (c->err != 0) {
        failed(s);
        return;
    }
    for (size_t i = 0; i < c->count; i++) {
        struct backup_life life;
        if (backup_life_parse(c->names[i].name, &life)) {
            birth_add(s, life);
        }
    }
    if (c->is_more && c->count > 0) {
        buf_clear(&s->after);
        buf_append_cstr(&s->after, c->names[c->count - 1].name);
        object_list(s->store, "", buf_cstr(&s->after), true, c);
        return;
    }
    origins_read(s);
}

static void lives_list(struct backup_survey *s)
{
    s->next_count = 0;
    s->read_count = 0;
    ask(s, on_lives);
    object_list(s->store, "", NULL, true, &s->call);
}

static void about_get(struct backup_survey *s);

static void on_about_put(struct object_call *c)
{
    struct backup_survey *s = c->arg;
    if (c->err != 0 && c->err != ERR_EXISTS) {
        failed(s);
    } else {
        about_get(s); /* of two at once the first counts */
    }
}

static void about_put(struct backup_survey *s)
{
    struct buf text = BUF_INIT;
    uint64_t id;
    s->env->rand->ops->fill(s->env->rand, &id, sizeof(id));
    backup_about_write(id | 1, &text);
    struct rcbuf *body = rcbuf_from(buf_slice(&text));
    ask(s, on_about_put);
    object_put(s->store, BACKUP_ABOUT_NAME, body, &s->call);
    rcbuf_unref(body);
    buf_deinit(&text);
}

static void id_take(struct backup_survey *s, struct slice about)
{
    uint64_t old = s->store_id;
    if (backup_about_parse(about, &s->store_id) != 0) {
        s->store_id = 1; /* there is something, the same for everybody */
    }
    if (old != 0 && old != s->store_id) {
        s->swaps++;
        s->swap_ms = env_mono_ms(s->env);
        log_error("the backup repository was replaced or emptied; check the mount or the bucket",
                  LOG_STR("store", s->store->url));
    }
}

static void on_about(struct object_call *c)
{
    struct backup_survey *s = c->arg;
    s->store_ms = c->err == 0 ? c->store_ms : s->store_ms;
    if (c->err == ERR_NOT_FOUND && !s->has_put) {
        s->has_put = true;
        about_put(s);
    } else if (c->err != 0) {
        failed(s);
    } else {
        id_take(s, rcbuf_slice(c->bytes));
        lives_list(s);
    }
}

static void about_get(struct backup_survey *s)
{
    ask(s, on_about);
    object_get(s->store, BACKUP_ABOUT_NAME, &s->call);
}

/* ---- life ---- */

static void on_timer(struct env_timer *t)
{
    struct backup_survey *s = container_of(t, struct backup_survey, timer);
    s->is_busy = true;
    s->has_put = false;
    s->begun_ms = env_mono_ms(s->env);
    about_get(s);
}

void backup_survey_start(struct backup_survey *s)
{
    s->timer.fire = on_timer;
    rest(s, 0);
}

void backup_survey_hurry(struct backup_survey *s)
{
    if (!s->is_busy) {
        rest(s, 0);
    }
}

void backup_survey_refresh(struct backup_survey *s)
{
    if (s->has_ended && env_mono_ms(s->env) - s->begun_ms >= REFRESH_MS) {
        backup_survey_hurry(s);
    }
}

uint64_t backup_survey_age_ms(const struct backup_survey *s)
{
    return s->has_ended ? env_mono_ms(s->env) - s->result_ms : UINT64_MAX;
}

void backup_survey_stop(struct backup_survey *s)
{
    s->env->exec->ops->timer_stop(s->env->exec, &s->timer);
    object_cancel(s->store, &s->call);
    object_call_deinit(&s->call);
    buf_deinit(&s->after);
    s->is_busy = false;
}
