import FSEncoding

/// The text and binary forms of the values of one range or multirange type.
struct RangeFormat {
  /// The bits of the byte with which the binary form of a range starts.
  private enum Flag {
    static let empty: UInt8 = 1
    static let lowerInclusive: UInt8 = 2
    static let upperInclusive: UInt8 = 4
    static let lowerInfinite: UInt8 = 8
    static let upperInfinite: UInt8 = 16
  }

  private let type: SQLType
  private let subtype: SQLType

  init(_ type: SQLType) throws {
    guard let subtype = type.rangeSubtype else {
      throw SQLError(.datatypeMismatch, "type \(type.displayName) is not a range type")
    }
    try StackGuard.check()
    self.type = type
    self.subtype = subtype
  }

  // MARK: - Text

  func text(of list: RangeList, _ context: any TypeContext) throws -> [UInt8] {
    let isMultirange = type.isMultirange
    guard isMultirange || !list.isEmpty else { return Array("empty".utf8) }
    var out: [UInt8] = []
    func append(_ cut: RangeList.Cut) throws {
      guard !cut.value.isNull else { return }
      let text = try TextFormat.format(cut.value, as: subtype, context)
      let needsQuotes = text.isEmpty || text.contains { $0.isSpace || "()[],\"\\".utf8.contains($0) }
      out += needsQuotes ? ArrayText.quoted(text) { $0 } : text
      try SQLLimits.checkLength(out.count)
    }
    if isMultirange { out.append("{") }
    for (position, span) in list.spans.enumerated() {
      if position > 0 { out.append(",") }
      out.append(span.lower.side == .below ? "[" : "(")
      try append(span.lower)
      out.append(",")
      try append(span.upper)
      out.append(span.upper.side == .above ? "]" : ")")
    }
    if isMultirange { out.append("}") }
    return out
  }

  /// Throws 22P02, 22000, or the error of a bound.
  func parse(text: [UInt8], _ context: any TypeContext) throws -> Datum {
    var scanner = TextScanner(text)
    scanner.skipSpaces()
    guard type.isMultirange else { return .ranges(try range(&scanner, isLast: true, context)) }
    guard scanner.take("{") else { throw malformed(scanner, "Missing left brace.") }
    scanner.skipSpaces()
    var spans: [RangeList.Span] = []
    var bytes = 0
    if !scanner.take("}") {
      repeat {
        scanner.skipSpaces()
        let range = try range(&scanner, isLast: false, context)
        bytes += range.byteCount
        try SQLLimits.checkMemory(bytes)
        context.noteValue(bytes: bytes)
        spans += range.spans
      } while scanner.take(",")
      guard scanner.take("}") else { throw malformed(scanner, "Expected comma or end of multirange.") }
    }
    try finish(&scanner, isLast: true)
    return .ranges(try RangeList(merging: spans))
  }

  private func range(_ scanner: inout TextScanner, isLast: Bool, _ context: any TypeContext) throws -> RangeList {
    context.charge(work: 16)
    let word: [UInt8] = scanner.take { $0.isLetter }.map { $0.lowercased }
    if word.elementsEqual("empty".utf8) {
      try finish(&scanner, isLast: isLast)
      return .empty
    }
    let includesLower = scanner.take("[")
    guard word.isEmpty, includesLower || scanner.take("(") else {
      throw malformed(scanner, "Missing left parenthesis or bracket.")
    }
    let lower = try bound(&scanner)
    guard scanner.take(",") else { throw malformed(scanner, "Missing comma after lower bound.") }
    let upper = try bound(&scanner)
    let includesUpper = scanner.take("]")
    guard includesUpper || scanner.take(")") else { throw malformed(scanner, "Too many commas.") }
    try finish(&scanner, isLast: isLast)
    func value(_ text: [UInt8]?) throws -> Datum {
      let value: Datum = try text.map { try TextFormat.parse($0, as: subtype, context) } ?? .null
      context.noteValue(bytes: value.byteCount)
      return value
    }
    return try RangeList(
      from: RangeList.Cut(lower: value(lower), isInclusive: includesLower),
      to: RangeList.Cut(upper: value(upper), isInclusive: includesUpper), as: type)
  }

