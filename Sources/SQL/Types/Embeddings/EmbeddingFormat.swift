import FSEncoding
import FSVectors
import Glibc

// The text and binary forms of embeddings, and their casts. All are those of pgvector 0.8.

extension Embedding {
  // MARK: Text

  /// Parses `[1,2,3]`, or `{1:5,3:7}/3` with indices from 1. Throws 22P02, or the error of an invalid element or size.
  init(text: [UInt8], _ kind: EmbeddingKind) throws {
    var parser = EmbeddingParser(text, kind)
    self = try kind == .sparse ? parser.parseSparse() : parser.parseDense()
  }

  /// Every element has the shortest digits that identify it as a `real`, whatever `extra_float_digits` is.
  var text: [UInt8] {
    withView { view in
      var out: [UInt8] = []
      out.reserveCapacity(12 * view.count + 16)
      out.append(view.kind == .sparse ? "{" : "[")
      for position in 0..<view.count {
        if position > 0 { out.append(",") }
        if view.kind == .sparse {
          appendInt64(Int64(view.index(at: position) + 1), to: &out)
          out.append(":")
        }
        Self.append(view.value(at: position), to: &out)
      }
      out.append(view.kind == .sparse ? "}/" : "]")
      if view.kind == .sparse { appendInt64(Int64(view.dimensions), to: &out) }
      return out
    }
  }

  private static func append(_ element: Float, to out: inout [UInt8]) {
    guard element.magnitude < 1e6 else { return out += FloatText.format(Double(element), as: .float4, extraDigits: 1) }
    // In this range, Swift's text differs only in the `.0` after a whole number.
    var digits = element.description
    digits.withUTF8 { out.appendBytes(UnsafeRawBufferPointer($0)) }
    if element == element.rounded(.towardZero) { out.removeLast(2) }
  }

  // MARK: Binary

  /// Dense: a 16-bit count, 16 zero bits, and the elements. Sparse: the dimensions, the count and zero in 32 bits each, the indices
  /// from 0, and the elements.
  init(from reader: inout BinaryReader, _ kind: EmbeddingKind) throws {
    func checkUnused(_ field: Int) throws {
      guard field == 0 else { throw SQLError(.dataException, "expected unused to be 0, not \(field)") }
    }
    guard kind == .sparse else {
      let count = Int(try reader.read(Int16.self))
      let unused = Int(try reader.read(Int16.self))
      try kind.check(dimensions: count)
      try checkUnused(unused)
      let elements: [Float] = try (0..<count).map { _ in
        kind == .half
          ? Self.value(ofHalf: try reader.read(UInt16.self)) : Float(bitPattern: try reader.read(UInt32.self))
      }
      try self.init(dense: elements, kind)
      return
    }
    let dimensions = Int(try reader.read(Int32.self))
    let count = Int(try reader.read(Int32.self))
    let unused = Int(try reader.read(Int32.self))
    try kind.check(dimensions: dimensions)
    try Self.check(entryCount: count)
    guard (0...dimensions).contains(count) else {
      throw SQLError(.dataException, "a sparsevec of \(dimensions) dimensions cannot have \(count) elements")
    }
    try checkUnused(unused)
    let indices: [Int] = try (0..<count).map { _ in Int(try reader.read(Int32.self)) }
    let entries: [Entry] = try indices.map { (index: $0, value: Float(bitPattern: try reader.read(UInt32.self))) }
    try self.init(sparse: entries, dimensions: dimensions)
  }

  private static func value(ofHalf bits: UInt16) -> Float {
    let magnitude = bits & 0x7FFF
    return magnitude < 0x7C00 ? HalfFloat.value(of: bits) : magnitude == 0x7C00 ? .infinity : .nan
  }

  func appendBinary(to out: inout [UInt8]) {
    withView { view in
      if view.kind == .sparse {
        for field in [view.dimensions, view.count, 0] { out.appendBigEndian(Int32(field)) }
        for position in 0..<view.count { out.appendBigEndian(Int32(view.index(at: position))) }
      } else {
        for field in [view.count, 0] { out.appendBigEndian(Int16(field)) }
      }
      for position in 0..<view.count {
        let element = view.value(at: position)
        if view.kind == .half {
          out.appendBigEndian(HalfFloat.bits(of: element))
        } else {
          out.appendBigEndian(element.bitPattern)
        }
      }
    }
  }

  // MARK: Casts

  /// Returns the first context that allows a cast from or to an embedding, apart from those through the text form.
  static func castContext(from source: SQLType, to target: SQLType) -> Cast.Context? {
    guard let own = source.embeddingKind else {
      return target.isEmbedding && source.element.map(arrayElements.contains) == true ? .assignment : nil
    }
    if let other = target.embeddingKind { return own.rawValue < other.rawValue ? .implicit : .assignment }
    guard target == SQLType.float4.array, own != .sparse else { return nil }
    return own == .single ? .implicit : .assignment
  }

  /// The types whose arrays can be cast to embeddings.
  package static let arrayElements: [SQLType] = [.int4, .float4, .float8, .numeric]

