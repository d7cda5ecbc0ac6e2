/// What the tables of `RewriteWorkload` must contain, according to the rows that its statements have returned.
///
/// Each statement has a number, which it stores in the rows that it writes. It thereby creates versions of rows, and removes others. Each
/// transaction also inserts a receipt. So the model needs no order of commits, and no outcome stays unknown:
///
///     the rows at a snapshot = the versions that the receipts at that snapshot have created − those that they have removed
final class RewriteModel {
  struct Version: Hashable, CustomStringConvertible {
    let table: String
    /// Identifies a row from its insertion on, whatever happens to its key.
    let origin: Int
    /// The number of the statement.
    let writer: Int

    var description: String { "(\(table), origin \(origin), writer \(writer))" }
  }

  /// Has the values of `RewriteStatements.columns`, as JSON.
  typealias Row = [String]

  struct Write {
    var statements: [String] = []
    var created: [(version: Version, row: Row)] = []
    var removed: [Version] = []
    /// Nil if that is unknown.
    var isCommitted: Bool? = false
  }

  struct Violation {
    let rule: String
    let detail: String
  }

  /// By the number of their receipts.
  private(set) var writes: [Write] = []
  private var lastStatement = 0

  /// The receipts of the commits that have been acknowledged.
  var acknowledged: [Int] { writes.indices.filter { writes[$0].isCommitted == true } }

  /// Returns a positive number.
  func nextStatement() -> Int {
    lastStatement += 1
    return lastStatement
  }

  /// Returns the number of the transaction's receipt.
  func beginWrite() -> Int {
    writes.append(Write())
    return writes.count - 1
  }

  func note(_ change: RewriteStatements.Change, returning rows: [Row], in receipt: Int) {
    writes[receipt].statements.append(change.text)
    for row in rows {
      let version = Self.version(of: row, in: change.table)
      if change.isDeletion {
        writes[receipt].removed.append(version)
        continue
      }
      writes[receipt].created.append((version, row))
      guard let previous = Int(row[2]) else { continue }
      writes[receipt].removed.append(Version(table: change.table, origin: version.origin, writer: previous))
    }
  }

  func noteOutcome(of receipt: Int, isCommitted: Bool?) { writes[receipt].isCommitted = isCommitted }

  static func version(of row: Row, in table: String) -> Version {
    Version(table: table, origin: Int(row[0]) ?? -1, writer: Int(row[1]) ?? -1)
  }

  /// Compares one snapshot of the receipts and the rows with the model. `required` has the receipts that must be among them.
  func violation(receipts: [Int], rows: [(version: Version, row: Row)], required: [Int]) -> Violation? {
    let present = Set(receipts)
    if let lost = required.first(where: { !present.contains($0) }) {
      return Violation(rule: "a rewrite keeps the acknowledged writes", detail: "receipt \(lost) is missing")
    }
    if let failed = receipts.first(where: { writes[$0].isCommitted == false }) {
      return Violation(rule: "a transaction's outcome is final", detail: "receipt \(failed) has failed, but exists")
    }
    func wrong(_ version: Version, _ problem: String) -> Violation {
      Violation(
        rule: "a rewritten table has exactly the committed rows",
        detail: "\(version) \(problem). Its row's history:\(history(of: version, among: receipts))")
    }
    let created = receipts.flatMap { writes[$0].created }
    // Never iterated.
    var expected: [Version: Row] = [:]
    for (version, row) in created { expected[version] = row }
    for version in receipts.flatMap({ writes[$0].removed }) where expected.removeValue(forKey: version) == nil {
      return wrong(version, "was changed or deleted, although it was not the latest version")
    }
    for (version, row) in rows {
      guard let known = expected.removeValue(forKey: version) else {
        return wrong(version, "is stale or repeated: \(row)")
      }
      if known != row { return wrong(version, "is \(row) instead of \(known)") }
      if row.last != "true" { return wrong(version, "has a wrong large value: \(row)") }
    }
    return created.first { expected[$0.version] != nil }.map { wrong($0.version, "is missing: \($0.row)") }
  }

  /// Lists the last transactions that have written the row, one per line.
  private func history(of version: Version, among receipts: [Int]) -> String {
    func isSameRow(_ other: Version) -> Bool { other.table == version.table && other.origin == version.origin }
    var lines: [String] = []
    for receipt in receipts {
      let write = writes[receipt]
      let created: [Int] = write.created.filter { isSameRow($0.version) }.map { $0.version.writer }
      let removed: [Int] = write.removed.filter(isSameRow).map { $0.writer }
      if created.isEmpty, removed.isEmpty { continue }
      lines.append("\n  receipt \(receipt) removed \(removed) and created \(created): \(write.statements)")
    }
    return lines.suffix(6).joined()
  }
}
