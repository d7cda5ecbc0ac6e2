import FSEncoding
import FSPrimitives

/// Encodes JSON objects, or lists of values, as rows and patches. Reuse one instance per thread, so that its arrays keep their capacity.
package struct RowEncoder {
  private struct Change {
    var column: Int
    var part: CellPart?
  }

  private var changes = ReusableArray<Change>()
  private var keyChanges = ReusableArray<Change>()
  /// One bit for each column that has appeared in the object.
  private var seen = ReusableArray<UInt64>()
  private var requiredSeen = 0
  private var scratch: [UInt8] = []
  private var names = NameSet()
  private var builder = RowBuilder()

  package init() {}

  /// The indexes of the non-key columns to which the last row or patch has given a value or null.
  package var givenColumns: [Int] { (0..<changes.count).map { changes[$0].column } }

  /// Appends the row that `json` describes to `out`. `key` is the range of the encoded key in `out`, and any key
  /// columns in the object must match it.
  package mutating func appendRow(
    _ table: Table, json: UnsafeRawBufferPointer, part: Range<Int>, key: Range<Int>, to out: inout [UInt8]
  ) throws(Rejection) {
    try scan(table, json, part)
    try finishRow(table, json, key, to: &out)
  }

  /// Like `appendRow` for JSON, with a value for each of some columns, by column index.
  package mutating func appendRow(
    _ table: Table, values: [(column: Int, value: Value)], key: Range<Int>, to out: inout [UInt8]
  ) throws(Rejection) {
    try take(values, of: table)
    try finishRow(table, UnsafeRawBufferPointer(start: nil, count: 0), key, to: &out)
  }

  /// Appends the row whose object `scanObject` has just consumed from `json`.
  package mutating func finishRow(
    _ table: Table, _ json: UnsafeRawBufferPointer, _ key: Range<Int>, to out: inout [UInt8]
  ) throws(Rejection) {
    if !keyChanges.isEmpty { try checkKey(table, json, key, in: out) }
    if requiredSeen < table.requiredCount { throw missing(table) }
    builder.begin(table)
    let count = scratch.withBytes { scratch in
      for position in 0..<changes.count {
        let change = changes[position]
        builder.set(
          table.plans[change.column], nullOffset: table.nullOffset, to: change.part, input: json, scratch: scratch)
      }
      return table.defaults.withBytes { builder.append(input: json, scratch: scratch, base: $0, to: &out) }
    }
    guard count <= TableLimits.rowBytesMax else { throw rowTooLarge(table, count) }
  }

  /// Appends to `out` the patch that `json` describes (`PatchFormat`).
  package mutating func appendPatch(
    _ table: Table, json: UnsafeRawBufferPointer, part: Range<Int>, key: Range<Int>, to out: inout [UInt8]
  ) throws(Rejection) {
    try scan(table, json, part)
    try finishPatch(table, json, key, to: &out)
  }

  /// Like `appendPatch` for JSON, with a value for each of some columns, by column index.
  package mutating func appendPatch(
    _ table: Table, values: [(column: Int, value: Value)], key: Range<Int>, to out: inout [UInt8]
  ) throws(Rejection) {
    try take(values, of: table)
    try finishPatch(table, UnsafeRawBufferPointer(start: nil, count: 0), key, to: &out)
  }

  /// Appends the patch whose object `scanObject` has just consumed from `json`.
  package mutating func finishPatch(
    _ table: Table, _ json: UnsafeRawBufferPointer, _ key: Range<Int>, to out: inout [UInt8]
  ) throws(Rejection) {
    if !keyChanges.isEmpty { try checkKey(table, json, key, in: out) }
    let start = out.count
    out.appendLittleEndian(UInt16(changes.count))
    scratch.withBytes { scratch in
      for position in 0..<changes.count {
        let change = changes[position]
        let cell = change.part.map { ($0.origin == .input ? json : scratch).part($0.start, $0.count) }
        PatchFormat.append(column: table.plans[change.column].id, cell: cell, to: &out)
      }
    }
    guard out.count - start <= TableLimits.rowBytesMax else { throw rowTooLarge(table, out.count - start) }
  }

  private func rowTooLarge(_ table: Table, _ count: Int) -> Rejection {
    Rejection(
      .tooLarge,
      "The row is \(count) bytes when encoded, but the limit is \(TableLimits.rowBytesMax): reduce its size.",
      table: table.name, limit: TableLimits.rowBytesMax)
  }

  // MARK: Scanning

  @inline(__always) private mutating func reset(_ table: Table) {
    changes.removeAll()
    keyChanges.removeAll()
    if !scratch.isEmpty { scratch.removeAll(keepingCapacity: true) }
    names.reset()
    seen.removeAll()
    for _ in 0..<(table.plans.count + 63) / 64 { seen.append(0) }
    requiredSeen = 0
  }

  @inline(__always) private mutating func record(_ index: Int, _ plan: ColumnPlan, _ part: CellPart?) {
    if plan.isKey {
      keyChanges.append(Change(column: index, part: part))
    } else {
      if plan.nullBit == nil { requiredSeen += 1 }
      changes.append(Change(column: index, part: part))
    }
  }

  private mutating func take(_ values: [(column: Int, value: Value)], of table: Table) throws(Rejection) {
    reset(table)
    for (index, value) in values {
      let (plan, start, bit) = (table.plans[index], scratch.count, UInt64(1) << UInt64(index % 64))
      precondition(seen[index / 64] & bit == 0, "a column has at most one value")
      seen[index / 64] |= bit
      guard value != .null || plan.nullBit != nil else {
        throw CellError.mismatch(.null).rejection(column: table.columnName(index)).of(table: table.name)
      }
      if value != .null { try table.appendValue(value, ofColumn: index, to: &scratch) }
      record(index, plan, value == .null ? nil : CellPart(origin: .scratch, start: start, count: scratch.count - start))
    }
  }

  /// Scans an object that takes up all of `part`.
  private mutating func scan(_ table: Table, _ json: UnsafeRawBufferPointer, _ part: Range<Int>) throws(Rejection) {
    var scanner = JSONScanner(json, from: part.lowerBound, count: part.count)
    try scanObject(&scanner, table)
    do throws(JSONError) { try scanner.expectEnd() } catch { throw error.rejection.of(table: table.name) }
  }

  /// Consumes a row's object and keeps its cells for `finishRow` or `finishPatch`.
  package mutating func scanObject(_ scanner: inout JSONScanner, _ table: Table) throws(Rejection) {
    reset(table)
    guard scanner.take(UInt8(ascii: "{")) else { throw noObject(&scanner, table) }
    var first = true
    var guess = 0
    while try hasMember(&scanner, &first, table) { guess = try member(&scanner, table, guess) + 1 }
  }

  @inline(__always)
  private func hasMember(_ scanner: inout JSONScanner, _ first: inout Bool, _ table: Table) throws(Rejection) -> Bool {
    do throws(JSONError) { return try scanner.another(first: &first, close: UInt8(ascii: "}")) } catch {
      throw error.rejection.of(table: table.name)
    }
  }

  /// Parses one member and returns its column index. The scanner is at the name's opening quote.
  @inline(__always)
  private mutating func member(_ scanner: inout JSONScanner, _ table: Table, _ guess: Int) throws(Rejection) -> Int {
    let nameStart = scanner.offset &+ 1
    let index: Int
    if let guessed = table.takeLabel(&scanner, guess: guess) {
      index = guessed
    } else {
      index = try Self.takeName(&scanner, table, guess)
    }
    let bit: UInt64 = 1 << UInt64(index % 64)
    guard seen[index / 64] & bit == 0 else {
      throw JSONError(kind: .duplicateName, offset: nameStart).rejection.of(table: table.name)
    }
    seen[index / 64] |= bit
    let plan = table.plans[index]
    let part: CellPart?
    do throws(CellError) {
      part = try scanner.cell(plan.type, scratch: &scratch, names: &names)
      if part == nil, plan.nullBit == nil { throw .mismatch(.null) }
    } catch { throw error.rejection(column: table.columnName(index)).of(table: table.name) }
    record(index, plan, part)
    return index
  }

  /// Consumes a member's name and colon, however they are written, and returns the column index.
  private static func takeName(_ scanner: inout JSONScanner, _ table: Table, _ guess: Int) throws(Rejection) -> Int {
    let name: JSONString
    do throws(JSONError) {
      name = try scanner.string()
      try scanner.expect(UInt8(ascii: ":"))
    } catch { throw error.rejection.of(table: table.name) }
    if !name.hasEscapes {
      if let index = table.column(named: scanner.slice(name), guess: guess) { return index }
    } else {
      var text: [UInt8] = []
      scanner.unescape(name, to: &text)
      if let index = text.withBytes({ table.column(named: $0, guess: guess) }) { return index }
    }
    let text = scanner.text(name)
    throw Rejection(
      .unknownColumn, "Table \(table.name) has no column \(text): remove it or correct the name.",
      table: table.name, column: text)
  }

  private func noObject(_ scanner: inout JSONScanner, _ table: Table) -> Rejection {
    var names = NameSet()
    var ignored: [UInt8] = []
    do throws(JSONError) {
      try scanner.minify(to: &ignored, names: &names)
      try scanner.expectEnd()
    } catch { return error.rejection.of(table: table.name) }
    return Rejection(
      .invalidRow, "A row must be a JSON object with a member for each column, such as {\"name\":\"value\"}.",
      table: table.name)
  }

  // MARK: Checks

  /// Returns the error for the first required column that has no value.
  private func missing(_ table: Table) -> Rejection {
    for (index, plan) in table.plans.enumerated()
    where !plan.isKey && plan.nullBit == nil && seen[index / 64] & (1 << UInt64(index % 64)) == 0 {
      let name = table.columnName(index)
      return Rejection(
        .invalidRow, "Column \(name) has no value: provide one, because it is not nullable.", table: table.name,
        column: name)
    }
    preconditionFailure("a required column is missing")
  }

  private func checkKey(
    _ table: Table, _ json: UnsafeRawBufferPointer, _ key: Range<Int>, in out: [UInt8]
  ) throws(Rejection) {
    for keyChange in 0..<keyChanges.count {
      let change = keyChanges[keyChange]
      guard case .key(let position) = table.plans[change.column].place, let part = change.part else {
        preconditionFailure("a key change must name a key column and have a value")
      }
      var encoded: [UInt8] = []
      scratch.withBytes { scratch in
        let cell = (part.origin == .input ? json : scratch).part(part.start, part.count)
        appendKeyComponent(table.plans[change.column].type, cell: cell, to: &encoded)
      }
      let agrees = out.withBytes { out in
        encoded.withBytes { table.component(position, of: out.part(key.lowerBound, key.count)).equals($0) }
      }
      guard agrees else {
        let name = table.columnName(change.column)
        throw table.invalidKey(
          "Key column \(name) in the row differs from the key in the request: remove it or make them match.",
          column: name)
      }
    }
  }
}
