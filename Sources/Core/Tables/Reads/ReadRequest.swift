import FSEncoding
import FSPrimitives
import FSSchema

// The format of a read request, which a node sends to the shard's leader, whether local or remote.
//
//     format     1        2
//     kind       1        1 get, 2 lookup, 3 scan; plus 128 to return rows in `ResultFormat` instead of JSON
//     table      4
//     schema     4        the schema version that it was encoded for
//     columns    2, 2n    count and column ids; FFFF without ids: all columns
//     snapshot   8        the read timestamp; 2^64 - 1: the latest version
//
//     get:       2, n     length, state key
//     lookup:    2, …     count, keys (each 2, n)
//     scan:      1        bit 0: descending.  bit 1: one row per line
//                4        row limit
//                2, n     lower bound, inclusive: a state key or a prefix of one
//                2, n     upper bound, exclusive

enum ReadKind: UInt8 {
  case get = 1
  case lookup = 2
  case scan = 3
}

enum ReadFormat {
  static let version: UInt8 = 2
  static let typed: UInt8 = 128
  static let allColumns: UInt16 = 0xFFFF
  static let descending: UInt8 = 1
  static let lines: UInt8 = 2
  static let latestVersion = UInt64.max
}

/// The parameters of a scan. The bounds are path keys (see `URLText`), and `columns` is percent-encoded.
package struct ScanParameters {
  package var start: UnsafeRawBufferPointer?
  package var end: UnsafeRawBufferPointer?
  package var prefix: UnsafeRawBufferPointer?
  package var limit: UnsafeRawBufferPointer?
  package var order: UnsafeRawBufferPointer?
  package var columns: UnsafeRawBufferPointer?
  package var cursor: UnsafeRawBufferPointer?
  /// Whether to return one row per line (NDJSON) without an enclosing object.
  package var asLines = false
  /// The bounds were given as text in a query, where the client's encoder decides whether a comma is written as `%2C`.
  package var hasTextBounds = false

  package init() {}
}

/// Encodes read requests. `bytes` holds one read at a time, and the writer is meant to be reused.
package struct ReadWriter {
  package private(set) var bytes: [UInt8] = []
  /// The timestamp for subsequent reads; nil reads the latest version.
  package var snapshot: Timestamp?

  package init() {}

  /// `GET …/rows/{key}?columns=`.
  package mutating func get(
    _ table: Table, path: UnsafeRawBufferPointer, columns: UnsafeRawBufferPointer? = nil
  ) throws(Rejection) {
    begin(.get, table)
    try appendColumns(table, columns)
    try key(table) { (out) throws(Rejection) in try table.appendKey(path: path, to: &out) }
  }

  /// `POST /v1/lookup`.
  package mutating func lookup(json: UnsafeRawBufferPointer, catalog: Catalog) throws(Rejection) {
    let request = try LookupRequest(json)
    let table = try withText(request.table) { (name) throws(Rejection) in try catalog.find(name) }
    begin(.lookup, table)
    try appendColumns(table, request.columns)
    let countOffset = bytes.count
    bytes.appendLittleEndian(UInt16(0))
    var scanner = JSONScanner(json, from: request.keys.lowerBound, count: request.keys.count)
    var count = 0
    var first = true
    while try request.another(&scanner, &first) {
      guard count < TableLimits.lookupKeysMax else {
        throw Rejection(
          .tooLarge, "A lookup has at most \(TableLimits.lookupKeysMax) keys: split it.", table: table.name,
          limit: TableLimits.lookupKeysMax)
      }
      do throws(Rejection) {
        try key(table) { (out) throws(Rejection) in try table.appendKey(&scanner, to: &out) }
      } catch { throw error.of(operation: count) }
      count += 1
    }
    bytes.patch(UInt16(count), at: countOffset)
  }

  /// `GET …/rows?…`.
  package mutating func scan(_ table: Table, _ parameters: ScanParameters) throws(Rejection) {
    begin(.scan, table)
    try appendColumns(table, parameters.columns)
    let range = try KeyRange(table, parameters)
    bytes.append(
      (range.isDescending ? ReadFormat.descending : 0) | (parameters.asLines ? ReadFormat.lines : 0))
    bytes.appendLittleEndian(UInt32(try Self.limit(parameters.limit, table)))
    appendSized(range.lower)
    appendSized(range.upper)
  }

  /// A typed read. Throws if the catalog lacks the table, or has another layout for it.
  package mutating func read(_ read: TypedRead, catalog: Catalog) throws(Rejection) {
    let table = try catalog.find(read.table)
    let columns = read.columns?.compactMap { table.column(id: $0) }
    guard columns?.count == read.columns?.count else {
      throw Rejection(.unknownColumn, "Table \(table.name) lacks a selected column.", table: table.name)
    }
    switch read.target {
    case .row(let encoded):
      begin(.get, table, columns)
      try key(table) { (out) throws(Rejection) in try appendEncodedKey(encoded, of: table, to: &out) }
    case .rows(let keys):
      begin(.lookup, table, columns)
      bytes.appendLittleEndian(UInt16(keys.count))
      for encoded in keys {
        try key(table) { (out) throws(Rejection) in try appendEncodedKey(encoded, of: table, to: &out) }
      }
    case .page(let scan):
      begin(.scan, table, columns)
      let range = try KeyRange(table, scan)
      bytes.append(range.isDescending ? ReadFormat.descending : 0)
      bytes.appendLittleEndian(UInt32(min(max(1, scan.limit), TableLimits.scanRowsMax)))
      appendSized(range.lower)
      appendSized(range.upper)
    }
  }

  private mutating func begin(_ kind: ReadKind, _ table: Table, _ typedColumns: [Int]?) {
    begin(kind, table)
    bytes[1] |= ReadFormat.typed
    appendColumns(table, typedColumns)
  }

  /// Parses the `limit` parameter of a scan.
  package static func limit(_ text: UnsafeRawBufferPointer?, _ table: Table) throws(Rejection) -> Int {
    guard let text else { return TableLimits.scanRowsDefault }
    do throws(Mismatch) {
      let value = try parseInt64(text)
      if value >= 1, value <= Int64(TableLimits.scanRowsMax) { return Int(value) }
    } catch {}
    throw Rejection(
      .invalidArgument, "limit must be an integer from 1 to \(TableLimits.scanRowsMax): use the cursor for more rows.",
      table: table.name, limit: TableLimits.scanRowsMax)
  }

  private mutating func begin(_ kind: ReadKind, _ table: Table) {
    bytes.removeAll(keepingCapacity: true)
    bytes.append(ReadFormat.version)
    bytes.append(kind.rawValue)
    bytes.appendLittleEndian(table.id.rawValue)
    bytes.appendLittleEndian(table.schema)
  }

  private mutating func appendColumns(_ table: Table, _ text: UnsafeRawBufferPointer?) throws(Rejection) {
    appendColumns(table, try text.map { (text) throws(Rejection) in try table.projection(text) })
  }

  private mutating func appendColumns(_ table: Table, _ names: [String]?) throws(Rejection) {
    guard let names else { return appendColumns(table, nil as [Int]?) }
    var indexes: [Int] = []
    for name in names { indexes.append(try table.projected(Array(name.utf8), after: indexes)) }
    appendColumns(table, indexes)
  }

  private mutating func appendColumns(_ table: Table, _ indexes: [Int]?) {
    if let indexes {
      bytes.appendLittleEndian(UInt16(indexes.count))
      for index in indexes { bytes.appendLittleEndian(table.columnID(at: index)) }
    } else {
      bytes.appendLittleEndian(ReadFormat.allColumns)
    }
    bytes.appendLittleEndian(snapshot?.rawValue ?? ReadFormat.latestVersion)
  }

  private mutating func key(_ table: Table, _ append: (inout [UInt8]) throws(Rejection) -> Void) throws(Rejection) {
    let start = bytes.count
    bytes.appendLittleEndian(UInt16(0))
    StateKey.appendRowPrefix(table.id, to: &bytes)
    try append(&bytes)
    bytes.patch(UInt16(bytes.count - start - 2), at: start)
  }

  private mutating func appendSized(_ key: [UInt8]) {
    bytes.appendLittleEndian(UInt16(key.count))
    bytes.append(contentsOf: key)
  }
}

