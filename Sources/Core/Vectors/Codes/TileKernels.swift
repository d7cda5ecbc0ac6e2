// The functions of Sources/C/SIMD/include/sign_codes.h.

@_silgen_name("fs_pack_tiles") func fs_pack_tiles(
  _ base: UnsafeRawPointer, _ offsets: UnsafePointer<Int>, _ tileCount: Int, _ codeBytes: Int,
  _ tiles: UnsafeMutableRawPointer)
@_silgen_name("fs_sum_tiles") func fs_sum_tiles(
  _ tiles: UnsafeRawPointer, _ tileCount: Int, _ codeBytes: Int, _ tables: UnsafeRawPointer,
  _ sums: UnsafeMutablePointer<Int32>)
@_silgen_name("fs_take_square_roots") func fs_take_square_roots(_ numbers: UnsafeMutablePointer<Float>, _ count: Int)
