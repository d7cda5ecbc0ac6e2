import FSEncoding

extension Table {
  /// Appends the row as one JSON object, with the column indexes in `columns` in that order, or all columns in table
  /// order.
  package func appendJSON(
    key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer, columns: [Int]?, to out: inout [UInt8]
  ) {
    let view = RowView(row, self)
    out.append(UInt8(ascii: "{"))
    if let columns {
      for (position, index) in columns.enumerated() { appendMember(index, position == 0, key, view, to: &out) }
    } else {
      for index in plans.indices { appendMember(index, index == 0, key, view, to: &out) }
    }
    out.append(UInt8(ascii: "}"))
  }

  private func appendMember(
    _ index: Int, _ isFirst: Bool, _ key: UnsafeRawBufferPointer, _ view: RowView, to out: inout [UInt8]
  ) {
    let plan = plans[index]
    if !isFirst { out.append(UInt8(ascii: ",")) }
    labels.withBytes { out.append(contentsOf: $0.part(plan.labelStart, plan.labelCount)) }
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