/// The parsed body of `POST /v1/lookup`. The keys are left unparsed.
package struct LookupRequest {
  package var table = ""
  /// The byte range of the key array in the request.
  package var keys = 0..<0
  package var columns: [String]?

  package init(_ json: UnsafeRawBufferPointer) throws(Rejection) {
    var scanner = JSONScanner(json)
    var seen: [String] = []
    var first = true
    while let name = try LookupRequest.name(&scanner, &first) {
      guard !seen.contains(name) else { throw JSONError(kind: .duplicateName, offset: scanner.offset).rejection }
      seen.append(name)
      let part: Range<Int>
      do throws(JSONError) { part = try scanner.skipValue() } catch { throw error.rejection }
      try take(name, part, json)
    }
    guard seen.contains("table"), seen.contains("keys") else {
      throw Rejection(.invalidArgument, "A lookup requires both table and keys.")
    }
  }

  /// Returns the next member's name, or nil after the last member.
  private static func name(_ scanner: inout JSONScanner, _ first: inout Bool) throws(Rejection) -> String? {
    do throws(JSONError) {
      if first, !scanner.take(UInt8(ascii: "{")) { throw scanner.fault(.notObject) }
      guard try scanner.another(first: &first, close: UInt8(ascii: "}")) else {
        try scanner.expectEnd()
        return nil
      }
      let name = scanner.keyword(try scanner.string())
      try scanner.expect(UInt8(ascii: ":"))
      return name
    } catch { throw error.rejection }
  }

  private mutating func take(_ name: String, _ part: Range<Int>, _ json: UnsafeRawBufferPointer) throws(Rejection) {
    switch name {
    case "keys": keys = part
    case "table":
      guard case .string(let text) = try JSONValue.parse(json.part(part.lowerBound, part.count)).withBoundedMarks else {
        throw Rejection(.invalidArgument, "table must be a string with the name of a table.")
      }
      table = text
    case "columns": columns = try names(try JSONValue.parse(json.part(part.lowerBound, part.count)).withBoundedMarks)
    default:
      throw Rejection(.invalidArgument, "Unknown lookup member \"\(name)\": use table, keys and columns.")
    }
  }

  private func names(_ value: JSONValue) throws(Rejection) -> [String] {
    var names: [String] = []
    if case .array(let elements) = value {
      for case .string(let name) in elements { names.append(name) }
      if names.count == elements.count, !names.isEmpty { return names }
    }
    throw Rejection(.invalidArgument, "columns must be an array of column names.", table: table)
  }

  /// Advances to the next key. Returns false after the last one.
  func another(_ scanner: inout JSONScanner, _ first: inout Bool) throws(Rejection) -> Bool {
    do throws(JSONError) {
      if first, !scanner.take(UInt8(ascii: "[")) { throw scanner.fault(.notArray) }
      if try scanner.another(first: &first, close: UInt8(ascii: "]")) { return true }
      try scanner.expectEnd()
      return false
    } catch { throw error.rejection }
  }
}
