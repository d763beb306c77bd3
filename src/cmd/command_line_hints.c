/* SPDX-License-Identifier: Apache-2.0 */
#include "cmd/command_line_hints.h"

#include <string.h>

#include "base/error_text.h"
#include "cli/cli.h"
#include "config/flags.h"

static void suggest_flag_name(struct slice word, struct buf *hint)
{
    const char *name = NULL;
    size_t best_distance = CLI_SUGGEST_DISTANCE_MAX + 1;
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        const struct flag_spec *s = flag_spec((enum flag_id)i);
        if (s->name[0] == 0 || s->group == FLAG_GROUP_REMOVED) {
            continue;
        }
        size_t distance = cli_distance(word, slice_cstr(s->name));
        if (distance < best_distance) {
            best_distance = distance;
            name = s->name;
        }
    }
    if (name != NULL) {
        buf_printf(hint, "did you mean --%s?", name);
    }
}

static void describe_flag_value(const struct flag_spec *s, struct buf *hint)
{
    static const char *const expected[] = {
        [FLAG_BOOL] = "true or false, written as --flag=true",
        [FLAG_INT] = "an integer",
        [FLAG_UINT] = "an integer",
        [FLAG_UINT32] = "an integer",
        [FLAG_DURATION] = "a duration with a unit, such as 100ms, 5s or 1h",
        [FLAG_URLS] = "a comma-separated list of URLs, such as http://10.0.0.1:2379",
        [FLAG_GATES] = "a list of feature gates, such as Name=true,Other=false",
    };
    if (s->type == FLAG_CHOICE) {
        buf_printf(hint, "--%s must be one of %s", s->name, s->choices);
    } else if ((size_t)s->type < ARRAY_LEN(expected) && expected[s->type] != NULL) {
        bool is_bytes = strstr(s->name, "bytes") != NULL;
        buf_printf(hint, "--%s must be %s%s", s->name, expected[s->type],
                   is_bytes ? " in bytes, such as 8589934592 for 8 GiB" : "");
    }
}

void server_error_hint(struct buf *hint)
{
    const struct error_facts *f = error_facts();
    if (f->cause == CAUSE_FLAG_UNKNOWN) {
        suggest_flag_name(slice_make(f->subject, strcspn(f->subject, "=")), hint);
    } else if (f->cause == CAUSE_NOT_A_FLAG) {
        buf_append_cstr(hint, "start a member with flags only: `cairn --data-dir=DIR`; to manage a "
                              "cluster, use cairnctl");
    } else if (f->cause == CAUSE_NO_ADVERTISED_URL) {
        buf_append_cstr(hint, "add --advertise-client-urls with the URLs at which clients reach "
                              "this member, often the same as --listen-client-urls");
    }
    for (enum flag_id id = 0; f->cause == CAUSE_FLAG_VALUE && id < FLAG_COUNT; id++) {
        if (strcmp(flag_spec(id)->name, f->subject) == 0) {
            describe_flag_value(flag_spec(id), hint);
        }
    }
}
