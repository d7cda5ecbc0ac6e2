import FSEncoding
import FSTables

/// Reads the body of `POST /v1/batch` in one pass, and creates no strings. It throws for whatever `BatchReader` would reject, and
/// for keywords with escapes.
struct BatchScanner {
  /// The members of an operation, apart from its table and its row.
  struct Item {
    let kind: OperationKind
    /// JSON that has not been validated.
    let key: UnsafeRawBufferPointer
    let condition: Condition
  }

  private var scanner: JSONScanner
  private var isFirst = true

  init(_ json: UnsafeRawBufferPointer) throws {
    scanner = JSONScanner(json)
    try scanner.expect(UInt8(ascii: "{"))
    guard try Self.name(&scanner).equals("operations") else { throw Declined() }
    try scanner.expect(UInt8(ascii: "["))
  }

  /// Returns the name of the first operation's table. It reads no further, and only a bounded number of bytes.
  static func firstTable(in json: UnsafeRawBufferPointer) throws -> String {
    var scanner = try BatchScanner(json.part(0, min(json.count, DirectLimits.rowBytesMax))).scanner
    try scanner.expect(UInt8(ascii: "{"))
    while try !name(&scanner).equals("table") {
      _ = try scanner.skipValue()
      try scanner.expect(UInt8(ascii: ","))
    }
    return try withString(&scanner) { String(decoding: $0, as: UTF8.self) }
  }

  /// The number of bytes that have been read.
  var offset: Int { scanner.offset }

  /// Returns the next operation, or nil after the last one. It first calls `table` with the name, and then `row`, which must consume
  /// the row of a put or a patch.
  mutating func next(table: (UnsafeRawBufferPointer) throws -> Void, row: (inout JSONScanner) throws -> Void) throws
    -> Item?
  {
    guard try scanner.another(first: &isFirst, close: UInt8(ascii: "]")) else {
      try scanner.expect(UInt8(ascii: "}"))
      try scanner.expectEnd()
      return nil
    }
    var bounded = JSONScanner(scanner.bytes, from: offset, count: min(scanner.end - offset, DirectLimits.rowBytesMax))
    let item = try Self.item(&bounded, table, row)
    scanner = JSONScanner(scanner.bytes, from: bounded.offset, count: scanner.end - bounded.offset)
    return item
  }

  private static func item(
    _ scanner: inout JSONScanner, _ table: (UnsafeRawBufferPointer) throws -> Void,
    _ row: (inout JSONScanner) throws -> Void
  ) throws -> Item {
    var kind: OperationKind?
    var key: Range<Int>?
    var condition: Condition?
    var rowBeforeTable: Range<Int>?
    var hasTable = false
    var hasRow = false
    var isFirst = true
    try scanner.expect(UInt8(ascii: "{"))
    while try scanner.another(first: &isFirst, close: UInt8(ascii: "}")) {
      let name = try name(&scanner)
      if name.equals("op"), case nil = kind {
        kind = try Self.kind(named: scanner.slice(scanner.string()))
      } else if name.equals("table"), !hasTable {
        try withString(&scanner, table)
        hasTable = true
      } else if name.equals("key"), key == nil {
        key = try scanner.skipValue()
      } else if name.equals("row"), !hasRow {
        if hasTable { try row(&scanner) } else { rowBeforeTable = try scanner.skipValue() }
        hasRow = true
      } else {
        guard case nil = condition else { throw Declined() }
        condition = try Self.condition(named: name, &scanner)
      }
    }
    guard let kind, let key, hasTable, hasRow == (kind == .put || kind == .patch) else { throw Declined() }
    if let range = rowBeforeTable {
      var earlier = JSONScanner(scanner.bytes, from: range.lowerBound, count: range.count)
      try row(&earlier)
    }
    return Item(kind: kind, key: scanner.bytes.part(key.lowerBound, key.count), condition: condition ?? Condition.none)
  }

  /// Consumes the name of a member and the colon.
  @inline(__always) private static func name(_ scanner: inout JSONScanner) throws -> UnsafeRawBufferPointer {
    let name = try scanner.string()
    try scanner.expect(UInt8(ascii: ":"))
    return scanner.slice(name)
  }

  private static func withString<Result>(
    _ scanner: inout JSONScanner, _ body: (UnsafeRawBufferPointer) throws -> Result
  )
    throws -> Result
  {
    let string = try scanner.string()
    guard string.hasEscapes else { return try body(scanner.slice(string)) }
    var unescaped: [UInt8] = []
    scanner.unescape(string, to: &unescaped)
    return try unescaped.withBytes(body)
  }

  private static func kind(named name: UnsafeRawBufferPointer) throws -> OperationKind {
    if name.equals("put") { return .put }
    if name.equals("patch") { return .patch }
    if name.equals("delete") { return .delete }
    guard name.equals("check") else { throw Declined() }
    return .check
  }

  private static func condition(named name: UnsafeRawBufferPointer, _ scanner: inout JSONScanner) throws -> Condition {
    if name.equals("if_match"), let etag = try withString(&scanner, Condition.version(etag:)) { return .ifMatch(etag) }
    guard name.equals("if_none_match") else { throw Declined() }
    let isSet = scanner.peek() == UInt8(ascii: "t")
    try scanner.word(isSet ? "true" : "false")
    return isSet ? .ifNoneMatch : .none
  }
}
