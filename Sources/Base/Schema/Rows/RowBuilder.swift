import FSEncoding
import FSPrimitives

/// Builds a row by applying changes to a base, which is the table's defaults or an existing row. It is used to encode a
/// PUT and to apply a PATCH. Reuse one instance, so that its arrays keep their capacity.
package struct RowBuilder {
  private var head = ReusableArray<UInt8>()
  private var parts = ReusableArray<CellPart>()

  package init() {}

  /// Starts with the table's defaults.
  package mutating func begin(_ table: Table) {
    head.assign(table.template)
    parts.assign(table.variableDefaults)
  }

  /// Starts with an existing row, whose bytes must later be passed to `append` as `base`.
  package mutating func begin(_ row: RowView) {
    head.assign(row.bytes.part(0, row.table.template.count))
    parts.removeAll()
    for i in 0..<row.table.variableColumns.count { parts.append(row.variablePart(i)) }
  }

  /// Applies a patch, whose bytes must later be passed to `append` as `input`. Returns false if it is not valid.
  package mutating func apply(patch: UnsafeRawBufferPointer, _ table: Table) -> Bool {
    let noScratch = UnsafeRawBufferPointer(start: nil, count: 0)
    return PatchFormat.forEach(patch, table) { plan, part in
      set(plan, nullOffset: table.nullOffset, to: part, input: patch, scratch: noScratch)
    }
  }

  /// Sets a non-key column; nil means null. A fixed-width cell is copied now, and a variable-length cell is copied by
  /// `append`.
  @inline(__always) mutating func set(
    _ plan: ColumnPlan, nullOffset: Int, to part: CellPart?, input: UnsafeRawBufferPointer,
    scratch: UnsafeRawBufferPointer
  ) {
    if let bit = plan.nullBit {
      let mask: UInt8 = 1 << UInt8(bit % 8)
      if part == nil { head[nullOffset + bit / 8] |= mask } else { head[nullOffset + bit / 8] &= ~mask }
    } else {
      precondition(part != nil, "only a nullable column becomes null")
    }
    switch plan.place {
    case .variable(let i): parts[i] = part ?? .nothing
    case .fixed(let offset, let width): setFixed(offset, width, part, input, scratch)
    case .key: preconditionFailure("key columns are not stored in the row")
    }
  }

  private mutating func setFixed(
    _ offset: Int, _ width: Int, _ part: CellPart?, _ input: UnsafeRawBufferPointer, _ scratch: UnsafeRawBufferPointer
  ) {
    guard let part else {
      for i in 0..<width { head[offset + i] = 0 }
      return
    }
    precondition(part.count == width, "a cell must have its column's width")
    head.overwrite(at: offset, with: (part.origin == .input ? input : scratch).part(part.start, width))
  }

  /// Appends the row and returns its length. Appends nothing if the length exceeds the limit.
  package func append(
    input: UnsafeRawBufferPointer, scratch: UnsafeRawBufferPointer, base: UnsafeRawBufferPointer, to out: inout [UInt8]
  ) -> Int {
    head.withBytes { head in
      parts.withElements {
        RowFormat.append(head: head, parts: $0, input: input, scratch: scratch, base: base, to: &out)
      }
    }
  }
}

extension Table {
  /// Encodes a row from one value per non-key column, in table order. For system tables and tests; traps if the values
  /// do not match the columns.
  package func row(_ values: [Value]) -> [UInt8] {
    var builder = RowBuilder()
    builder.begin(self)
    var scratch: [UInt8] = []
    var parts: [CellPart?] = []
    for value in values {
      let start = scratch.count
      value.appendCell(to: &scratch)
      parts.append(value == .null ? nil : CellPart(origin: .scratch, start: start, count: scratch.count - start))
    }
    var position = 0
    var out: [UInt8] = []
    let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
    scratch.withBytes { raw in
      for plan in plans where !plan.isKey {
        precondition(
          values[position] == .null || values[position].type == plan.type, "a value must have its column's type")
        builder.set(plan, nullOffset: nullOffset, to: parts[position], input: nothing, scratch: raw)
        position += 1
      }
      precondition(position == values.count, "each non-key column must have a value")
      let count = defaults.withBytes { builder.append(input: nothing, scratch: raw, base: $0, to: &out) }
      precondition(count <= TableLimits.rowBytesMax, "the row must not exceed the size limit")
    }
    return out
  }

  /// Decodes a row's non-key columns, in table order.
  package func values(row: UnsafeRawBufferPointer) -> [Value] {
    let view = RowView(row, self)
    return plans.filter { !$0.isKey }.map { plan in
      guard let cell = view.cell(plan) else { return .null }
      return Value(plan.type, cell: cell)
    }
  }
}
