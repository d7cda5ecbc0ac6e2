import FSEncoding

/// An `hstore` value: texts or nulls by key. Its datum is its binary form, with the pairs in order.
package struct HStore {
  package typealias Pair = (key: [UInt8], value: Datum)

  /// The keys are distinct, and sorted like those of `jsonb`.
  package private(set) var pairs: [Pair] = []

  /// An estimate of the memory of a pair, apart from its texts.
  private static let pairBytes = 128
  private static let nullKey = SQLError(.nullValueNotAllowed, "null value not allowed for hstore key")

  /// Of several pairs with the same key, the first one counts.
  package init(pairs unsorted: [Pair]) {
    for pair in unsorted.sorted(by: { Self.compareKeys($0.key, $1.key) < 0 }) where pair.key != pairs.last?.key {
      pairs.append(pair)
    }
  }

  /// Throws 22004 for a null key.
  package init(keys: [Datum], values: [Datum]) throws {
    guard !keys.contains(where: \.isNull) else { throw Self.nullKey }
    self.init(pairs: zip(keys, values).map { (key: $0.bytes, value: $1) })
  }

  /// Takes keys and values in turn, or from two columns. Throws 2202E or 22004.
  package init(alternating array: SQLArray) throws {
    let items = array.elements
    guard array.inner.isEmpty ? items.count % 2 == 0 : array.inner.map({ $0.count }) == [2] else {
      throw SQLError(.arraySubscriptError, "array must have an even number of elements, or two columns")
    }
    let starts = stride(from: 0, to: items.count, by: 2)
    try self.init(keys: starts.map { items[$0] }, values: starts.map { items[$0 + 1] })
  }

  /// Returns nil if the key is missing or null.
  package subscript(key: Datum) -> Datum? {
    guard !key.isNull else { return nil }
    let wanted = key.bytes
    var candidates = pairs.indices
    while !candidates.isEmpty {
      let middle = candidates.lowerBound + candidates.count / 2
      let order = Self.compareKeys(wanted, pairs[middle].key)
      if order == 0 { return pairs[middle].value }
      candidates = order < 0 ? candidates.lowerBound..<middle : middle + 1..<candidates.upperBound
    }
    return nil
  }

  /// Returns a value after `old[key] = value`. Only the key must not be null.
  package static func assigning(_ value: Datum, at key: Datum, in old: Datum) throws -> Datum {
    let others: [Pair] = old.isNull ? [] : try HStore(old).pairs
    return try HStore(pairs: [(key.bytes, value)] + others).datum()
  }

  package var json: JSONB {
    get throws {
      try JSONB.build { builder in
        let object = builder.begin(.object)
        for pair in pairs {
          builder.append(key: pair.key)
          builder.append(pair.value.isNull ? JSONB.null : .string(pair.value.bytes))
        }
        try builder.end(object)
      }
    }
  }

  private static func compareKeys(_ a: [UInt8], _ b: [UInt8]) -> Int {
    (a.count - b.count).or(a.compare(b))
  }

  // MARK: Binary form

  /// Throws 53200.
  package init(_ value: Datum) throws {
    var reader = BinaryReader(value.bytes)
    pairs = try Self.readPairs(from: &reader)
  }

  init(from reader: inout BinaryReader) throws {
    self.init(pairs: try Self.readPairs(from: &reader))
    for (key, value) in pairs {
      _ = try key.validatedText()
      if !value.isNull { _ = try value.bytes.validatedText() }
    }
  }

  private static func readPairs(from reader: inout BinaryReader) throws -> [Pair] {
    var pairs: [Pair] = []
    for _ in 0..<(try reader.read(UInt32.self)) {
      guard let key = try reader.readSized() else { throw nullKey }
      pairs.append((key, try reader.readSized().map(Datum.bytes) ?? .null))
      try check(pairCount: pairs.count)
    }
    return pairs
  }

  private static func check(pairCount count: Int) throws {
    try SQLLimits.checkArrayLength(count)
    try SQLLimits.checkMemory(count * pairBytes)
  }

  /// Throws 54000 or 53200.
  package func datum() throws -> Datum {
    try Self.check(pairCount: pairs.count)
    var out: [UInt8] = []
    out.appendBigEndian(Int32(pairs.count))
    for (key, value) in pairs {
      try BinaryFormat.appendSized(.bytes(key), as: .text, to: &out)
      try BinaryFormat.appendSized(value, as: .text, to: &out)
      try SQLLimits.checkLength(out.count)
    }
    return .bytes(out)
  }

  // MARK: Text form

  /// Parses `key => value, …`. Throws 42601.
  init(text: [UInt8]) throws {
    var scanner = TextScanner(text)
    var pairs: [Pair] = []
    scanner.skipSpaces()
    while !scanner.isAtEnd {
      let key = try Self.takeString(from: &scanner, endingAt: "=")
      guard scanner.take("="), scanner.take(">") else { throw Self.syntaxError(scanner) }
      scanner.skipSpaces()
      let isQuoted = scanner.next.is("\"")
      let value = try Self.takeString(from: &scanner, endingAt: ",")
      let isNull = !isQuoted && value.lazy.map(\.lowercased).elementsEqual("null".utf8)
      pairs.append((key, isNull ? .null : .bytes(value)))
      try Self.check(pairCount: pairs.count)
      guard scanner.isAtEnd || scanner.take(",") else { throw Self.syntaxError(scanner) }
      scanner.skipSpaces()
    }
    self.init(pairs: pairs)
  }

  /// Takes a quoted or bare string, and the spaces after it.
  private static func takeString(from scanner: inout TextScanner, endingAt end: Unicode.Scalar) throws -> [UInt8] {
    guard !scanner.next.is("=") || end != "=" else { throw syntaxError(scanner) }
    let isQuoted = scanner.take("\"")
    var string: [UInt8] = []
    func isAtBareEnd() -> Bool { !string.isEmpty && (scanner.isAtEnd || scanner.next.isSpace || scanner.next.is(end)) }
    while isQuoted ? !scanner.take("\"") : !isAtBareEnd() {
      _ = scanner.take("\\")
      guard !scanner.isAtEnd else { throw syntaxError(scanner) }
      string.append(scanner.next)
      scanner.offset += 1
    }
    scanner.skipSpaces()
    return string
  }

  private static func syntaxError(_ scanner: TextScanner) -> SQLError {
    SQLError(
      .syntaxError, "syntax error in hstore at byte \(scanner.offset + 1)",
      hint: "Write pairs as \"key\"=>\"value\", separated by commas.")
  }

  package func text() throws -> [UInt8] {
    var out: [UInt8] = []
    func appendQuoted(_ string: [UInt8]) {
      out.append(UInt8(ascii: "\""))
      for byte in string {
        if byte.is("\"") || byte.is("\\") { out.append(UInt8(ascii: "\\")) }
        out.append(byte)
      }
      out.append(UInt8(ascii: "\""))
    }
    for (key, value) in pairs {
      if !out.isEmpty { out.append(", ") }
      appendQuoted(key)
      out.append("=>")
      if value.isNull { out.append("NULL") } else { appendQuoted(value.bytes) }
      try SQLLimits.checkLength(out.count)
    }
    return out
  }
}
