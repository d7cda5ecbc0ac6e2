import FSAdmin
import FSPGClient

/// Takes those constraints out of the target that would prevent a copy, and puts them back.
///
/// The statement that restores a constraint is stored in the transaction that drops it, so no interruption loses one.
struct SuspendedConstraints {
  let target: MigratedDatabase

  private static let table = "\(MigrationRecord.schema).suspended_constraints"
  private static let creation =
    "CREATE TABLE IF NOT EXISTS \(table) (number serial PRIMARY KEY, is_domain boolean, addition text, comment text)"

  /// Suspends the checks that are NOT VALID, which old rows may violate.
  func suspendUnvalidated() throws {
    let unvalidated = "contype = 'c' AND NOT convalidated AND coninhcount = 0"
    // Dropping a parent's constraint uncovers one that a child has declared too.
    while try target.has("pg_constraint WHERE \(unvalidated)") {
      try target.query("BEGIN")
      try suspend(where: unvalidated)
      try target.query("COMMIT")
    }
  }

  /// Removes all rows of a table. DELETE could exceed the size of a transaction, and TRUNCATE accepts no foreign key to the table.
  func empty(_ table: String) throws {
    let oid = PGQuoting.literal(table) + "::regclass"
    try target.query("BEGIN; SET LOCAL session_replication_role = replica")
    try suspend(
      where: """
        contype = 'f' AND conparentid = 0 AND (confrelid = \(oid) OR confrelid IN (SELECT relid FROM pg_partition_ancestors(\(oid))))
        """)
    try target.query("TRUNCATE ONLY \(table); COMMIT")
  }

  private func suspend(where condition: String) throws {
    try target.query(Self.creation)
    let rows = try target.query(
      """
      SELECT contypid <> 0, CASE contypid WHEN 0 THEN conrelid::regclass::text ELSE contypid::regtype::text END, conname,
        pg_get_constraintdef(oid), obj_description(oid, 'pg_constraint')
      FROM pg_constraint WHERE \(condition) ORDER BY oid
      """)
    for row in rows {
      let isDomain = row[0] == "t"
      let alter = "ALTER \(isDomain ? "DOMAIN" : "TABLE") \(row[1])"
      let name = PGQuoting.identifier(row[2])
      let comment =
        "COMMENT ON CONSTRAINT \(name) ON \(isDomain ? "DOMAIN " : "")\(row[1]) IS \(PGQuoting.literal(row[4]))"
      try target.query(
        "INSERT INTO \(Self.table) (is_domain, addition, comment) VALUES ($1, $2, $3)", row[0],
        "\(alter) ADD CONSTRAINT \(name) \(row[3])", row[4].isEmpty ? "" : comment)
      try target.query("\(alter) DROP CONSTRAINT \(name)")
    }
  }

  /// Discards the suspended foreign keys from and to a table, and returns the statements that would have restored them.
  func discardForeignKeys(of table: String) throws -> [String] {
    guard try hasTable() else { return [] }
    let name = try target.value("SELECT \(PGQuoting.literal(table))::regclass::text")
    let isFrom = "strpos(addition, \(PGQuoting.literal("ALTER TABLE " + name + " ADD CONSTRAINT "))) = 1"
    let isTo = "strpos(addition, \(PGQuoting.literal(") REFERENCES " + name + "("))) > 0"
    return try target.column(
      """
      DELETE FROM \(Self.table) WHERE strpos(addition, ' FOREIGN KEY (') > 0 AND (\(isFrom) OR \(isTo))
      RETURNING addition
      """)
  }

  private func hasTable() throws -> Bool { try target.value("SELECT to_regclass('\(Self.table)') IS NOT NULL") == "t" }

  /// The target must have drained since its last copy, because a copied table is ahead of the others until then.
  func restoreOnTables() throws { try restore(where: "NOT is_domain") }

  /// This waits for the cutover. PostgreSQL does not check a value that an update leaves as it is, but a subscriber does.
  ///
  /// A check that `source` has dropped meanwhile is discarded. The operator could not drop it in the target, which did not have it.
  func restoreOnDomains(like source: MigratedDatabase) throws {
    guard try hasTable() else { return }
    let checks = "SELECT conname FROM pg_constraint WHERE contypid <> 0"
    func clauses(_ names: [String]) -> [String] { names.map { " ADD CONSTRAINT \(PGQuoting.identifier($0)) " } }
    let rows = try target.query("SELECT number, addition FROM \(Self.table) WHERE is_domain")
    let wanted = try clauses(source.column(checks))
    let known: [String] = try clauses(target.column(checks)) + rows.map { $0[1] }
    // A check with an unknown name may be one of these, so none is discarded then.
    let mayBeRenamed = try clauses(source.column(checks + " AND NOT convalidated")).contains { clause in
      !known.contains { $0.contains(clause) }
    }
    for row in rows where !mayBeRenamed && !wanted.contains(where: { row[1].contains($0) }) {
      Console.note(Pretty.printable("PostgreSQL no longer has this check, so it is left out: \(row[1])"))
      try target.query("DELETE FROM \(Self.table) WHERE number = \(row[0])")
    }
    try restore(where: "is_domain")
  }

  private func restore(where condition: String) throws {
    guard try hasTable() else { return }
    for row in try target.query(
      "SELECT number, addition, comment FROM \(Self.table) WHERE \(condition) ORDER BY 1 DESC")
    {
      let finish = "DELETE FROM \(Self.table) WHERE number = \(row[0])"
      do { try target.query("\(row[1]); \(row[2]); \(finish)") } catch let error as PGError where error.code == "23503"
      {
        // The source has such rows too, if they were written with its triggers disabled.
        Console.note(Pretty.printable("\(error.description). The foreign key becomes NOT VALID."))
        try target.query("\(row[1]) NOT VALID; \(row[2]); \(finish)")
      } catch let error as PGError where ["42P01", "42703", "42704", "42710"].contains(error.code) {
        Console.note(Pretty.printable("The schema has changed, so this is left out: \(row[1]) (\(error.message))"))
        try target.query(finish)
      }
    }
  }
}
