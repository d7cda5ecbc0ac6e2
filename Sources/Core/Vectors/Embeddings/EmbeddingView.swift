/// The representations of an *embedding*: a value of SQL's `vector`, `halfvec` or `sparsevec`. The code uses this term because
/// a *vector* is already a column of a batch.
package enum EmbeddingKind: UInt8, Sendable, CaseIterable {
  /// Every element, in IEEE 754's binary32 or binary16.
  case single = 1, half
  /// The elements that are not zero, in binary32, with their indices.
  case sparse

  /// The most elements that a value can store.
  package static var countMax: Int { 16_000 }
  package var dimensionsMax: Int { self == .sparse ? 1_000_000_000 : Self.countMax }
}

/// Reads an embedding where it lies. Rows and SQL's values have the same bytes (Docs/Decisions/0232):
///
///     dense    kind 1 | elements
///     sparse   kind 1 | dimensions 4 | indices, from 0 and ascending, 4 each | elements
///
/// Numbers are little-endian, and need not be aligned. The view is valid as long as the bytes are.
package struct EmbeddingView {
  package let kind: EmbeddingKind
  package let dimensions: Int
  /// The number of stored elements.
  package let count: Int
  package let values: UnsafeRawPointer

  /// Returns nil unless the length fits the kind. It takes constant time, and does not look at the elements or their indices.
  package init?(_ cell: UnsafeRawBufferPointer) {
    guard cell.count > 1, let start = cell.baseAddress, let kind = EmbeddingKind(rawValue: cell[0]) else { return nil }
    self.kind = kind
    switch kind {
    case .single, .half:
      let shift = kind == .half ? 1 : 2
      count = (cell.count - 1) >> shift
      dimensions = count
      values = start + 1
      guard 1 + count << shift == cell.count else { return nil }
    case .sparse:
      guard cell.count % 8 == 5 else { return nil }
      count = cell.count / 8
      dimensions = Int(start.loadUnaligned(fromByteOffset: 1, as: UInt32.self))
      values = start + 5 + 4 * count
    }
    guard count <= EmbeddingKind.countMax, dimensions > 0, dimensions <= kind.dimensionsMax else { return nil }
  }

  /// Returns nil unless the cell has the kind and the dimensions of a dense embedding. It is cheaper than the other initializer.
  @inline(__always) init?(_ cell: UnsafeRawBufferPointer, like dense: EmbeddingView) {
    let elementBytes = dense.kind == .half ? 2 : 4
    guard cell.count == 1 &+ dense.count &* elementBytes, let start = cell.baseAddress,
      start.load(as: UInt8.self) == dense.kind.rawValue
    else { return nil }
    kind = dense.kind
    dimensions = dense.dimensions
    count = dense.count
    values = start + 1
  }

  /// Returns a stored element. The position is below `count`.
  @inline(__always) package func value(at position: Int) -> Float {
    precondition(UInt(bitPattern: position) < UInt(bitPattern: count), "the embedding has the element")
    guard kind == .half else { return values.loadUnaligned(fromByteOffset: 4 &* position, as: Float.self) }
    return HalfFloat.value(of: values.loadUnaligned(fromByteOffset: 2 &* position, as: UInt16.self))
  }

  /// Returns the dimension of a stored element, counted from 0.
  @inline(__always) package func index(at position: Int) -> Int {
    precondition(UInt(bitPattern: position) < UInt(bitPattern: count), "the embedding has the element")
    guard kind == .sparse else { return position }
    return Int(values.loadUnaligned(fromByteOffset: 4 &* (position &- count), as: UInt32.self))
  }

  /// Whether all elements are finite, and those of a sparse value are ordered, in range and not zero.
  package var isValid: Bool {
    guard kind != .half else { return Self.areFinite(values, count: count, exponent: UInt16(0x7C00)) }
    guard Self.areFinite(values, count: count, exponent: UInt32(0x7F80_0000)) else { return false }
    guard kind == .sparse else { return true }
    var previous = -1
    for position in 0..<count {
      guard index(at: position) > previous, value(at: position) != 0 else { return false }
      previous = index(at: position)
    }
    return previous < dimensions
  }

  /// Only an exponent of all ones carries into the sign bit when it is incremented. Without a comparison, the loop is vectorized.
  @inline(__always) private static func areFinite<Bits: FixedWidthInteger & BitwiseCopyable>(
    _ start: UnsafeRawPointer, count: Int, exponent: Bits
  ) -> Bool {
    let one: Bits = exponent & (0 &- exponent)
    var carries: Bits = 0
    for position in 0..<count {
      let bits = start.loadUnaligned(fromByteOffset: position &* MemoryLayout<Bits>.size, as: Bits.self)
      carries |= (bits & exponent) &+ one
    }
    return carries.leadingZeroBitCount > 0
  }
}

/// Conversions of finite numbers in IEEE 754's binary16. The baseline of x86-64 has no instructions for them.
package enum HalfFloat {
  /// The smallest magnitude that rounds to infinity.
  package static var overflow: Float { 65_520 }
  /// The difference of the two formats' exponent biases, as a factor.
  private static var rebias: Float { 0x1p112 }

  /// The exponent and the fraction move to their places in binary32. The multiplication then also normalizes a subnormal number.
  package static func value(of bits: UInt16) -> Float {
    Float(bitPattern: UInt32(bits & 0x8000) << 16 | UInt32(bits & 0x7FFF) << 13) * rebias
  }

  /// Rounds to the nearest value, and a tie to the even one. The magnitude must be below `overflow`.
  package static func bits(of value: Float) -> UInt16 {
    precondition(value.magnitude < overflow, "the value fits in binary16")
    let sign = UInt16(value.bitPattern >> 16) & 0x8000
    guard value.magnitude >= 0x1p-14 else { return sign | UInt16((value.magnitude * 0x1p24).rounded(.toNearestOrEven)) }
    let wide = value.magnitude.bitPattern - (112 << 23)
    let lastKeptBit = (wide >> 13) & 1
    return sign | UInt16((wide + 0xFFF + lastKeptBit) >> 13)
  }
}
