import FSEncoding
import FSPrimitives
import FSSchema

/// The state keys that a scan covers, `lower..<upper`.
package struct KeyRange: Hashable, Sendable {
  package var lower: [UInt8]
  package var upper: [UInt8]
  package var isDescending: Bool

  package init(lower: [UInt8], upper: [UInt8], isDescending: Bool = false) {
    (self.lower, self.upper, self.isDescending) = (lower, upper, isDescending)
  }

  /// The range of one key.
  package init(only key: [UInt8]) { self.init(lower: key, upper: key + [0]) }

  /// All rows of a table.
  init(_ table: Table, isDescending: Bool) {
    lower = StateKey.rowPrefix(table.id)
    upper = prefixEnd(lower)
    self.isDescending = isDescending
  }

  /// Combines `start`, `end`, `prefix`, `order` and `cursor` into one range. With a cursor, the other parameters are
  /// optional.
  package init(_ table: Table, _ parameters: ScanParameters) throws(Rejection) {
    let requested = try KeyRange.isDescending(parameters.order, table)
    func encoded(_ text: UnsafeRawBufferPointer?, openEnd: Bool = false) throws(Rejection) -> [UInt8]? {
      guard let text else { return nil }
      return try KeyRange.bound(table, text, isText: parameters.hasTextBounds, openEnd: openEnd)
    }
    let (start, end) = (try encoded(parameters.start), try encoded(parameters.end))
    let prefix = try encoded(parameters.prefix, openEnd: true)
    let cursor = try parameters.cursor.map { (text) throws(Rejection) in try ScanCursor(text, table) }
    try self.init(table, start: start, end: end, prefix: prefix, isDescending: requested, cursor: cursor)
  }

  /// Like the initializer for `ScanParameters`, for a typed read.
  package init(_ table: Table, _ scan: TypedRead.Scan) throws(Rejection) {
    func stateKey(_ bound: [UInt8]?) throws(Rejection) -> [UInt8]? {
      guard let bound else { return nil }
      guard bound.count <= TableLimits.keyBytesMax,
        table.keyOffset == 0 || bound.withBytes({ table.hasFirstComponent($0) })
      else {
        throw table.invalidKey("A bound was not encoded for table \(table.name). This is a bug: please report it.")
      }
      return StateKey.rowPrefix(table.id) + bound
    }
    let cursor = try scan.cursor.map { (text) throws(Rejection) in
      try text.withBytes { (text) throws(Rejection) in try ScanCursor(text, table) }
    }
    try self.init(
      table, start: try stateKey(scan.start), end: try stateKey(scan.end), prefix: try stateKey(scan.prefix),
      isDescending: scan.isDescending ? true : nil, cursor: cursor)
  }

  private init(
    _ table: Table, start: [UInt8]?, end: [UInt8]?, prefix: [UInt8]?, isDescending requested: Bool?, cursor: ScanCursor?
  ) throws(Rejection) {
    self.init(table, isDescending: requested ?? false)
    if table.keyOffset > 0, start != nil || end != nil { try KeyRange.checkHashed(table, [start, end, prefix]) }
    if let start { narrow(from: start) }
    if let end { narrow(to: end) }
    if let beginning = prefix {
      narrow(from: beginning)
      narrow(to: prefixEnd(beginning))
    }
    try resume(at: cursor, isDescending: requested, table)
  }

  /// Sets the order, and removes the part that earlier pages have covered. `requested` is nil if the request gives no order.
  package mutating func resume(at cursor: ScanCursor?, isDescending requested: Bool?, _ table: Table) throws(Rejection)
  {
    isDescending = requested ?? cursor?.range.isDescending ?? false
    guard let cursor else { return }
    guard isDescending == cursor.range.isDescending else { throw ScanCursor.oppositeOrder(table.name) }
    narrow(from: cursor.range.lower)
    narrow(to: cursor.range.upper)
  }

  package static func isDescending(_ text: UnsafeRawBufferPointer?, _ table: Table) throws(Rejection) -> Bool? {
    guard let text else { return nil }
    if text.elementsEqual("asc".utf8) { return false }
    if text.elementsEqual("desc".utf8) { return true }
    throw Rejection(.invalidArgument, "order must be asc or desc.", table: table.name)
  }

  /// Checks the bounds for a hash-partitioned table, in which only rows with the same first key value are ordered.
  private static func checkHashed(_ table: Table, _ bounds: [[UInt8]?]) throws(Rejection) {
    let firsts = bounds.compactMap { bound in
      bound?.withBytes { Array(table.component(0, of: $0.rest(StateKey.rowPrefixBytes))) }
    }
    guard firsts.count < 2 || Set(firsts).count > 1 else { return }
    throw unorderedBounds(in: table)
  }

  /// The error for the bounds of a scan that span several hashes.
  package static func unorderedBounds(in table: Table) -> Rejection {
    Rejection(
      .invalidArgument,
      "A hash-partitioned table is ordered only within one value of its first key column: give two of start, "
        + "end and prefix, both beginning with that value.", table: table.name)
  }

  /// Encodes a bound as a state key or a prefix of one. For `isText`, see `ScanParameters.hasTextBounds`.
  private static func bound(
    _ table: Table, _ text: UnsafeRawBufferPointer, isText: Bool, openEnd: Bool
  ) throws(Rejection) -> [UInt8] {
    if isText {
      return try KeyRange.pathKey(textBound: text, of: table, keyCount: table.keyColumns.count).withBytes {
        (path) throws(Rejection) in
        try bound(table, path, isText: false, openEnd: openEnd)
      }
    }
    var key = StateKey.rowPrefix(table.id)
    try table.appendComponents(path: text, openEnd: openEnd, to: &key)
    return key
  }

  package mutating func narrow(from bound: [UInt8]) {
    if lower.lexicographicallyPrecedes(bound) { lower = bound }
  }

  package mutating func narrow(to bound: [UInt8]) {
    if bound.lexicographicallyPrecedes(upper) { upper = bound }
  }

  /// Returns the part of the range that remains after `key`, the last key scanned.
  func rest(after key: UnsafeRawBufferPointer) -> KeyRange {
    var rest = self
    if isDescending { rest.upper = Array(key) } else { rest.lower = Array(key) + [0] }
    return rest
  }

  package var isEmpty: Bool { !lower.lexicographicallyPrecedes(upper) }

  package func contains(_ key: [UInt8]) -> Bool {
    !key.lexicographicallyPrecedes(lower) && key.lexicographicallyPrecedes(upper)
  }

  /// Whether a scan of the range ends before it reaches `key`.
  func ends(before key: [UInt8]) -> Bool {
    isDescending ? key.lexicographicallyPrecedes(lower) : !key.lexicographicallyPrecedes(upper)
  }

  /// Returns the part of the range that a scan has covered when it has examined `key`.
  package func through(_ key: [UInt8]) -> KeyRange {
    var covered = self
    if isDescending { covered.lower = key } else { covered.upper = key + [0] }
    return covered
  }

  /// Returns the part of the range that remains after `covered`, or nil if nothing does.
  package func rest(after covered: KeyRange) -> KeyRange? {
    var rest = self
    if isDescending { rest.upper = covered.lower } else { rest.lower = covered.upper }
    return rest.isEmpty ? nil : rest
  }
}

