/* SPDX-License-Identifier: Apache-2.0 */
#include "main/server_advice.h"

#include <string.h>

#include "cli/cli.h"
#include "config/flags.h"

#define NOT_DEFINED "flag provided but not defined: -"

static void advise_name(struct slice word, struct buf *next)
{
    const char *name = NULL;
    size_t least = CLI_NEAR_MAX + 1;
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        const char *one = flag_spec((enum flag_id)i)->name;
        size_t distance = one[0] == 0 ? least : cli_distance(word, slice_cstr(one));
        if (distance < least) {
            least = distance;
            name = one;
        }
    }
    if (name != NULL) {
        buf_printf(next, "did you mean --%s?", name);
    }
}

static void advise_value(const struct flag_spec *s, struct buf *next)
{
    static const char *const wanted[] = {
        [FLAG_BOOL] = "true or false, behind an =",
        [FLAG_INT] = "a whole number",
        [FLAG_UINT] = "a whole number",
        [FLAG_UINT32] = "a whole number",
        [FLAG_DURATION] = "a time with its unit: 100ms, 5s, 1h",
        [FLAG_URLS] = "addresses as http://10.0.0.1:2379, with commas between them",
        [FLAG_GATES] = "names with true or false: Name=true,Other=false",
    };
    if (s->type == FLAG_CHOICE) {
        buf_printf(next, "--%s is one of %s", s->name, s->choices);
    } else if ((size_t)s->type < ARRAY_LEN(wanted) && wanted[s->type] != NULL) {
        bool is_bytes = strstr(s->name, "bytes") != NULL;
        buf_printf(next, "--%s is %s%s", s->name, wanted[s->type],
                   is_bytes ? " of bytes: 8 GiB are 8589934592" : "");
    }
}

/* "invalid value "8GB" for flag -quota-backend-bytes: parse error" */
static const struct flag_spec *flag_in(const char *error)
{
    struct buf sign = BUF_INIT;
    const struct flag_spec *found = NULL;
    for (size_t i = 0; i < FLAG_COUNT && found == NULL; i++) {
        const struct flag_spec *s = flag_spec((enum flag_id)i);
        buf_clear(&sign);
        buf_printf(&sign, " -%s: ", s->name);
        found = s->name[0] != 0 && strstr(error, buf_cstr(&sign)) != NULL ? s : NULL;
    }
    buf_deinit(&sign);
    return found;
}

void server_advise(const char *error, struct buf *next)
{
    const struct flag_spec *s = flag_in(error);
    if (strncmp(error, NOT_DEFINED, strlen(NOT_DEFINED)) == 0) {
        advise_name(slice_cstr(error + strlen(NOT_DEFINED)), next);
    } else if (strstr(error, " is not a valid flag") != NULL) {
        buf_append_cstr(next, "a member starts without a word: `cairn --data-dir=DIR`; the "
                              "commands for a cluster are cairnctl's");
    } else if (strncmp(error, "--advertise-client-urls is required", 35) == 0) {
        buf_append_cstr(
            next, "add --advertise-client-urls, the addresses by which clients reach this member: "
                  "often the same");
    } else if (s != NULL) {
        advise_value(s, next);
    }
}
