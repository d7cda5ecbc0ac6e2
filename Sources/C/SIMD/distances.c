#include "distances.h"

#include <string.h>

// A fused multiplication and addition rounds differently, and only some processors have one.
#pragma STDC FP_CONTRACT OFF

#define INLINED static inline __attribute__((always_inline))

/// Half of a group. Without AVX2, the compiler uses two registers. Pointers pass it, because the calling convention would differ.
typedef float lanes __attribute__((vector_size(32)));
typedef int32_t words __attribute__((vector_size(32)));
typedef uint32_t unsigned_words __attribute__((vector_size(32)));

/// Converts the upper 16 bits of each word as Swift's `HalfFloat.value` does. The shift copies the sign into three bits of the exponent,
/// which the mask clears again.
INLINED void convert_upper_halves(const words *pairs, lanes *result) {
  *result = (lanes)((*pairs >> 3) & (int32_t)0x8FFFE000) * 0x1p112f;
}

/// Loads a group, in an order that depends only on the format.
INLINED void load(bool are_half, const char *elements, intptr_t group, lanes result[2]) {
  if (!are_half) {
    memcpy(&result[0], elements + 64 * group, sizeof(lanes));
    memcpy(&result[1], elements + 64 * group + sizeof(lanes), sizeof(lanes));
    return;
  }
  words pairs;
  memcpy(&pairs, elements + 32 * group, sizeof pairs);
  const words shifted = (words)((unsigned_words)pairs << 16);
  convert_upper_halves(&shifted, &result[0]);
  convert_upper_halves(&pairs, &result[1]);
}

/// Adds the partial sums in pairs.
INLINED float total(const lanes sums[2]) {
  const lanes s = sums[0] + sums[1];
  return ((s[0] + s[4]) + (s[2] + s[6])) + ((s[1] + s[5]) + (s[3] + s[7]));
}

INLINED fs_sums sum(fs_term term, bool are_half, const char *a, const char *b, intptr_t group_count, fs_lookahead ahead) {
  lanes terms[2] = {0}, squares[2] = {0};
  for (intptr_t group = 0; group < group_count; group++) {
    fs_prefetch_to_l2((const char *)ahead.start + ahead.step * group);
    lanes x[2], y[2];
    load(are_half, a, group, x);
    load(are_half, b, group, y);
#pragma clang loop unroll(full)
    for (int part = 0; part < 2; part++) {
      const lanes difference = x[part] - y[part];
      switch (term) {
      case fs_term_product: terms[part] += x[part] * y[part]; break;
      case fs_term_product_and_square:
        terms[part] += x[part] * y[part];
        squares[part] += x[part] * x[part];
        break;
      case fs_term_squared_difference: terms[part] += difference * difference; break;
      case fs_term_absolute_difference: terms[part] += (lanes)((words)difference & INT32_MAX); break;
      }
    }
  }
  return (fs_sums){total(terms), total(squares)};
}

// These two give `sum` constant arguments, so that each combination has a loop without branches.

INLINED fs_sums sum_by_format(fs_term term, bool are_half, const char *a, const char *b, intptr_t group_count, fs_lookahead ahead) {
  return are_half ? sum(term, true, a, b, group_count, ahead) : sum(term, false, a, b, group_count, ahead);
}

INLINED fs_sums sum_by_term(fs_term term, bool are_half, const char *a, const char *b, intptr_t group_count, fs_lookahead ahead) {
  switch (term) {
  case fs_term_product: return sum_by_format(fs_term_product, are_half, a, b, group_count, ahead);
  case fs_term_product_and_square: return sum_by_format(fs_term_product_and_square, are_half, a, b, group_count, ahead);
  case fs_term_squared_difference: return sum_by_format(fs_term_squared_difference, are_half, a, b, group_count, ahead);
  case fs_term_absolute_difference: return sum_by_format(fs_term_absolute_difference, are_half, a, b, group_count, ahead);
  }
  __builtin_trap();
}

fs_sums fs_sum_groups_portably(fs_term term, bool are_half, const void *a, const void *b, intptr_t group_count, fs_lookahead ahead) {
  return sum_by_term(term, are_half, a, b, group_count, ahead);
}

#if defined(__x86_64__)
__attribute__((target("avx2"))) static fs_sums sum_groups_with_avx2(
  fs_term term, bool are_half, const void *a, const void *b, intptr_t group_count, fs_lookahead ahead) {
  return sum_by_term(term, are_half, a, b, group_count, ahead);
}
#endif

fs_sums fs_sum_groups(fs_term term, bool are_half, const void *a, const void *b, intptr_t group_count, fs_lookahead ahead) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx2")) return sum_groups_with_avx2(term, are_half, a, b, group_count, ahead);
#endif
  return fs_sum_groups_portably(term, are_half, a, b, group_count, ahead);
}