  /// Returns nil if the bound is omitted.
  private func bound(_ scanner: inout TextScanner) throws -> [UInt8]? {
    let start = scanner.offset
    guard let text = ArrayText.field(&scanner, until: ",)]") else {
      throw malformed(scanner, "Unexpected end of input.")
    }
    return scanner.offset == start ? nil : text
  }

  private func finish(_ scanner: inout TextScanner, isLast: Bool) throws {
    scanner.skipSpaces()
    guard !isLast || scanner.isAtEnd else { throw malformed(scanner, "There is more text after the value.") }
  }

  private func malformed(_ scanner: TextScanner, _ detail: String) -> SQLError {
    let noun = type.isMultirange ? "multirange" : "range"
    return SQLError(
      .invalidTextRepresentation, "malformed \(noun) literal: \"\(String(utf8: scanner.text))\"", detail: detail)
  }

  // MARK: - Binary

  /// `appendSized` writes the length and the bytes of a bound.
  func append(_ list: RangeList, to out: inout [UInt8], appendSized: (Datum, SQLType, inout [UInt8]) throws -> Void)
    throws
  {
    let isMultirange = type.isMultirange
    let spans = list.spans
    if isMultirange { out.appendBigEndian(Int32(spans.count)) } else if spans.isEmpty { out.append(Flag.empty) }
    for (lower, upper) in spans {
      let start = out.count
      if isMultirange { out.appendBigEndian(Int32(0)) }
      let lowerFlag: UInt8 =
        lower.side == .belowAll ? Flag.lowerInfinite : lower.side == .below ? Flag.lowerInclusive : 0
      let upperFlag: UInt8 =
        upper.side == .aboveAll ? Flag.upperInfinite : upper.side == .above ? Flag.upperInclusive : 0
      out.append(lowerFlag | upperFlag)
      for bound in [lower.value, upper.value] where !bound.isNull { try appendSized(bound, subtype, &out) }
      if isMultirange { out.patch(Int32(clamping: out.count - start - 4).byteSwapped, at: start) }
    }
  }

  /// Parses untrusted bytes. Throws 22P03, 22000, or the error of a bound.
  func parse(binary bytes: [UInt8], parseBound: ([UInt8], SQLType) throws -> Datum) throws -> Datum {
    guard type.isMultirange else { return .ranges(try range(bytes, parseBound)) }
    var reader = BinaryReader(bytes)
    var spans: [RangeList.Span] = []
    var size = 0
    for _ in 0..<(try reader.read(UInt32.self)) {
      let range = try range(reader.readSized() ?? [], parseBound)
      size += range.byteCount
      try SQLLimits.checkMemory(size)
      spans += range.spans
    }
    guard reader.isAtEnd else { throw BinaryReader.invalid }
    return .ranges(try RangeList(merging: spans))
  }

  private func range(_ bytes: [UInt8], _ parseBound: ([UInt8], SQLType) throws -> Datum) throws -> RangeList {
    var reader = BinaryReader(bytes)
    let flags = try reader.read(UInt8.self)
    func bound(unless infinite: UInt8) throws -> Datum {
      guard flags & (infinite | Flag.empty) == 0 else { return .null }
      guard let bytes = try reader.readSized() else { throw BinaryReader.invalid }
      return try parseBound(bytes, subtype)
    }
    let lower = RangeList.Cut(
      lower: try bound(unless: Flag.lowerInfinite), isInclusive: flags & Flag.lowerInclusive != 0)
    let upper = RangeList.Cut(
      upper: try bound(unless: Flag.upperInfinite), isInclusive: flags & Flag.upperInclusive != 0)
    guard reader.isAtEnd else { throw BinaryReader.invalid }
    return flags & Flag.empty != 0 ? .empty : try RangeList(from: lower, to: upper, as: type)
  }
}
