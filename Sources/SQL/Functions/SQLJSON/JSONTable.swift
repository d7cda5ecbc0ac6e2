import FSSQLTypes

/// JSON_TABLE (PostgreSQL's manual, section 9.16.4).
///
/// Its paths form a tree of *levels*. A level's path finds items within an item of its parent, and its columns are computed from
/// each of them. A row has one item of each level on a way from the root downwards, and nulls for all other levels:
///
///     $.orders[*]  (id)                 id   sku   note
///     ├─ $.items[*]  (sku)              1    a     null      Siblings form a union,
///     └─ $.notes[*]  (note)             1    null  urgent
///                                       2    null  null      and an item without children still has a row.
package struct JSONTable: Equatable, Sendable {
  package struct Column: Equatable, Sendable {
    package let name: String
    /// Both are nil for FOR ORDINALITY.
    package let path: PreparedPath?
    package let query: JSONQuery?

    package init(name: String, path: PreparedPath?, query: JSONQuery?) {
      self.name = name
      self.path = path
      self.query = query
    }
  }

  package struct Level: Equatable, Sendable {
    package let name: String
    package let path: PreparedPath
    /// Positions in `columns`.
    package let columns: Range<Int>
    /// Positions in `levels`.
    package var children: [Int] = []

    package init(name: String, path: PreparedPath, columns: Range<Int>) {
      self.name = name
      self.path = path
      self.columns = columns
    }
  }

  /// In preorder, so the root is the first.
  package var levels: [Level] = []
  /// In the order of their levels.
  package var columns: [Column] = []
  /// Whether the failure of a level's path is an error. Otherwise that path has no items.
  package let raisesErrors: Bool

  package init(raisesErrors: Bool) { self.raisesErrors = raisesErrors }

  package var defaultCount: Int { columns.reduce(0) { $0 + ($1.query?.defaultCount ?? 0) } }

  package var fields: [Field] {
    columns.map { Field($0.name, $0.query?.returning.type ?? .int4, modifier: $0.query?.returning.modifier ?? -1) }
  }

  package func rows(of call: Call, _ input: JSONInput, defaults: @escaping JSONQuery.Defaults) throws
    -> Function.RowIterator
  {
    guard let document = try JSONInput.document(call[0], of: call.types[0], call.context) else { return { nil } }
    let reader = JSONTableReader(self, call.context, try input.variables(of: call, from: 1), defaults)
    try reader.open(level: 0, in: JSONBSlice(document))
    return reader.next
  }
}

/// Walks the levels depth-first, and returns one row at a time. The columns of an item are computed once for all its rows.
private final class JSONTableReader {
  /// An open level.
  private struct Frame {
    let level: Int
    var items: [JSONBSlice] = []
    /// The size of the items, of which `memory` pays for all but a small rest.
    var bytes = 0
    var memory: MemoryReservation?
    /// The current item, and its number, counted from 1.
    var item: JSONBSlice?
    var ordinal = 0
    /// The children that have been opened for the current item, and the rows that had been returned before it.
    var openedChildren = 0
    var earlierRows = 0
  }

  private let table: JSONTable
  private let context: any FunctionContext
  private let variables: JSONPathVariables
  private let defaults: JSONQuery.Defaults
  /// From the root downwards.
  private var frames: [Frame] = []
  /// Invariant: the columns of the levels that are not open are null.
  private var row: [Datum]
  private var rowCount = 0

  private static var unchargedBytesMax: Int { 4 << 10 }

  init(
    _ table: JSONTable, _ context: any FunctionContext, _ variables: JSONPathVariables,
    _ defaults: @escaping JSONQuery.Defaults
  ) {
    self.table = table
    self.context = context
    self.variables = variables
    self.defaults = defaults
    row = Array(repeating: .null, count: table.columns.count)
  }

  func open(level: Int, in parent: JSONBSlice) throws {
    let path = table.levels[level].path
    var frame = Frame(level: level)
    func add(_ item: JSONBSlice, copiedBytes: Int) throws {
      frame.items.append(item)
      frame.bytes += 2 * MemoryLayout<JSONBSlice>.stride + copiedBytes
      guard frame.bytes > (frame.memory?.bytes ?? 0) + Self.unchargedBytesMax else { return }
      frame.memory = frame.memory ?? MemoryReservation(context.memory)
      try frame.memory?.resize(to: frame.bytes)
    }
    do {
      let walked: Void? = try parent.withView { whole in
        try path.walk(whole.part, variables, context) { walker in
          try walker.forEachResult { try add(parent.keeping($0, of: whole), copiedBytes: 0) }
        }
      }
      if walked == nil {
        // An item that is not a part of the document is a scalar, or has been copied.
        try path.evaluator(of: parent, variables, usesZone: true, context).forEachResult {
          try add($0.json, copiedBytes: $0.copiedBytes + ($0.json.kind.isScalar ? 32 + $0.json.byteCount : 0))
        }
      }
    } catch let failure as JSONPathFailure {
      guard !table.raisesErrors else { throw failure.error }
      frame.items = []
    }
    frames.append(frame)
  }

  func next() throws -> [Datum]? {
    while !frames.isEmpty {
      let top = frames.count - 1
      guard let item = frames[top].item else {
        try advance(frameAt: top)
        continue
      }
      let children = table.levels[frames[top].level].children
      if frames[top].openedChildren < children.count {
        frames[top].openedChildren += 1
        try open(level: children[frames[top].openedChildren - 1], in: item)
        continue
      }
      frames[top].item = nil
      guard frames[top].earlierRows == rowCount else { continue }
      rowCount += 1
      return row
    }
    return nil
  }

  /// Moves the innermost level to its next item, or closes it.
  private func advance(frameAt top: Int) throws {
    let columns = table.levels[frames[top].level].columns
    let position = frames[top].ordinal
    context.charge(work: 2 * columns.count)
    try context.checkInterruptOccasionally()
    guard position < frames[top].items.count else {
      for column in columns { row[column] = .null }
      frames.removeLast().memory?.releaseAll()
      return
    }
    let item = frames[top].items[position]
    frames[top].item = item
    frames[top].ordinal = position + 1
    frames[top].openedChildren = 0
    frames[top].earlierRows = rowCount
    var largeBytes = 0
    for column in columns {
      guard let path = table.columns[column].path, let query = table.columns[column].query else {
        row[column] = .integer(position + 1)
        continue
      }
      let value = try query.value(in: item, BoundPath(path: path, variables: variables), context, defaults: defaults)
      row[column] = value
      if case let bytes = value.byteCount, bytes > SQLLimits.smallValueBytes {
        // Each column can copy the whole document.
        largeBytes += bytes
        context.noteValue(bytes: bytes)
        try SQLLimits.checkMemory(largeBytes)
        try context.checkInterrupt()
      }
    }
  }
}
