import FSEncoding

extension Table {
  /// Appends the row as one JSON object, with the column indexes in `columns` in that order, or all columns in table
  /// order.
  package func appendJSON(
    key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer, columns: [Int]?, to out: inout [UInt8]
  ) {
    let (view, count) = (RowView(row, self), columns?.count ?? plans.count)
    let spaceBytes = min(jsonBytesEstimate(key: key, row: row), Self.reservedBytesMax)
    var position = 0
    // Runs of simple members share one capacity check. Each other member is appended on its own.
    while position < count {
      out.appendFields(bytesMax: spaceBytes) { fields in
        var next = position
        while next < count, writeMember(plans[columns?[next] ?? next], next == 0, key, view, to: &fields) { next &+= 1 }
        position = next
      }
      guard position < count else { break }
      appendMember(plans[columns?[position] ?? position], position == 0, key, view, to: &out)
      position += 1
    }
    if count == 0 { out.append(UInt8(ascii: "{")) }
    out.append(UInt8(ascii: "}"))
  }

  /// The space that `appendJSON` needs for all columns, unless values have escapes or are in base64.
  package func jsonBytesEstimate(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) -> Int {
    labels.count &+ key.count &+ row.count &+ (plans.count &+ 1) &* Self.valueSlackBytes
  }

  /// The most by which a simple value's JSON, with the separator before its label, is longer than its cell.
  private static var valueSlackBytes: Int { 24 }
  /// Keeps a scan of small columns from reserving space for the large ones.
  private static var reservedBytesMax: Int { 1024 }

  /// Writes a member with the brace or comma before it, if its value is simple: null, a boolean, an integer, a timestamp,
  /// JSON, or text without escapes. Returns false, and writes nothing, if it is not or does not fit.
  @inline(__always) private func writeMember(
    _ plan: ColumnPlan, _ isFirst: Bool, _ key: UnsafeRawBufferPointer, _ view: RowView, to fields: inout FieldWriter
  ) -> Bool {
    let cell: UnsafeRawBufferPointer? =
      switch plan.place {
      case .key where keyColumns.count == 1: key.rest(keyOffset)
      case .key(let position): component(position, of: key)
      case .fixed, .variable: view.cell(plan)
      }
    guard plan.labelCount &+ (cell?.count ?? 0) &+ Self.valueSlackBytes <= fields.remaining else { return false }
    var member = fields
    member.write(isFirst ? UInt8(ascii: "{") : UInt8(ascii: ","))
    labels.withBytes { member.writeBytes($0.part(plan.labelStart, plan.labelCount)) }
    switch (plan.type, cell) {
    case (_, nil): member.writeBytes("null")
    case (.bool, let cell?): member.writeBytes(cell[0] == 0 ? "false" : "true")
    case (.int64, let cell?): member.writeDecimal(plan.isKey ? int64(keyComponent: cell) : cell.littleEndian(0))
    case (.timestamp, let cell?):
      member.write(UInt8(ascii: "\""))
      DateTime(microseconds: plan.isKey ? int64(keyComponent: cell) : cell.littleEndian(0)).writeText(to: &member)
      member.write(UInt8(ascii: "\""))
    case (.text, let cell?):
      // A key component ends with a terminator, and is otherwise unchanged unless it has a zero, which is not plain.
      guard member.writeJSONString(ifPlain: plan.isKey ? cell.part(0, cell.count &- 2) : cell) else { return false }
    case (.json, let cell?): member.writeBytes(cell)
    default: return false
    }
    fields = member
    return true
  }

  @inline(never) private func appendMember(
    _ plan: ColumnPlan, _ isFirst: Bool, _ key: UnsafeRawBufferPointer, _ view: RowView, to out: inout [UInt8]
  ) {
    out.append(isFirst ? UInt8(ascii: "{") : UInt8(ascii: ","))
    labels.withBytes { out.appendBytes($0.part(plan.labelStart, plan.labelCount)) }
    if case .key(let position) = plan.place {
      FSSchema.appendJSON(plan.type, keyComponent: component(position, of: key), to: &out)
    } else if let cell = view.cell(plan) {
      FSSchema.appendJSON(plan.type, cell: cell, to: &out)
    } else {
      append("null", to: &out)
    }
  }

  /// The indexes of the columns in `columns=a,b`, which is still percent-encoded.
  ///
  /// A literal comma separates names. So does `%2C`, which URL encoders write for a comma, unless the table has a
  /// column whose name contains it.
  package func projection(_ text: UnsafeRawBufferPointer) throws(Rejection) -> [Int] {
    let comma = UInt8(ascii: ",")
    var indexes: [Int] = []
    for item in text.split(separator: comma, omittingEmptySubsequences: false) {
      let decoded: [UInt8]
      do throws(Mismatch) {
        decoded = try percentDecoded(UnsafeRawBufferPointer(rebasing: item))
      } catch { throw Rejection(.invalidArgument, "columns \(error.text).", table: name) }
      if decoded.contains(comma), decoded.withBytes({ column(named: $0, guess: 0) }) == nil {
        for part in decoded.split(separator: comma, omittingEmptySubsequences: false) {
          indexes.append(try projected(Array(part), after: indexes))
        }
      } else {
        indexes.append(try projected(decoded, after: indexes))
      }
    }
    return indexes
  }

  package func projected(_ columnName: [UInt8], after indexes: [Int]) throws(Rejection) -> Int {
    let text = String(decoding: columnName, as: UTF8.self)
    guard let index = columnName.withBytes({ column(named: $0, guess: indexes.count) }) else {
      throw Rejection(
        .unknownColumn, "Table \(name) has no column \(text): columns must be a comma-separated list of column names.",
        table: name, column: text)
    }
    guard !indexes.contains(index) else {
      throw Rejection(.invalidArgument, "columns names \(text) twice: name it once.", table: name, column: text)
    }
    return index
  }
}
