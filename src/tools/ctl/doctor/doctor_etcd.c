/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/doctor/doctor_etcd.h"

#include <string.h>

#include "base/err.h"
#include "base/json.h"
#include "base/strv.h"
#include "config/flags.h"

enum { ARGS_MAX = 1000 };

/* Enters an object and positions the reader at the value of `name`. Returns false if there is none. */
static bool find_key(struct json_reader *r, const char *name)
{
    struct buf key = BUF_INIT;
    bool is_found = false;
    bool is_valid = json_object_begin(r);
    while (is_valid && !is_found && json_object_next(r, &key)) {
        is_found = json_key_is(&key, name);
        is_valid = is_found || json_skip(r);
    }
    buf_deinit(&key);
    return is_found;
}

/* Reads the whole array "cmdline", and ignores what follows it. */
static bool read_command_line(struct slice vars, struct strv *args)
{
    struct json_reader r;
    struct buf arg = BUF_INIT;
    json_init(&r, vars);
    bool is_valid = find_key(&r, "cmdline") && json_array_begin(&r);
    while (is_valid && json_array_next(&r)) {
        buf_clear(&arg);
        is_valid = args->count < ARGS_MAX && json_string(&r, &arg);
        strv_add(args, slice_cstr(buf_cstr(&arg)));
    }
    buf_deinit(&arg);
    return is_valid && r.err == 0 && args->count > 0;
}

/* Returns true if the server accepts these arguments, which are one flag and perhaps its value. */
static bool is_accepted(char *const *args, size_t count)
{
    struct flags f;
    struct buf error = BUF_INIT;
    flags_init(&f);
    bool is_valid = flags_parse(&f, args, count, &error) == 0;
    flags_deinit(&f);
    buf_deinit(&error);
    return is_valid;
}

int doctor_etcd_rejected_flags(struct slice vars, struct buf *out)
{
    struct strv args = {0};
    const char *separator = "";
    int err = read_command_line(vars, &args) ? 0 : ERR_MALFORMED;
    for (size_t i = 1; err == 0 && i < args.count; i++) {
        const char *arg = args.items[i];
        if (is_accepted(&args.items[i], 1)) {
            continue;
        }
        if (i + 1 < args.count && is_accepted(&args.items[i], 2)) {
            i++;
        } else if (arg[0] == '-') { /* anything else is the value of a rejected flag */
            buf_printf(out, "%s%.*s", separator,
                       (int)strspn(arg, "abcdefghijklmnopqrstuvwxyz0123456789-."), arg);
            separator = ", ";
        }
    }
    strv_deinit(&args);
    return err;
}

bool doctor_etcd_lists_v2_keys(struct slice response)
{
    struct json_reader r;
    json_init(&r, response);
    return find_key(&r, "node") && find_key(&r, "nodes") && json_array_begin(&r) &&
           json_array_next(&r);
}
