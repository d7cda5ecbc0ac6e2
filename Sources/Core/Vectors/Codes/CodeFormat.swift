/// How an index of embeddings reduces a value to a short *code*, from which `CodeQuery` derives a lower bound on its distance
/// (Docs/Decisions/0234).
///
///     euclidean, inner product, cosine     one bit for each dimension | length 4 | scale 4 | tag 1        `SignCode`
///     taxicab                              one byte for each dimension | least 4 | step 4 | error 4 | tag 1   `ByteCode`
///     hamming, jaccard                     the bits themselves | tag 1
///
/// A code depends only on its value, so an index needs no training and does not age. Codes are stored, and must be the same on
/// every processor and in every release. The tag comes last, so a reader finds a code at the end of an entry without parsing it.
package struct CodeFormat: Equatable, Sendable {
  /// A code has no other bytes unless the tag is `bounded`.
  enum Tag: UInt8 {
    /// The distance is null or NaN, which sort after all numbers.
    case last
    case bounded
    /// The value is so long or so short that its distance overflows or underflows. Every search has to measure it.
    case unbounded
  }

  package let metric: Metric
  /// For a bit string, its length.
  package let dimensions: Int
  private let isSparse: Bool

  /// A sparse embedding with more dimensions is first mapped to this many.
  static var projectedDimensions: Int { 512 }
  package static var bitsMax: Int { 64_000 }
  package static var nullCode: [UInt8] { [Tag.last.rawValue] }

  /// `kind` is nil for bit strings. Returns nil unless an index can order such values by the metric.
  package init?(_ metric: Metric, of kind: EmbeddingKind?, dimensions: Int) {
    guard metric != .innerProduct, metric != .squaredEuclidean, metric.isForBits == (kind == nil), dimensions > 0,
      dimensions <= kind?.dimensionsMax ?? Self.bitsMax
    else { return nil }
    self.metric = metric
    self.dimensions = dimensions
    isSparse = kind == .sparse
  }

  var isProjected: Bool { isSparse && dimensions > Self.projectedDimensions }
  /// The dimensions that are encoded.
  var width: Int { isProjected ? Self.projectedDimensions : dimensions }

  /// Returns the work of encoding an embedding with this many stored elements, in units of 100 instructions.
  package func work(elements: Int) -> Int { isProjected ? width + 20 * elements : width }

  /// Returns the code of an embedding, or nil if it has other dimensions.
  package func code(of value: EmbeddingView) -> [UInt8]? {
    guard value.dimensions == dimensions, !metric.isForBits else { return nil }
    let length = value.length
    guard length == 0 || Self.safeLengths.contains(length) else { return [Tag.unbounded.rawValue] }
    if length == 0, metric == .cosine { return Self.nullCode }
    let body = metric == .taxicab ? ByteCode.encode(value, self) : SignCode.encode(value, length: length, self)
    return body.map { $0 + [Tag.bounded.rawValue] } ?? [Tag.unbounded.rawValue]
  }

  /// Returns the code of a bit string in ASCII digits, or nil if it has another length.
  package func code(ofDigits digits: [UInt8]) -> [UInt8]? { packed(digits).map { $0 + [Tag.bounded.rawValue] } }

  /// The result is padded to whole words.
  func packed(_ digits: [UInt8]) -> [UInt8]? {
    guard digits.count == dimensions, metric.isForBits else { return nil }
    var bytes = [UInt8](repeating: 0, count: (dimensions + 63) / 64 * 8)
    for position in digits.indices { bytes[position >> 3] |= (digits[position] & 1) << UInt8(position & 7) }
    return bytes
  }

  /// The squares of these are normal numbers in binary32.
  static var safeLengths: ClosedRange<Double> { 1e-15...1e18 }
  /// Covers the relative rounding error of a distance that is summed in binary32.
  static var slack: Double { 2e-5 }

  /// The finalizer of SplitMix64. It supplies all random choices.
  static func hash(_ number: Int) -> UInt64 {
    var bits = UInt64(number) &* 0x9E37_79B9_7F4A_7C15 &+ 0x9E37_79B9_7F4A_7C15
    bits = (bits ^ (bits >> 30)) &* 0xBF58_476D_1CE4_E5B9
    bits = (bits ^ (bits >> 27)) &* 0x94D0_49BB_1331_11EB
    return bits ^ (bits >> 31)
  }
}

extension EmbeddingView {
  /// The Euclidean length.
  var length: Double {
    var square = 0.0
    for position in 0..<count { square += Double(value(at: position)) * Double(value(at: position)) }
    return square.squareRoot()
  }
}

extension [UInt8] {
  mutating func append(float: Float) { Swift.withUnsafeBytes(of: float) { self += $0 } }
}
