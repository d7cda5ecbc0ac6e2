import FSCSIMD

/// A measure of two embeddings, or of two bit strings. All are symmetric.
package enum Metric: UInt8, Sendable, CaseIterable {
  case euclidean, negativeInnerProduct, cosine, taxicab, hamming, jaccard, innerProduct, squaredEuclidean

  package var isForBits: Bool { self == .hamming || self == .jaccard }

  /// Returns the distance of two bit strings, given the numbers of positions at which both have a one, and at which they differ.
  package func distance(sharedBits: Int, differentBits: Int) -> Double {
    precondition(isForBits, "the metric compares bit strings")
    guard self == .jaccard else { return Double(differentBits) }
    return sharedBits == 0 ? 1 : 1 - Double(sharedBits) / Double(sharedBits + differentBits)
  }
}

/// Computes the distances of stored values from one query, without copying them.
///
/// Terms are summed in binary32, as pgvector does, but in a fixed order (Docs/Decisions/0233). A session and a shard therefore get the
/// same bits on any processor. A sum can overflow to infinity, and the cosine distance from a zero vector is NaN.
package final class DistanceKernel: @unchecked Sendable {
  package let metric: Metric
  /// The kernel owns this copy, and never changes it.
  private let query: UnsafeRawBufferPointer
  /// A view of `query`. Nil for a bit string.
  private let embedding: EmbeddingView?
  /// The query's squared length, which only the cosine needs.
  private let querySquare: Float

  /// The cell of a bit string starts with its number of bits. Eight bits follow in each byte, and unused ones are zero.
  private static var bitCountBytes: Int { 4 }
  /// A cache line, which is also the size of a group of 16 elements in binary32.
  private static var lineBytes: Int { 64 }

  /// Returns nil unless `cell` is that of an embedding, or of a bit string if the metric is for those.
  package init?(_ metric: Metric, from cell: [UInt8]) {
    guard metric.isForBits ? cell.count >= Self.bitCountBytes : cell.withUnsafeBytes({ EmbeddingView($0) != nil })
    else {
      return nil
    }
    let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: cell.count, alignment: 1)
    copy.copyBytes(from: cell)
    let view = metric.isForBits ? nil : EmbeddingView(UnsafeRawBufferPointer(copy))
    self.metric = metric
    query = UnsafeRawBufferPointer(copy)
    embedding = view
    querySquare = metric == .cosine ? view.map(Self.square) ?? 0 : 0
  }

  deinit { query.deallocate() }

  /// Returns nil if the cell is malformed, or differs from the query in its kind or its dimensions. Any bytes are safe.
  ///
  /// - Parameter upcoming: Memory that the caller will read later. It is prefetched a line at a time between the steps of the
  ///   arithmetic, which thus overlaps with the wait for it. The addresses need not be valid.
  package func distance(
    to cell: UnsafeRawBufferPointer, prefetching upcoming: UnsafeRawBufferPointer = .init(start: nil, count: 0)
  ) -> Double? {
    var prefetchedBytes = 0
    defer { Self.prefetch(upcoming, from: prefetchedBytes) }
    guard let b = embedding else { return distance(ofBits: cell, query) }
    guard let a = EmbeddingView(cell), a.kind == b.kind, a.dimensions == b.dimensions else { return nil }
    if a.kind != .sparse { prefetchedBytes = a.count / 16 * Self.lineBytes }
    return Self.distance(metric, a, b, squareOfSecond: querySquare, ahead: upcoming.baseAddress ?? a.values)
  }

  @inline(__always) private static func prefetch(_ bytes: UnsafeRawBufferPointer, from first: Int) {
    guard let start = bytes.baseAddress else { return }
    for offset in stride(from: first, to: bytes.count, by: lineBytes) { fs_prefetch_to_l2(start + offset) }
  }

  /// The embeddings must have the same kind and dimensions.
  package static func distance(_ metric: Metric, _ a: EmbeddingView, _ b: EmbeddingView) -> Double {
    precondition(a.kind == b.kind && a.dimensions == b.dimensions, "the embeddings lie in one space")
    return distance(metric, a, b, squareOfSecond: metric == .cosine ? square(b) : 0, ahead: a.values)
  }

  /// Each group of dense elements prefetches one more line from `ahead` on.
  @inline(__always) private static func distance(
    _ metric: Metric, _ a: EmbeddingView, _ b: EmbeddingView, squareOfSecond: Float, ahead: UnsafeRawPointer
  ) -> Double {
    let result: Double
    switch metric {
    case .euclidean: result = Double(sum(a, b, SquaredDifference.self, ahead)).squareRoot()
    case .squaredEuclidean: result = Double(sum(a, b, SquaredDifference.self, ahead))
    case .innerProduct: result = Double(sum(a, b, Product.self, ahead))
    case .negativeInnerProduct: result = -Double(sum(a, b, Product.self, ahead))
    case .taxicab: result = Double(sum(a, b, AbsoluteDifference.self, ahead))
    case .cosine:
      let sums = productAndSquare(a, b, ahead)
      // One root of the product is exact for equal operands, so their distance is 0.
      let similarity = Double(sums.product) / (Double(sums.square) * Double(squareOfSecond)).squareRoot()
      result = similarity > 1 ? 0 : similarity < -1 ? 2 : 1 - similarity
    case .hamming, .jaccard: preconditionFailure("the metric compares embeddings")
    }
    // Processors differ in the sign of a NaN.
    return result.isNaN ? .nan : result
  }

  private func distance(ofBits a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Double? {
    guard a.count == b.count, a.loadUnaligned(as: UInt32.self) == b.loadUnaligned(as: UInt32.self) else { return nil }
    var shared = 0
    var different = 0
    func add(_ x: UInt64, _ y: UInt64) {
      shared += (x & y).nonzeroBitCount
      different += (x ^ y).nonzeroBitCount
    }
    var offset = Self.bitCountBytes
    while offset + 8 <= a.count {
      add(
        a.loadUnaligned(fromByteOffset: offset, as: UInt64.self),
        b.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
      offset += 8
    }
    for rest in offset..<a.count { add(UInt64(a[rest]), UInt64(b[rest])) }
    return metric.distance(sharedBits: shared, differentBits: different)
  }

  // MARK: Sums

  private static func square(_ a: EmbeddingView) -> Float { sum(a, a, Product.self, a.values) }

  /// Returns the inner product of `a` with `b`, and with itself. It reads dense elements only once.
  @inline(__always) private static func productAndSquare(
    _ a: EmbeddingView, _ b: EmbeddingView, _ ahead: UnsafeRawPointer
  ) -> (product: Float, square: Float) {
    switch a.kind {
    case .single: denseProductAndSquare(a, b, SingleElements.self, ahead)
    case .half: denseProductAndSquare(a, b, HalfElements.self, ahead)
    case .sparse: (sparseSum(a, b, Product.self), square(a))
    }
  }

  @inline(__always) private static func sum<T: Term>(
    _ a: EmbeddingView, _ b: EmbeddingView, _ term: T.Type, _ ahead: UnsafeRawPointer
  ) -> Float {
    switch a.kind {
    case .single: denseSum(a, b, term, SingleElements.self, ahead)
    case .half: denseSum(a, b, term, HalfElements.self, ahead)
    case .sparse: sparseSum(a, b, term)
    }
  }

  @inline(never) private static func denseSum<T: Term, E: Elements>(
    _ a: EmbeddingView, _ b: EmbeddingView, _: T.Type, _: E.Type, _ ahead: UnsafeRawPointer
  ) -> Float {
    var sums = PartialSums<T>()
    for group in 0..<a.count / 16 {
      fs_prefetch_to_l2(ahead + lineBytes &* group)
      sums.add(E.load(group, from: a.values), E.load(group, from: b.values))
    }
    return sums.total(withRestOf: a, b)
  }

  @inline(never) private static func denseProductAndSquare<E: Elements>(
    _ a: EmbeddingView, _ b: EmbeddingView, _: E.Type, _ ahead: UnsafeRawPointer
  ) -> (product: Float, square: Float) {
    var products = PartialSums<Product>()
    var squares = PartialSums<Product>()
    for group in 0..<a.count / 16 {
      fs_prefetch_to_l2(ahead + lineBytes &* group)
      let elements = E.load(group, from: a.values)
      products.add(elements, E.load(group, from: b.values))
      squares.add(elements, elements)
    }
    return (products.total(withRestOf: a, b), squares.total(withRestOf: a, a))
  }

  /// Merges the two lists of indices. A dimension that neither has contributes nothing.
  @inline(never) private static func sparseSum<T: Term>(_ a: EmbeddingView, _ b: EmbeddingView, _: T.Type) -> Float {
    var total: Float = 0
    var left = 0
    var right = 0
    while left < a.count || right < b.count {
      let leftIndex = left < a.count ? a.index(at: left) : .max
      let rightIndex = right < b.count ? b.index(at: right) : .max
      let x: Float = leftIndex <= rightIndex ? a.value(at: left) : 0
      let y: Float = rightIndex <= leftIndex ? b.value(at: right) : 0
      total += T.of(x, y)
      if leftIndex <= rightIndex { left += 1 }
      if rightIndex <= leftIndex { right += 1 }
    }
    return total
  }
}

private typealias Lanes = SIMD4<Float>
/// Sixteen consecutive elements, in an order that depends only on their format.
private typealias Group = (Lanes, Lanes, Lanes, Lanes)

/// Sixteen partial sums in four registers, so that no addition waits for the previous one.
private struct PartialSums<T: Term> {
  private var sums: Group = (.zero, .zero, .zero, .zero)

  @inline(__always) mutating func add(_ a: Group, _ b: Group) {
    sums.0 += T.of(a.0, b.0)
    sums.1 += T.of(a.1, b.1)
    sums.2 += T.of(a.2, b.2)
    sums.3 += T.of(a.3, b.3)
  }

  /// Adds the sums in pairs, and then the terms of the elements after the last whole group, one by one.
  @inline(__always) func total(withRestOf a: EmbeddingView, _ b: EmbeddingView) -> Float {
    let first: Lanes = sums.0 + sums.1
    let second: Lanes = sums.2 + sums.3
    let lanes: Lanes = first + second
    var total: Float = (lanes[0] + lanes[1]) + (lanes[2] + lanes[3])
    for position in a.count / 16 * 16..<a.count { total += T.of(a.value(at: position), b.value(at: position)) }
    return total
  }
}

/// What one dimension contributes to a sum.
private protocol Term {
  static func of(_ a: Float, _ b: Float) -> Float
  static func of(_ a: Lanes, _ b: Lanes) -> Lanes
}

private enum Product: Term {
  @inline(__always) static func of(_ a: Float, _ b: Float) -> Float { a * b }
  @inline(__always) static func of(_ a: Lanes, _ b: Lanes) -> Lanes { a * b }
}

private enum SquaredDifference: Term {
  @inline(__always) static func of(_ a: Float, _ b: Float) -> Float { (a - b) * (a - b) }

  @inline(__always) static func of(_ a: Lanes, _ b: Lanes) -> Lanes {
    let difference: Lanes = a - b
    return difference * difference
  }
}

private enum AbsoluteDifference: Term {
  @inline(__always) static func of(_ a: Float, _ b: Float) -> Float { (a - b).magnitude }

  @inline(__always) static func of(_ a: Lanes, _ b: Lanes) -> Lanes {
    unsafeBitCast(unsafeBitCast(a - b, to: SIMD4<Int32>.self) & SIMD4<Int32>(repeating: .max), to: Lanes.self)
  }
}

/// The format of dense elements.
private protocol Elements {
  static func load(_ group: Int, from start: UnsafeRawPointer) -> Group
}

private enum SingleElements: Elements {
  @inline(__always) static func load(_ group: Int, from start: UnsafeRawPointer) -> Group {
    let first = start + 64 &* group
    return (
      first.loadUnaligned(as: Lanes.self), (first + 16).loadUnaligned(as: Lanes.self),
      (first + 32).loadUnaligned(as: Lanes.self), (first + 48).loadUnaligned(as: Lanes.self)
    )
  }
}

private enum HalfElements: Elements {
  /// Each lane is loaded with two elements.
  @inline(__always) static func load(_ group: Int, from start: UnsafeRawPointer) -> Group {
    let first = start.loadUnaligned(fromByteOffset: 32 &* group, as: SIMD4<Int32>.self)
    let second = start.loadUnaligned(fromByteOffset: 32 &* group &+ 16, as: SIMD4<Int32>.self)
    return (upperHalves(first &<< 16), upperHalves(first), upperHalves(second &<< 16), upperHalves(second))
  }

  /// Does what `HalfFloat.value` does. The shift copies the sign into three bits of the exponent, which the mask clears again.
  @inline(__always) private static func upperHalves(_ pairs: SIMD4<Int32>) -> Lanes {
    let bits: SIMD4<Int32> = (pairs &>> 3) & SIMD4<Int32>(repeating: Int32(bitPattern: 0x8FFF_E000))
    return unsafeBitCast(bits, to: Lanes.self) * Lanes(repeating: HalfFloat.rebias)
  }
}
