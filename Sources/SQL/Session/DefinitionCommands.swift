import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Finds the query of CREATE TABLE AS EXECUTE by its name, and evaluates its arguments. Returns nil for another kind of statement.
package typealias PreparedQueryLookup = (String, [Syntax.Expression]) throws -> (
  query: Syntax.Query, arguments: (types: [SQLType], values: [Datum])
)?

/// Changes the catalog and the access policy. SQLDefinitions implements it.
package protocol DefinitionCommands: Sendable {
  // MARK: Statements

  /// Runs CREATE, ALTER, DROP or a similar statement in the current transaction.
  func run(_ definition: Syntax.Definition, preparedQuery: PreparedQueryLookup?, _ session: SessionState) throws
    -> CommandTag
  /// Whether CONCURRENTLY has no effect, because the statement concerns a temporary table.
  func ignoresConcurrency(of definition: Syntax.Definition, _ session: SessionState) throws -> Bool
  /// Runs a statement with CONCURRENTLY, in transactions of its own. `text` is for the audit log.
  func runConcurrently(_ definition: Syntax.Definition, text: String, _ session: SessionState) throws
  /// Runs a procedure for online rewrites, in transactions of its own. Returns the values of its output parameters.
  func run(_ call: RewriteCall, _ session: SessionState) throws -> [Datum]
  /// Changes roles or privileges.
  func run(_ change: Syntax.AccessChange, _ session: SessionState) throws
  func analyze(_ targets: [Syntax.MaintenanceTarget], _ session: SessionState) throws
  /// Locks a table as ANALYZE does, and replaces its statistics. The name may also be that of one of its indexes. Throws 42501 unless
  /// the role could analyze the table, 42P01, 42809 or 55000.
  func changeStatistics(
    of name: Syntax.Name, _ session: SessionState, _ change: (Relation, inout TableStatistics) throws -> Void
  ) throws
  func lock(_ tables: [Syntax.Name], mode: TableLockMode, waits: Bool, _ session: SessionState) throws
  func discardTemporaryObjects(_ session: SessionState) throws

  // MARK: The HTTP API

  /// Runs one of several statements of a call, and makes its changes visible to the next one.
  func runAndRefresh(_ definition: Syntax.Definition, _ session: SessionState) throws
  /// Locks a table as ALTER TABLE does, which registers an implicit table. Returns its current descriptor.
  func lockForAltering(_ table: TableDescriptor, _ session: SessionState) throws -> TableDescriptor
  /// Locks the name of a new relation. Throws 42P07 if it is taken.
  func claim(_ name: Syntax.Name, _ session: SessionState) throws
  /// Writes the descriptor of new typed storage, just before the commit. With `isRepeated`, the transaction that has claimed the name and
  /// recorded the owner has failed.
  func register(created storage: Table, isRepeated: Bool, _ session: SessionState) throws
}

extension Syntax.Definition {
  /// Whether the change consists of short steps, and so can run on the lane (Docs/Decisions/0184). Its editor leaves the lane if it
  /// meets a large object, or rows.
  package var hasShortSteps: Bool {
    switch self {
    case .createTable, .alterTable, .truncate, .createSequence, .alterSequence, .comment: true
    case .createIndex: !isConcurrent
    case .drop(let kind, _, _, let cascades, _): (kind == .table || kind == .index) && !cascades
    case .trigger, .routine(.create), .view(.create): true
    case .createEnum(_, let labels): labels.count <= Syntax.laneListLengthMax
    default: false
    }
  }
}

extension Syntax.AccessChange {
  /// See `Syntax.Definition.hasShortSteps`.
  package var hasShortSteps: Bool { if case .grant(let grant) = self { grant.hasShortSteps } else { false } }
}

extension Syntax.Grant {
  /// See `Syntax.Definition.hasShortSteps`.
  package var hasShortSteps: Bool {
    let objectCount: Int
    switch target {
    case .relations(let names, _), .types(let names, _): objectCount = names.count
    case .routines(let names): objectCount = names.count
    case .schemas(let names): objectCount = names.count
    case .contents, .allRoutines, .databases, .defaults: return false
    }
    return objectCount * grantees.count * (1 + columns.count) <= Syntax.laneListLengthMax
  }
}

extension Syntax {
  /// The longest list of labels, privileges or tables that a statement handles on the lane.
  package static var laneListLengthMax: Int { 64 }
}
