#include "sign_codes.h"

#include <string.h>

typedef uint8_t row __attribute__((vector_size(FS_TILE_CODES)));

/// Interleaves each row of the first half with its counterpart in the second. Four such steps transpose 16 rows of 16 bytes.
static inline __attribute__((always_inline)) void interleave(const row *in, row *out) {
#pragma clang loop unroll(full)
  for (int i = 0; i < 8; i++) {
    out[2 * i] = __builtin_shufflevector(in[i], in[i + 8], 0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23);
    out[2 * i + 1] = __builtin_shufflevector(in[i], in[i + 8], 8, 24, 9, 25, 10, 26, 11, 27, 12, 28, 13, 29, 14, 30, 15, 31);
  }
}

void fs_pack_tiles(const void *base, const intptr_t *offsets, intptr_t tile_count, intptr_t code_bytes, void *tiles) {
  uint8_t *target = tiles;
  for (intptr_t tile = 0; tile < tile_count; tile++, offsets += FS_TILE_CODES) {
    for (intptr_t first = 0; first < code_bytes; first += sizeof(row)) {
      row rows[FS_TILE_CODES], others[FS_TILE_CODES];
#pragma clang loop unroll(full)
      for (int code = 0; code < FS_TILE_CODES; code++) memcpy(&rows[code], (const uint8_t *)base + first + offsets[code], sizeof(row));
      interleave(rows, others);
      interleave(others, rows);
      interleave(rows, others);
      interleave(others, rows);
#pragma clang loop unroll(full)
      for (int byte = 0; byte < FS_TILE_CODES; byte++, target += sizeof(row)) memcpy(target, &rows[byte], sizeof(row));
    }
  }
}

void fs_sum_tiles_portably(const void *tiles, intptr_t tile_count, intptr_t code_bytes, const void *tables, int32_t *sums) {
  const uint8_t *bytes = tiles;
  for (intptr_t tile = 0; tile < tile_count; tile++, sums += FS_TILE_CODES) {
    const uint8_t *low = tables, *high = low + 16 * code_bytes;
    int32_t totals[FS_TILE_CODES] = {0};
    for (intptr_t byte = 0; byte < code_bytes; byte++, low += 16, high += 16) {
      for (int code = 0; code < FS_TILE_CODES; code++, bytes++) totals[code] += (uint8_t)(low[*bytes & 15] + high[*bytes >> 4]);
    }
    memcpy(sums, totals, sizeof totals);
  }
}

#if defined(__x86_64__)
#include <immintrin.h>

/// Each half of a register handles one byte of the codes. So after this many bytes, a total of 16 bits could overflow.
enum { BYTES_PER_TOTAL = 512 };

/// Returns the sums of the corresponding 16-bit numbers in the two halves.
__attribute__((target("avx2"), always_inline)) static inline __m256i add_halves(__m256i numbers) {
  return _mm256_add_epi32(
    _mm256_cvtepu16_epi32(_mm256_castsi256_si128(numbers)), _mm256_cvtepu16_epi32(_mm256_extracti128_si256(numbers, 1)));
}

__attribute__((target("avx2"))) static void sum_tiles_with_avx2(
  const uint8_t *tiles, intptr_t tile_count, intptr_t code_bytes, const uint8_t *low, int32_t *sums) {
  const uint8_t *high = low + 16 * code_bytes;
  const __m256i mask = _mm256_set1_epi8(15);
  for (intptr_t tile = 0; tile < tile_count; tile++, tiles += FS_TILE_CODES * code_bytes, sums += FS_TILE_CODES) {
    __m256i first_sums = _mm256_setzero_si256(), last_sums = first_sums;
    for (intptr_t start = 0; start < code_bytes; start += BYTES_PER_TOTAL) {
      const intptr_t end = start + BYTES_PER_TOTAL < code_bytes ? start + BYTES_PER_TOTAL : code_bytes;
      // Two codes share 16 bits. The odd one is added up apart, and is subtracted from the pair at the end.
      __m256i pairs = _mm256_setzero_si256(), odd = pairs;
#pragma clang loop unroll_count(4)
      for (intptr_t offset = 16 * start; offset < 16 * end; offset += 32) {
        const __m256i bytes = _mm256_loadu_si256((const __m256i *)(tiles + offset));
        const __m256i entries = _mm256_add_epi8(
          _mm256_shuffle_epi8(_mm256_loadu_si256((const __m256i *)(low + offset)), _mm256_and_si256(bytes, mask)),
          _mm256_shuffle_epi8(_mm256_loadu_si256((const __m256i *)(high + offset)), _mm256_and_si256(_mm256_srli_epi16(bytes, 4), mask)));
        pairs = _mm256_add_epi16(pairs, entries);
        odd = _mm256_add_epi16(odd, _mm256_srli_epi16(entries, 8));
      }
      const __m256i even = _mm256_sub_epi16(pairs, _mm256_slli_epi16(odd, 8));
      first_sums = _mm256_add_epi32(first_sums, add_halves(_mm256_unpacklo_epi16(even, odd)));
      last_sums = _mm256_add_epi32(last_sums, add_halves(_mm256_unpackhi_epi16(even, odd)));
    }
    _mm256_storeu_si256((__m256i *)sums, first_sums);
    _mm256_storeu_si256((__m256i *)(sums + 8), last_sums);
  }
}
#endif

void fs_sum_tiles(const void *tiles, intptr_t tile_count, intptr_t code_bytes, const void *tables, int32_t *sums) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx2")) {
    sum_tiles_with_avx2(tiles, tile_count, code_bytes, tables, sums);
    return;
  }
#endif
  fs_sum_tiles_portably(tiles, tile_count, code_bytes, tables, sums);
}

void fs_take_square_roots(float *numbers, intptr_t count) {
  intptr_t next = 0;
#if defined(__x86_64__)
  for (; next + 4 <= count; next += 4) _mm_storeu_ps(numbers + next, _mm_sqrt_ps(_mm_loadu_ps(numbers + next)));
#endif
  for (; next < count; next++) numbers[next] = __builtin_sqrtf(numbers[next]);
}
