/* SPDX-License-Identifier: Apache-2.0 */
#include "base/crc32c.h"

#include <stdbool.h>
#include <string.h>

#if defined(__x86_64__)
#include <nmmintrin.h>
#define CRC_TARGET __attribute__((target("sse4.2")))
#define CRC_U64(crc, word) ((uint32_t)_mm_crc32_u64(crc, word))
#define CRC_U8(crc, byte) _mm_crc32_u8(crc, byte)
#elif defined(__aarch64__)
#include <arm_acle.h>
#include <sys/auxv.h>
#define CRC_TARGET __attribute__((target("+crc")))
#define CRC_U64(crc, word) __crc32cd(crc, word)
#define CRC_U8(crc, byte) __crc32cb(crc, byte)
#endif

uint32_t crc32c_by_table(uint32_t crc, const uint8_t *data, size_t len)
{
    /* Processes four bits at a time, with the reflected polynomial 0x82f63b78. */
    static const uint32_t nibble_table[16] = {
        0x00000000, 0x105ec76f, 0x20bd8ede, 0x30e349b1, 0x417b1dbc, 0x5125dad3,
        0x61c69362, 0x7198540d, 0x82f63b78, 0x92a8fc17, 0xa24bb5a6, 0xb21572c9,
        0xc38d26c4, 0xd3d3e1ab, 0xe330a81a, 0xf36e6f75,
    };
    for (size_t i = 0; i < len; i++) {
        crc ^= data[i];
        crc = (crc >> 4) ^ nibble_table[crc & 15];
        crc = (crc >> 4) ^ nibble_table[crc & 15];
    }
    return crc;
}

#ifdef CRC_TARGET
CRC_TARGET static uint32_t crc32c_hardware(uint32_t crc, const uint8_t *data, size_t len)
{
    for (; len >= sizeof(uint64_t); len -= sizeof(uint64_t), data += sizeof(uint64_t)) {
        uint64_t word;
        memcpy(&word, data, sizeof(word));
        crc = CRC_U64(crc, word);
    }
    for (; len > 0; len--, data++) {
        crc = CRC_U8(crc, *data);
    }
    return crc;
}

static bool has_instruction(void)
{
#if defined(__x86_64__)
    return __builtin_cpu_supports("sse4.2");
#else
    return (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
#endif
}
#endif

uint32_t crc32c_raw(uint32_t crc, const uint8_t *data, size_t len)
{
#ifdef CRC_TARGET
    if (has_instruction()) {
        return crc32c_hardware(crc, data, len);
    }
#endif
    return crc32c_by_table(crc, data, len);
}
