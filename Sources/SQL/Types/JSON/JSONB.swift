import FSEncoding

/// A `jsonb` value, in a binary form that is read in place (Docs/Decisions/0183).
///
/// `DocumentPart` describes the form, `JSONBView` reads it, and `JSONBBuilder` writes it.
///
/// Invariant: the bytes are a valid encoding. Only `init(validating:)` accepts bytes from outside this module.
@usableFromInline package struct JSONB: Sendable {
  @usableFromInline package typealias Kind = DocumentPart.Kind

  @usableFromInline package let bytes: [UInt8]

  init(encoded bytes: [UInt8]) { self.bytes = bytes }

  /// Copies a document, or a part of one.
  package init(_ view: JSONBView) { bytes = [UInt8](copying: view.bytes) }

  /// Copies untrusted bytes. Throws 22P03, or 54001 if the value is nested too deeply.
  package init(validating bytes: UnsafeRawBufferPointer) throws { self.init(try JSONBView(validating: bytes)) }

  /// Parses UTF-8. Throws 22P02, 22P05, 22003, or the error of a limit.
  package init(text: UnsafeRawBufferPointer) throws {
    var builder = JSONBBuilder(capacity: text.count + 8)
    try builder.append(json: text)
    self = builder.finish()
  }

  package init(text: [UInt8]) throws { self = try text.withUnsafeBytes { try JSONB(text: $0) } }

  package static let null = JSONB(encoded: [Kind.null.rawValue])
  package static let emptyObject = JSONB(encoded: [Kind.object.rawValue, 0])
  package static func bool(_ isTrue: Bool) -> JSONB { JSONB(encoded: [Kind.boolean.rawValue, isTrue ? 1 : 0]) }
  package static func string(_ text: [UInt8]) -> JSONB { JSONB(encoded: [Kind.string.rawValue] + text) }

  package static func number(_ number: Numeric) -> JSONB {
    precondition(number.isFinite, "the numbers of JSON are finite")
    var bytes = [Kind.number.rawValue]
    number.appendText(to: &bytes)
    return JSONB(encoded: bytes)
  }

  /// Returns the one value that `body` appends. Throws if it is too large or too deeply nested, which a recursive query can cause.
  package static func build(capacity: Int = 224, _ body: (inout JSONBBuilder) throws -> Void) throws -> JSONB {
    var builder = JSONBBuilder(capacity: capacity)
    try body(&builder)
    let result = builder.finish()
    guard result.withView({ $0.hasLevels(atMost: SQLLimits.depthMax) }) else { throw SQLError.tooComplex }
    return result
  }

  /// The view and its parts are valid only during the call.
  @inlinable @inline(__always) package func withView<Result>(_ body: (JSONBView) throws -> Result) rethrows -> Result {
    try bytes.withUnsafeBytes { try body(JSONBView(trusted: $0)) }
  }

  package var kind: Kind { withView { $0.kind } }
  package var isScalar: Bool { kind.isScalar }

  // Each of these is nil for a value of another kind.
  package var bool: Bool? { withView { $0.kind == .boolean ? $0.isTrue : nil } }
  package var number: Numeric? { withView { $0.kind == .number ? $0.number : nil } }
  package var string: [UInt8]? { withView { $0.kind == .string ? [UInt8](copying: $0.payload) : nil } }

  package var text: [UInt8] { withView { $0.text } }
  package func appendText(to out: inout [UInt8]) { withView { $0.appendText(to: &out) } }

  func compare(_ other: JSONB) -> Int {
    withView { a in other.withView { b in (a.documentRank - b.documentRank).or(a.compare(b)) } }
  }
}

extension JSONB.Kind {
  /// The result of `jsonb_typeof`.
  package var name: String {
    switch self {
    case .null: "null"
    case .string: "string"
    case .number: "number"
    case .boolean: "boolean"
    case .array: "array"
    case .object: "object"
    }
  }
}

/// A part of a document that keeps the document alive, for code that cannot stay within `JSONB.withView`.
package struct JSONBSlice {
  private let document: JSONB
  private let range: Range<Int>

  package init(_ document: JSONB) { self.init(document, document.bytes.indices) }

  private init(_ document: JSONB, _ range: Range<Int>) {
    self.document = document
    self.range = range
  }

  /// The view and its parts are valid only during the call.
  @inline(__always) package func withView<Result>(_ body: (JSONBView) throws -> Result) rethrows -> Result {
    try document.bytes.withUnsafeBytes { try body(JSONBView(trusted: $0.part(range.lowerBound, range.count))) }
  }

  // These mean the same as in `JSONBView`.
  package var kind: JSONB.Kind { withView { $0.kind } }
  package var count: Int { withView { $0.count } }
  package func key(at position: Int) -> [UInt8] { withView { [UInt8](copying: $0.key(at: position)) } }
  package func position(ofKey key: [UInt8]) -> Int? { withView { view in key.withBytes { view.position(ofKey: $0) } } }

  package subscript(position: Int) -> JSONBSlice { withView { keeping($0[position], of: $0) } }

  /// Keeps a part of the view that `withView` has passed.
  package func keeping(_ part: JSONBView, of whole: JSONBView) -> JSONBSlice {
    let start = Int(bitPattern: part.bytes.baseAddress) - Int(bitPattern: whole.bytes.baseAddress)
    precondition(start >= 0 && start + part.bytes.count <= range.count, "the part is within the slice")
    return JSONBSlice(document, range.lowerBound + start..<range.lowerBound + start + part.bytes.count)
  }

  package var byteCount: Int { range.count }

  /// The part as a document of its own.
  package var copy: JSONB { range.count == document.bytes.count ? document : withView { JSONB($0) } }
}
