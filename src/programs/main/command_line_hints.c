/* SPDX-License-Identifier: Apache-2.0 */
#include "main/command_line_hints.h"

#include <string.h>

#include "cli/cli.h"
#include "config/flags.h"

#define NOT_DEFINED "flag provided but not defined: -"

static void suggest_flag_name(struct slice word, struct buf *hint)
{
    const char *name = NULL;
    size_t best_distance = CLI_SUGGEST_DISTANCE_MAX + 1;
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        const char *candidate = flag_spec((enum flag_id)i)->name;
        size_t distance =
            candidate[0] == 0 ? best_distance : cli_distance(word, slice_cstr(candidate));
        if (distance < best_distance) {
            best_distance = distance;
            name = candidate;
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

/* Finds the flag in a message such as `invalid value "8GB" for flag -quota-backend-bytes: parse
 * error`. */
static const struct flag_spec *flag_in_error(const char *error)
{
    struct buf pattern = BUF_INIT;
    const struct flag_spec *found = NULL;
    for (size_t i = 0; i < FLAG_COUNT && found == NULL; i++) {
        const struct flag_spec *s = flag_spec((enum flag_id)i);
        buf_clear(&pattern);
        buf_printf(&pattern, " -%s: ", s->name);
        found = s->name[0] != 0 && strstr(error, buf_cstr(&pattern)) != NULL ? s : NULL;
    }
    buf_deinit(&pattern);
    return found;
}

void server_error_hint(const char *error, struct buf *hint)
{
    const struct flag_spec *s = flag_in_error(error);
    if (strncmp(error, NOT_DEFINED, strlen(NOT_DEFINED)) == 0) {
        suggest_flag_name(slice_cstr(error + strlen(NOT_DEFINED)), hint);
    } else if (strstr(error, " is not a valid flag") != NULL) {
        buf_append_cstr(hint, "start a member with flags only: `cairn --data-dir=DIR`; to manage a "
                              "cluster, use cairnctl");
    } else if (strncmp(error, "--advertise-client-urls is required", 35) == 0) {
        buf_append_cstr(hint, "add --advertise-client-urls with the URLs at which clients reach "
                              "this member, often the same as --listen-client-urls");
    } else if (s != NULL) {
        describe_flag_value(s, hint);
    }
}
