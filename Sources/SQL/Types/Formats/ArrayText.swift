import FSEncoding

/// The text forms of arrays and records.
enum ArrayText {
  static func parse(_ text: [UInt8], of type: SQLType, element: ([UInt8]) throws -> Datum) throws -> SQLArray {
    var parser = ArrayParser(text: text, scanner: TextScanner(Array(text.trimmed)))
    let declared = try parser.bounds()
    try parser.list(level: 0)
    let counts = parser.items.isEmpty ? [] : parser.counts.compactMap { $0 }
    guard parser.scanner.isAtEnd, declared.isEmpty || declared.map({ $0.count }) == counts else {
      throw parser.malformed
    }
    let dimensions = declared.isEmpty ? counts.map { SQLArray.Dimension(count: $0) } : declared
    var array = try SQLArray(parser.items, of: type, dimensions: dimensions)
    try array.convertElements { try element($0.bytes) }
    return array
  }

  /// A recursive descent over the braces. The first list of each level decides the length of all others.
  private struct ArrayParser {
    let text: [UInt8]
    var scanner: TextScanner
    var items: [Datum] = []
    var counts: [Int?] = []
    /// The level whose lists hold elements, once one has been seen.
    var lastLevel: Int?

    var malformed: SQLError {
      SQLError(.invalidTextRepresentation, "malformed array literal: \"\(String(utf8: text))\"")
    }

    /// Reads a prefix such as `[0:1][3]=`.
    mutating func bounds() throws -> [SQLArray.Dimension] {
      var dimensions: [SQLArray.Dimension] = []
      while scanner.take("[") {
        var lower = 1
        var upper = try bound()
        if scanner.take(":") {
          lower = upper
          upper = try bound()
        }
        guard scanner.take("]") else { throw malformed }
        guard lower <= upper else {
          throw SQLError(.arraySubscriptError, "upper bound cannot be less than lower bound")
        }
        dimensions.append(SQLArray.Dimension(count: upper - lower + 1, lowerBound: lower))
        try SQLArray.check(dimensionCount: dimensions.count)
        scanner.skipSpaces()
      }
      guard dimensions.isEmpty || scanner.take("=") else { throw malformed }
      scanner.skipSpaces()
      return dimensions
    }

    private mutating func bound() throws -> Int {
      let isNegative = scanner.takeSign()
      guard let number = scanner.takeNumber(), number <= 1 << 31 else { throw malformed }
      return isNegative ? -number : number
    }

    mutating func list(level: Int) throws {
      guard scanner.take("{") else { throw malformed }
      try SQLArray.check(dimensionCount: level + 1)
      if counts.count == level { counts.append(nil) }
      scanner.skipSpaces()
      if lastLevel == nil, !scanner.next.is("{") { lastLevel = level }
      var count = 0
      while !scanner.take("}") {
        guard count == 0 || scanner.take(",") else { throw malformed }
        scanner.skipSpaces()
        if level == lastLevel {
          guard let item = ArrayText.item(&scanner) else { throw malformed }
          items.append(item.isNull ? .null : .bytes(item.text))
          try SQLLimits.checkArrayLength(items.count)
        } else {
          try list(level: level + 1)
          scanner.skipSpaces()
        }
        count += 1
      }
      guard counts[level] ?? count == count, count > 0 || level == 0 else { throw malformed }
      counts[level] = count
    }
  }

  /// Returns the text of each of `count` fields, or nil for a null. Throws 22P02.
  static func parseRecord(_ text: [UInt8], count: Int) throws -> [[UInt8]?] {
    func malformed(_ detail: String) -> SQLError {
      SQLError(.invalidTextRepresentation, "malformed record literal: \"\(String(utf8: text))\"", detail: detail)
    }
    var scanner = TextScanner(Array(text.trimmed))
    guard scanner.take("(") else { throw malformed("Missing left parenthesis.") }
    var items: [[UInt8]?] = []
    while items.count < count {
      guard items.isEmpty || scanner.take(",") else { throw malformed("Too few columns.") }
      let start = scanner.offset
      guard let item = field(&scanner, until: ",)") else { throw malformed("Unexpected end of input.") }
      items.append(scanner.offset == start ? nil : item)
    }
    guard scanner.take(")") else { throw malformed("Too many columns.") }
    guard scanner.isAtEnd else { throw malformed("Junk after right parenthesis.") }
    return items
  }

