import FSCSIMD

/// Estimates the angle between two embeddings from one bit for each dimension of the first (Gao and Long, "RaBitQ: Quantizing
/// High-Dimensional Vectors with a Theoretical Error Bound for Approximate Nearest Neighbor Search", SIGMOD 2024).
///
/// The value's direction `x` is rotated at random, and the code keeps its signs `s`. For a query's direction `q` under the same
/// rotation, `(s · q) / (s · x)` is an unbiased estimate of the cosine `c`. In `n` dimensions its error is nearly normal, with the
/// variance `(π/2 − 1) (1 − c²) / n`. The largest plausible cosine and the two lengths then bound all three distances.
///
/// The paper subtracts the centre of a cluster first. That needs training, and the factor `1 − c²` makes up for much of it.
enum SignCode {
  /// Dimensions are handled in groups, whose bits fill one SIMD register.
  private static var groupSize: Int { 128 }
  static var tileCodes: Int { 16 }
  /// The length and the scale.
  static var trailerBytes: Int { 8 }
  /// A query's elements are rounded to integers up to this, so that the sum of eight fits in a byte.
  private static var weightMax: Int { 15 }
  private static var rounds: Int { 3 }

  /// Returns the code without its tag, or nil if the value has no direction although it has a length.
  static func encode(_ value: EmbeddingView, length: Double, _ format: CodeFormat) -> [UInt8]? {
    guard let direction = direction(of: value, length: length, format) else { return nil }
    var code = [UInt8](repeating: 0, count: direction.count / 8)
    var product: Float = 0
    for position in direction.indices {
      let bit: UInt8 = direction[position] > 0 ? 1 : 0
      code[position >> 3] |= bit << UInt8(position & 7)
      product += direction[position].magnitude
    }
    code.append(float: Float(length))
    code.append(float: product > 0 ? 1 / product : 0)
    return code
  }

  // MARK: The rotation

  /// Returns the rotated unit vector, or zeros for a value without a length. Padding it to whole groups gives an embedding with few
  /// dimensions several bits for each.
  private static func direction(of value: EmbeddingView, length: Double, _ format: CodeFormat) -> [Float]? {
    var elements = [Float](repeating: 0, count: (format.width + groupSize - 1) / groupSize * groupSize)
    guard length > 0 else { return elements }
    for position in 0..<value.count {
      let element = Float(Double(value.value(at: position)) / length)
      let index = value.index(at: position)
      if format.isProjected {
        addRandomSigns(of: index, times: element, to: &elements)
      } else if index < elements.count {
        elements[index] = element
      }
    }
    for round in 0..<rounds { elements = mix(elements, round: round) }
    var square: Float = 0
    for element in elements { square += element * element }
    guard square > 0 else { return nil }
    let factor = 1 / square.squareRoot()
    for position in elements.indices { elements[position] *= factor }
    return elements
  }

  /// Each dimension of a sparse embedding stands for a vector of random signs. Their sum preserves angles, apart from an error with a
  /// variance of at most `(1 − c²) / n` (Achlioptas, "Database-friendly Random Projections", PODS 2001).
  private static func addRandomSigns(of index: Int, times element: Float, to elements: inout [Float]) {
    let words = elements.count / 64
    for word in 0..<words {
      let bits = CodeFormat.hash((index + 1) << 16 | word)
      for bit in 0..<64 { elements[64 * word + bit] += flipped(element, by: bits >> UInt64(bit)) }
    }
  }

  /// The lowest bit decides.
  @inline(__always) private static func flipped(_ element: Float, by bits: UInt64) -> Float {
    Float(bitPattern: element.bitPattern ^ UInt32(truncatingIfNeeded: bits) &<< 31)
  }

  /// One round flips signs at random, applies the Walsh-Hadamard transform to each group, and deals its results out to all groups. A
  /// few rounds act like a random rotation, in `n log n` steps and without a stored matrix (Ailon and Chazelle, STOC 2006).
  private static func mix(_ input: [Float], round: Int) -> [Float] {
    let groups = input.count / groupSize
    var result = input
    withUnsafeTemporaryAllocation(of: Float.self, capacity: 2 * groupSize) { (buffer) -> Void in
      guard let start = buffer.baseAddress else { preconditionFailure("the buffer is not empty") }
      for group in 0..<groups {
        var source = start
        var target = start + groupSize
        for word in 0..<2 {
          let bits = CodeFormat.hash(round << 12 | group << 1 | word)
          for bit in 0..<64 {
            source[64 * word + bit] = flipped(input[groupSize * group + 64 * word + bit], by: bits >> UInt64(bit))
          }
        }
        // All seven stages of Pease's form of the transform are alike, which lets the compiler vectorize them.
        for _ in 0..<7 {
          for pair in 0..<64 {
            target[pair] = source[2 &* pair] + source[2 &* pair &+ 1]
            target[pair &+ 64] = source[2 &* pair] - source[2 &* pair &+ 1]
          }
          swap(&source, &target)
        }
        for position in 0..<groupSize { result[position * groups + group] = source[position] }
      }
    }
    return result
  }

  // MARK: Queries

