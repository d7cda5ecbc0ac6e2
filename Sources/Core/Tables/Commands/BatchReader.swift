import FSEncoding
import FSPrimitives
import FSSchema

/// One operation of a batch, as written in the request.
package struct BatchRequest {
  package var kind: OperationKind
  package var table: String
  /// The byte range of the key's JSON in the request.
  package var key: Range<Int>
  package var row: Range<Int>?
  package var condition: Condition
}

/// Iterates over the operations in `{"operations":[…]}`. Keys and rows are only delimited here, unless the caller
/// parses a row in passing; they are validated when they are encoded.
package struct BatchReader {
  private var first = true
  private var count = 0

  fileprivate enum Member: String, CaseIterable {
    case op
    case table
    case key
    case row
    case ifMatch = "if_match"
    case ifNoneMatch = "if_none_match"

    /// Matches the raw bytes of the name, which avoids creating a string for each member.
    init?(_ name: UnsafeRawBufferPointer) {
      switch name.count {
      case 2 where name.equals("op"): self = .op
      case 3 where name.equals("key"): self = .key
      case 3 where name.equals("row"): self = .row
      case 5 where name.equals("table"): self = .table
      case 8 where name.equals("if_match"): self = .ifMatch
      case 13 where name.equals("if_none_match"): self = .ifNoneMatch
      default: return nil
      }
    }
  }

  /// Returns all operations of a batch. Throws if it is malformed, empty or too long.
  package static func operations(in json: UnsafeRawBufferPointer) throws(Rejection) -> [BatchRequest] {
    var (reader, scanner, operations) = (BatchReader(), JSONScanner(json), [BatchRequest]())
    try reader.open(&scanner)
    while let operation = try reader.next(&scanner) {
      guard operations.count < TableLimits.batchOperationsMax else {
        throw Rejection(.tooLarge, "A batch has at most \(TableLimits.batchOperationsMax) operations: split it.")
      }
      operations.append(operation)
    }
    guard !operations.isEmpty else { throw Rejection(.invalidArgument, "A batch needs at least one operation.") }
    return operations
  }

  /// Parses one element of `operations`. The ranges of the result refer to `json`.
  package static func operation(in json: UnsafeRawBufferPointer) throws(Rejection) -> BatchRequest {
    var scanner = JSONScanner(json)
    return try BatchReader().operation(&scanner) { _, _ in false }
  }

  /// Advances to the first operation.
  func open(_ scanner: inout JSONScanner) throws(Rejection) {
    let name: String
    do throws(JSONError) {
      guard scanner.take(UInt8(ascii: "{")) else { throw scanner.fault(.notObject) }
      name = scanner.keyword(try scanner.string())
      try scanner.expect(UInt8(ascii: ":"))
    } catch { throw error.rejection }
    guard name == "operations" else {
      throw Rejection(.invalidArgument, "Unknown batch member \"\(name)\": the only member is operations.")
    }
    guard scanner.take(UInt8(ascii: "[")) else { throw scanner.fault(.notArray).rejection }
  }

  /// Returns the next operation, or nil after the last one, which must end the request.
  ///
  /// If an operation names its table before its row, `parseRow` may consume the row, which saves delimiting it first. If
  /// it returns false, the reader delimits the row from its beginning.
  mutating func next(
    _ scanner: inout JSONScanner, parseRow: (_ table: String, inout JSONScanner) -> Bool = { _, _ in false }
  ) throws(Rejection) -> BatchRequest? {
    do throws(JSONError) {
      guard try scanner.another(first: &first, close: UInt8(ascii: "]")) else {
        try scanner.expect(UInt8(ascii: "}"))
        try scanner.expectEnd()
        return nil
      }
    } catch { throw error.rejection }
    defer { count += 1 }
    do throws(Rejection) { return try operation(&scanner, parseRow) } catch { throw error.of(operation: count) }
  }

  private func operation(
    _ scanner: inout JSONScanner, _ parseRow: (String, inout JSONScanner) -> Bool
  ) throws(Rejection) -> BatchRequest {
    var fields = Fields()
    var first = true
    guard scanner.take(UInt8(ascii: "{")) else {
      throw Rejection(.invalidArgument, "An operation must be an object with op, table and key.")
    }
    while let member = try member(&scanner, &first) {
      if member == .row, fields.row == nil, let table = fields.tableName {
        var ahead = scanner
        ahead.skipSpace()
        let start = ahead.offset
        if parseRow(table, &ahead) {
          (fields.row, scanner) = (start..<ahead.offset, ahead)
          continue
        }
      }
      try take(member, &scanner, &fields)
    }
    return try fields.request()
  }

  private func member(_ scanner: inout JSONScanner, _ first: inout Bool) throws(Rejection) -> Member? {
    let name: JSONString
    do throws(JSONError) {
      guard try scanner.another(first: &first, close: UInt8(ascii: "}")) else { return nil }
      name = try scanner.string()
      try scanner.expect(UInt8(ascii: ":"))
    } catch { throw error.rejection }
    if !name.hasEscapes, let member = Member(scanner.slice(name)) { return member }
    let text = scanner.keyword(name)
    guard let member = Member(rawValue: text) else {
      throw Rejection(
        .invalidArgument, "Unknown operation member \"\(text)\": use op, table, key, row, if_match and if_none_match."
      )
    }
    return member
  }

  private func take(_ member: Member, _ scanner: inout JSONScanner, _ fields: inout Fields) throws(Rejection) {
    let start = scanner.offset
    let part: Range<Int>
    do throws(JSONError) { part = try scanner.skipValue() } catch { throw error.rejection }
    let isNew =
      switch member {
      case .op: fields.op.set(part)
      case .table: fields.table.set(part)
      case .key: fields.key.set(part)
      case .row: fields.row.set(part)
      case .ifMatch: fields.ifMatch.set(part)
      case .ifNoneMatch: fields.ifNoneMatch.set(part)
      }
    guard isNew else { throw JSONError(kind: .duplicateName, offset: start).rejection }
    switch member {
    case .op, .table, .ifMatch, .ifNoneMatch:
      let bytes = scanner.bytes.part(part.lowerBound, part.count)
      if fields.takePlain(member, bytes) { return }
      try fields.take(member.rawValue, try JSONValue.parse(bytes).withBoundedMarks)
    case .key, .row: break
    }
  }
}

