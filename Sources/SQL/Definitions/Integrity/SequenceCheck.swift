import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Finds the sequences that have yet to reach a value which their column already has, as after a load with explicit keys.
///
/// A counter has no snapshot. It is read after the rows, and so is at least as far as it was when any of them was written.
struct SequenceCheck {
  /// The value of a column that is farthest in the direction of its sequence, and within that sequence's limits.
  struct Extreme: Codable {
    let column: UInt16
    let value: Int64
    let rowKey: [UInt8]
  }

  /// The integer and numeric columns whose default, or whose domain's, is the next value of a sequence that does not cycle.
  private let columns: [(id: UInt16, position: Int, sequence: SequenceDescriptor)]
  private let layout: TableLayout
  private let session: CheckSession

  init(_ layout: TableLayout, _ session: CheckSession) {
    let catalog = session.transaction.catalog
    // A row that is inserted through a partitioned table gets that table's default.
    let levels = catalog.stored.ancestors(of: layout.table).reversed() + [layout.table]
    columns = layout.table.columns.enumerated().compactMap { position, column in
      guard [.int2, .int4, .int8, .numeric].contains(column.type.base) else { return nil }
      let ofDomain = column.type.isDomain ? catalog.typeDescriptor(column.type.oid)?.columns.first?.defaultValue : nil
      let defaults = levels.compactMap { level in
        level.columns.first { $0.name === column.name }?.defaultValue ?? ofDomain
      }
      return defaults.lazy.compactMap { Self.sequence(of: $0, in: catalog) }.first.map { (column.id, position, $0) }
    }
    self.layout = layout
    self.session = session
  }

  private static func sequence(of value: StoredExpression, in catalog: CatalogSnapshot) -> SequenceDescriptor? {
    guard let oid = value.objects.first(where: { calls(of: $0).contains(value.text) }),
      case .sequence(let sequence)? = catalog.relation(oid), !sequence.cycles
    else { return nil }
    return sequence
  }

  /// The stored forms of a default that returns the next value of a sequence unchanged.
  private static func calls(of sequence: OID) -> [String] {
    let call = "nextval('\(sequence)'::regclass)"
    return [call] + ["smallint", "integer", "numeric"].map { "(\(call))::\($0)" }
  }

  /// Returns nil for a value that no sequence can return.
  private static func integer(_ value: Datum) -> Int64? {
    switch value {
    case .int(let integer): return integer
    case .numeric(let number): return number.int64.flatMap { Datum.numeric(Numeric($0)) == value ? $0 : nil }
    default: return nil
    }
  }

  func note(_ values: [Datum], _ row: KeyedRow, in extremes: inout [Extreme]) {
    for (id, position, sequence) in columns {
      guard let value = Self.integer(values[position]), value >= sequence.minimum, value <= sequence.maximum else {
        continue
      }
      let extreme = Extreme(column: id, value: value, rowKey: row.key)
      guard let known = extremes.firstIndex(where: { $0.column == id }) else {
        extremes.append(extreme)
        continue
      }
      if sequence.reaches(value, after: extremes[known].value) { extremes[known] = extreme }
    }
  }

  /// `extremes` are those of all rows.
  func problems(given extremes: [Extreme]) throws -> [IntegrityProblem] {
    try columns.compactMap { id, _, sequence in
      guard let extreme = extremes.first(where: { $0.column == id }) else { return nil }
      let counter = try Sequences.read(sequence, session.transaction)
      guard sequence.reaches(extreme.value, after: counter.value) || extreme.value == counter.value && !counter.isUsed,
        let row = try unchangedRow(of: extreme, sequence)
      else { return nil }
      return problem(sequence, behind: extreme, in: row)
    }
  }

  /// Returns nil if the row, the table or the sequence has changed since the snapshot. The counter may then have been set back with
  /// good reason, as by TRUNCATE … RESTART IDENTITY.
  private func unchangedRow(of extreme: Extreme, _ sequence: SequenceDescriptor) throws -> KeyedRow? {
    let transaction = session.transaction
    let catalog = try transaction.catalogTable()
    let keys = [extreme.rowKey, catalog.key(.object(sequence.oid)), catalog.key(.object(layout.table.oid))]
    let old = try transaction.storage.get(keys)
    guard try session.node.perform(.getLatest(keys)).rows == old else { return nil }
    return old[0].map { KeyedRow(key: extreme.rowKey, row: $0) }
  }

  private func problem(_ sequence: SequenceDescriptor, behind extreme: Extreme, in row: KeyedRow) -> IntegrityProblem {
    let names = TableNames(layout.table, session)
    let name = names.regclass(sequence.name, in: sequence.schema)
    // The statement must not set the sequence back if it has advanced since.
    let value = "\(sequence.increment > 0 ? "greatest" : "least")(\(extreme.value), pg_catalog.nextval(\(name)))"
    var problem = IntegrityProblem(
      .sequence, sequence.name,
      "The sequence \"\(sequence.name)\" has not reached \(extreme.value), which the column "
        + "\"\(layout.table.column(extreme.column).name)\" already has.",
      remedy: "Advance the sequence, or an insert may get a value that is in use.",
      statement: "SELECT pg_catalog.setval(\(name), \(value));")
    // Any role can name any sequence in a default, and could have a superuser exhaust that sequence.
    if sequence.owner != layout.table.owner {
      problem.role = layout.table.owner
      problem.remedy =
        "The sequence belongs to the role \"\(sequence.owner)\", and may serve other tables. If the value is right, "
        + "advance the sequence as the table's owner \"\(layout.table.owner)\"."
    }
    problem.count = 1
    problem.rows = [names.describe(row, in: layout)]
    return problem
  }
}

extension SequenceDescriptor {
  fileprivate func reaches(_ value: Int64, after earlier: Int64) -> Bool {
    increment > 0 ? value > earlier : value < earlier
  }
}
