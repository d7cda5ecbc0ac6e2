import FSPGClient

/// Predicts the errors of the routines' bodies, which neither server examines while it loads a dump.
///
/// `fs_check_routine` binds each statement in the target. Its error is a problem if FileStore is the cause: the statement uses an
/// unsupported feature, or a name that only the source has. Any other error may be PostgreSQL's too, or be in a branch that is never
/// taken, and is a note.
struct RoutineCheck {
  private struct Routine {
    let label: String
    let schema: String
    /// As `regprocedure` prints it.
    let signature: String
    let isTrigger: Bool
    /// Whether a trigger, a default, a view or another definition calls it.
    let isUsed: Bool
    let body: String
  }

  private struct Finding {
    let line: String
    let code: String
    let message: String

    var text: String { (line.isEmpty ? "" : "Line \(line): ") + "\(message) [\(code)]." }

    /// The unqualified name in `function a.f(text) does not exist` or `relation "a.t" does not exist`.
    var missingName: String? {
      guard ["42883", "42P01", "42704", "3F000"].contains(code) else { return nil }
      let quoted = message.split(separator: "\"").dropFirst().first
      let name = quoted ?? message.prefix { $0 != "(" }.split(separator: " ").last
      return name?.split(separator: ".").last.map { String($0) }
    }

    /// The statement is dynamic, or needs a temporary table or the fields of a record that only a call provides.
    var needsCall: Bool { ["01000", "55000", "42P01"].contains(code) }
  }

  private let source: MigratedDatabase
  private let target: MigratedDatabase
  private let preflight: Preflight
  /// The names that only the source has.
  private let missingFunctions: Set<String>
  private let missingObjects: Set<String>

  /// The target must be in a transaction.
  init(source: MigratedDatabase, target: MigratedDatabase, preflight: Preflight) throws {
    func missing(_ query: String) throws -> Set<String> {
      try Set(source.column(query)).subtracting(target.column(query))
    }
    self.source = source
    self.target = target
    self.preflight = preflight
    missingFunctions = try missing("SELECT proname FROM pg_proc")
    missingObjects = try missing(
      """
      SELECT relname FROM pg_class WHERE relpersistence <> 't' UNION ALL SELECT nspname FROM pg_namespace
      UNION ALL SELECT typname FROM pg_type WHERE typrelid = 0
      """)
  }

  func run(on loaded: [ObjectDefinition]) throws {
    let routines = try routines(in: loaded)
    guard !routines.isEmpty else { return }
    guard try target.has("pg_proc WHERE proname = 'fs_check_routine'") else {
      return preflight.note("routines", "This release of FileStore cannot check their bodies. Upgrade it.")
    }
    // The callers' search paths are unknown. With all schemas in the path, a name is missing only if no schema has it.
    let usualPath = try source.value("SELECT reset_val FROM pg_settings WHERE name = 'search_path'")
    let schemas = try target.column("SELECT nspname FROM pg_namespace WHERE nspname !~ '^pg_' ORDER BY 1")
    var triggerTables: [String: [String]] = [:]
    for row in try target.query(
      "SELECT DISTINCT tgfoid, tgrelid FROM pg_trigger WHERE tgparentid = 0 AND tgenabled <> 'D' ORDER BY 1, 2")
    {
      triggerTables[row[0], default: []].append(row[1])
    }
    var unchecked: [String] = []
    for routine in routines {
      let path = ([usualPath] + ([routine.schema] + schemas).map(PGQuoting.identifier)).filter { !$0.isEmpty }
      let findings = try findings(of: routine, path: path.joined(separator: ", "), triggerTables)
      if !report(findings, of: routine), !findings.isEmpty { unchecked.append(routine.label) }
    }
    if !unchecked.isEmpty {
      preflight.note(
        "routines", "Only a call can test their dynamic, temporary or utility statements: \(unchecked.abridged).")
    }
  }

  private func routines(in loaded: [ObjectDefinition]) throws -> [Routine] {
    var labels: [String: String] = [:]
    for definition in loaded where definition.kind == "FUNCTION" || definition.kind == "PROCEDURE" {
      if case .object(let address) = definition.subject { labels[address.oid] = definition.label }
    }
    let rows = try source.query(
      """
      SELECT p.oid, n.nspname, p.oid::regprocedure, p.prorettype = 'trigger'::regtype,
        EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_proc'::regclass AND refobjid = p.oid), p.prosrc
      FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace WHERE p.oid >= 16384 ORDER BY 2, p.proname, 1
      """)
    return rows.compactMap { (row: [String]) -> Routine? in
      guard let label = labels[row[0]] else { return nil }
      return Routine(
        label: label, schema: row[1], signature: row[2], isTrigger: row[3] == "t", isUsed: row[4] == "t", body: row[5])
    }
  }

  /// A trigger function is checked for each of its tables.
  private func findings(of routine: Routine, path: String, _ triggerTables: [String: [String]]) throws -> [Finding] {
    var found: [Finding] = []
    try target.query("SAVEPOINT routine")
    do {
      let oid = try target.value("SELECT \(PGQuoting.literal(routine.signature))::regprocedure::oid")
      try target.query("SELECT set_config('search_path', $1, true)", path)
      let calls: [String] = routine.isTrigger ? (triggerTables[oid] ?? []).map { "'\(oid)', '\($0)'" } : ["'\(oid)'"]
      for arguments in calls {
        let rows = try target.query("SELECT * FROM pg_catalog.fs_check_routine(\(arguments))")
        found += rows.map { Finding(line: $0[0], code: $0[1], message: $0[2]) }
      }
    } catch let error as PGError where !error.isTransient {
      found.append(Finding(line: "", code: error.code, message: error.message))
    }
    try target.query("ROLLBACK TO routine; RELEASE routine")
    return found
  }

  /// Reports the gravest finding. Returns false if there is none that deserves a line of its own.
  private func report(_ findings: [Finding], of routine: Routine) -> Bool {
    func lacks(_ names: Set<String>, _ finding: Finding) -> Bool { finding.missingName.map(names.contains) ?? false }
    let unsupported = findings.first {
      $0.code == "0A000" || $0.code == "42601" && $0.line.isEmpty || lacks(missingFunctions, $0)
    }
    // A routine that only serves tables that are left out harms nobody.
    let orphaned = findings.first { lacks(missingObjects, $0) }
    if let finding = unsupported ?? (routine.isUsed ? orphaned : nil) {
      preflight.acceptableProblem(routine.label, "A call fails in FileStore. \(finding.text)")
    } else if let finding = orphaned ?? findings.first(where: { !$0.needsCall }) {
      preflight.note(routine.label, "A call that reaches this statement fails. \(finding.text)")
    } else if !findings.isEmpty, let name = Self.calledNames(in: routine.body).first(where: missingFunctions.contains) {
      preflight.note(routine.label, "It seems to call \(name), which FileStore lacks.")
    } else {
      return false
    }
    return true
  }

  /// Returns the words that precede a parenthesis, also within strings and comments.
  private static func calledNames(in body: String) -> [String] {
    body.split(separator: "(").dropLast().map { (text: Substring) -> String in
      String(text.reversed().prefix { $0.isLetter || $0.isNumber || $0 == "_" }.reversed()).lowercased()
    }
  }
}
