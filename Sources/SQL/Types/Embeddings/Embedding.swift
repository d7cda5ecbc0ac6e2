import FSEncoding
import FSVectors

extension SQLType {
  @inlinable package static var vector: SQLType { SQLType(15_540) }
  @inlinable package static var halfvec: SQLType { SQLType(15_542) }
  @inlinable package static var sparsevec: SQLType { SQLType(15_544) }

  /// Whether this is one of the three types of the extension `vector`. Their arrays have the odd OIDs in between.
  @inlinable package var isEmbedding: Bool { baseOID &- Self.vector.baseOID < 6 && baseOID.isMultiple(of: 2) }

  package var embeddingKind: EmbeddingKind? {
    switch self {
    case .vector: .single
    case .halfvec: .half
    case .sparsevec: .sparse
    default: nil
    }
  }
}

extension EmbeddingKind {
  package var type: SQLType { self == .single ? .vector : self == .half ? .halfvec : .sparsevec }

  /// Throws 22000 or 54000 unless a value can have this many dimensions.
  package func check(dimensions: Int) throws {
    guard dimensions >= 1 else { throw SQLError(.dataException, "\(type.name) must have at least 1 dimension") }
    guard dimensions <= dimensionsMax else {
      throw SQLError(.programLimitExceeded, "\(type.name) cannot have more than \(dimensionsMax) dimensions")
    }
  }

  /// Throws 22000 unless the element is finite, and 22003 if it is too large for `halfvec`.
  func check(element: Float) throws {
    guard element.isFinite else {
      throw SQLError(.dataException, "\(element.isNaN ? "NaN" : "infinite value") not allowed in \(type.name)")
    }
    guard self != .half || element.magnitude < HalfFloat.overflow else {
      throw outOfRange(FloatText.format(Double(element), as: .float4, extraDigits: 1))
    }
  }

  func outOfRange(_ text: [UInt8]) -> SQLError {
    SQLError(.numericValueOutOfRange, "\"\(String(utf8: text))\" is out of range for type \(type.name)")
  }
}

