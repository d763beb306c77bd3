/* SPDX-License-Identifier: Apache-2.0
 *
 * The parsed terms of one failpoint. Private to src/common/os.
 */
#ifndef OS_FAILPOINT_TERMS_H
#define OS_FAILPOINT_TERMS_H

#include "os/failpoint.h"

enum failpoint_action {
    FAILPOINT_ACT_OFF,
    FAILPOINT_ACT_RETURN,
    FAILPOINT_ACT_SLEEP,
    FAILPOINT_ACT_PANIC,
    FAILPOINT_ACT_PRINT,
};

/* A term's condition: a count ("3*") or a probability ("50%"). */
struct failpoint_mod {
    bool is_count;
    uint64_t remaining;
    double percent;
};

struct failpoint_term {
    struct failpoint_mod mods[FAILPOINT_MODS_MAX];
    size_t mod_count;
    enum failpoint_action action;
    uint64_t sleep_ns;
    /* the raw text between the parentheses; points into failpoint_terms.text */
    struct slice value;
};

struct failpoint_terms {
    struct failpoint_term terms[FAILPOINT_TERMS_MAX];
    size_t count;
    uint64_t hit_count;
    struct slice text; /* stored directly after the struct */
};

#endif
