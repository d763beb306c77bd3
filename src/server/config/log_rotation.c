/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses --enable-log-rotation and --log-rotation-config-json, with etcd's messages.
 *
 * There are two intentional differences. A configuration without any known key crashes etcd, and a
 * negative maxsize makes it drop every line. Cairn uses the defaults in both cases.
 */
#include "base/err.h"
#include "base/gocompat.h"
#include "base/json.h"
#include "httpapi/json_scan.h"
#include "config/config.h"

enum { MB = 1 << 20, SIZE_MB_DEFAULT = 100 };

enum key { KEY_MAXSIZE, KEY_MAXAGE, KEY_MAXBACKUPS, KEY_LOCALTIME, KEY_COMPRESS, KEY_FILENAME };

static const struct {
    const char *name;
    enum json_kind kind;
    const char *go_type;
} keys[] = {
    [KEY_MAXSIZE] = {"maxsize", JSON_NUMBER, "int"},
    [KEY_MAXAGE] = {"maxage", JSON_NUMBER, "int"},
    [KEY_MAXBACKUPS] = {"maxbackups", JSON_NUMBER, "int"},
    [KEY_LOCALTIME] = {"localtime", JSON_BOOL, "bool"},
    [KEY_COMPRESS] = {"compress", JSON_BOOL, "bool"},
    /* validated only; the path comes from --log-outputs */
    [KEY_FILENAME] = {"filename", JSON_STRING, "string"},
};

/* The numeric or boolean value of each key. */
struct values {
    int64_t of[ARRAY_LEN(keys)];
};

/* Returns the name that encoding/json uses for a kind. */
static const char *kind_name(enum json_kind kind)
{
    static const char *const names[] = {
        [JSON_BOOL] = "bool",   [JSON_NUMBER] = "number", [JSON_STRING] = "string",
        [JSON_ARRAY] = "array", [JSON_OBJECT] = "object",
    };
    return names[kind];
}

static void read_value(struct json_reader *r, size_t key, struct values *v, struct buf *error)
{
    enum json_kind kind = json_peek(r);
    const uint8_t *start = r->p;
    (void)json_skip(r);
    struct slice text = slice_make(start, (size_t)(r->p - start));
    bool is_valid = kind == keys[key].kind;
    if (kind == JSON_NONE || kind == JSON_NULL) {
        return;
    }
    if (is_valid && kind == JSON_BOOL) {
        v->of[key] = text.data[0] == 't';
    } else if (is_valid && kind == JSON_NUMBER) {
        is_valid = gocompat_parse_int(text, 10, 64, &v->of[key]) == 0;
    }
    if (is_valid || error->len > 0) {
        return; /* only the first error is reported */
    }
    buf_printf(error, "invalid log rotation config: json: cannot unmarshal %s", kind_name(kind));
    if (kind == keys[key].kind) {
        buf_append_byte(error, ' ');
        buf_append_slice(error, text);
    }
    buf_printf(error, " into Go struct field logRotationConfig.Logger.%s of type %s",
               keys[key].name, keys[key].go_type);
}

static void read_object(struct json_reader *r, struct values *v, struct buf *error)
{
    struct buf name = BUF_INIT;
    while (json_object_next(r, &name)) {
        size_t key = 0;
        while (key < ARRAY_LEN(keys) && !json_key_is(&name, keys[key].name)) {
            key++;
        }
        if (key < ARRAY_LEN(keys)) {
            read_value(r, key, v, error);
        } else {
            (void)json_skip(r);
        }
    }
    buf_deinit(&name);
}

static int parse(const char *text, struct values *v, struct buf *error)
{
    struct buf cause = BUF_INIT;
    struct json_reader r;
    if (json_validate(slice_cstr(text), &cause) != 0) {
        buf_printf(error, "improperly formatted log rotation config: %s", buf_cstr(&cause));
        buf_deinit(&cause);
        return ERR_INVALID;
    }
    json_init(&r, slice_cstr(text));
    enum json_kind kind = json_peek(&r);
    if (kind != JSON_OBJECT && kind != JSON_NULL) {
        buf_printf(error,
                   "invalid log rotation config: json: cannot unmarshal %s into Go value of type "
                   "embed.logRotationConfig",
                   kind_name(kind));
        return ERR_INVALID;
    }
    if (json_object_begin(&r)) {
        read_object(&r, v, error);
    }
    if (json_end(&r) != 0 && error->len == 0) {
        buf_append_cstr(error, "improperly formatted log rotation config: exceeded max depth");
    }
    return error->len == 0 ? 0 : ERR_INVALID;
}

/* At most one output may be a file, and a single output must be one. */
static bool are_outputs_rotatable(const char *outputs)
{
    static const char *const streams[] = {"default", "stderr", "stdout"};
    size_t count = 0, files = 0;
    for (const char *at = outputs, *end; at != NULL; at = end == NULL ? NULL : end + 1) {
        end = strchr(at, ',');
        struct slice one = end == NULL ? slice_cstr(at) : slice_make(at, (size_t)(end - at));
        bool is_stream = false;
        for (size_t i = 0; i < ARRAY_LEN(streams); i++) {
            is_stream = is_stream || slice_equal_cstr(one, streams[i]);
        }
        count++;
        files += !is_stream;
    }
    return files == 1 || (files == 0 && count > 1);
}

static uint32_t clamp(int64_t n)
{
    if (n <= 0) {
        return 0;
    }
    return n > UINT32_MAX ? UINT32_MAX : (uint32_t)n;
}

int config_log_rotation(const struct flags *f, struct os_log_rotation *out, struct buf *error)
{
    struct values v = {{0}};
    if (!flag_bool(f, FLAG_ID_ENABLE_LOG_ROTATION)) {
        *out = (struct os_log_rotation){0};
        return 0;
    }
    if (!are_outputs_rotatable(flag_text(f, FLAG_ID_LOG_OUTPUTS))) {
        buf_append_cstr(error, "--log-outputs requires a single file path when "
                               "--log-rotate-config-json is defined");
        return ERR_INVALID;
    }
    int err = parse(flag_text(f, FLAG_ID_LOG_ROTATION_CONFIG_JSON), &v, error);
    if (err != 0) {
        return err;
    }
    uint32_t size_mb = clamp(v.of[KEY_MAXSIZE]);
    *out = (struct os_log_rotation){
        .bytes_max = (uint64_t)(size_mb == 0 ? SIZE_MB_DEFAULT : size_mb) * MB,
        .days_max = clamp(v.of[KEY_MAXAGE]),
        .files_max = clamp(v.of[KEY_MAXBACKUPS]),
        .is_local_time = v.of[KEY_LOCALTIME] != 0,
        .is_compressed = v.of[KEY_COMPRESS] != 0,
    };
    return 0;
}