extension KeyRange {
  /// Converts a bound that was given as plain text to a path key, for a key of `keyCount` values. Throws `invalid-key`.
  package static func pathKey(textBound text: UnsafeRawBufferPointer, of table: Table, keyCount: Int) throws(Rejection)
    -> [UInt8]
  {
    let comma = UInt8(ascii: ",")
    guard keyCount > 1 else {
      return Array(text.split(separator: comma, omittingEmptySubsequences: false).joined(separator: "%2C".utf8))
    }
    // Either guess would silently return the wrong rows to some callers.
    guard !text.indices.contains(where: { Percent.escapedByte(at: $0, in: text) == comma }) else {
      throw table.invalidKey(
        "Table \(table.name) has a composite key (\(table.keyList)), so %2C in start, end or prefix could be "
          + "a separator or part of a value. Give a JSON array in start_key, end_key or prefix_key: "
          + #"["x",1] is two values, and ["x,1"] is one."#
      )
    }
    return Array(text)
  }
}

/// The position at which a scan resumes. Clients receive it as opaque base64url.
///
///     format 1 (1) | table 4 | schema 4 | flags 1 (bit 0: descending) | lower 2, n | upper 2, n | CRC-32C 4
package struct ScanCursor {
  private static let formatVersion: UInt8 = 1
  var range: KeyRange

  package init(_ range: KeyRange) { self.range = range }

  package func encoded(_ table: Table) -> [UInt8] {
    var writer = ByteWriter()
    writer.write(ScanCursor.formatVersion)
    writer.write(table.id.rawValue)
    writer.write(table.schema)
    writer.write(UInt8(range.isDescending ? 1 : 0))
    for bound in [range.lower, range.upper] {
      writer.write(UInt16(bound.count))
      writer.writeBytes(bound)
    }
    writer.write(crc32c(writer.bytes))
    return Base64.url.encode(writer.bytes)
  }

  /// Decodes a cursor returned by a scan of this table. An error uses `name` if clients know the table by another name.
  package init(_ text: UnsafeRawBufferPointer, _ table: Table, name: String? = nil) throws(Rejection) {
    guard let bytes = Base64.lenientURL.decode(text) else { throw ScanCursor.rejection(name ?? table.name) }
    do throws(DecodeError) {
      range = try decode(bytes) { (reader) throws(DecodeError) in try ScanCursor.range(&reader, table, bytes) }
    } catch { throw ScanCursor.rejection(name ?? table.name) }
  }

  private static func range(
    _ reader: inout ByteReader, _ table: Table, _ bytes: [UInt8]
  ) throws(DecodeError) -> KeyRange {
    let format: UInt8 = try reader.read()
    let id: UInt32 = try reader.read()
    let schema: UInt32 = try reader.read()
    let flags: UInt8 = try reader.read()
    guard format == formatVersion, id == table.id.rawValue, schema == table.schema, flags <= 1 else {
      throw .invalid("a cursor for another table")
    }
    var range = KeyRange(table, isDescending: flags == 1)
    let all = range
    func isBound(_ key: [UInt8]) -> Bool { key.count <= StateKey.bytesMax + 1 && key.starts(with: all.lower) }
    range.lower = Array(try reader.readBytes(Int(try reader.read(UInt16.self))))
    range.upper = Array(try reader.readBytes(Int(try reader.read(UInt16.self))))
    let checksum: UInt32 = try reader.read()
    guard checksum == crc32c(Array(bytes.dropLast(4))), isBound(range.lower),
      isBound(range.upper) || range.upper == all.upper
    else { throw .invalid("a damaged cursor") }
    return range
  }

  package static func oppositeOrder(_ table: String) -> Rejection {
    Rejection(.invalidArgument, "The cursor belongs to a scan in the opposite order.", table: table)
  }

  package static func rejection(_ table: String) -> Rejection {
    Rejection(
      .invalidArgument,
      "The cursor did not come from a scan of table \(table), or the table has changed: restart the scan "
        + "without it.", table: table)
  }
}