extension Optional {
  /// Sets the value if it is nil. Returns false if it was already set.
  fileprivate mutating func set(_ value: Wrapped) -> Bool {
    if self != nil { return false }
    self = value
    return true
  }
}

/// The members of one operation, before they are checked against each other.
private struct Fields {
  var op: Range<Int>?
  var table: Range<Int>?
  var key: Range<Int>?
  var row: Range<Int>?
  var ifMatch: Range<Int>?
  var ifNoneMatch: Range<Int>?

  private var kind: OperationKind?
  private(set) var tableName: String?
  private var version: Timestamp?
  private var mustBeAbsent = false

  /// Handles `op` and `table` if they are strings without escapes. Returns false for anything else, which the caller
  /// parses in full.
  mutating func takePlain(_ member: BatchReader.Member, _ value: UnsafeRawBufferPointer) -> Bool {
    guard value.count >= 2, value[0] == UInt8(ascii: "\""), !value.containsByte(UInt8(ascii: "\\")) else {
      return false
    }
    let text = value.part(1, value.count - 2)
    switch member {
    case .op:
      kind = Fields.kind(named: text)
      return kind != nil
    case .table:
      // The value was skipped without validation. Invalid UTF-8 must not be repaired into the name of another table.
      guard text.allSatisfy({ (0x20..<0x80).contains($0) }) else { return false }
      tableName = String(decoding: text, as: UTF8.self)
      return true
    default: return false
    }
  }

  private static func kind(named name: UnsafeRawBufferPointer) -> OperationKind? {
    if name.equals("put") { return .put }
    if name.equals("patch") { return .patch }
    if name.equals("delete") { return .delete }
    return name.equals("check") ? .check : nil
  }

  mutating func take(_ member: String, _ value: JSONValue) throws(Rejection) {
    switch (member, value) {
    case ("op", .string("put")): kind = .put
    case ("op", .string("patch")): kind = .patch
    case ("op", .string("delete")): kind = .delete
    case ("op", .string("check")): kind = .check
    // The last three are those of `ComputedWrite`, to which the caller turns after this rejection.
    case ("op", _):
      throw Rejection(.invalidArgument, "op must be put, patch, delete, check, increment, insert or delete_range.")
    case ("table", .string(let name)): tableName = name
    case ("table", _): throw Rejection(.invalidArgument, "table must be a string with the name of a table.")
    case ("if_match", .string(let etag)):
      version = withText(etag) { Condition.version(etag: $0) }
      if version == nil { throw Rejection(.invalidArgument, "if_match must be an etag from an earlier response.") }
    case ("if_match", _):
      throw Rejection(.invalidArgument, "if_match must be a string with an etag from an earlier response.")
    case ("if_none_match", .bool(let value)): mustBeAbsent = value
    default: throw Rejection(.invalidArgument, "if_none_match must be true or false.")
    }
  }

  func request() throws(Rejection) -> BatchRequest {
    guard let kind else { throw Rejection(.invalidArgument, "The operation has no op: add it.") }
    guard let tableName else { throw Rejection(.invalidArgument, "The operation has no table: add it.") }
    guard let key else { throw Rejection(.invalidArgument, "The operation has no key: add it.", table: tableName) }
    let needsRow = kind == .put || kind == .patch
    guard needsRow == (row != nil) else {
      throw Rejection(
        .invalidArgument,
        needsRow ? "The operation has no row: add it." : "Only put and patch take a row: remove it.",
        table: tableName)
    }
    guard version == nil || !mustBeAbsent else {
      throw Rejection(.invalidArgument, "Specify either if_match or if_none_match, not both.", table: tableName)
    }
    let condition: Condition = mustBeAbsent ? .ifNoneMatch : version.map { .ifMatch($0) } ?? .none
    return BatchRequest(kind: kind, table: tableName, key: key, row: row, condition: condition)
  }
}
