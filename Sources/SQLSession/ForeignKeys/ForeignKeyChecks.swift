import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSyntax
import FSSQLTypes

/// Enforces foreign keys for one transaction. Writers note the key values that they add or remove, and these are checked at the
/// end of the statement, or at the commit if the constraint is deferred.
///
/// Both sides end in the same test: if a value is not in the referenced table, no referencing row may have it. A transaction that
/// adds a reference locks the value for share, and one that removes the value locks it exclusively. Both then read the latest
/// committed state, so the second one sees the first.
package final class ForeignKeyChecks {
  struct Event {
    enum Kind: Hashable {
      /// Rows with these values were written to the referencing table.
      case referenced
      /// Rows with these values were deleted from the referenced table, or given other values.
      case deleted, updated
    }

    let key: OID
    let child: OID
    let kind: Kind
    /// Whether the event has an action, or else only needs a check that can be deferred.
    let isImmediate: Bool
    let options: ForeignKeyOptions
    var values: [[Datum]]
    /// For `updated`: the new values, one for each of the old ones.
    var replacements: [[Datum]] = []
  }

  /// The part that a rollback to a savepoint restores.
  struct State {
    fileprivate var deferred: [Event] = []
    /// The choices of SET CONSTRAINTS. Never iterated.
    fileprivate var defersAll: Bool?
    fileprivate var defers: [OID: Bool] = [:]

    /// The memory that a copy takes in addition to the values, which all copies share.
    var copyBytes: Int {
      deferred.reduce(16 * defers.count) {
        $0 + MemoryLayout<Event>.stride + 8 * ($1.values.count + $1.replacements.count)
      }
    }
  }

  private unowned let session: SessionState
  private(set) var state = State()
  /// The events of the current statement.
  private var noted: [Event] = []
  private lazy var memory = MemoryReservation(session.memory)
  private var isRunning = false
  private var lockedValues = 0
  /// The referenced tables that are locked as a whole. Never iterated.
  private var lockedParents: Set<OID> = []

  /// Beyond this many values, the transaction locks each referenced table instead, which blocks its other writers.
  private static let lockedValuesMax = 20_000

  init(_ session: SessionState) { self.session = session }

  func restore(_ saved: State) { (state, noted, lockedParents) = (saved, [], []) }

  // MARK: - Noting changes

  func note(_ changes: [TableWriter.Change], of table: TableDescriptor) throws {
    for key in table.foreignKeys {
      var seen: Set<[Datum]> = []
      let values = try changes.compactMap { change -> [Datum]? in
        guard let new = try change.new.flatMap({ try key.values(in: $0, of: table, session) }) else { return nil }
        let old = change.old.map { row in key.columns.map { row.values[table.position(ofColumn: $0)] } }
        // A concurrent action would miss a row whose primary key changes, so that counts as a new reference.
        let moves = table.primaryKey?.columns.map { table.position(ofColumn: $0.id) }.contains {
          change.old?.values[$0] != change.new?[$0]
        }
        return (new != old || moves == true) && seen.insert(new).inserted ? new : nil
      }
      try note(
        Event(
          key: key.oid, child: table.oid, kind: .referenced, isImmediate: false, options: key.options, values: values))
    }
    guard !table.referencedBy.isEmpty, changes.contains(where: { $0.old != nil }) else { return }
    for (child, key) in session.transaction.catalog.references(to: table) {
      func event(_ kind: Event.Kind, _ action: ForeignKeyAction) -> Event {
        Event(
          key: key.oid, child: child.oid, kind: kind, isImmediate: action != .noAction, options: key.options, values: []
        )
      }
      let positions = key.parentColumns.map(table.position)
      var deleted = event(.deleted, key.options.onDelete)
      var updated = event(.updated, key.options.onUpdate)
      for change in changes {
        guard let row = change.old?.values, case let old = positions.map({ row[$0] }), !old.contains(where: \.isNull)
        else { continue }
        guard let new = change.new.map({ row in positions.map { row[$0] } }) else {
          deleted.values.append(old)
          continue
        }
        guard !old.elementsEqual(new, by: { $0.isIdentical(to: $1) }) else { continue }
        updated.values.append(old)
        updated.replacements.append(new)
      }
      try note(deleted)
      try note(updated)
    }
  }

  private func note(_ event: Event) throws {
    guard !event.values.isEmpty else { return }
    for values in event.values + event.replacements { try memory.add(row: values) }
    Self.append(event, to: &noted)
  }

  /// Joins an event with a recent one of the same kind. A cascading update must see all of a statement's changes at once.
  private static func append(_ event: Event, to events: inout [Event]) {
    guard let position = events.suffix(64).lastIndex(where: { $0.key == event.key && $0.kind == event.kind }) else {
      return events.append(event)
    }
    events[position].values += event.values
    events[position].replacements += event.replacements
  }

  // MARK: - Checking

  private func isDeferred(_ event: Event) -> Bool {
    !event.isImmediate && event.options.isDeferrable
      && state.defers[event.key] ?? state.defersAll ?? event.options.isInitiallyDeferred
  }

  /// Runs the actions and the checks of the statement that has just written its rows, and then those that the actions cause.
  package func finishStatement() throws {
    guard !isRunning, !noted.isEmpty else { return }
    isRunning = true
    defer { (isRunning, noted) = (false, []) }
    var checks: [Event] = []
    while !noted.isEmpty {
      for event in exchange(&noted, with: []) {
        if event.isImmediate {
          try run(event)
        } else if isDeferred(event) {
          Self.append(event, to: &state.deferred)
        } else {
          Self.append(event, to: &checks)
        }
      }
    }
    try checks.forEach(run)
    if state.deferred.isEmpty { memory.releaseAll() }
  }

  /// Runs all deferred checks.
  package func checkPending() throws { try checkDeferred { _ in true } }

  private func checkDeferred(where isDue: (Event) -> Bool) throws {
    guard state.deferred.contains(where: isDue) else { return }
    try session.transaction.renewSnapshot()
    try session.transaction.confirmCatalog()
    try state.deferred.filter(isDue).forEach(run)
    state.deferred = state.deferred.filter { !isDue($0) }
  }

  /// SET CONSTRAINTS. No names mean all constraints.
  package func setTiming(of names: [Syntax.Name], isDeferred: Bool) throws {
    if names.isEmpty { (state.defersAll, state.defers) = (isDeferred, [:]) }
    for name in names {
      let resolver = try session.names()
      if let error = resolver.missingSchema(of: name) { throw error }
      let schemas =
        (name.schema.map { [resolver.catalog.schema(named: $0)].compactMap(\.self) } ?? resolver.existingSchemas).map(
          \.oid)
      let tables = resolver.catalog.tables.filter {
        schemas.contains($0.schema) && $0.constraintNames.contains(name.name)
      }
      guard !tables.isEmpty else { throw SQLError(.undefinedObject, "constraint \"\(name.name)\" does not exist") }
      let keys = tables.flatMap(\.foreignKeys).filter { $0.name == name.name && $0.options.isDeferrable }
      guard !isDeferred || !keys.isEmpty else {
        throw SQLError(.wrongObjectType, "constraint \"\(name.name)\" is not deferrable")
      }
      for key in keys { state.defers[key.oid] = isDeferred }
    }
    try checkDeferred { !self.isDeferred($0) }
  }

  private func run(_ event: Event) throws {
    let transaction = session.transaction
    func find() -> (child: TableDescriptor, key: ForeignKeyDescriptor)? {
      transaction.catalog.table(event.child).flatMap { child in
        child.foreignKeys.first { $0.oid == event.key }.map { (child, $0) }
      }
    }
    guard let parent = find()?.key.parent else { return }
    try transaction.lockDescriptors([event.child, parent])
    lockedValues += event.values.count
    if lockedValues > Self.lockedValuesMax, !lockedParents.contains(parent) {
      try transaction.lockDescriptors([parent], .update)
      lockedParents.insert(parent)
    }
    guard let (child, key) = find() else { return }
    let reference = try Reference(key, of: child, session)
    let locks = !lockedParents.contains(parent)
    guard event.kind == .referenced else { return try reference.handleRemoval(event, locks: locks) }
    for values in event.values.chunks(ofCount: Batch.sizeMax) {
      let missing = try reference.missingParents(among: values, locks: locks)
      if let orphan = try reference.firstReferenced(among: missing) { throw try reference.orphaned(orphan) }
    }
  }
}

extension ForeignKeyDescriptor {
  /// Returns the values with which a row refers to the other table, or nil if it does not because of a null.
  package func values(in row: [Datum], of table: TableDescriptor, _ session: SessionState) throws -> [Datum]? {
    let values = columns.map { row[table.position(ofColumn: $0)] }
    guard values.contains(where: \.isNull) else { return values }
    guard options.matchesFull, !values.allSatisfy(\.isNull) else { return nil }
    throw violation(in: table, "MATCH FULL does not allow mixing of null and nonnull key values.", session)
  }

  func violation(in table: TableDescriptor, _ detail: String, message: String? = nil, _ session: SessionState)
    -> SQLError
  {
    var error = SQLError(
      .foreignKeyViolation,
      message ?? "insert or update on table \"\(table.name)\" violates foreign key constraint \"\(name)\"",
      detail: detail)
    error.constraint = name
    return error.naming(table, session.statement)
  }
}

extension Array {
  package func chunks(ofCount size: Int) -> [[Element]] {
    stride(from: 0, to: count, by: size).map { Array(self[$0...].prefix(size)) }
  }
}
