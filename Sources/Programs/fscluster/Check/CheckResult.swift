import FSAdmin
import FSFindings

/// The output of `fscluster check`. The kinds may be newer than this program.
struct CheckResult: Encodable {
  struct Problem: Codable {
    var kind: String
    var database: String?
    var table: String?
    var object: String
    var message: String
    var remedy: String
    /// The SQL or the shell command that performs the remedy, if there is one.
    var statement: String?
    var command: String?
    /// The role as which the statement must run, because that role has chosen what it does.
    var role: String?
    /// The number of rows or entries, and the first of them.
    var count: Int
    var rows: [String]

    /// SQL cannot name a stored table.
    var withCommand: Problem {
      guard kind == "unowned-storage" else { return self }
      var problem = self
      problem.command = AdvisedCommand("fscluster check", options: [("--drop-storage", object)]).description
      return problem
    }
  }

  struct Note: Codable {
    var kind: String
    var database: String?
    var table: String?
    var message: String
  }

  struct Totals: Codable {
    var databases = 0
    var tables = 0
    var indexes = 0
    var rows = 0
    var entries = 0
    var problems = 0
    var unchecked = 0

    /// Such as `2 problems` or `no problems, 1 object not checked`.
    var verdict: String {
      let found = problems == 0 ? "no problems" : Pretty.count(problems, "problem")
      return found + (unchecked == 0 ? "" : ", \(Pretty.count(unchecked, "object")) not checked")
    }
  }

  var snapshot: String
  var problems: [Problem] = []
  var notes: [Note] = []
  var totals = Totals()
  /// Whether `fscluster status` shows the result.
  var stored = false
  var seconds = 0.0

  private static let printedRowsMax = 10

  /// An empty line follows each problem and each note.
  static func lines(of problems: [Problem], _ notes: [Note]) -> [String] {
    let sections =
      problems.map { lines(of: $0) } + notes.map { ["Note: \(Self.place($0.database, $0.table)): \($0.message)"] }
    return sections.flatMap { $0 + [""] }.map(Phrase.printable)
  }

  var summary: String {
    let indexes = "\(Pretty.count(totals.indexes)) \(totals.indexes == 1 ? "index" : "indexes")"
    return "Checked \(Pretty.count(totals.tables, "table")) with \(Pretty.count(totals.rows, "row")) and \(indexes) "
      + "in \(Pretty.seconds(seconds)): \(totals.verdict)."
  }

  private static func lines(of problem: Problem) -> [String] {
    let rows = problem.rows.prefix(printedRowsMax)
    var lines = ["\(place(problem.database, problem.table)): \(problem.message)"] + rows.map { "    \($0)" }
    if problem.count > rows.count { lines.append("    \(Pretty.count(problem.count)) in total") }
    lines.append("  Remedy: \(problem.remedy)")
    if let action = problem.statement ?? problem.command { lines.append("    \(action)") }
    return lines
  }

  /// Such as `table public.orders of database shop`.
  static func place(_ database: String?, _ table: String?) -> String {
    guard let database else { return "the cluster" }
    return (table.map { "table \($0) of " } ?? "") + "database \(database)"
  }
}
