/* SPDX-License-Identifier: Apache-2.0
 *
 * CRC-32C for statically linked programs. Private to hash.c.
 *
 * Dynamic builds use ISA-L, which is faster on long blocks, but Debian has no static ISA-L library.
 */
#ifndef BASE_CRC32C_H
#define BASE_CRC32C_H

#include <stddef.h>
#include <stdint.h>

/* Updates `crc` with the CPU's CRC instruction if there is one. Like ISA-L, it omits the initial
 * and final inversion. */
uint32_t crc32c_raw(uint32_t crc, const uint8_t *data, size_t len);
/* Portable, table-driven fallback of crc32c_raw. */
uint32_t crc32c_by_table(uint32_t crc, const uint8_t *data, size_t len);

#endif
