/* SPDX-License-Identifier: Apache-2.0
 *
 * Credential source selection; see s3_credential_chain.h.
 */
#include "objstore/s3_credential_chain.h"

#include "objstore/internal.h"

enum { FILE_BYTES_MAX = 1 << 20 };

struct s3_credential_chain {
    struct env *env;
    char *url;
    char *file; /* NULL: none */
    char *profile;
    struct s3_credentials from_env;          /* used if there is no file */
    struct s3_credential_provider *provider; /* used if there is neither; may be NULL */
};

static char *copy(const char *text)
{
    return text == NULL || text[0] == '\0' ? NULL : mem_strdup(text);
}

static void append(struct buf *to, const char *text)
{
    buf_append_cstr(to, text == NULL ? "" : text);
}

struct s3_credential_chain *s3_credential_chain_create(const struct objstore_options *o,
                                                       struct s3_config *config, const char *url,
                                                       const char *region)
{
    struct s3_credential_chain *chain = mem_zalloc(sizeof(*chain));
    const char *access = objstore_getenv(o, "AWS_ACCESS_KEY_ID");
    const char *secret = objstore_getenv(o, "AWS_SECRET_ACCESS_KEY");
    chain->env = o->env;
    chain->url = mem_strdup(url);
    chain->file = copy(config->credentials_file);
    chain->profile = copy(config->credentials_section);
    if (chain->file == NULL && access != NULL && secret != NULL) {
        append(&chain->from_env.access_key_id, access);
        append(&chain->from_env.secret_key, secret);
        append(&chain->from_env.session_token, objstore_getenv(o, "AWS_SESSION_TOKEN"));
    }
    if (chain->file == NULL && chain->from_env.access_key_id.len == 0) {
        chain->provider = s3_credential_provider_create(o, config, region);
    }
    return chain;
}

void s3_credential_chain_destroy(struct s3_credential_chain *chain)
{
    s3_credential_provider_destroy(chain->provider);
    s3_credentials_deinit(&chain->from_env);
    mem_free(chain->url);
    mem_free(chain->file);
    mem_free(chain->profile);
    mem_free(chain);
}

struct s3_credential_provider *s3_credential_chain_provider(const struct s3_credential_chain *chain)
{
    return chain->provider;
}

static int file_read(const struct s3_credential_chain *chain, const char *file, struct buf *out,
                     struct objstore_call *result)
{
    struct env_disk *disk = chain->env->disk;
    int err = env_read_file(disk, file, FILE_BYTES_MAX, out);
    if (err != 0) {
        struct buf cause = BUF_INIT;
        env_disk_error(disk, &cause);
        err = objstore_result_fail(result, ERR_ACCESS,
                                   "%s: cannot read the credentials in %s: %s; check that the file "
                                   "exists and that this user can read it",
                                   chain->url, file, buf_cstr(&cause));
        buf_deinit(&cause);
    }
    return err;
}

static int section_read(const struct s3_credential_chain *chain, struct s3_credentials *out,
                        struct objstore_call *result)
{
    struct buf text = BUF_INIT;
    int err = file_read(chain, chain->file, &text, result);
    if (err == 0 && s3_credentials_parse_ini(buf_slice(&text), chain->profile, out) != 0) {
        err = objstore_result_fail(result, ERR_ACCESS,
                                   "%s: %s has no section [%s] with aws_access_key_id and "
                                   "aws_secret_access_key",
                                   chain->url, chain->file, chain->profile);
    }
    buf_wipe(&text);
    return err;
}

int s3_credential_chain_read(const struct s3_credential_chain *chain, struct s3_credentials *out,
                             struct buf *identity_token, struct objstore_call *result)
{
    if (chain->file != NULL) {
        return section_read(chain, out, result);
    }
    if (chain->from_env.access_key_id.len > 0) {
        s3_credentials_copy(out, &chain->from_env);
        return 0;
    }
    if (chain->provider == NULL) {
        return objstore_result_fail(result, ERR_ACCESS,
                                    "%s: no credentials found: set CAIRN_BACKUP_CREDENTIALS_FILE, "
                                    "or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
                                    chain->url);
    }
    const char *file = s3_credential_provider_token_file(chain->provider);
    return file == NULL ? 0 : file_read(chain, file, identity_token, result);
}
