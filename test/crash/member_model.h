/* SPDX-License-Identifier: Apache-2.0
 *
 * Records the requests that a crash workload sends to a member, and checks the state after a crash.
 *
 * Requests take effect in the order in which they were begun, because there is one log. The
 * recovered state must therefore be the state after the first k requests, with acknowledged <= k <=
 * begun.
 */
#ifndef CRASH_MEMBER_MODEL_H
#define CRASH_MEMBER_MODEL_H

#include "member_fixture.h"

enum { MODEL_STEPS_MAX = 4096, MODEL_KEYS_MAX = 512, MODEL_KEY_BYTES = 32 };

enum model_kind { MODEL_PUT, MODEL_DELETE, MODEL_COMPACT };

struct model_step {
    enum model_kind kind;
    char key[MODEL_KEY_BYTES];
    uint32_t value_seed; /* determines the value, which is padded to value_len bytes */
    uint32_t value_len;
    int64_t rev; /* for MODEL_COMPACT */
};

struct model {
    struct model_step steps[MODEL_STEPS_MAX];
    size_t begun;
    size_t acked;
};

/* Writes the value of a step to the empty buffer `out`. */
void model_value(const struct model_step *s, struct buf *out);

/* Each of these records a step, sends it and waits for the response. Returns 0 or the request's
 * error. */
int model_put(struct model *md, struct member_fixture *m, const char *key, uint32_t len);
int model_delete(struct model *md, struct member_fixture *m, const char *key);
int model_compact(struct model *md, struct member_fixture *m, int64_t rev, bool is_physical);
/* Sends `count` concurrent puts to the keys <prefix>0, <prefix>1, ... */
int model_burst(struct model *md, struct member_fixture *m, const char *prefix, size_t count);

/* Compares a running member with the model. Returns 0, or an error with a message in `error`. */
int model_check(const struct model *md, struct member_fixture *m, struct buf *error);

#endif
