import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Compares one secondary index with the rows of its table, in the phases that `TableProgress` lists. The expected entries come from
/// the `IndexWriter` that writers use, so every kind of index is covered. It belongs to one transaction.
///
/// Every method can throw `Rule.Failure`.
final class IndexCheck {
  private let position: Int
  private let index: IndexDescriptor
  private let rule: Rule
  private let primary: TableLayout
  private let layout: TableLayout
  private let writer: IndexWriter
  /// Set for an exclusion constraint or a deferrable key, whose entries do not enforce it.
  private let conflicts: (rule: Rule, finder: ConflictFinder)?
  private let names: TableNames
  private let session: CheckSession
  private var storage: StorageTransaction { session.transaction.storage }

  /// The rows whose conflicts, and the expected entries whose stored values, have not been read yet.
  private var unsearched: [KeyedRow] = []
  private var unread: [(entry: IndexWriter.Entry, row: KeyedRow)] = []
  private var buffer: [UInt8] = []

  private static let lookupsMax = 128

  /// `position` is that of the index in the table. `skipped` has the names of rules.
  init(at position: Int, of primary: TableLayout, skipping skipped: [String], _ session: CheckSession) throws {
    let index = primary.table.indexes[position]
    let rule = Rule(index)
    self.position = position
    self.index = index
    self.rule = rule
    self.primary = primary
    self.session = session
    names = TableNames(primary.table, session)
    var indexed = primary.table.withoutRules
    indexed.indexes = [index]
    let statement = session.statement
    let rules = try rule.attempt { try session.binder.rules(for: indexed) }
    layout = try rule.attempt { try session.transaction.layout(of: indexed, index: index) }
    writer = try rule.attempt {
      try IndexWriter(rules.indexes[0], of: rules, Evaluator(ExecutionContext(statement, parameters: [])))
    }
    let constraint = Rule(index.isExclusion ? "exclusion constraint" : "deferrable key", index.name)
    let isSearched = index.conflicts != nil && !skipped.contains(exactly: constraint.name)
    conflicts = isSearched ? (constraint, try constraint.attempt { try ConflictFinder(rules, statement) }) : nil
  }

  var range: KeyRange { layout.wholeRange }

  // MARK: - Digests

  /// Adds the entries that a row should have. `findConflicts` must follow.
  func add(_ values: [Datum], _ row: KeyedRow, _ progress: inout TableProgress) throws {
    switch try rule.evaluate({ try writer.entries(of: values, rowKey: row.key) }) {
    case .success(let entries):
      for entry in entries { progress.digests[position].add(key: entry.key, value: entry.value) }
      if conflicts != nil, !entries.isEmpty { unsearched.append(row) }
    case .failure(let error):
      progress.report.add(rule.problem(evaluationFailsIn: names)) { "\(describe(row)): \(error.message)" }
    }
  }

  func subtract(_ entry: KeyedRow, _ progress: inout TableProgress) {
    progress.entries += 1
    progress.digests[position].subtract(key: entry.key, value: currentForm(of: entry))
  }

  /// Returns the value of a stored entry as a writer would encode it now. An older entry has other bytes once a column or an attribute
  /// has been added. A value that cannot be decoded stays as it is, and so equals no expected one.
  private func currentForm(of entry: KeyedRow) -> [UInt8] {
    session.node.charge(work: 32 + entry.row.count / 16)
    guard !layout.decoder.isEmpty, let rowKey = try? primary.rowKey(in: entry),
      let covered = try? layout.decode(key: entry.key, row: entry.row)
    else { return entry.row }
    var values = [Datum](repeating: .null, count: primary.table.columns.count)
    for (position, value) in zip(layout.decoder.positions, covered) { values[position] = value }
    let isUnique = !IndexEntry.refersToSuffix(entry.row)
    guard let current = try? layout.entry(for: values, rowKey: rowKey, isUnique: isUnique, buffer: &buffer) else {
      return entry.row
    }
    guard index.entryFormat == .compact, current != entry.row else { return current }
    // Encoding omits a value that the key should give back. If the entry stores another one, queries can return that.
    guard let restored = try? layout.decode(key: entry.key, row: current) else { return entry.row }
    let isSame = restored.elementsEqual(covered) { $0.isIdentical(to: $1) }
    return isSame ? current : entry.row
  }

  // MARK: - Conflicts

