import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// The entry point for sessions and the row API. It passes each command to its editor.
package struct Definitions: DefinitionCommands {
  package init() {}

  package func run(_ definition: Syntax.Definition, preparedQuery: PreparedQueryLookup?, _ session: SessionState) throws
    -> CommandTag
  {
    var editor = SchemaEditor(session, hasShortSteps: definition.hasShortSteps)
    editor.preparedQuery = preparedQuery
    return try run(definition, with: editor)
  }

  private func run(_ definition: Syntax.Definition, with editor: SchemaEditor) throws -> CommandTag {
    try editor.changingCatalog(onProblem: definition.onlyDrops ? .warning : .error) { try editor.run(definition) }
  }

  package func ignoresConcurrency(of definition: Syntax.Definition, _ session: SessionState) throws -> Bool {
    try TemporaryEditor(SchemaEditor(session)).ignoresConcurrency(of: definition)
  }

  package func runConcurrently(_ definition: Syntax.Definition, text: String, _ session: SessionState) throws {
    try ConcurrentIndexBuild(session, database: session.identity.database).run(definition, text: text)
  }

  package func run(_ call: RewriteCall, _ session: SessionState) throws -> [Datum] {
    try RewriteCommand(call, session).run()
  }

  package func run(_ change: Syntax.AccessChange, _ session: SessionState) throws {
    let isDrop = if case .dropOwned = change { true } else { false }
    try SchemaEditor(session).changingCatalog(onProblem: isDrop ? .warning : .error) { try change.run(session) }
  }

  package func analyze(_ targets: [Syntax.MaintenanceTarget], _ session: SessionState) throws {
    try TableAnalyzer(SchemaEditor(session, hasShortSteps: true)).analyze(targets)
  }

  package func changeStatistics(
    of name: Syntax.Name, _ session: SessionState, _ change: (Relation, inout TableStatistics) throws -> Void
  ) throws {
    try TableAnalyzer(SchemaEditor(session)).change(statisticsOf: name, change)
  }

  package func lock(_ tables: [Syntax.Name], mode: TableLockMode, waits: Bool, _ session: SessionState) throws {
    try TableLocker(SchemaEditor(session), mode: mode).lock(tables, waits: waits)
  }

  package func discardTemporaryObjects(_ session: SessionState) throws {
    let editor = SchemaEditor(session)
    try editor.changingCatalog(onProblem: .warning) { try TemporaryEditor(editor).discard() }
  }

  package func runAndRefresh(_ definition: Syntax.Definition, _ session: SessionState) throws {
    _ = try run(definition, with: SchemaEditor(session))
    try SchemaEditor(session).refresh()
  }

  package func lockForAltering(_ table: TableDescriptor, _ session: SessionState) throws -> TableDescriptor {
    let editor = SchemaEditor(session)
    try editor.begin("ALTER TABLE")
    return try editor.lockTable(editor.qualifiedName(.table(table))) ?? table
  }

  package func claim(_ name: Syntax.Name, _ session: SessionState) throws {
    _ = try SchemaEditor(session, hasShortSteps: true).claim(name)
  }

  package func register(created storage: Table, isRepeated: Bool, _ session: SessionState) throws {
    let registrar = TableRegistrar(SchemaEditor(session, hasShortSteps: true))
    try isRepeated ? registrar.resumeCreation(of: storage) : registrar.register(created: storage)
  }
}

extension Syntax.Definition {
  /// Whether the statement removes objects, columns or constraints, and does nothing else.
  fileprivate var onlyDrops: Bool {
    guard case .alterTable(_, let changes, _) = self else { return tag.hasPrefix("DROP ") }
    return changes.allSatisfy { change in
      switch change {
      case .dropColumn, .dropConstraint: true
      default: false
      }
    }
  }
}

extension RewritePlanner {
  package init(_ session: SessionState) { self.init(editor: SchemaEditor(session)) }
}
