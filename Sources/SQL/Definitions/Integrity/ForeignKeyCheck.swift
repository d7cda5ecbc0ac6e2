import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Finds the rows of one table or partition that refer to no row. It reads the referenced index at the snapshot, and unlike a writer
/// it locks nothing. It belongs to one transaction.
///
/// Every method can throw `Rule.Failure`.
final class ForeignKeyCheck {
  private typealias Child = (values: [Datum], row: KeyedRow)

  private let key: ForeignKeyDescriptor
  private let rule: Rule
  private let layout: TableLayout
  private let parent: TableDescriptor
  private let comparison: KeyComparison
  /// The offsets from UTC in seconds, which are multiples of a quarter of an hour. The one that has last found a parent comes first.
  private var offsets: [Int] = Array(stride(from: -12 * 3_600, through: 14 * 3_600, by: 900))
  /// Set if the referenced table is partitioned.
  private let partitions: ReferencedPartitions?
  /// By the OID of the referenced table or leaf. Never iterated.
  private var references: [OID: Reference] = [:]
  private var pending: [Child] = []
  private let names: TableNames
  private let session: CheckSession
  private var catalog: CatalogSnapshot { session.transaction.catalog }

  init(_ key: ForeignKeyDescriptor, of layout: TableLayout, _ session: CheckSession) throws {
    let rule = Rule(key)
    let parent = try rule.attempt {
      guard let parent = session.transaction.catalog.table(key.parent),
        key.parentColumns.allSatisfy({ id in parent.columns.contains { $0.id == id } })
      else { throw SQLError.invalidCatalog }
      return parent
    }
    comparison = try rule.attempt { try KeyComparison(key, from: layout.table, to: parent) }
    self.key = key
    self.rule = rule
    self.layout = layout
    self.parent = parent
    self.session = session
    partitions = parent.isPartitioned ? ReferencedPartitions(key, to: parent) : nil
    names = TableNames(layout.table, session)
  }

  /// `lookUpParents` must follow.
  func add(_ values: [Datum], _ row: KeyedRow, _ report: inout CheckReport) throws {
    let own = key.columns.map { values[layout.table.position(ofColumn: $0)] }
    let nulls = own.count { $0.isNull }
    if nulls == 0 {
      pending.append((own, row))
    } else if nulls < own.count, key.options.matchesFull {
      add(orphan: row, own, to: &report)
    }
  }

  func lookUpParents(_ report: inout CheckReport) throws {
    var rows = try orphans(among: exchange(&pending, with: []), in: session.statement.timeZone)
    // A row was valid in the time zone of the session that wrote it, which is unknown.
    for offset in comparison.dependsOnTimeZone ? offsets : [] where !rows.isEmpty {
      let rest = try orphans(among: rows, in: SQLTimeZone(offset: offset))
      guard rest.count < rows.count else { continue }
      rows = rest
      offsets = [offset] + offsets.filter { $0 != offset }
      let message =
        "Some rows satisfy the \(rule.name) only in a time zone other than \(session.statement.timeZone.name)."
      report.add(IntegrityNote(.unstable, message))
    }
    for (values, row) in rows { add(orphan: row, values, to: &report) }
  }

  private func orphans(among rows: [Child], in zone: SQLTimeZone) throws -> [Child] {
    guard !rows.isEmpty else { return [] }
    let areOrphans = try rule.attempt {
      try comparison.findOrphans(among: rows.map { $0.values }, in: zone, session.statement) {
        try absentParents(among: $0)
      }
    }
    return rows.indices.filter { areOrphans[$0] }.map { rows[$0] }
  }

  private func absentParents(among list: [[Datum]]) throws -> [[Datum]] {
    guard let partitions else { return try absentParents(among: list, in: parent) }
    var missing: [[Datum]] = []
    var leaves: [TableDescriptor] = []
    var groups: [OID: [[Datum]]] = [:]
    for values in list {
      guard let leaf = try partitions.leaf(for: values, in: catalog) else {
        missing.append(values)
        continue
      }
      if groups[leaf.oid] == nil { leaves.append(leaf) }
      groups[leaf.oid, default: []].append(values)
    }
    for leaf in leaves { missing += try absentParents(among: groups[leaf.oid] ?? [], in: leaf) }
    return missing
  }

  private func absentParents(among list: [[Datum]], in table: TableDescriptor) throws -> [[Datum]] {
    let reference = try references[table.oid] ?? makeReference(to: table)
    references[table.oid] = reference
    return try reference.absentParents(among: list) { try session.transaction.storage.get($0) }
  }

  private func makeReference(to table: TableDescriptor) throws -> Reference {
    let message = "The \(rule.name) refers to a table that was dropped or rewritten during the check."
    let replaced = Rule.Failure(rule: rule, note: IntegrityNote(.replaced, message))
    guard try !session.hasLostStorage(of: table) else { throw replaced }
    do {
      return try session.reference(partitions?.key(to: table, in: catalog) ?? key, of: layout.table)
    } catch let error as SQLError where error.state == .snapshotTooOld && error.cause == nil { throw replaced }
  }

  private func add(orphan row: KeyedRow, _ values: [Datum], to report: inout CheckReport) {
    let parentName = TableNames(parent, session).table
    let problem = IntegrityProblem(
      .foreignKey, key.name, "Some rows violate the \(rule.name), because \(parentName) lacks their key.",
      remedy:
        "If \(parentName) has problems too, repair those first. Then insert the missing rows there, or correct or delete these rows."
    )
    report.add(problem) {
      "\(names.describe(row, in: layout)) refers to \(names.describe(values, of: key.columns) ?? "no row")"
    }
  }
}

extension Rule {
  init(_ key: ForeignKeyDescriptor) { self.init("foreign key", key.name) }
}
