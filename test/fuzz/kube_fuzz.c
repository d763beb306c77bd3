/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the decoder and the printers of Kubernetes objects. The JSON output must be valid.
 */
#include "base/err.h"
#include "base/kube_key.h"
#include "kube/object.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice value = slice_make(data, size);
    struct arena arena;
    struct buf out = BUF_INIT;
    struct json_reader r;
    const char *problem;
    ensure(kube_key_parse(SLICE_LIT(""), value).name.len <= size);
    arena_init(&arena, 0);
    struct kube_node *n = kube_decode(&arena, value, 7, &problem);
    ensure((n == NULL) == (problem != NULL));
    if (n != NULL) {
        struct kube_node *before = kube_decode(&arena, value, 0, &problem);
        kube_print_diff(n, n, &out);
        ensure(out.len == 0);
        kube_print_json(n, &out);
        json_init(&r, buf_slice(&out));
        (void)json_skip(&r);
        ensure(json_end(&r) != ERR_MALFORMED);
        kube_hide(before, n, (struct kube_shown){0});
        kube_print_diff(before, n, &out);
    }
    buf_deinit(&out);
    arena_deinit(&arena);
    return 0;
}