  func findConflicts(_ report: inout CheckReport) throws {
    guard let (constraint, finder) = conflicts, !unsearched.isEmpty else { return }
    let rows = exchange(&unsearched, with: [])
    for (row, otherKey) in try constraint.attempt({ try finder.conflicts(of: rows) }) {
      let other = try read(otherKey).map(describe) ?? TableNames.describe(key: otherKey)
      let problem = IntegrityProblem(
        index.isExclusion ? .exclusion : .unique, index.name, "Some rows violate the \(constraint.name).",
        remedy: "Change or delete one row of each pair.")
      report.add(problem) { "\(describe(row)) conflicts with \(other)" }
    }
  }

  // MARK: - From the rows to the entries

  /// Looks up those entries of a row that the digest suspects. `finishLookups` must follow.
  func lookUpEntries(of row: KeyedRow, _ progress: inout TableProgress) throws {
    for entry in try entries(of: row) ?? [] where progress.digests[position].suspects(entry.key) {
      unread.append((entry, row))
      if unread.count == Self.lookupsMax { try finishLookups(&progress) }
    }
  }

  func finishLookups(_ progress: inout TableProgress) throws {
    let wanted = exchange(&unread, with: [])
    guard !wanted.isEmpty else { return }
    for ((entry, row), found) in zip(wanted, try storage.get(wanted.map { $0.entry.key })) {
      guard let found else {
        progress.report.add(problem(.missingEntry, "lacks the entries of some rows")) { describe(row) }
        continue
      }
      guard currentForm(of: KeyedRow(key: entry.key, row: found)) != entry.value else { continue }
      if let other = try owner(of: KeyedRow(key: entry.key, row: found)), other.key != row.key {
        progress.report.add(duplicates) { "\(describe(row)) has the same key as \(describe(other))" }
      } else {
        progress.report.add(problem(.wrongEntry, "has entries that differ from their rows")) { describe(row) }
      }
    }
  }

  /// Returns the row to which an entry points, if that row should have an entry with this key.
  private func owner(of entry: KeyedRow) throws -> KeyedRow? {
    guard let row = try target(of: entry), try entries(of: row)?.contains(where: { $0.key == entry.key }) == true else {
      return nil
    }
    return row
  }

  // MARK: - From the entries to the rows

  /// Reads the row of an entry that the digest suspects.
  func lookUpRow(of entry: KeyedRow, _ progress: inout TableProgress) throws {
    guard progress.digests[position].suspects(entry.key) else { return }
    let extra = problem(.extraEntry, "has entries that no row should have")
    guard let row = try target(of: entry) else {
      return progress.report.add(extra) { "\(describeTarget(of: entry)), which does not exist" }
    }
    guard let expected = try entries(of: row), !expected.contains(where: { $0.key == entry.key }) else { return }
    progress.report.add(extra) { describe(row) }
  }

  private func target(of entry: KeyedRow) throws -> KeyedRow? { try (try? primary.rowKey(in: entry)).flatMap(read) }

  private func read(_ key: [UInt8]) throws -> KeyedRow? {
    try storage.get([key])[0].map { KeyedRow(key: key, row: $0) }
  }

  /// Returns nil if they cannot be computed. The first pass has reported such a row.
  private func entries(of row: KeyedRow) throws -> [IndexWriter.Entry]? {
    let reader = LargeValueReader()
    defer {
      reader.release()
      session.memory.releaseTransient()
    }
    guard let values = try session.values(of: row, in: primary, using: reader) else { return nil }
    let result = try rule.evaluate { try writer.entries(of: values, rowKey: row.key) }
    return try? result.get()
  }

  // MARK: - Problems

  private func describe(_ row: KeyedRow) -> String { names.describe(row, in: primary) }

  /// Only an ordered index has the values of the primary key.
  private func describeTarget(of entry: KeyedRow) -> String {
    names.describe(entry, in: layout, rowKey: try? primary.rowKey(in: entry))
  }

  private func problem(_ kind: IntegrityProblem.Kind, _ predicate: String) -> IntegrityProblem {
    IntegrityProblem(
      kind, index.name, "The \(rule.name) \(predicate).", remedy: "Rebuild the index.", statement: names.reindex(index))
  }

  private var duplicates: IntegrityProblem {
    IntegrityProblem(
      .unique, index.name, "Some rows have the same key in the unique \(rule.name).",
      remedy: "Change or delete one row of each pair, and then rebuild the index.", statement: names.reindex(index))
  }
}
