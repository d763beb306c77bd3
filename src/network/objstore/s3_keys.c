/* SPDX-License-Identifier: Apache-2.0 */
#include "objstore/s3_keys.h"

#include "objstore/private.h"

enum { FILE_BYTES_MAX = 1 << 20 };

struct s3_keys {
    struct env *env;
    char *url;
    char *file; /* NULL: none */
    char *profile;
    struct s3_secret fixed; /* out of variables; used without a file */
    struct s3_giver *giver; /* used without either; may be NULL */
};

static char *copy(const char *text)
{
    return text == NULL || text[0] == '\0' ? NULL : mem_strdup(text);
}

static void append(struct buf *to, const char *text)
{
    buf_append_cstr(to, text == NULL ? "" : text);
}

struct s3_keys *s3_keys_create(const struct object_options *o, struct s3_config *config,
                               const char *url, const char *region)
{
    struct s3_keys *k = mem_zalloc(sizeof(*k));
    const char *access = object_variable(o, "AWS_ACCESS_KEY_ID");
    const char *secret = object_variable(o, "AWS_SECRET_ACCESS_KEY");
    k->env = o->env;
    k->url = mem_strdup(url);
    k->file = copy(config->keys_file);
    k->profile = copy(config->keys_section);
    if (k->file == NULL && access != NULL && secret != NULL) {
        append(&k->fixed.access, access);
        append(&k->fixed.secret, secret);
        append(&k->fixed.token, object_variable(o, "AWS_SESSION_TOKEN"));
    }
    if (k->file == NULL && k->fixed.access.len == 0) {
        k->giver = s3_giver_create(o, config, region);
    }
    return k;
}

void s3_keys_destroy(struct s3_keys *k)
{
    s3_giver_destroy(k->giver);
    s3_secret_deinit(&k->fixed);
    mem_free(k->url);
    mem_free(k->file);
    mem_free(k->profile);
    mem_free(k);
}

struct s3_giver *s3_keys_giver(const struct s3_keys *k)
{
    return k->giver;
}

static int file_read(const struct s3_keys *k, const char *file, struct buf *out,
                     struct object_call *answer)
{
    struct env_disk *disk = k->env->disk;
    int err = env_read_file(disk, file, FILE_BYTES_MAX, out);
    return err == 0 ? 0
                    : object_answer_fail(answer, ERR_ACCESS,
                                         "%s: cannot read the credentials in %s: %s; the user of "
                                         "this process must be able to",
                                         k->url, file, disk->ops->last_text(disk));
}

static int section_read(const struct s3_keys *k, struct s3_secret *out, struct object_call *answer)
{
    struct buf text = BUF_INIT;
    int err = file_read(k, k->file, &text, answer);
    if (err == 0 && s3_secret_read_ini(buf_slice(&text), k->profile, out) != 0) {
        err = object_answer_fail(answer, ERR_ACCESS,
                                 "%s: %s has no section [%s] with aws_access_key_id and "
                                 "aws_secret_access_key",
                                 k->url, k->file, k->profile);
    }
    s3_text_wipe(&text);
    return err;
}

int s3_keys_read(const struct s3_keys *k, struct s3_secret *out, struct buf *proof,
                 struct object_call *answer)
{
    if (k->file != NULL) {
        return section_read(k, out, answer);
    }
    if (k->fixed.access.len > 0) {
        s3_secret_copy(out, &k->fixed);
        return 0;
    }
    if (k->giver == NULL) {
        return object_answer_fail(answer, ERR_ACCESS,
                                  "%s: there are no credentials: name a file with them, or set "
                                  "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
                                  k->url);
    }
    const char *file = s3_giver_proof_file(k->giver);
    return file == NULL ? 0 : file_read(k, file, proof, answer);
}
