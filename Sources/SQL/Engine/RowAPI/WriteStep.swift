import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// An operation of a write, as the request has it.
struct WriteItem {
  enum Form {
    case path([UInt8], row: ArraySlice<UInt8>)
    case json(ArraySlice<UInt8>, row: ArraySlice<UInt8>)
    case typed(TypedWrite.Change)
    case increment(ComputedWrite.Key, amounts: [UInt8], creates: Bool)
    case insert(row: [UInt8])
    indirect case range(ScanQuery, limit: UInt64?)
  }

  /// For a computed write, the plain operation that is closest to it.
  let kind: OperationKind
  let table: String
  let condition: Condition
  let form: Form

  /// Throws a `Rejection` if a batch is malformed.
  static func items(of operation: Operation) throws -> [WriteItem] {
    switch operation {
    case .put(let path, let body, let condition), .patch(let path, let body, let condition):
      [
        WriteItem(
          kind: operation.kind ?? .put, table: path.table, condition: condition, form: .path(path.key, row: body[...])
        )
      ]
    case .delete(let path, let condition):
      [WriteItem(kind: .delete, table: path.table, condition: condition, form: .path(path.key, row: []))]
    case .write(let write):
      write.changes.map { WriteItem(kind: $0.kind, table: $0.table.name, condition: $0.condition, form: .typed($0)) }
    case .batch(let body):
      try body.withBytes(BatchReader.operations).map {
        WriteItem(
          kind: $0.kind, table: $0.table, condition: $0.condition,
          form: .json(body[$0.key], row: body[$0.row ?? 0..<0]))
      }
    case .compute(let write): write.steps.map(Self.item)
    default: preconditionFailure("the operation writes rows")
    }
  }

  private static func item(_ step: ComputedWrite.Step) -> WriteItem {
    let (kind, form): (OperationKind, WriteItem.Form) =
      switch step.action {
      case .plain(let kind, .path(let key)): (kind, .path(key, row: step.row[...]))
      case .plain(let kind, .json(let key)): (kind, .json(key[...], row: step.row[...]))
      case .increment(let key, let creates):
        (creates ? .put : .patch, .increment(key, amounts: step.row, creates: creates))
      case .insert: (.put, .insert(row: step.row))
      case .deleteRange(let bounds, let limit): (.delete, .range(bounds, limit: limit))
      }
    return WriteItem(kind: kind, table: step.table, condition: step.condition, form: form)
  }
}

/// An operation of a write, in SQL's terms.
struct WriteStep {
  enum Computation {
    indirect case increment(Increment)
    case insertion
    indirect case deletion(RangeDeletion)
  }

  var kind: OperationKind
  let condition: Condition
  /// The table that the call names. The assignments have its positions.
  let table: RowTable
  /// Empty for an insertion and for the deletion of a range.
  var key: [UInt8] = []
  /// Includes the key columns for a put. An increment gets them once its row is locked.
  var assignments = RowTable.Assignments()
  var computation: Computation?
  /// Set if the table is partitioned, except for the deletion of a range. An insertion gets it from `PartitionLocker`.
  var partition: RowPartition?
  /// Set by `anchor` if the table is partitioned.
  var anchorPartition: RowPartition?

  var increment: Increment? { if case .increment(let increment)? = computation { increment } else { nil } }
  var isInsertion: Bool { if case .insertion? = computation { true } else { false } }

  /// The columns whose values the new row inherits, by their positions in the table that stores the row.
  var unassignedPositions: [Int] {
    guard kind == .patch else { return [] }
    let unassigned = Set(table.allPositions).subtracting(assignments.map { $0.position })
    return unassigned.map { partition?.positions[$0] ?? $0 }.sorted()
  }

  /// The partitions whose storage the step may use.
  var leaves: [TableDescriptor] {
    var found: [TableDescriptor] = [partition, anchorPartition].compactMap { $0?.descriptor }
    if case .deletion(let deletion)? = computation, let scan = deletion.scan {
      found += scan.leaves.map { $0.descriptor }
    }
    return found
  }

  /// Returns the state key under which the idempotency record of a write is stored, if this is its first step.
  mutating func anchor(for idempotencyKey: IdempotencyKey, _ call: RowCall) throws -> [UInt8] {
    anchorPartition = partition
    guard key.isEmpty else { return key }
    guard table.isPartitioned else {
      return try RowTable.anchor(for: idempotencyKey, keyTypes: table.keyTypes, in: table.layout())
    }
    var given = assignments
    if case .deletion(let deletion)? = computation, let scan = deletion.scan {
      given = zip(table.keyPositions, scan.fixedValues).map { ($0, $1) }
    }
    let chosen = try table.anchorPartition(for: idempotencyKey, given: given, call.routes(of: table))
    anchorPartition = chosen
    return try RowTable.anchor(for: idempotencyKey, keyTypes: table.keyTypes, in: chosen.layout)
  }
}

