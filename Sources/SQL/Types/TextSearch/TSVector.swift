import FSEncoding

/// A `tsvector`: the lexemes of a document with their positions (PostgreSQL's manual, section 8.11.1).
///
/// Its `Datum` is a byte string that sorts as PostgreSQL sorts vectors, so comparisons, hashing and keys need no special case:
///
///     size (4) | entries (4) | for each: 1 if it has no positions (1), lexeme, 00, ~count (2), ~position (2) …
package struct TSVector {
  package struct Position: Equatable {
    /// From 1 to `positionMax`.
    package let number: Int
    /// From 0 for D to 3 for A.
    package let weight: UInt8

    package init(_ number: Int, weight: UInt8 = 0) {
      self.number = min(number, TSVector.positionMax)
      self.weight = weight
    }
  }

  package struct Entry {
    package let lexeme: [UInt8]
    package var positions: [Position]

    package init(_ lexeme: [UInt8], _ positions: [Position] = []) {
      self.lexeme = lexeme
      self.positions = positions
    }
  }

  package static let lexemeBytesMax = 2_046
  package static let positionMax = 16_383
  package static let positionsPerLexemeMax = 256
  package static let bytesMax = (1 << 20) - 1
  /// By weight.
  package static let weightLetters = Array("DCBA".utf8)

  /// The lexemes are distinct and ascend, and so do the positions of each.
  package var entries: [Entry] = []

  /// Sorts the entries and merges duplicates. A repeated position keeps its highest weight.
  package init(merging unsorted: [Entry]) {
    for entry in unsorted.sorted(by: { $0.lexeme.compare($1.lexeme) < 0 }) {
      if entries.last?.lexeme == entry.lexeme {
        entries[entries.count - 1].positions += entry.positions
      } else {
        entries.append(entry)
      }
    }
    for index in entries.indices where entries[index].positions.count > 1 {
      let given = entries[index].positions
      if given.count <= Self.positionsPerLexemeMax,
        (1..<given.count).allSatisfy({ given[$0 - 1].number < given[$0].number })
      {
        continue
      }
      let sorted = entries[index].positions.sorted { ($0.number, $1.weight) < ($1.number, $0.weight) }
      var distinct: [Position] = []
      for position in sorted where position.number != distinct.last?.number { distinct.append(position) }
      entries[index].positions = Array(distinct.prefix(Self.positionsPerLexemeMax))
    }
  }

  /// Returns nil unless the letter is one of A to D, in either case.
  package static func weight(of letter: UInt8) -> UInt8? {
    weightLetters.firstIndex(of: letter.uppercased).map { UInt8($0) }
  }

  /// Returns the entries that have the term's lexeme or prefix, whatever their weights.
  package func entries(for term: TSQuery.Term) -> ArraySlice<Entry> {
    var low = 0
    var high = entries.count
    while low < high {
      let middle = (low + high) / 2
      if entries[middle].lexeme.compare(term.lexeme) < 0 { low = middle + 1 } else { high = middle }
    }
    return entries[low...].prefix { term.matches($0.lexeme) }
  }

  // MARK: - Datums

  /// Decodes the entries whose lexemes are wanted.
  package init(_ value: Datum, where isWanted: (UnsafeRawBufferPointer) -> Bool = { _ in true }) {
    entries = value.bytes.withBytes { bytes in
      func field(at offset: Int) -> Int { Int(~bytes.bigEndian(offset, as: UInt16.self)) }
      var entries: [Entry] = []
      var start = 8
      while start < bytes.count {
        let end = bytes.offset(of: 0, from: start + 1)
        let lexeme = bytes.part(start + 1, end - start - 1)
        let count = field(at: end + 1)
        start = end + 3 + 2 * count
        guard isWanted(lexeme) else { continue }
        let positions = (0..<count).map { (index: Int) -> Position in
          let bits = field(at: end + 3 + 2 * index)
          return Position(bits >> 2, weight: UInt8(bits & 3))
        }
        entries.append(Entry([UInt8](copying: lexeme), positions))
      }
      return entries
    }
  }

  /// Returns the number of entries without decoding them.
  package static func count(of value: Datum) -> Int { value.bytes.withBytes { Int($0.bigEndian(4, as: UInt32.self)) } }

  /// Throws 54000 if a lexeme is too long, or if the lexemes and positions exceed `limit` bytes.
  package func datum(limit: Int = TSVector.bytesMax) throws -> Datum {
    var size = 0
    for entry in entries {
      try Self.checkLength(of: entry.lexeme)
      size += entry.lexeme.count
      if !entry.positions.isEmpty { size += size % 2 + 2 * (entry.positions.count + 1) }
    }
    guard size <= limit else { throw Self.tooLong }
    var out: [UInt8] = []
    out.reserveCapacity(8 + size + 4 * entries.count)
    out.appendBigEndian(UInt32(size + 4 * entries.count))
    out.appendBigEndian(UInt32(entries.count))
    for entry in entries {
      out.append(entry.positions.isEmpty ? 1 : 0)
      out += entry.lexeme
      out.append(0)
      out.appendBigEndian(~UInt16(entry.positions.count))
      for position in entry.positions { out.appendBigEndian(~(UInt16(position.number << 2) | UInt16(position.weight))) }
    }
    return .bytes(out)
  }

  package static let tooLong = SQLError(
    .programLimitExceeded, "string is too long for tsvector (max \(bytesMax) bytes)")

  static func checkLength(of lexeme: [UInt8]) throws {
    guard lexeme.count > lexemeBytesMax else { return }
    throw SQLError(.programLimitExceeded, "word is too long (\(lexeme.count) bytes, max \(lexemeBytesMax) bytes)")
  }

  // MARK: - Text

  /// Throws 42601 or 54000.
  init(text: [UInt8]) throws {
    var scanner = TextScanner(text)
    var entries: [Entry] = []
    var size = 0
    scanner.skipSpaces()
    while !scanner.isAtEnd {
      var entry = Entry(try scanner.takeLexeme(of: .tsvector, delimiters: ":"))
      if scanner.take(":") { entry.positions = try Self.positions(from: &scanner) }
      size += entry.lexeme.count + entry.positions.count
      guard size <= Self.bytesMax else { throw Self.tooLong }
      entries.append(entry)
      scanner.skipSpaces()
    }
    self.init(merging: entries)
  }

  private static func positions(from scanner: inout TextScanner) throws -> [Position] {
    var positions: [Position] = []
    repeat {
      guard let number = scanner.takeNumber(), number > 0 else { throw scanner.syntaxError(in: .tsvector) }
      guard positions.count < bytesMax else { throw tooLong }
      // D is the default, so another label may follow it.
      _ = scanner.take(while: { weight(of: $0) == 0 })
      let label: UInt8? = scanner.next.is("*") ? 3 : weight(of: scanner.next)
      if label != nil { scanner.offset += 1 }
      positions.append(Position(number, weight: label ?? 0))
    } while scanner.take(",")
    guard scanner.isAtEnd || scanner.next.isSpace else { throw scanner.syntaxError(in: .tsvector) }
    return positions
  }

  var text: [UInt8] {
    var out: [UInt8] = []
    for entry in entries {
      if !out.isEmpty { out.append(" ") }
      out.append(quotedLexeme: entry.lexeme)
      for (index, position) in entry.positions.enumerated() {
        out.append(index == 0 ? ":" : ",")
        out.append(number: position.number)
        if position.weight > 0 { out.append(Self.weightLetters[Int(position.weight)]) }
      }
    }
    return out
  }

  // MARK: - The binary form

  /// Converts the binary form in one pass. Returns nil unless it is valid and sorted, as that of a stored value is.
  static func datum(ifNormalized bytes: UnsafeRawBufferPointer) -> Datum? {
    // A small vector cannot exceed `bytesMax`.
    guard (4...bytesMax / 2).contains(bytes.count), case let count = Int(bytes.bigEndian(0, as: UInt32.self)),
      count <= bytes.count
    else { return nil }
    var out: [UInt8] = []
    var isValid = false
    out.appendFields(bytesMax: 4 + bytes.count + count) { fields in
      var header = fields
      fields.write(UInt64(0))
      guard let size = convert(entries: bytes.rest(4), count: count, to: &fields) else { return }
      header.write(UInt32(size + 4 * count).byteSwapped)
      header.write(UInt32(count).byteSwapped)
      isValid = true
    }
    return isValid ? .bytes(out) : nil
  }

  /// Returns the size of the lexemes and positions, as `datum` computes it.
  private static func convert(entries bytes: UnsafeRawBufferPointer, count: Int, to fields: inout FieldWriter) -> Int? {
    var previous = bytes.part(0, 0)
    var offset = 0
    var size = 0
    for _ in 0..<count {
      let end = bytes.offset(of: 0, from: offset)
      guard end + 3 <= bytes.count else { return nil }
      let lexeme = bytes.part(offset, end - offset)
      let positions = Int(bytes.bigEndian(end + 1, as: UInt16.self))
      offset = end + 3 + 2 * positions
      guard offset <= bytes.count, positions <= positionsPerLexemeMax, lexeme.count <= lexemeBytesMax,
        lexeme.isValidText,
        previous.order(lexeme) < 0
      else { return nil }
      previous = lexeme
      size += lexeme.count
      if positions > 0 { size += size % 2 + 2 * (positions + 1) }
      fields.write(UInt8(positions == 0 ? 1 : 0))
      fields.writeBytes(lexeme)
      fields.write(UInt8(0))
      fields.write(~UInt16(positions).byteSwapped)
      var last: UInt16 = 0
      for index in 0..<positions {
        let field = bytes.bigEndian(end + 3 + 2 * index, as: UInt16.self)
        guard field & 0x3FFF > last else { return nil }
        last = field & 0x3FFF
        fields.write(~(last << 2 | field >> 14).byteSwapped)
      }
    }
    return offset == bytes.count ? size : nil
  }

  init(from reader: inout BinaryReader) throws {
    var entries: [Entry] = []
    for _ in 0..<(try reader.read(UInt32.self)) {
      var entry = Entry(try reader.readLexeme())
      for _ in 0..<(try reader.read(UInt16.self)) {
        let field = try reader.read(UInt16.self)
        let position = Position(Int(field & 0x3FFF), weight: UInt8(field >> 14))
        guard position.number > entry.positions.last?.number ?? 0 else { throw BinaryReader.invalid }
        entry.positions.append(position)
      }
      guard reader.offset <= 4 * Self.bytesMax else { throw Self.tooLong }
      entries.append(entry)
    }
    if zip(entries, entries.dropFirst()).allSatisfy({ $0.lexeme.compare($1.lexeme) < 0 }),
      entries.allSatisfy({ $0.positions.count <= Self.positionsPerLexemeMax })
    {
      self.init(merging: [])
      self.entries = entries
    } else {
      self.init(merging: entries)
    }
  }

  func appendBinary(to out: inout [UInt8]) {
    out.appendBigEndian(UInt32(entries.count))
    for entry in entries {
      out += entry.lexeme
      out.append(0)
      out.appendBigEndian(UInt16(entry.positions.count))
      for position in entry.positions { out.appendBigEndian(UInt16(position.weight) << 14 | UInt16(position.number)) }
    }
  }
}
