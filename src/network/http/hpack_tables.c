/* SPDX-License-Identifier: Apache-2.0
 *
 * The HPACK static table and Huffman code (RFC 7541 appendices A and B).
 */
#include "http/hpack.h"

#define FIELD(name, value)                                                                         \
    {                                                                                              \
        SLICE_LIT(name), SLICE_LIT(value)                                                          \
    }

const struct hpack_static_entry hpack_static_table[HPACK_STATIC_COUNT + 1] = {
    FIELD("", ""), /* index 0 is unused */
    FIELD(":authority", ""),
    FIELD(":method", "GET"),
    FIELD(":method", "POST"),
    FIELD(":path", "/"),
    FIELD(":path", "/index.html"),
    FIELD(":scheme", "http"),
    FIELD(":scheme", "https"),
    FIELD(":status", "200"),
    FIELD(":status", "204"),
    FIELD(":status", "206"),
    FIELD(":status", "304"),
    FIELD(":status", "400"),
    FIELD(":status", "404"),
    FIELD(":status", "500"),
    FIELD("accept-charset", ""),
    FIELD("accept-encoding", "gzip, deflate"),
    FIELD("accept-language", ""),
    FIELD("accept-ranges", ""),
    FIELD("accept", ""),
    FIELD("access-control-allow-origin", ""),
    FIELD("age", ""),
    FIELD("allow", ""),
    FIELD("authorization", ""),
    FIELD("cache-control", ""),
    FIELD("content-disposition", ""),
    FIELD("content-encoding", ""),
    FIELD("content-language", ""),
    FIELD("content-length", ""),
    FIELD("content-location", ""),
    FIELD("content-range", ""),
    FIELD("content-type", ""),
    FIELD("cookie", ""),
    FIELD("date", ""),
    FIELD("etag", ""),
    FIELD("expect", ""),
    FIELD("expires", ""),
    FIELD("from", ""),
    FIELD("host", ""),
    FIELD("if-match", ""),
    FIELD("if-modified-since", ""),
    FIELD("if-none-match", ""),
    FIELD("if-range", ""),
    FIELD("if-unmodified-since", ""),
    FIELD("last-modified", ""),
    FIELD("link", ""),
    FIELD("location", ""),
    FIELD("max-forwards", ""),
    FIELD("proxy-authenticate", ""),
    FIELD("proxy-authorization", ""),
    FIELD("range", ""),
    FIELD("referer", ""),
    FIELD("refresh", ""),
    FIELD("retry-after", ""),
    FIELD("server", ""),
    FIELD("set-cookie", ""),
    FIELD("strict-transport-security", ""),
    FIELD("transfer-encoding", ""),
    FIELD("user-agent", ""),
    FIELD("vary", ""),
    FIELD("via", ""),
    FIELD("www-authenticate", ""),
};

/* ---- the Huffman code ---- */

enum { CODE_MIN = 5, CODE_MAX = 30 };

/* The code is canonical: symbols sorted by code length and then by value have consecutive codes. It
 * is therefore fully described by the count per length and that order. The last 30-bit code (EOS)
 * is omitted, because it must not occur in a string. */
static const uint8_t code_counts[CODE_MAX + 1] = {
    0, 0, 0, 0, 0, 10, 26, 32, 6,  0, 5,  3,  2,  6, 2, 3,
    0, 0, 0, 3, 8, 13, 26, 29, 12, 4, 15, 19, 29, 0, 3,
};

static const uint8_t code_order[256] = {
    48,  49,  50,  97,  99,  101, 105, 111, 115, 116, 32,  37,  45,  46,  47,  51,  52,  53,  54,
    55,  56,  57,  61,  65,  95,  98,  100, 102, 103, 104, 108, 109, 110, 112, 114, 117, 58,  66,
    67,  68,  69,  70,  71,  72,  73,  74,  75,  76,  77,  78,  79,  80,  81,  82,  83,  84,  85,
    86,  87,  89,  106, 107, 113, 118, 119, 120, 121, 122, 38,  42,  44,  59,  88,  90,  33,  34,
    40,  41,  63,  39,  43,  124, 35,  62,  0,   36,  64,  91,  93,  126, 94,  125, 60,  96,  123,
    92,  195, 208, 128, 130, 131, 162, 184, 194, 224, 226, 153, 161, 167, 172, 176, 177, 179, 209,
    216, 217, 227, 229, 230, 129, 132, 133, 134, 136, 146, 154, 156, 160, 163, 164, 169, 170, 173,
    178, 181, 185, 186, 187, 189, 190, 196, 198, 228, 232, 233, 1,   135, 137, 138, 139, 140, 141,
    143, 147, 149, 150, 151, 152, 155, 157, 158, 165, 166, 168, 174, 175, 180, 182, 183, 188, 191,
    197, 231, 239, 9,   142, 144, 145, 148, 159, 171, 206, 215, 225, 236, 237, 199, 207, 234, 235,
    192, 193, 200, 201, 202, 205, 210, 213, 218, 219, 238, 240, 242, 243, 255, 203, 204, 211, 212,
    214, 221, 222, 223, 241, 244, 245, 246, 247, 248, 250, 251, 252, 253, 254, 2,   3,   4,   5,
    6,   7,   8,   11,  12,  14,  15,  16,  17,  18,  19,  20,  21,  23,  24,  25,  26,  27,  28,
    29,  30,  31,  127, 220, 249, 10,  13,  22,
};

/* Decodes the symbol at the start of a CODE_MAX-bit window. Sets *out_len to its code length, or to
 * 0 if there is none. */
static uint8_t decode_symbol(uint32_t window, unsigned *out_len)
{
    uint32_t code = 0, at = 0;
    for (unsigned len = CODE_MIN; len <= CODE_MAX; len++) {
        uint32_t offset = (window >> (CODE_MAX - len)) - code;
        if (offset < code_counts[len]) {
            *out_len = len;
            return code_order[at + offset];
        }
        at += code_counts[len];
        code = (code + code_counts[len]) << 1;
    }
    *out_len = 0;
    return 0;
}

bool hpack_huffman_decode(struct slice in, struct buf *out)
{
    uint64_t bits = 0; /* the lowest bit_count bits are undecoded */
    unsigned bit_count = 0;
    for (;;) {
        while (bit_count <= 56 && in.len > 0) {
            bits = bits << 8 | in.data[0];
            bit_count += 8;
            in = slice_skip(in, 1);
        }
        /* Fill the window with ones past the end. That is the required padding, and it never
         * completes a symbol. */
        const uint32_t ones = (1u << CODE_MAX) - 1;
        uint32_t window =
            bit_count >= CODE_MAX
                ? (uint32_t)(bits >> (bit_count - CODE_MAX)) & ones
                : ((uint32_t)(bits << (CODE_MAX - bit_count)) & ones) | (ones >> bit_count);
        unsigned len;
        uint8_t byte = decode_symbol(window, &len);
        if (len == 0 || len > bit_count) {
            return bit_count < 8 && window == ones;
        }
        buf_append_byte(out, byte);
        bit_count -= len;
    }
}
