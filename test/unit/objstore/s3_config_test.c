/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the precedence of AWS environment variables and profile settings (objstore/s3_config),
 * and of proxy selection (objstore/proxy).
 */
#include "objstore/proxy.h"
#include "objstore/s3_config.h"
#include "test/unit/objstore/bed.h"

enum { VARIABLES_MAX = 4 };

static const char *const *variables; /* "NAME=value" */

static const char *variable(const char *name)
{
    for (size_t i = 0; i < VARIABLES_MAX && variables[i] != NULL; i++) {
        if (strncmp(variables[i], name, strlen(name)) == 0 && variables[i][strlen(name)] == '=') {
            return variables[i] + strlen(name) + 1;
        }
    }
    return NULL;
}

static const char *or_dash(const char *text)
{
    return text == NULL ? "-" : text;
}

static const char config[] = "[default]\nregion = r0\n"
                             "[profile a] # comment\r\nregion=r1\nendpoint_url = http://all\n"
                             "services = s\ns3 =\n  region = nested\n  addressing_style = virtual\n"
                             "aws_access_key_id = k\n"
                             "[services s]\nsts =\n  endpoint_url = http://sts\n"
                             "s3 =\n  endpoint_url = http://s3\n"
                             "[profile chained]\nrole_arn = x\nsource_profile = default\n"
                             "[profile web]\nrole_arn = x\nweb_identity_token_file = /t\n";

static void variables_override_profiles(void **state)
{
    (void)state;
    static const struct {
        const char *variables[VARIABLES_MAX];
        /* region, endpoint, style, credentials file and role, then '!' if a problem is reported */
        const char *want;
    } rows[] = {
        {{"HOME=/none"}, "- - - - -"},
        {{"HOME=/h"}, "r0 - - /h/.aws/credentials -"},
        {{"HOME=/h", "AWS_ACCESS_KEY_ID=k", "AWS_SECRET_ACCESS_KEY=s"}, "r0 - - - -"},
        {{"HOME=/h", "AWS_PROFILE=a"}, "r1 http://s3 virtual /h/.aws/config -"},
        {{"AWS_CONFIG_FILE=/h/.aws/config", "AWS_PROFILE=a", "AWS_ENDPOINT_URL=e", "AWS_REGION=r"},
         "r e virtual /h/.aws/config -"},
        {{"AWS_ENDPOINT_URL=e", "AWS_ENDPOINT_URL_S3=s3"}, "- s3 - - -"},
        {{"AWS_ENDPOINT_URL=e", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=True"}, "- - - - -"},
        {{"HOME=/h", "AWS_PROFILE=web"}, "- - - - x"},
        {{"HOME=/h", "AWS_PROFILE=chained"}, "- - - - -!"},
        {{"HOME=/h", "AWS_PROFILE=typo"}, "- - - - -!"},
    };
    struct bed *bed = bed_create();
    struct env_disk *disk = bed->env->disk;
    const struct objstore_options o = {.env = bed->env, .url = "file:///h", .get_env = variable};
    struct buf got = BUF_INIT;
    assert_int_equal(objstore_open(&o, &bed->store, &got), 0);
    assert_int_equal(env_mkdir_all(disk, "/h/.aws", 0700), 0);
    assert_int_equal(env_write_file(disk, "/h/.aws/config", slice_cstr(config), 0600), 0);
    assert_int_equal(env_write_file(disk, "/h/.aws/credentials",
                                    SLICE_LIT("[default]\naws_access_key_id = k\n"), 0600),
                     0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct s3_config c;
        variables = rows[i].variables;
        s3_config_load(&o, &c);
        buf_clear(&got);
        buf_printf(&got, "%s %s %s %s %s%s", or_dash(c.region), or_dash(c.endpoint),
                   or_dash(c.style), or_dash(c.credentials_file), or_dash(c.role),
                   c.error.len > 0 ? "!" : "");
        assert_string_equal(buf_cstr(&got), rows[i].want);
        s3_config_deinit(&c);
    }
    buf_deinit(&got);
    bed_destroy(bed);
}

static void selects_proxy_from_environment(void **state)
{
    (void)state;
    static const struct {
        const char *variables[VARIABLES_MAX];
        const char *addr;
        const char *want; /* NULL if an error is expected */
    } rows[] = {
        {{"HTTP_PROXY=p:1"}, "s3.a.com:443", "- -"},
        {{"https_proxy=p"}, "s3.a.com:443", "p:80 -"},
        {{"HTTPS_PROXY=http://u:a%40b@p:1/"}, "s3.a.com:443", "p:1 Basic dTphQGI="},
        {{"HTTPS_PROXY=socks5://u:HUSH@p:1"}, "s3.a.com:443", NULL},
        {{"HTTPS_PROXY=p:1", "NO_PROXY=x, A.com"}, "s3.a.com:443", "- -"},
        {{"HTTPS_PROXY=p:1", "NO_PROXY=a.com"}, "s3.aa.com:443", "p:1 -"},
        {{"HTTPS_PROXY=p:1", "NO_PROXY=.a.com,,:"}, "a.com:443", "p:1 -"},
        {{"HTTPS_PROXY=p:1", "no_proxy=*.a.com:443"}, "s3.a.com:443", "- -"},
        {{"HTTPS_PROXY=p:1", "NO_PROXY=a.com:9000"}, "a.com:443", "p:1 -"},
        {{"HTTPS_PROXY=p:1", "NO_PROXY=*"}, "a.com:443", "- -"},
        {{"HTTPS_PROXY=p:1", "NO_PROXY=10.0.0.0/9"}, "10.127.0.1:443", "- -"},
        {{"HTTPS_PROXY=p:1", "NO_PROXY=10.0.0.0/9"}, "10.128.0.1:443", "p:1 -"},
        {{"HTTPS_PROXY=p:1", "NO_PROXY=fd00::1"}, "[fd00::1]:443", "- -"},
        {{"HTTPS_PROXY=p:1"}, "127.0.0.1:443", "- -"},
        {{"HTTPS_PROXY=localhost:1"}, "127.0.0.1:443", "localhost:1 -"},
    };
    const struct objstore_options o = {.get_env = variable};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct objstore_proxy p;
        struct buf got = BUF_INIT;
        variables = rows[i].variables;
        int err = objstore_proxy_select(&o, rows[i].addr, true, &p, &got);
        assert_int_equal(err, rows[i].want == NULL ? ERR_INVALID : 0);
        buf_printf(&got, "%s %s", or_dash(p.addr), or_dash(p.authorization));
        assert_null(strstr(buf_cstr(&got), "HUSH"));
        if (err == 0) {
            assert_string_equal(buf_cstr(&got), rows[i].want);
        }
        objstore_proxy_deinit(&p);
        buf_deinit(&got);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(variables_override_profiles),
        cmocka_unit_test(selects_proxy_from_environment),
    };
    return cmocka_run_group_tests_name("object/s3_config", tests, NULL, NULL);
}
