/// Computes lower bounds on the distances of encoded values from one query (`CodeFormat`).
///
/// The bounds of `SignCode` hold with a probability that the query's *confidence* sets. The others are certain. A session and a
/// shard compute the same bound for a code.
package struct CodeQuery: Sendable {
  /// The metric 1 | the query as its kind of code has prepared it. Any bytes are safe.
  package let bytes: [UInt8]

  package init(bytes: [UInt8]) { self.bytes = bytes }

  /// Returns nil if the codes cannot tell which values are near: the query has other dimensions, an extreme length, or the same
  /// distance from all values.
  ///
  /// - Parameter confidence: The number of standard deviations by which a bound allows for the error of an estimate.
  package init?(_ query: EmbeddingView, _ format: CodeFormat, confidence: Float) {
    let metric = format.metric
    let length = query.length
    guard query.dimensions == format.dimensions, !metric.isForBits,
      CodeFormat.safeLengths.contains(length) || length == 0 && (metric == .euclidean || metric == .taxicab),
      let prepared = metric == .taxicab
        ? ByteCode.prepare(query, format) : SignCode.prepare(query, length: length, confidence: confidence, format)
    else { return nil }
    bytes = [metric.rawValue] + prepared
  }

  /// Takes a bit string in ASCII digits. Returns nil if it has another length.
  package init?(digits: [UInt8], _ format: CodeFormat) {
    guard let packed = format.packed(digits) else { return nil }
    bytes = [format.metric.rawValue] + packed
  }

  private var metric: Metric? { bytes.first.flatMap(Metric.init(rawValue:)) }
  var hasSignCodes: Bool { metric.map { !$0.isForBits && $0 != .taxicab } == true && codeBytes != .max }

  /// The length of the codes without their tags. No code has that of an invalid query.
  var codeBytes: Int {
    guard let metric else { return .max }
    let count = bytes.count - 1
    guard !metric.isForBits else { return count > 0 ? count : .max }
    return (metric == .taxicab ? ByteCode.codeBytes(queryBytes: count) : SignCode.codeBytes(queryBytes: count)) ?? .max
  }

  /// Replaces the contents of an array with one bound for each code.
  ///
  /// A value that sorts after all numbers gets infinity. One that always has to be measured gets minus infinity, and so does an invalid
  /// code. No bound is NaN.
  package func computeBounds(of block: CodeBlock, into bounds: inout [Float]) {
    precondition(block.codeBytes == codeBytes, "the block belongs to the query's index")
    if bounds.count != block.count { bounds = [Float](repeating: 0, count: block.count) }
    if let metric, !block.bytes.isEmpty {
      bounds.withUnsafeMutableBufferPointer { (results) -> Void in
        bytes.withUnsafeBytes { Self.bound(block, metric, UnsafeRawBufferPointer(rebasing: $0[1...]), into: results) }
        for position in results.indices {
          results[position] = results[position] > -.infinity ? results[position] : -.infinity
        }
      }
    }
    for (position, bound) in block.exceptions { bounds[position] = bound }
  }

  private static func bound(
    _ block: CodeBlock, _ metric: Metric, _ query: UnsafeRawBufferPointer,
    into bounds: UnsafeMutableBufferPointer<Float>
  ) {
    guard metric.isForBits || metric == .taxicab else { return SignCode.bound(block, metric, query, into: bounds) }
    block.bytes.withUnsafeBytes { (codes) -> Void in
      guard let first = codes.baseAddress, let prepared = query.baseAddress else { return }
      for position in bounds.indices {
        let code = first + position * block.codeBytes
        let bound =
          metric.isForBits
          ? distance(ofBits: code, prepared, words: query.count / 8, metric) * (1 - CodeFormat.slack)
          : ByteCode.bound(of: code, from: prepared, count: query.count / 4)
        bounds[position] = Float(bound)
      }
    }
  }

  private static func distance(ofBits a: UnsafeRawPointer, _ b: UnsafeRawPointer, words: Int, _ metric: Metric)
    -> Double
  {
    var shared = 0
    var different = 0
    for word in 0..<words {
      let first = a.loadUnaligned(fromByteOffset: 8 &* word, as: UInt64.self)
      let second = b.loadUnaligned(fromByteOffset: 8 &* word, as: UInt64.self)
      if metric == .jaccard { shared &+= (first & second).nonzeroBitCount }
      different &+= (first ^ second).nonzeroBitCount
    }
    return metric.distance(sharedBits: shared, differentBits: different)
  }
}