extension WriteStep {
  /// Parses an operation with the definition of its table, which must be locked unless it is partitioned.
  init(_ item: WriteItem, _ call: RowCall) throws {
    let table =
      if case .typed(let change) = item.form { try call.table(change.table) } else { try call.table(item.table) }
    let hasRow = item.kind == .put || item.kind == .patch
    let values: [Datum]
    var assignments = RowTable.Assignments()
    switch item.form {
    case .path(let key, let row):
      values = try table.key(path: key)
      if hasRow { assignments = try table.assignments(json: row, key: values, isPut: item.kind == .put) }
    case .json(let key, let row):
      values = try table.key(json: key)
      if hasRow { assignments = try table.assignments(json: row, key: values, isPut: item.kind == .put) }
    case .typed(let change):
      values = try table.key(encoded: change.key, for: table.encoding(of: change.table))
      if hasRow { assignments = try table.assignments(of: change) }
    case .increment, .insert, .range:
      self = try Self.computed(item, in: table, call)
      return
    }
    try table.merge(key: values, into: &assignments, isPut: item.kind == .put)
    self.init(kind: item.kind, condition: item.condition, table: table, assignments: assignments)
    try address(values, call)
  }

  /// Finds the state key of the row with these values of the primary key.
  @inline(__always) private mutating func address(_ values: [Datum], _ call: RowCall) throws {
    if table.isPartitioned { partition = try call.routes(of: table).accessedPartition(for: values) }
    key = try (partition?.layout ?? table.layout()).key(values)
  }

  @inline(never) private static func computed(_ item: WriteItem, in table: RowTable, _ call: RowCall) throws
    -> WriteStep
  {
    try table.checkHasKey()
    var step = WriteStep(kind: item.kind, condition: item.condition, table: table)
    switch item.form {
    case .increment(let key, let amounts, let creates):
      let values =
        switch key {
        case .path(let path): try table.key(path: path)
        case .json(let json): try table.key(json: json[...])
        }
      try step.address(values, call)
      let increment = try Increment(json: amounts, creatingAt: creates ? values : nil, in: table)
      try checkIdentities(among: increment.amounts, in: table)
      step.computation = .increment(increment)
    case .insert(let row):
      // A client's row type has a member for the key, which is null until the key has been generated.
      step.assignments = try table.assignments(json: row[...]).filter { position, value in
        !value.isNull || !table.keyPositions.contains(position)
      }
      try checkIdentities(among: step.assignments, in: table)
      step.computation = .insertion
    case .range(let bounds, let limit):
      let rows: RangeDeletion.Rows =
        try table.isPartitioned
        ? .leaves(PartitionScan(bounds, index: nil, types: table.keyTypes, call.routes(of: table), call.statement))
        : .range(RowReads.range(bounds, types: table.keyTypes, table, table.layout()))
      step.computation = .deletion(RangeDeletion(rows: rows, limit: limit.map { Int(clamping: $0) }))
    case .path, .json, .typed: preconditionFailure("the item is a computed write")
    }
    return step
  }

  /// Throws 428C9 if a column is `GENERATED ALWAYS AS IDENTITY`. A put may give such a column a value, as COPY may.
  private static func checkIdentities(among given: RowTable.Assignments, in table: RowTable) throws {
    for (position, _) in given where table.descriptor.columns[position].identity == .always {
      let name = table.descriptor.columns[position].name
      throw SQLError(
        .generatedAlways, "column \"\(name)\" is an identity column defined as GENERATED ALWAYS",
        hint: "Omit the column, or use a put.")
    }
  }

  /// Throws 42501 unless the user has the privileges on the columns. A put that may replace a row changes all columns outside the key.
  func requireColumns(_ permit: RowPermit) throws {
    switch computation {
    case .increment(let increment)?:
      try permit.require(.select, at: table.keyPositions + increment.positions, of: table.descriptor)
      try permit.require(.update, at: increment.positions, of: table.descriptor)
      guard increment.newKey != nil else { return }
      return try permit.require(.insert, at: table.keyPositions + increment.positions, of: table.descriptor)
    case .insertion?:
      return try permit.require(.insert, at: assignments.map { $0.position }, of: table.descriptor)
    case .deletion?: return try permit.require(.select, at: table.keyPositions, of: table.descriptor)
    case nil: break
    }
    let needed = Privileges(kind, condition)
    let given: [Int] = assignments.map { $0.position }
    let updated: [Int] = kind == .put ? table.allPositions.filter { !table.keyPositions.contains($0) } : given
    if needed.contains(.select) { try permit.require(.select, at: table.keyPositions, of: table.descriptor) }
    if needed.contains(.insert) { try permit.require(.insert, at: given, of: table.descriptor) }
    if needed.contains(.update) { try permit.require(.update, at: updated, of: table.descriptor) }
  }
}
