import FSEncoding

/// Reads an encoded `jsonb` value, or a part of one, in borrowed memory. Docs/Internals/Formats-sql.md has the layout.
///
///     scalar      kind | payload
///     container   kind | items | the offset at which each item ends | the number of items
///
/// The items of an array are its elements. Those of an object are a key and a value for each member, sorted by `compareKeys`. An
/// element is thus found in constant time, and a member by a binary search. Offsets count from the container's own start, so any
/// part is a valid document as it is. They follow the items, so that a writer never has to move what it has written for them.
///
/// A value has only one encoding, and it is nested at most `SQLLimits.depthMax` deep, which bounds the recursion here.
@usableFromInline package struct JSONBView {
  @usableFromInline package let bytes: UnsafeRawBufferPointer

  @inlinable init(trusted bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

  package var kind: JSONB.Kind {
    guard let kind = JSONB.Kind(rawValue: bytes[0]) else { preconditionFailure("a view has a valid encoding") }
    return kind
  }

  /// The characters of a string, or the text of a number.
  package var payload: UnsafeRawBufferPointer { bytes.rest(1) }
  package var isTrue: Bool { kind == .boolean && bytes[1] == 1 }
  /// The value must be a number.
  package var number: Numeric { Numeric(plain: payload) }

  // MARK: - Containers

  /// Returns the bytes of each offset in a container of this size.
  @inline(__always) static func offsetBytes(forSize size: Int) -> Int { size < 1 << 8 ? 1 : size < 1 << 16 ? 2 : 4 }

  /// The end of a container.
  private struct Directory {
    let bytes: UnsafeRawBufferPointer
    let width: Int
    private(set) var itemCount = 0

    @inline(__always) init(_ bytes: UnsafeRawBufferPointer) {
      self.bytes = bytes
      width = JSONBView.offsetBytes(forSize: bytes.count)
      itemCount = number(at: bytes.count &- width)
    }

    @inline(__always) var start: Int { bytes.count &- width &* (itemCount &+ 1) }
    @inline(__always) func end(ofItem item: Int) -> Int { number(at: start &+ width &* item) }

    @inline(__always) func range(ofItem item: Int) -> Range<Int> {
      precondition(item >= 0 && item < itemCount, "the container has the item")
      return (item == 0 ? 1 : end(ofItem: item &- 1))..<end(ofItem: item)
    }

    @inline(__always) subscript(item: Int) -> UnsafeRawBufferPointer {
      let range = range(ofItem: item)
      return bytes.part(range.lowerBound, range.upperBound &- range.lowerBound)
    }

    @inline(__always) private func number(at offset: Int) -> Int {
      switch width {
      case 1: Int(bytes[offset])
      case 2: Int(bytes.littleEndian(offset, as: UInt16.self))
      default: Int(bytes.littleEndian(offset, as: UInt32.self))
      }
    }
  }

  /// The number of elements or members. It is 0 for a scalar.
  package var count: Int { kind.isScalar ? 0 : Directory(bytes).itemCount >> (kind == .object ? 1 : 0) }

  @inline(__always) func range(ofValue position: Int) -> Range<Int> {
    precondition(!kind.isScalar, "only a container has items")
    return Directory(bytes).range(ofItem: kind == .object ? 2 * position + 1 : position)
  }

  /// Returns an element, or the value of a member.
  package subscript(position: Int) -> JSONBView {
    let range = range(ofValue: position)
    return JSONBView(trusted: bytes.part(range.lowerBound, range.count))
  }

  package func key(at position: Int) -> UnsafeRawBufferPointer {
    precondition(kind == .object, "only an object has keys")
    return Directory(bytes)[2 * position]
  }

  /// Keys sort by their length and then by their bytes, as in PostgreSQL.
  @inline(__always) static func compareKeys(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
    a.count == b.count ? a.order(b) : a.count &- b.count
  }

  /// Returns nil unless this is an object with such a member.
  package func position(ofKey key: UnsafeRawBufferPointer) -> Int? {
    guard kind == .object else { return nil }
    let directory = Directory(bytes)
    var low = 0
    var high = directory.itemCount / 2
    while low < high {
      let middle = (low + high) / 2
      let order = Self.compareKeys(directory[2 * middle], key)
      if order == 0 { return middle }
      if order < 0 { low = middle + 1 } else { high = middle }
    }
    return nil
  }

  /// A negative index counts from the end. Returns nil if it is out of range.
  package func position(wrapping index: Int) -> Int? {
    let position = index < 0 ? index + count : index
    return position >= 0 && position < count ? position : nil
  }

  package subscript(key key: [UInt8]) -> JSONBView? { key.withBytes { position(ofKey: $0) }.map { self[$0] } }

  /// A negative index counts from the end. A scalar is treated as an array of one element.
  package subscript(index index: Int) -> JSONBView? {
    guard kind == .array else { return kind.isScalar && (index == 0 || index == -1) ? self : nil }
    return position(wrapping: index).map { self[$0] }
  }

  /// A scalar or an empty container has one level. Each level takes a byte or more, so small values need no visit.
  package func hasLevels(atMost levels: Int) -> Bool {
    bytes.count <= levels || levels > 0 && (0..<count).allSatisfy { self[$0].hasLevels(atMost: levels - 1) }
  }

  // MARK: - Validation

  /// Checks untrusted bytes in one pass. Throws 22P03, or 54001 if the value is nested too deeply.
  package init(validating bytes: UnsafeRawBufferPointer) throws {
    guard try Self.isValue(bytes, levels: SQLLimits.depthMax) else { throw BinaryReader.invalid }
    self.bytes = bytes
  }

  @inline(__always) private static func isValue(_ bytes: UnsafeRawBufferPointer, levels: Int) throws -> Bool {
    guard !bytes.isEmpty, let kind = JSONB.Kind(rawValue: bytes[0]) else { return false }
    return kind.isScalar ? isScalar(bytes, of: kind) : try isContainer(bytes, hasKeys: kind == .object, levels: levels)
  }

  @inline(__always) private static func isScalar(_ bytes: UnsafeRawBufferPointer, of kind: JSONB.Kind) -> Bool {
    switch kind {
    case .null: bytes.count == 1
    case .boolean: bytes.count == 2 && bytes[1] <= 1
    case .string: bytes.rest(1).isValidText
    case .number: Numeric.isCanonical(bytes.rest(1))
    case .array, .object: false
    }
  }

  private static func isContainer(_ bytes: UnsafeRawBufferPointer, hasKeys: Bool, levels: Int) throws -> Bool {
    let directory = Directory(bytes)
    let limit = directory.start
    guard limit >= 1, !hasKeys || directory.itemCount & 1 == 0 else { return false }
    guard levels > 1 || directory.itemCount == 0 else { throw SQLError.tooComplex }
    var start = 1
    var previousKey = bytes
    for item in 0..<directory.itemCount {
      let end = directory.end(ofItem: item)
      guard start <= end, end <= limit else { return false }
      let part = bytes.part(start, end &- start)
      if hasKeys, item & 1 == 0 {
        guard part.isValidText, item == 0 || compareKeys(previousKey, part) < 0 else { return false }
        previousKey = part
      } else {
        guard try isValue(part, levels: levels &- 1) else { return false }
      }
      start = end
    }
    return start == limit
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
    if Self.appendText(ifPlain: bytes, levels: SQLLimits.depthMax, isCompact: isCompact, to: &out) { return }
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

  /// Checks and prints untrusted bytes in a single pass. Returns false, and appends nothing, if they are invalid or large, if they
  /// have more levels of containers, or if a string needs escapes.
  package static func appendText(
    ifPlain bytes: UnsafeRawBufferPointer, levels: Int, isCompact: Bool, to out: inout [UInt8]
  ) -> Bool {
    // Without escapes, no byte of the encoding gives more than four of text. Only small values reserve that much.
    guard bytes.count <= 4_096 else { return false }
    var isWritten = false
    out.appendFields(bytesMax: 4 * bytes.count) { fields in
      var attempt = fields
      isWritten = write(value: bytes, levels: levels, isCompact: isCompact, to: &attempt)
      if isWritten { fields = attempt }
    }
    return isWritten
  }

  @inline(__always) private static func write(
    value: UnsafeRawBufferPointer, levels: Int, isCompact: Bool,
    to fields: inout FieldWriter
  ) -> Bool {
    guard !value.isEmpty, let kind = JSONB.Kind(rawValue: value[0]) else { return false }
    if kind == .string { return write(string: value.rest(1), to: &fields) }
    guard kind.isScalar else {
      return levels > 0
        && write(container: value, hasKeys: kind == .object, levels: levels &- 1, isCompact: isCompact, to: &fields)
    }
    guard isScalar(value, of: kind) else { return false }
    if kind == .number {
      fields.writeBytes(value.rest(1))
    } else {
      fields.writeBytes(kind == .null ? "null" : value[1] == 1 ? "true" : "false")
    }
    return true
  }

  @inline(__always) private static func write(string text: UnsafeRawBufferPointer, to fields: inout FieldWriter) -> Bool
  {
    guard isShortAndPlain(text) else { return write(otherString: text, to: &fields) }
    fields.write(UInt8(ascii: "\""))
    fields.writeBytes(text)
    fields.write(UInt8(ascii: "\""))
    return true
  }

  /// Whether the text has at most 16 bytes of ASCII that need no escapes. It is tested as two words, which may overlap. A control
  /// character, a quote or a backslash makes one of the subtractions borrow, which sets the highest bit of that byte.
  @inline(__always) private static func isShortAndPlain(_ text: UnsafeRawBufferPointer) -> Bool {
    @inline(__always) func isPlain(_ word: UInt64) -> Bool {
      let ones: UInt64 = 0x0101_0101_0101_0101
      let controls: UInt64 = word &- 0x20 &* ones
      let quotes: UInt64 = (word ^ 0x22 &* ones) &- ones
      let backslashes: UInt64 = (word ^ 0x5C &* ones) &- ones
      return (word | controls | quotes | backslashes) & (0x80 &* ones) == 0
    }
    if text.count >= 8 {
      return text.count <= 16 && isPlain(text.littleEndian(0)) && isPlain(text.littleEndian(text.count &- 8))
    }
    guard text.count >= 4 else { return text.allSatisfy { $0 &- 0x20 < 0x60 && !$0.is("\"") && !$0.is("\\") } }
    let first: UInt32 = text.littleEndian(0)
    let last: UInt32 = text.littleEndian(text.count &- 4)
    return isPlain(UInt64(first) << 32 | UInt64(last))
  }

  @inline(never) private static func write(otherString text: UnsafeRawBufferPointer, to fields: inout FieldWriter)
    -> Bool
  {
    isUTF8(text) && fields.writeJSONString(ifPlain: text)
  }

  /// Makes the same checks as `isContainer`.
  private static func write(
    container bytes: UnsafeRawBufferPointer, hasKeys: Bool, levels: Int, isCompact: Bool, to fields: inout FieldWriter
  ) -> Bool {
    let directory = Directory(bytes)
    let limit = directory.start
    guard limit >= 1, !hasKeys || directory.itemCount & 1 == 0 else { return false }
    fields.write(hasKeys ? UInt8(ascii: "{") : UInt8(ascii: "["))
    var start = 1
    var previousKey = bytes
    for item in 0..<directory.itemCount {
      let end = directory.end(ofItem: item)
      guard start <= end, end <= limit else { return false }
      let isKey = hasKeys && item & 1 == 0
      if item > 0 { fields.write(hasKeys && !isKey ? UInt8(ascii: ":") : UInt8(ascii: ",")) }
      if item > 0, !isCompact { fields.write(UInt8(ascii: " ")) }
      let part = bytes.part(start, end &- start)
      if isKey {
        guard item == 0 || compareKeys(previousKey, part) < 0, write(string: part, to: &fields) else {
          return false
        }
        previousKey = part
      } else {
        guard write(value: part, levels: levels, isCompact: isCompact, to: &fields) else {
          return false
        }
      }
      start = end
    }
    fields.write(hasKeys ? UInt8(ascii: "}") : UInt8(ascii: "]"))
    return start == limit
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

  /// The operator `?`: whether the text is a key, an element, or the value itself.
  package func has(_ name: UnsafeRawBufferPointer) -> Bool {
    func isName(_ value: JSONBView) -> Bool { value.kind == .string && value.payload.equals(name) }
    if kind == .object { return position(ofKey: name) != nil }
    return isName(self) || (0..<count).contains { isName(self[$0]) }
  }

  /// The operator `@>`. `willSearch` gets the bytes of an array before each pass over it, and can end a long search by throwing.
  package func contains(_ other: JSONBView, isTopLevel: Bool = true, willSearch: (Int) throws -> Void) rethrows -> Bool
  {
    guard kind == other.kind else {
      return isTopLevel && kind == .array && other.kind.isScalar
        && (0..<count).contains { self[$0].compare(other) == 0 }
    }
    if kind.isScalar { return kind == .number ? compare(other) == 0 : bytes.equals(other.bytes) }
    for position in 0..<other.count {
      let wanted = other[position]
      var candidates = 0..<count
      if kind == .object {
        guard let member = self.position(ofKey: other.key(at: position)) else { return false }
        candidates = member..<member + 1
      } else {
        try willSearch(bytes.count)
      }
      guard try candidates.contains(where: { try self[$0].contains(wanted, isTopLevel: false, willSearch: willSearch) })
      else { return false }
    }
    return true
  }
}
