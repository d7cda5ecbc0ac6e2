import FSEncoding

/// A table description and the row layout derived from it. It is immutable, created once per schema version, and
/// shared.
package final class Table: Sendable {
  package let description: TableDescription
  /// The layout of each column, in table order.
  let plans: [ColumnPlan]
  /// Indexes of the key columns, in key order.
  package let keyColumns: [Int]
  /// Indexes of the variable-length non-key columns, in row order.
  let variableColumns: [Int]
  /// Column indexes sorted by name.
  private let byName: [Int]
  /// `"name":` of all columns, concatenated. A label that contains JSON escapes is followed by the unescaped name.
  package let labels: [UInt8]

  /// The fixed-length part of a row of default values: flags, schema version, null bits and fixed-width columns.
  package let template: [UInt8]
  /// The defaults of the variable-length columns as ranges of `defaults`, in the order of `variableColumns`.
  let variableDefaults: [CellPart]
  package let defaults: [UInt8]
  /// Where the null bits start in a row.
  package let nullOffset: Int
  let nullableCount: Int
  /// The number of non-key columns for which a row must give a value.
  let requiredCount: Int

  /// Bytes of a key before its first component.
  package let keyOffset: Int

  /// A hash of everything that determines how keys and rows are encoded. It does not cover the table's id or name.
  package let layoutHash: UInt64

  package var id: TableID { description.id }
  package var name: String { description.name }
  package var schema: UInt32 { description.schema }
  package var nameBytes: [UInt8] { Array(name.utf8) }

  package func columnID(at index: Int) -> UInt16 { plans[index].id }

  package func isNamed(_ other: UnsafeRawBufferPointer) -> Bool { withText(name) { $0.equals(other) } }

  /// Creates a table that shares the layout of `other` if their columns are the same. This saves memory when there are
  /// thousands of similar tables.
  package convenience init(_ description: TableDescription, like other: Table?) {
    if let other, other.description.schema == description.schema, other.description.columns == description.columns,
      other.description.primaryKey == description.primaryKey,
      // 0.0 and -0.0 compare equal but are different defaults.
      !description.columns.contains(where: { $0.defaultValue == .float64(0) })
    {
      self.init(description, layoutOf: other)
    } else {
      self.init(description)
    }
  }

  private init(_ description: TableDescription, layoutOf other: Table) {
    var description = description
    (description.columns, description.primaryKey) = (other.description.columns, other.description.primaryKey)
    keyOffset = description.isHashed ? Self.hashBytes : 0
    layoutHash = description.layoutHash
    self.description = description
    (plans, keyColumns, variableColumns) = (other.plans, other.keyColumns, other.variableColumns)
    (byName, labels) = (other.byName, other.labels)
    (template, variableDefaults, defaults) = (other.template, other.variableDefaults, other.defaults)
    (nullOffset, nullableCount, requiredCount) = (other.nullOffset, other.nullableCount, other.requiredCount)
  }

  package init(_ description: TableDescription) {
    self.description = description
    keyOffset = description.isHashed ? Self.hashBytes : 0
    layoutHash = description.layoutHash
    let layout = LayoutBuilder(description)
    plans = layout.plans
    keyColumns = layout.keyColumns
    variableColumns = layout.variableColumns
    byName = layout.byName
    labels = layout.labels
    template = layout.template
    variableDefaults = layout.variableDefaults
    defaults = layout.defaults
    nullOffset = layout.nullOffset
    nullableCount = description.columns.count(where: \.nullable)
    requiredCount = layout.requiredCount
  }

  /// Returns the index of the column called `name`. `guess` is tried first, because JSON members usually arrive in
  /// column order.
  package func column(named name: UnsafeRawBufferPointer, guess: Int) -> Int? {
    if guess < plans.count, isLabel(guess, name) { return guess }
    var low = 0
    var high = byName.count
    while low < high {
      let middle = (low + high) / 2
      let index = byName[middle]
      let order = labels.withBytes { nameOf(index, $0).order(name) }
      if order == 0 { return index }
      if order < 0 { low = middle + 1 } else { high = middle }
    }
    return nil
  }

  /// Consumes a member's name and colon if they are the label of the column `guess`, and returns the column's index. Key
  /// columns from `guess` on may be absent. Returns nil, and consumes nothing, for any other text.
  @inline(__always) func takeLabel(_ scanner: inout JSONScanner, guess: Int) -> Int? {
    labels.withBytes { labels in
      var index = guess
      while index < plans.count {
        if scanner.take(verbatim: labels.part(plans[index].labelStart, plans[index].labelCount)) { return index }
        guard plans[index].isKey else { break }
        index += 1
      }
      return nil
    }
  }

  private func isLabel(_ index: Int, _ name: UnsafeRawBufferPointer) -> Bool {
    labels.withBytes { nameOf(index, $0).equals(name) }
  }

  /// The column's name without JSON escapes.
  private func nameOf(_ index: Int, _ labels: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    labels.part(Int(plans[index].nameStart), Int(plans[index].nameCount))
  }

  func columnName(_ index: Int) -> String { description.columns[index].name }

  /// The index of the column with `id`.
  package func column(id: UInt16) -> Int? {
    let guess = Int(id) - 1
    if guess >= 0, guess < plans.count, plans[guess].id == id { return guess }
    return plans.firstIndex { $0.id == id }
  }
}

