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
  private static var groupElements: Int { Int(FS_GROUP_ELEMENTS) }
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
  package func distance(to cell: UnsafeRawBufferPointer) -> Double? {
    guard let b = embedding else { return distance(ofBits: cell, query) }
    guard let a = EmbeddingView(cell), a.kind == b.kind, a.dimensions == b.dimensions else { return nil }
    return metric.distance(from: Self.sums(of: metric.term, a, b), squareOfSecond: querySquare)
  }

  /// Computes `distance(to:)` for each cell, faster than separate calls would.
  ///
  /// - Parameter upcoming: Memory that the caller will read later. It is prefetched in even steps between those of the arithmetic,
  ///   which thus overlaps with the wait for it. The addresses need not be valid.
  package func computeDistances(
    to cells: UnsafeBufferPointer<UnsafeRawBufferPointer>, prefetching upcoming: UnsafeRawBufferPointer,
    into distances: UnsafeMutableBufferPointer<Double?>
  ) {
    precondition(distances.count >= cells.count, "each cell has a place for its distance")
    guard let b = embedding, b.kind != .sparse, b.count >= Self.groupElements, !cells.isEmpty else {
      Self.prefetch(upcoming)
      for index in cells.indices { distances.initializeElement(at: index, to: distance(to: cells[index])) }
      return
    }
    let (metric, term, square) = (metric, metric.term, querySquare)
    let shareBytes = upcoming.count / cells.count
    let step = shareBytes / (b.count / Self.groupElements)
    let first = upcoming.baseAddress ?? b.values
    for index in cells.indices {
      var distance: Double?
      if let a = EmbeddingView(cells[index], like: b) {
        let sums = Self.denseSums(of: term, a, b, ahead: first + index &* shareBytes, step: step)
        distance = metric.distance(from: sums, squareOfSecond: square)
      }
      distances.initializeElement(at: index, to: distance)
    }
  }

  /// Starts to load memory whose distances will be computed soon. The addresses need not be valid.
  package static func prefetch(_ bytes: UnsafeRawBufferPointer) {
    guard let start = bytes.baseAddress else { return }
    for offset in stride(from: 0, to: bytes.count, by: lineBytes) { fs_prefetch_to_l2(start + offset) }
  }

  /// The embeddings must have the same kind and dimensions.
  package static func distance(_ metric: Metric, _ a: EmbeddingView, _ b: EmbeddingView) -> Double {
    precondition(a.kind == b.kind && a.dimensions == b.dimensions, "the embeddings lie in one space")
    return metric.distance(from: sums(of: metric.term, a, b), squareOfSecond: metric == .cosine ? square(b) : 0)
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

  private static func square(_ a: EmbeddingView) -> Float { sums(of: .product, a, a).terms }

  private static func sums(of term: fs_term, _ a: EmbeddingView, _ b: EmbeddingView) -> fs_sums {
    a.kind == .sparse ? sparseSums(of: term, a, b) : denseSums(of: term, a, b, ahead: b.values, step: 0)
  }

  /// The elements after the last whole group are added one by one.
  @inline(__always) private static func denseSums(
    of term: fs_term, _ a: EmbeddingView, _ b: EmbeddingView, ahead: UnsafeRawPointer, step: Int
  ) -> fs_sums {
    let groupCount = a.count / groupElements
    var sums = fs_sum_groups(
      term, a.kind == .half, a.values, b.values, groupCount, fs_lookahead(start: ahead, step: step))
    for position in groupCount * groupElements..<a.count {
      sums.add(term, a.value(at: position), b.value(at: position))
    }
    return sums
  }

  /// Merges the two lists of indices. A dimension that neither has contributes nothing.
  @inline(never) private static func sparseSums(of term: fs_term, _ a: EmbeddingView, _ b: EmbeddingView) -> fs_sums {
    var sums = fs_sums()
    var left = 0
    var right = 0
    while left < a.count || right < b.count {
      let leftIndex = left < a.count ? a.index(at: left) : .max
      let rightIndex = right < b.count ? b.index(at: right) : .max
      let x: Float = leftIndex <= rightIndex ? a.value(at: left) : 0
      let y: Float = rightIndex <= leftIndex ? b.value(at: right) : 0
      sums.add(term, x, y)
      if leftIndex <= rightIndex { left += 1 }
      if rightIndex <= leftIndex { right += 1 }
    }
    return sums
  }
}

extension Metric {
  fileprivate var term: fs_term {
    switch self {
    case .euclidean, .squaredEuclidean: .squaredDifference
    case .innerProduct, .negativeInnerProduct: .product
    case .taxicab: .absoluteDifference
    case .cosine: .productAndSquare
    case .hamming, .jaccard: preconditionFailure("the metric compares embeddings")
    }
  }

  /// Takes the sums of `term`. Only the cosine needs the squared length of the second operand.
  @inline(__always) fileprivate func distance(from sums: fs_sums, squareOfSecond: Float) -> Double {
    var result = Double(sums.terms)
    if self == .cosine {
      // One root of the product is exact for equal operands, so their distance is 0.
      let similarity = result / (Double(sums.squares) * Double(squareOfSecond)).squareRoot()
      result = similarity > 1 ? 0 : similarity < -1 ? 2 : 1 - similarity
    } else if self == .euclidean {
      result = result.squareRoot()
    } else if self == .negativeInnerProduct {
      result = -result
    }
    // Processors differ in the sign of a NaN.
    return result.isNaN ? .nan : result
  }
}

extension fs_sums {
  /// Adds what one dimension contributes.
  @inline(__always) fileprivate mutating func add(_ term: fs_term, _ a: Float, _ b: Float) {
    switch term {
    case .product: terms += a * b
    case .productAndSquare:
      terms += a * b
      squares += a * a
    case .squaredDifference: terms += (a - b) * (a - b)
    case .absoluteDifference: terms += (a - b).magnitude
    }
  }
}
