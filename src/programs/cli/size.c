/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/size.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static int unit_of(const char *text, double *out)
{
    static const char letters[] = "KMGT";
    const char *at = text[0] == 0 ? NULL : strchr(letters, toupper((unsigned char)text[0]));
    bool is_bytes = text[0] == 0 || strcasecmp(text, "B") == 0;
    if (at == NULL) {
        *out = 1;
        return is_bytes ? 0 : ERR_INVALID;
    }
    double step = strcasecmp(text + 1, "B") == 0 ? 1000 : 1024;
    if (step > 1000 && text[1] != 0 && strcasecmp(text + 1, "iB") != 0) {
        return ERR_INVALID;
    }
    *out = 1;
    for (const char *l = letters; l <= at; l++) {
        *out *= step;
    }
    return 0;
}

int size_parse(struct slice text, int64_t *out)
{
    char copy[32] = "";
    char *end;
    double unit;
    if (text.len == 0 || text.len >= sizeof(copy) || text.data[0] < '0' || text.data[0] > '9') {
        return ERR_INVALID;
    }
    memcpy(copy, text.data, text.len);
    if (strspn(copy, "0123456789.") == 0 || strpbrk(copy, "xXeEpP") != NULL) {
        return ERR_INVALID; /* reject the hex and exponent forms that strtod accepts */
    }
    double number = strtod(copy, &end);
    end += *end == ' ';
    if (unit_of(end, &unit) != 0 || number * unit < 1 || number * unit >= 9.2e18) {
        return ERR_INVALID;
    }
    *out = (int64_t)(number * unit);
    return 0;
}
