// The loops over the elements of dense embeddings. They use AVX2 where the processor has it, which Swift cannot choose at run time, and
// give the same bits on every processor. Docs/Decisions/0233 explains the design.
#pragma once
#include <stdbool.h>
#include <stdint.h>

/// The elements in a *group*. Each has its own partial sum.
#define FS_GROUP_ELEMENTS 16

/// What a pair of elements contributes to a sum.
typedef enum __attribute__((enum_extensibility(closed))) {
  fs_term_product __attribute__((swift_name("product"))),
  /// Also sums the squares of the first operand's elements.
  fs_term_product_and_square __attribute__((swift_name("productAndSquare"))),
  fs_term_squared_difference __attribute__((swift_name("squaredDifference"))),
  fs_term_absolute_difference __attribute__((swift_name("absoluteDifference"))),
} fs_term;

typedef struct {
  float terms;
  /// Zero unless the term is `fs_term_product_and_square`.
  float squares;
} fs_sums;

/// Each group prefetches one line, `step` bytes after that of the previous group. The addresses need not be valid.
typedef struct {
  const void *_Nonnull start;
  intptr_t step;
} fs_lookahead;

/// Sums the terms of the first `group_count` groups of two embeddings, whose elements are in binary32, or with `are_half` in binary16.
/// They need not be aligned.
fs_sums fs_sum_groups(
  fs_term term, bool are_half, const void *_Nonnull a, const void *_Nonnull b, intptr_t group_count, fs_lookahead ahead);

/// Like `fs_sum_groups`, which calls it if the processor lacks AVX2.
fs_sums fs_sum_groups_portably(
  fs_term term, bool are_half, const void *_Nonnull a, const void *_Nonnull b, intptr_t group_count, fs_lookahead ahead);

/// Prefetches a line into the second-level cache, which can wait for more lines at a time than the first. It never faults.
static inline void fs_prefetch_to_l2(const void *_Nonnull address) { __builtin_prefetch(address, 0, 2); }
