// The loops over sign codes that need more than the baseline instructions of x86-64, which are all that Swift can use. They give the
// same results on every processor. Docs/Decisions/0234 explains the design.
//
// A *tile* holds 16 codes, transposed: first byte 0 of all of them, then byte 1, and so on. One shuffle then looks up half a byte of
// 16 codes in a table of 16 sums (André, Kermarrec and Le Scouarnec, "Cache Locality is Not Enough", VLDB 2016).
#pragma once
#include <stddef.h>
#include <stdint.h>

/// The codes in a tile. The length of a code in bytes is a multiple of it too.
#define FS_TILE_CODES 16

/// Fills `tile_count` tiles. The codes start at `base` plus each of `16 * tile_count` offsets.
void fs_pack_tiles(
  const void *_Nonnull base, const intptr_t *_Nonnull offsets, intptr_t tile_count, intptr_t code_bytes, void *_Nonnull tiles);

/// Writes one sum for each code of the tiles: that of its table entries for all half bytes.
///
/// `tables` has 16 bytes for the low half of each byte of a code, and then as many for the high halves. The two entries for one byte
/// are added modulo 256.
void fs_sum_tiles(
  const void *_Nonnull tiles, intptr_t tile_count, intptr_t code_bytes, const void *_Nonnull tables, int32_t *_Nonnull sums);

/// Like `fs_sum_tiles`, which calls it if the processor lacks AVX2.
void fs_sum_tiles_portably(
  const void *_Nonnull tiles, intptr_t tile_count, intptr_t code_bytes, const void *_Nonnull tables, int32_t *_Nonnull sums);

/// Replaces each number with its square root. Swift's may set `errno`, which keeps its loops from being vectorized.
void fs_take_square_roots(float *_Nonnull numbers, intptr_t count);