  /// The numbers that follow the tables of a prepared query.
  private struct Parameters: BitwiseCopyable {
    /// The estimate of the cosine is `(2 sum − offset) step scale`.
    var offset: Float
    var step: Float
    var length: Float
    /// What a bound allows for rounding the query, and for an orthogonal value's code.
    var margin: Float
    var deviation: Float
  }

  /// Makes the sum of four weights positive.
  private static var bias: Int { 4 * weightMax }

  /// Returns a query as `bound` reads it: the tables of `fs_sum_tiles`, and its `Parameters`. An entry is the sum of the weights of the
  /// dimensions whose bits are set in half a byte.
  ///
  /// `confidence` is the number of standard deviations by which a bound allows for errors.
  static func prepare(_ query: EmbeddingView, length: Double, confidence: Float, _ format: CodeFormat) -> [UInt8]? {
    guard let direction = direction(of: query, length: length, format) else { return nil }
    let step = direction.reduce(0) { max($0, $1.magnitude) } / Float(weightMax)
    var tables = [UInt8](repeating: UInt8(bias), count: 4 * direction.count)
    var offset = 2 * bias * (direction.count / 4)
    var squaredError: Float = 0
    var magnitudes: (exact: Float, rounded: Float) = (0, 0)
    for (position, element) in direction.enumerated() {
      let weight: Float = step > 0 ? (element / step).rounded() : 0
      let table = 16 * (position >> 3) + (position & 4 == 0 ? 0 : tables.count / 2)
      let bit = 1 << (position & 3)
      for entry in table..<table + bit { tables[entry + bit] = tables[entry] &+ UInt8(bitPattern: Int8(weight)) }
      offset += Int(weight)
      magnitudes.exact += element.magnitude
      magnitudes.rounded += weight.magnitude
      squaredError += (element - weight * step) * (element - weight * step)
    }
    let count = Float(direction.count)
    let variance: Float = (.pi / 2 - (format.isProjected ? 0 : 1)) / count
    // This step makes the estimate 1 for the query's own code, so that no search misses a value that equals its query.
    let parameters = Parameters(
      offset: Float(offset), step: step > 0 ? magnitudes.exact / magnitudes.rounded : 0, length: Float(length),
      margin: confidence * (squaredError * .pi / 2 / count).squareRoot(), deviation: confidence * variance.squareRoot())
    return tables + withUnsafeBytes(of: parameters) { [UInt8]($0) }
  }

  /// Returns nil unless `prepare` can return so many bytes.
  static func codeBytes(queryBytes: Int) -> Int? {
    let tableBytes = queryBytes - MemoryLayout<Parameters>.size
    return tableBytes > 0 && tableBytes % (4 * groupSize) == 0 ? tableBytes / 32 + trailerBytes : nil
  }

  /// The block's codes have the length that the query needs. The compiler vectorizes each of the loops.
  static func bound(
    _ block: CodeBlock, _ metric: Metric, _ query: UnsafeRawBufferPointer,
    into results: UnsafeMutableBufferPointer<Float>
  ) {
    guard let tables = query.baseAddress, let bounds = results.baseAddress else { return }
    let own = query.loadUnaligned(fromByteOffset: query.count - MemoryLayout<Parameters>.size, as: Parameters.self)
    let count = results.count
    computeLargestCosines(of: block, tables, own, into: bounds)
    block.lengths.withUnsafeBufferPointer { (lengths) -> Void in
      switch metric {
      case .cosine: for row in 0..<count { bounds[row] = 1 - bounds[row] }
      case .negativeInnerProduct: for row in 0..<count { bounds[row] *= -own.length * lengths[row] }
      default:
        for row in 0..<count {
          let squares: Float = (lengths[row] * lengths[row] + own.length * own.length) * Float(1 - CodeFormat.slack)
          let square: Float = squares - 2 * own.length * lengths[row] * bounds[row]
          bounds[row] = square > 0 ? square : 0
        }
        fs_take_square_roots(bounds, count)
      }
    }
  }

  /// Solves `c − deviation √(1 − c²) = estimate` for its larger root.
  private static func computeLargestCosines(
    of block: CodeBlock, _ tables: UnsafeRawPointer, _ own: Parameters, into cosines: UnsafeMutablePointer<Float>
  ) {
    let count = block.count
    let sums = UnsafeMutablePointer<Int32>.allocate(capacity: block.scales.count)
    let roots = UnsafeMutablePointer<Float>.allocate(capacity: count)
    defer {
      sums.deallocate()
      roots.deallocate()
    }
    fs_sum_tiles(block.bytes, block.scales.count / tileCodes, block.codeBytes - trailerBytes, tables, sums)
    let divisor = 1 + own.deviation * own.deviation
    block.scales.withUnsafeBufferPointer { (scales) -> Void in
      for row in 0..<count {
        let estimate: Float = (2 * Float(sums[row]) - own.offset) * own.step * scales[row] + own.margin
        let atMostOne: Float = estimate < 1 ? estimate : 1
        let clamped: Float = atMostOne > -1 ? atMostOne : -1
        cosines[row] = clamped
        roots[row] = divisor - clamped * clamped
      }
    }
    fs_take_square_roots(roots, count)
    let factor = 1 / divisor
    for row in 0..<count {
      cosines[row] = (cosines[row] + own.deviation * roots[row]) * factor + Float(CodeFormat.slack)
    }
  }
}