  /// Reads the field of a record or the bound of a range. Returns nil if the text ends before one of the delimiters.
  static func field(_ scanner: inout TextScanner, until delimiters: String) -> [UInt8]? {
    var item: [UInt8] = []
    var isQuoted = false
    while isQuoted || !delimiters.utf8.contains(scanner.next) {
      // A backslash escapes any character, and within quotes a quote escapes another.
      if !scanner.take("\\"), scanner.take("\""), !isQuoted || !scanner.next.is("\"") {
        isQuoted.toggle()
        continue
      }
      guard !scanner.isAtEnd else { return nil }
      item.append(scanner.next)
      scanner.offset += 1
    }
    return item
  }

  private static func item(_ scanner: inout TextScanner) -> (text: [UInt8], isNull: Bool)? {
    let isQuoted = scanner.take("\"")
    var text = [UInt8]()
    var literalCount = 0
    while !scanner.isAtEnd, !scanner.next.is("\""), isQuoted || !",{}".utf8.contains(scanner.next) {
      if scanner.take("\\") { literalCount = text.count + 1 }
      guard !scanner.isAtEnd else { return nil }
      text.append(scanner.next)
      scanner.offset += 1
    }
    guard !isQuoted else {
      defer { scanner.skipSpaces() }
      return scanner.take("\"") ? (text, false) : nil
    }
    while text.count > literalCount, text.last?.isSpace == true { text.removeLast() }
    return text.isEmpty ? nil : (text, literalCount == 0 && isNullWord(text))
  }

  private static func isNullWord(_ text: [UInt8]) -> Bool { text.lazy.map(\.lowercased).elementsEqual("null".utf8) }

  /// `element` appends the text of an element that is not null. Throws 54000 as soon as the array's text is too long.
  static func append(_ array: SQLArray, to out: inout [UInt8], element: (Datum, inout [UInt8]) throws -> Void) throws {
    let first = out.count
    if array.lowerBound != 1 || !array.inner.isEmpty, array.dimensions.contains(where: { $0.lowerBound != 1 }) {
      out.append(array.dimensions.map { $0.text }.joined() + "=")
    }
    for _ in 0...array.inner.count { out.append(UInt8(ascii: "{")) }
    for (position, value) in array.elements.enumerated() {
      if position > 0 {
        // The list of a dimension ends after each multiple of the number of elements within it.
        var size = 1
        let ended = array.inner.reversed().count { dimension in
          size *= dimension.count
          return position % size == 0
        }
        for _ in 0..<ended { out.append(UInt8(ascii: "}")) }
        out.append(UInt8(ascii: ","))
        for _ in 0..<ended { out.append(UInt8(ascii: "{")) }
      }
      guard !value.isNull else {
        out.append("NULL")
        continue
      }
      let start = out.count
      try element(value, &out)
      if out.withBytes({ needsQuotes(element: $0.rest(start)) }) {
        let text = quoted(Array(out[start...])) { _ in 0x5C }
        out.replaceSubrange(start..., with: text)
      }
      try SQLLimits.checkLength(out.count - first)
    }
    for _ in 0...array.inner.count { out.append(UInt8(ascii: "}")) }
  }

  private static func needsQuotes(element text: UnsafeRawBufferPointer) -> Bool {
    if text.isEmpty || text.count == 4 && text[0].lowercased.is("n") && isNullWord(Array(text)) { return true }
    return text.contains { $0.isSpace || $0.is("{") || $0.is("}") || $0.is(",") || $0.is("\"") || $0.is("\\") }
  }

  static func formatRecord(_ items: [[UInt8]?]) throws -> [UInt8] {
    let texts = items.map { item -> [UInt8] in
      guard let item else { return [] }
      return item.isEmpty || item.contains { $0.isSpace || "(),\"\\".utf8.contains($0) } ? quoted(item) { $0 } : item
    }
    return Array("(".utf8) + texts.joined(separator: ",".utf8) + ")".utf8
  }

  static func quoted(_ text: [UInt8], escape: (UInt8) -> UInt8) -> [UInt8] {
    var out: [UInt8] = [0x22]
    for byte in text {
      if byte.is("\"") || byte.is("\\") { out.append(escape(byte)) }
      out.append(byte)
    }
    return out + [0x22]
  }
}