  /// Performs a cast that has a `castContext`.
  static func convert(_ value: Datum, to target: SQLType, _ context: any TypeContext) throws -> Datum {
    guard case .embedding(let source) = value else {
      guard let kind = target.embeddingKind else { preconditionFailure("the cast exists") }
      context.charge(work: value.array.elements.count)
      return .embedding(try Embedding(value.array, kind))
    }
    context.charge(work: min(source.dimensions, EmbeddingKind.countMax) / 4)
    guard let kind = target.embeddingKind else {
      return .list(source.elements.map { Datum.float(Double($0)) }, of: .float4)
    }
    guard source.kind == .sparse else { return .embedding(try Embedding(dense: source.elements, kind)) }
    try kind.check(dimensions: source.dimensions)
    var elements = [Float](repeating: 0, count: source.dimensions)
    for (index, element) in zip(source.indices, source.elements) { elements[index] = element }
    return .embedding(try Embedding(dense: elements, kind))
  }

  private init(_ array: SQLArray, _ kind: EmbeddingKind) throws {
    guard array.inner.isEmpty else { throw SQLError(.dataException, "array must be 1-D") }
    guard !array.elements.contains(where: \.isNull) else {
      throw SQLError(.nullValueNotAllowed, "array must not contain nulls")
    }
    try kind.check(dimensions: array.elements.count)
    let elements: [Float] = try array.elements.map { element in
      switch element {
      case .int(let integer): Float(integer)
      case .numeric(let number): Float(try Cast.convert(number, to: .float4).float)
      default: Float(element.float)
      }
    }
    try self.init(dense: elements, kind)
  }
}

/// Reads the text of an embedding. Spaces may surround every token.
private struct EmbeddingParser {
  private let kind: EmbeddingKind
  /// Its text ends with NUL, for `strtof`.
  private var scanner: TextScanner

  init(_ text: [UInt8], _ kind: EmbeddingKind) {
    self.kind = kind
    scanner = TextScanner(text + [0])
  }

  mutating func parseDense() throws -> Embedding {
    try expect("[")
    var elements: [Float] = []
    if take("]") { try kind.check(dimensions: 0) }
    repeat {
      try kind.check(dimensions: elements.count + 1)
      elements.append(try element())
    } while take(",")
    try expect("]")
    try expectEnd()
    return try Embedding(dense: elements, kind)
  }

  /// Zeros are dropped before their indices are checked.
  mutating func parseSparse() throws -> Embedding {
    try Embedding.check(entryCount: 1 + scanner.text.count { $0.is(",") })
    try expect("{")
    var entries: [Embedding.Entry] = []
    if !take("}") {
      repeat {
        let index = try integer()
        try expect(":")
        let value = try element()
        if value != 0 { entries.append((index - 1, value)) }
      } while take(",")
      try expect("}")
    }
    try expect("/")
    let dimensions = try integer()
    try expectEnd()
    return try Embedding(sparse: entries.sorted { $0.index < $1.index }, dimensions: dimensions)
  }

  private mutating func take(_ character: Unicode.Scalar) -> Bool {
    scanner.skipSpaces()
    return scanner.take(character)
  }

  private mutating func expect(_ character: Unicode.Scalar) throws {
    guard take(character) else { throw malformed(expecting: "\"\(character)\"") }
  }

  private mutating func expectEnd() throws {
    scanner.skipSpaces()
    guard scanner.offset == scanner.text.count - 1 else { throw malformed(expecting: "the end") }
  }

  private mutating func integer() throws -> Int {
    scanner.skipSpaces()
    let isNegative = scanner.takeSign()
    guard let number = scanner.takeNumber() else { throw malformed(expecting: "an integer") }
    return isNegative ? -number : number
  }

  /// A number that is too small becomes zero, unless the value is sparse.
  private mutating func element() throws -> Float {
    scanner.skipSpaces()
    let start = scanner.offset
    let (value, length, isOutOfRange) = scanner.text.withUnsafeBytes { text -> (Float, Int, Bool) in
      guard let base = text.baseAddress else { preconditionFailure("the text ends with NUL") }
      let first = (base + start).assumingMemoryBound(to: CChar.self)
      var end: UnsafeMutablePointer<CChar>?
      errno = 0
      let value = strtof(first, &end)
      return (value, end.map { UnsafePointer($0) - first } ?? 0, errno == ERANGE)
    }
    guard length > 0 else { throw malformed(expecting: "a number") }
    scanner.offset += length
    if isOutOfRange, value.isInfinite || value == 0 && kind == .sparse {
      throw kind.outOfRange(Array(scanner.text[start..<scanner.offset]))
    }
    try kind.check(element: value)
    return value
  }

  private func malformed(expecting expected: String) -> SQLError {
    var error = SQLError.invalidText(kind.type, scanner.text.dropLast())
    error.detail = "Expected \(expected) at byte \(scanner.offset + 1)."
    error.hint = kind == .sparse ? "Write {index:value,...}/dimensions." : "Write [value,...]."
    return error
  }
}
