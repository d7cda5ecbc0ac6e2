import FSSQLTypes

/// One kind of damage in one object, with the rows that have it.
package struct IntegrityProblem: Codable {
  /// Scripts rely on these names (Docs/Operating/Checking.md).
  enum Kind: String, Codable {
    case catalog
    case missingStorage = "missing-storage"
    case unclaimedStorage = "unclaimed-storage"
    case unownedStorage = "unowned-storage"
    case invalidRow = "invalid-row"
    case misplacedRow = "misplaced-row"
    case largeValue = "large-value"
    case strayChunks = "stray-chunks"
    case missingEntry = "missing-entry"
    case extraEntry = "extra-entry"
    case wrongEntry = "wrong-entry"
    case unique, exclusion, check, domain, sequence
    case notNull = "not-null"
    case foreignKey = "foreign-key"
    case partitionBound = "partition-bound"
    case generatedColumn = "generated-column"
    case failingExpression = "failing-expression"
  }

  var kind: Kind
  /// Nil for storage that belongs to no database.
  var database: String?
  /// The qualified name, as SQL writes it.
  var table: String?
  /// The index, constraint, column, sequence, stored table or object of the catalog.
  var object: String
  /// Both are complete sentences.
  package var message: String
  var remedy: String
  /// SQL that performs the remedy in `database`, unless the operator has to choose the right values. A superuser runs it,
  /// so it must find no function or type through the search path.
  var statement: String?
  /// Set if the statement would give the rights of its caller to a user's code or values. It must then run in a session of this role.
  var role: String?
  /// The number of rows or entries that have the problem, and descriptions of the first of them.
  var count = 0
  var rows: [String] = []

  init(_ kind: Kind, _ object: String, _ message: String, remedy: String, statement: String? = nil) {
    self.kind = kind
    self.object = object
    self.message = message
    self.remedy = remedy
    self.statement = statement
  }
}

/// Something that the operator should know, and that is no damage.
package struct IntegrityNote: Codable {
  enum Kind: String, Codable {
    /// The object may be damaged, but could not be examined.
    case unchecked
    /// The object's storage has been dropped since the snapshot.
    case replaced
    /// Rows violate a constraint whose result depends on the time or the session.
    case unstable
  }

  var kind: Kind
  var database: String?
  var table: String?
  package var message: String

  init(_ kind: Kind, _ message: String) {
    self.kind = kind
    self.message = message
  }

  /// `subject` starts the sentence.
  init(unchecked subject: String, because error: SQLError) {
    let cause = [error.message + ".", error.hint].compactMap { $0 }.joined(separator: " ")
    self.init(.unchecked, "\(subject) was not checked: \(cause.truncated(toBytes: CheckReport.textBytesMax))")
  }
}

/// Collects problems and notes. Its size does not depend on the number of damaged rows.
struct CheckReport: Codable {
  var problems: [IntegrityProblem] = []
  var notes: [IntegrityNote] = []
  private var namedRows = 0

  static let textBytesMax = 300
  private static let rowsPerProblemMax = 100
  /// Beyond this, each further problem names only its first row.
  private static let namedRowsMax = 1_000

  /// Counts one row for the problem with the same kind and object. `row` is called only if its description is kept.
  mutating func add(_ problem: IntegrityProblem, row: () -> String) {
    let known = problems.firstIndex { $0.kind == problem.kind && $0.object === problem.object }
    let position = known ?? problems.count
    if known == nil { problems.append(problem) }
    problems[position].count += 1
    let limit = namedRows < Self.namedRowsMax ? Self.rowsPerProblemMax : 1
    guard problems[position].rows.count < limit else { return }
    // A row has many entries in an inverted index.
    let text = row().truncated(toBytes: Self.textBytesMax)
    guard !problems[position].rows.contains(exactly: text) else { return }
    problems[position].rows.append(text)
    namedRows += 1
  }

  /// Ignores a note that the report already has.
  mutating func add(_ note: IntegrityNote) {
    if !notes.contains(where: { $0.message === note.message }) { notes.append(note) }
  }

  /// Appends the contents of another report, which is about one table, one database, or the cluster.
  mutating func append(_ other: CheckReport, database: String?, table: String?) {
    for var problem in other.problems {
      problem.database = database
      problem.table = table
      problems.append(problem)
    }
    for var note in other.notes {
      note.database = database
      note.table = table
      notes.append(note)
    }
    namedRows += other.namedRows
  }

  /// Whether a response should not get any larger.
  var isFull: Bool { problems.count + notes.count + namedRows >= Self.namedRowsMax }
}
