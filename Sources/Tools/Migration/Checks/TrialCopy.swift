import FSPGClient

/// Copies the rows into a scratch database as the subscription will, and compares the result.
///
/// Limits on keys and values, constraints, partition bounds and generated columns can each reject a row that PostgreSQL has. Trying
/// the rows finds all of these, and needs no model of them. The rows pass through this process, so the source needs no publication.
struct TrialCopy {
  let source: MigratedDatabase
  /// A new session of the scratch database, which has the definitions.
  let scratch: MigratedDatabase
  /// The share of each table's pages that is copied, from 0 to 100.
  let percent: Double
  let preflight: Preflight

  private static let messageBytes = 64 << 10

  func run(_ dump: [ObjectDefinition]) throws {
    if percent < 100 { preflight.note("the rows", "Only \(percent) % of them are tried. Others may stop the copy.") }
    guard percent > 0 else { return }
    try scratch.query("CREATE SCHEMA \(MigrationRecord.schema); SET session_replication_role = replica")
    try SuspendedConstraints(target: scratch).suspendUnvalidated()
    let layouts = try TableLayouts(source).tables
    // The subscription copies in this order, which matters to a constraint that reads another table.
    let tables = try scratch.query(
      "SELECT n.nspname, c.relname FROM \(scratch.relations) AND c.relkind = 'r' ORDER BY c.oid")
    var isComplete = true
    for row in tables {
      guard let layout = layouts[MigratedDatabase.qualifiedName(row)] else { continue }
      try source.query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
      do { try tryRows(of: layout) } catch let error as PGError where !error.isTransient {
        preflight.problem(
          layout.label, "Its copy would stop. \(error.description) [\(error.code)]\(Self.remedy(for: error))")
        isComplete = false
      }
      try source.query("ROLLBACK")
    }
    if isComplete { try tryViews(dump) }
  }

  private func tryRows(of layout: TableLayout) throws {
    let rows = "ONLY \(layout.quotedName)" + (percent < 100 ? " TABLESAMPLE SYSTEM (\(percent)) REPEATABLE (0)" : "")
    let list = layout.columnNames(generated: false).map(PGQuoting.identifier).joined(separator: ", ")
    try scratch.query("COPY \(layout.quotedName) \(list.isEmpty ? "" : "(\(list))") FROM STDIN")
    do { try relay("COPY (SELECT \(list) FROM \(rows)) TO STDOUT") } catch {
      try? scratch.endCopy(failure: "the source has failed")
      throw error
    }
    try scratch.endCopy()
    let comparison = try TableComparison(layout, source: source, target: scratch, sourceRows: rows)
    let summary = try comparison.summarize()
    guard !summary.isEqual else { return }
    let difference = try comparison.explain(summary)
    if let first = difference.rows.first {
      preflight.problem(layout.label, "FileStore would store other values: \(first).")
    }
    for column in difference.computed {
      preflight.note(
        column.label,
        "FileStore computes other values for it, as in \(column.example). `verify` and `cutover` will need --accept for it."
      )
    }
  }

  private func relay(_ copy: String) throws {
    try source.query(copy)
    var message: [UInt8] = []
    while let row = try source.nextCopiedRow() {
      message += row
      guard message.count >= Self.messageBytes else { continue }
      try scratch.sendCopiedRows(message)
      message.removeAll(keepingCapacity: true)
    }
    if !message.isEmpty { try scratch.sendCopiedRows(message) }
  }

  private static func remedy(for error: PGError) -> String {
    guard error.code == "42883" || error.code == "42P01" else { return error.hint.map { " " + $0 } ?? "" }
    return
      " A subscription has an empty search path. Give the table's functions their own, with ALTER FUNCTION … SET search_path."
  }

  /// Stops at the first view that fails, because later ones may read it.
  private func tryViews(_ dump: [ObjectDefinition]) throws {
    for view in try MaterializedViews.populated(in: source, alsoIn: scratch, inOrderOf: dump) {
      do { try MaterializedViews.refresh(view.name, in: scratch) } catch let error as PGError where !error.isTransient {
        try scratch.query("ROLLBACK")
        return preflight.problem(view.label, "Its refresh would fail. \(error.description) [\(error.code)]")
      }
    }
  }
}
