import FSEncoding

/// Reads a valid `jsonb` value, or a part of one, in borrowed memory. `DocumentPart` describes the encoding, and navigates it.
///
/// A value has only one encoding, and it is nested at most `SQLLimits.depthMax` deep, which bounds the recursion here.
@usableFromInline package struct JSONBView {
  @usableFromInline package let bytes: UnsafeRawBufferPointer

  @inlinable init(trusted bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

  @inlinable package var part: DocumentPart {
    @inline(__always) get { Self.undamaged(try? DocumentPart(bytes, isValidated: true)) }
  }

  @inlinable @inline(__always) static func undamaged<Value>(_ value: Value?) -> Value {
    guard let value else { preconditionFailure("a view has a valid encoding") }
    return value
  }

  @inlinable package var kind: JSONB.Kind { @inline(__always) get { part.kind } }

  /// The characters of a string, or the text of a number.
  @inlinable package var payload: UnsafeRawBufferPointer { bytes.rest(1) }
  package var isTrue: Bool { kind == .boolean && bytes[1] == 1 }
  /// The value must be a number.
  package var number: Numeric { Numeric(plain: payload) }

  // MARK: - Containers

  private var children: DocumentPart.Children { @inline(__always) get { Self.undamaged(try? part.children()) } }

  /// The number of elements or members. It is 0 for a scalar.
  package var count: Int { kind.isScalar ? 0 : children.count }

  /// Returns an element, or the value of a member.
  package subscript(position: Int) -> JSONBView {
    JSONBView(trusted: Self.undamaged(try? children.value(at: position)).bytes)
  }

  package func key(at position: Int) -> UnsafeRawBufferPointer { Self.undamaged(try? children.key(at: position)) }

  /// Returns nil unless this is an object with such a member.
  package func position(ofKey key: UnsafeRawBufferPointer) -> Int? {
    kind == .object ? try? children.position(ofKey: key) : nil
  }

  /// A negative index counts from the end. Returns nil if it is out of range.
  package func position(wrapping index: Int) -> Int? {
    let position = index < 0 ? index + count : index
    return position >= 0 && position < count ? position : nil
  }

  package subscript(key key: [UInt8]) -> JSONBView? { key.withBytes { position(ofKey: $0) }.map { self[$0] } }

  /// A scalar or an empty container has one level. Each level takes a byte or more, so small values need no visit.
  package func hasLevels(atMost levels: Int) -> Bool {
    bytes.count <= levels || levels > 0 && (0..<count).allSatisfy { self[$0].hasLevels(atMost: levels - 1) }
  }

  // MARK: - Validation

  /// Checks untrusted bytes in one pass. Throws 22P03, or 54001 if the value is nested too deeply.
  package init(validating bytes: UnsafeRawBufferPointer) throws {
    switch Self.flaw(in: bytes, levels: SQLLimits.depthMax) {
    case nil: self.bytes = bytes
    case .damaged: throw BinaryReader.invalid
    case .tooDeep: throw SQLError.tooComplex
    }
  }

  /// Validates a part that has been found in place, unless its document is known to be valid.
  @inlinable @inline(__always) package init(_ part: DocumentPart) throws(DocumentPart.Damage) {
    guard part.isValidated || Self.isValid(part.bytes) else { throw DocumentPart.Damage() }
    bytes = part.bytes
  }

  @usableFromInline static func isValid(_ bytes: UnsafeRawBufferPointer) -> Bool {
    flaw(in: bytes, levels: SQLLimits.depthMax) == nil
  }

  private enum Flaw { case damaged, tooDeep }

  @inline(__always) private static func flaw(in bytes: UnsafeRawBufferPointer, levels: Int) -> Flaw? {
    guard let value = try? DocumentPart(bytes) else { return .damaged }
    guard value.kind.isScalar else { return flaw(inContainer: bytes, hasKeys: value.kind == .object, levels: levels) }
    return isValid(scalar: value) ? nil : .damaged
  }

  @inline(__always) private static func isValid(scalar: DocumentPart) -> Bool {
    switch scalar.kind {
    case .null: scalar.bytes.count == 1
    case .boolean: scalar.bytes.count == 2 && scalar.bytes[1] <= 1
    case .string: scalar.payload.isValidText
    case .number: Numeric.isCanonical(scalar.payload)
    case .array, .object: false
    }
  }

  private static func flaw(inContainer bytes: UnsafeRawBufferPointer, hasKeys: Bool, levels: Int) -> Flaw? {
    guard let directory = try? DocumentDirectory(bytes), !hasKeys || directory.itemCount & 1 == 0 else {
      return .damaged
    }
    guard levels > 1 || directory.itemCount == 0 else { return .tooDeep }
    var offset = 1
    var item = 0
    var previousKey = bytes
    while item < directory.itemCount {
      if hasKeys {
        guard let key = try? directory.take(item, at: &offset), key.isValidText,
          item == 0 || DocumentPart.compareKeys(previousKey, key) < 0
        else { return .damaged }
        previousKey = key
        item &+= 1
      }
      guard let value = try? directory.take(item, at: &offset) else { return .damaged }
      if let flaw = flaw(in: value, levels: levels &- 1) { return flaw }
      item &+= 1
    }
    return offset == directory.start ? nil : .damaged
  }

  // MARK: - Output

  package var datum: Datum { .jsonb(JSONB(self)) }

  /// The result of `->>`: a string without its quotes, or null for JSON's null.
  package var unquoted: Datum {
    switch kind {
    case .null: .null
    case .string, .number: .bytes([UInt8](copying: payload))
    case .boolean, .array, .object: .bytes(text)
    }
  }

  package var text: [UInt8] {
    var out: [UInt8] = []
    out.reserveCapacity(bytes.count + bytes.count / 2)
    appendText(to: &out)
    return out
  }

  /// A space follows each comma and colon, unless the text `isCompact`.
  package func appendText(isCompact: Bool = false, to out: inout [UInt8]) {
    if Self.appendText(ifPlain: part, levels: SQLLimits.depthMax, isCompact: isCompact, to: &out) { return }
    if kind == .string { return appendJSONString(payload, to: &out) }
    if kind == .number { return out.appendBytes(payload) }
    out.append(openingBracket)
    for position in 0..<count {
      if position > 0 { append(isCompact ? "," : ", ", to: &out) }
      if kind == .object {
        appendJSONString(key(at: position), to: &out)
        append(isCompact ? ":" : ": ", to: &out)
      }
      self[position].appendText(isCompact: isCompact, to: &out)
    }
    out.append(closingBracket)
  }

  private var openingBracket: UInt8 { kind == .object ? UInt8(ascii: "{") : UInt8(ascii: "[") }
  private var closingBracket: UInt8 { kind == .object ? UInt8(ascii: "}") : UInt8(ascii: "]") }

  /// Prints a value with one check of the capacity, and if necessary validates it in the same pass. Returns false, and appends nothing,
  /// if it is invalid or large, if it has more levels of containers, or if a string needs escapes.
  package static func appendText(ifPlain value: DocumentPart, levels: Int, isCompact: Bool, to out: inout [UInt8])
    -> Bool
  {
    // Without escapes, no byte of the encoding gives more than four of text. Only small values reserve that much.
    guard value.bytes.count <= 4_096 else { return false }
    var isWritten = false
    out.appendFields(bytesMax: 4 * value.bytes.count + 8) { fields in
      var attempt = fields
      isWritten = write(value, levels: levels, separatorBytes: isCompact ? 1 : 2, to: &attempt)
      if isWritten { fields = attempt }
    }
    return isWritten
  }

  @inline(__always) private static func write(
    _ value: DocumentPart, levels: Int, separatorBytes: Int, to fields: inout FieldWriter
  ) -> Bool {
    if value.kind == .string { return write(string: value.payload, to: &fields) }
    guard value.kind.isScalar else {
      // Passing a copy lets the caller keep its writer in registers.
      var nested = fields
      defer { fields = nested }
      return levels > 0 && write(container: value, levels: levels &- 1, separatorBytes: separatorBytes, to: &nested)
    }
    guard value.isValidated || isValid(scalar: value) else { return false }
    switch value.kind {
    case .number: fields.writeShortBytes(value.payload)
    case .null: fields.writeBytes("null")
    default: if value.bytes[1] == 1 { fields.writeBytes("true") } else { fields.writeBytes("false") }
    }
    return true
  }

  /// Makes the same checks as `flaw(inContainer:)`.
  private static func write(container: DocumentPart, levels: Int, separatorBytes: Int, to target: inout FieldWriter)
    -> Bool
  {
    let comma = UInt64(UInt8(ascii: ",")) | UInt64(UInt8(ascii: " ")) << 8
    let colon = UInt64(UInt8(ascii: ":")) | UInt64(UInt8(ascii: " ")) << 8
    let hasKeys = container.kind == .object
    guard let directory = try? DocumentDirectory(container.bytes), !hasKeys || directory.itemCount & 1 == 0 else {
      return false
    }
    var fields = target
    var offset = 1
    var item = 0
    var previousKey = container.bytes
    fields.write(hasKeys ? UInt8(ascii: "{") : UInt8(ascii: "["))
    while item < directory.itemCount {
      if item > 0 { fields.write(comma, length: separatorBytes) }
      if hasKeys {
        guard let key = try? directory.take(item, at: &offset),
          container.isValidated || item == 0 || DocumentPart.compareKeys(previousKey, key) < 0,
          write(string: key, to: &fields)
        else { return false }
        fields.write(colon, length: separatorBytes)
        previousKey = key
        item &+= 1
      }
      guard let value = try? DocumentPart(directory.take(item, at: &offset), isValidated: container.isValidated),
        write(value, levels: levels, separatorBytes: separatorBytes, to: &fields)
      else { return false }
      item &+= 1
    }
    fields.write(hasKeys ? UInt8(ascii: "}") : UInt8(ascii: "]"))
    target = fields
    return offset == directory.start
  }

  @inline(__always) private static func write(string text: UnsafeRawBufferPointer, to fields: inout FieldWriter) -> Bool
  {
    guard isShortAndPlain(text) || isPlain(text) else { return false }
    fields.write(UInt8(ascii: "\""))
    fields.writeShortBytes(text)
    fields.write(UInt8(ascii: "\""))
    return true
  }

  @inline(never) private static func isPlain(_ text: UnsafeRawBufferPointer) -> Bool {
    !needsJSONEscapes(text) && isUTF8(text)
  }

  /// Whether the text has 1 to 16 bytes of ASCII that need no escapes. It is tested as one or two words, which may overlap. A control
  /// character, a quote or a backslash makes one of the subtractions borrow, which sets the highest bit of that byte.
  @inline(__always) private static func isShortAndPlain(_ text: UnsafeRawBufferPointer) -> Bool {
    @inline(__always) func isPlain(_ word: UInt64) -> Bool {
      let ones: UInt64 = 0x0101_0101_0101_0101
      let controls: UInt64 = word &- 0x20 &* ones
      let quotes: UInt64 = (word ^ 0x22 &* ones) &- ones
      let backslashes: UInt64 = (word ^ 0x5C &* ones) &- ones
      return (word | controls | quotes | backslashes) & (0x80 &* ones) == 0
    }
    guard text.count > 8 else { return !text.isEmpty && isPlain(text.foldedWord) }
    return text.count <= 16 && isPlain(text.littleEndian(0)) && isPlain(text.littleEndian(text.count &- 8))
  }

  /// Writes one element or member per line, as `jsonb_pretty` does. Throws 54000.
  package func appendIndented(level: Int = 0, to out: inout [UInt8]) throws {
    guard !kind.isScalar else { return appendText(to: &out) }
    func startLine(level: Int) throws {
      out.append("\n")
      out += repeatElement(UInt8(ascii: " "), count: 4 * level)
      try SQLLimits.checkLength(out.count)
    }
    out.append(openingBracket)
    for position in 0..<count {
      if position > 0 { out.append(",") }
      try startLine(level: level + 1)
      if kind == .object {
        appendJSONString(key(at: position), to: &out)
        out.append(": ")
      }
      try self[position].appendIndented(level: level + 1, to: &out)
    }
    try startLine(level: level)
    out.append(closingBracket)
  }

  // MARK: - Comparison

  var rank: Int { Int(kind.rawValue) }
  /// The rank of a whole value. In PostgreSQL, an empty array sorts before all scalars, but only at the top level.
  var documentRank: Int { kind == .array && count == 0 ? -1 : rank }

  package func compare(_ other: JSONBView) -> Int {
    guard kind == other.kind else { return rank - other.rank }
    if kind == .number { return Numeric.compare(canonical: payload, other.payload) }
    if kind.isScalar { return payload.order(other.payload) }
    guard count == other.count else { return count - other.count }
    for position in 0..<count {
      let keyOrder = kind == .object ? key(at: position).order(other.key(at: position)) : 0
      let order = keyOrder.or(self[position].compare(other[position]))
      if order != 0 { return order }
    }
    return 0
  }

  func hash(into hasher: inout Hasher) {
    if kind == .number { return Datum.numeric(number).hash(into: &hasher) }
    if kind.isScalar { return hasher.combine(bytes: bytes) }
    for position in 0..<count {
      if kind == .object { hasher.combine(bytes: key(at: position)) }
      self[position].hash(into: &hasher)
    }
  }
}