extension TableDescription {
  fileprivate var layoutHash: UInt64 {
    var layout = TableDescription(id: TableID(0), name: "", columns: columns, primaryKey: primaryKey)
    (layout.schema, layout.isHashed) = (schema, isHashed)
    return layout.encoded().withBytes { stableHash($0) }
  }
}

/// The location of one column in the key or the row.
struct ColumnPlan: Sendable {
  enum Place: Sendable, Equatable {
    /// Component of the key.
    case key(Int)
    /// The offset in a row with a short header (`RowFormat`), and the width in bytes.
    case fixed(offset: Int, width: Int)
    /// Position among the variable-length columns.
    case variable(Int)
  }

  var id: UInt16
  var type: ColumnType
  /// Length and offset of the unescaped name in `Table.labels`.
  var nameCount: UInt8
  var nameStart: UInt32
  var place: Place
  /// The null bit; nil when the column is never null.
  var nullBit: Int?
  var labelStart: Int
  var labelCount: Int

  var isKey: Bool { if case .key = place { true } else { false } }
}

/// Computes the layout fields of `Table`.
private struct LayoutBuilder {
  var plans: [ColumnPlan] = []
  var keyColumns: [Int] = []
  var variableColumns: [Int] = []
  var byName: [Int] = []
  var labels: [UInt8] = []
  var template: [UInt8] = []
  var variableDefaults: [CellPart] = []
  var defaults: [UInt8] = []
  var nullOffset = 0
  var requiredCount = 0

  init(_ description: TableDescription) {
    for id in description.primaryKey {
      guard let index = description.index(ofColumn: id) else {
        preconditionFailure("the primary key must name existing columns")
      }
      keyColumns.append(index)
    }
    RowFormat.appendHeader(schema: description.schema, to: &template)
    nullOffset = template.count
    let nullable = description.columns.count(where: \.nullable)
    template.append(contentsOf: repeatElement(0, count: (nullable + 7) / 8))
    var nullBit = 0
    for (index, column) in description.columns.enumerated() {
      plan(index, column, &nullBit)
    }
    byName = plans.indices.sorted {
      description.columns[$0].name.utf8.lexicographicallyPrecedes(description.columns[$1].name.utf8)
    }
  }

  private mutating func plan(_ index: Int, _ column: Column, _ nullBit: inout Int) {
    let labelStart = labels.count
    appendJSONString(column.name, to: &labels)
    labels.append(UInt8(ascii: ":"))
    let labelCount = labels.count - labelStart
    var nameStart = labelStart + 1
    if labelCount > column.name.utf8.count + 3 {
      nameStart = labels.count
      labels += column.name.utf8
    }
    var bit: Int?
    if column.nullable {
      bit = nullBit
      if column.defaultValue == .null { template[nullOffset + nullBit / 8] |= 1 << UInt8(nullBit % 8) }
      nullBit += 1
    }
    let isKey = keyColumns.contains(index)
    if !isKey, !column.nullable { requiredCount += 1 }
    plans.append(
      ColumnPlan(
        id: column.id, type: column.type, nameCount: UInt8(column.name.utf8.count), nameStart: UInt32(nameStart),
        place: place(index, column), nullBit: bit, labelStart: labelStart, labelCount: labelCount))
  }

  private mutating func place(_ index: Int, _ column: Column) -> ColumnPlan.Place {
    if let component = keyColumns.firstIndex(of: index) { return .key(component) }
    if let width = column.type.fixedWidth {
      let offset = template.count
      if column.defaultValue == .null {
        template.append(contentsOf: repeatElement(0, count: width))
      } else {
        column.defaultValue.appendCell(to: &template)
      }
      return .fixed(offset: offset, width: width)
    }
    let start = defaults.count
    column.defaultValue.appendCell(to: &defaults)
    variableDefaults.append(CellPart(origin: .base, start: start, count: defaults.count - start))
    variableColumns.append(index)
    return .variable(variableColumns.count - 1)
  }
}