/// A value of `vector`, `halfvec` or `sparsevec` (Docs/Decisions/0232). Every instance satisfies `EmbeddingView.isValid`.
///
/// Values compare element by element, and then by their dimensions. Zero equals minus zero, so equal values can have different bytes.
@usableFromInline package struct Embedding: Sendable {
  /// An element of a sparse value. The index counts from 0.
  package typealias Entry = (index: Int, value: Float)

  /// The cell of a row, which `EmbeddingView` describes.
  package let bytes: [UInt8]

  /// Copies stored bytes, which are not trusted. Throws 22P03.
  package init(cell: UnsafeRawBufferPointer) throws {
    guard EmbeddingView(cell)?.isValid == true else { throw BinaryReader.invalid }
    bytes = [UInt8](copying: cell)
  }

  /// Takes one element for each dimension. Rounds them for `halfvec`, and drops zeros for `sparsevec`. Throws 22000, 22003 or 54000.
  package init(dense elements: [Float], _ kind: EmbeddingKind) throws {
    guard kind != .sparse else {
      let entries: [Entry] = elements.indices.filter { elements[$0] != 0 }.map { (index: $0, value: elements[$0]) }
      try self.init(sparse: entries, dimensions: elements.count)
      return
    }
    try kind.check(dimensions: elements.count)
    for element in elements where !(element.magnitude < HalfFloat.overflow) { try kind.check(element: element) }
    var cell = [kind.rawValue]
    if kind == .half {
      elements.map(HalfFloat.bits).withUnsafeBytes { cell.appendBytes($0) }
    } else {
      elements.withUnsafeBytes { cell.appendBytes($0) }
    }
    self.init(valid: cell)
  }

  private init(valid cell: [UInt8]) { bytes = cell }

  /// Takes entries in ascending order, of which none is zero. Throws 22000 or 54000.
  package init(sparse entries: [Entry], dimensions: Int) throws {
    func invalid(_ message: String) -> SQLError { SQLError(.dataException, message) }
    try EmbeddingKind.sparse.check(dimensions: dimensions)
    try Self.check(entryCount: entries.count)
    var words = [UInt32(dimensions)]
    var previous = -1
    for (index, _) in entries {
      guard (0..<dimensions).contains(index) else { throw invalid("sparsevec index out of bounds") }
      guard index >= previous else { throw invalid("sparsevec indices must be in ascending order") }
      guard index != previous else { throw invalid("sparsevec indices must not contain duplicates") }
      words.append(UInt32(index))
      previous = index
    }
    for (_, value) in entries {
      try EmbeddingKind.sparse.check(element: value)
      guard value != 0 else { throw invalid("binary representation of sparsevec cannot contain zero values") }
      words.append(value.bitPattern)
    }
    var cell = [EmbeddingKind.sparse.rawValue]
    words.withUnsafeBytes { cell.appendBytes($0) }
    bytes = cell
  }

  static func check(entryCount: Int) throws {
    guard entryCount > EmbeddingKind.countMax else { return }
    throw SQLError(.programLimitExceeded, "sparsevec cannot have more than \(EmbeddingKind.countMax) non-zero elements")
  }

  package func withView<Result>(_ body: (EmbeddingView) throws -> Result) rethrows -> Result {
    try bytes.withUnsafeBytes { cell in
      guard let view = EmbeddingView(cell) else { preconditionFailure("an embedding is valid") }
      return try body(view)
    }
  }

  package var kind: EmbeddingKind { withView { $0.kind } }
  package var dimensions: Int { withView { $0.dimensions } }
  /// The stored elements, and the dimension of each.
  package var elements: [Float] { withView { view in (0..<view.count).map { view.value(at: $0) } } }
  package var indices: [Int] { withView { view in (0..<view.count).map { view.index(at: $0) } } }

  // MARK: Dimensions

  /// The error for two operands that do not match.
  package static func differentDimensions(_ kind: EmbeddingKind, _ a: Int, _ b: Int) -> SQLError {
    SQLError(.dataException, "different \(kind.type.name) dimensions \(a) and \(b)")
  }

  /// Throws 22000 unless the value has this many dimensions, as a type modifier requires.
  package func require(dimensions expected: Int) throws {
    guard dimensions != expected else { return }
    throw SQLError(.dataException, "expected \(expected) dimensions, not \(dimensions)")
  }

  // MARK: Order

  /// Returns -1, 0 or 1.
  @inline(never) func compare(_ other: Embedding) -> Int {
    withView { a in other.withView { b in Self.compare(a, b) } }
  }

  /// Finds the first dimension of both in which they differ. One that a sparse value does not store is zero.
  private static func compare(_ a: EmbeddingView, _ b: EmbeddingView) -> Int {
    let end = min(a.dimensions, b.dimensions)
    for position in 0..<max(a.count, b.count) {
      let left = position < a.count ? a.index(at: position) : end
      let right = position < b.count ? b.index(at: position) : end
      guard min(left, right) < end else { break }
      let x: Float = left <= right ? a.value(at: position) : 0
      let y: Float = right <= left ? b.value(at: position) : 0
      if x != y { return x < y ? -1 : 1 }
    }
    return (a.dimensions - b.dimensions).signum()
  }

  /// Appends the encoding of `KeyCodec`. Docs/Internals/Formats-sql.md has the layout.
  ///
  /// Of two sparse values with the same first entries, the next entry decides. An earlier negative one makes its value smaller, and an
  /// earlier positive one larger. The end of a value sorts like an entry there that is below all negative ones.
  @inline(never) func appendKey(to out: inout [UInt8]) {
    withView { view in
      for position in 0..<view.count {
        let value = view.value(at: position)
        if view.kind == .sparse {
          let index = UInt32(view.index(at: position))
          out.appendBigEndian(value < 0 ? index : ~index)
        }
        let bits = value == 0 ? 0 : value.bitPattern
        out.appendBigEndian(value < 0 ? ~bits : bits | 1 << 31)
      }
      if view.kind == .sparse { out.appendBigEndian(UInt32(view.dimensions)) }
      // This is below the first two bytes of every finite element.
      out.appendBigEndian(UInt16(0))
    }
  }
}
