import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Queues changes, and applies those of each table together.
///
/// A replica checks no foreign keys, so only triggers and local slots could notice the order of changes between tables. A change that
/// may fire a trigger is therefore applied on its own, after all earlier changes. The changes that are recorded for slots keep their
/// order among each other.
final class ChangeApplier {
  private let target: TargetSession
  private let keepAlive: () throws -> Void
  private var queue: [SourceChange] = []
  private var queuedBytes = 0
  private let memory: MemoryReservation
  /// By the source's OID, for one version of the catalog and of the directory. Never iterated.
  private var compiled: [UInt32: TargetTable] = [:]
  private var compiledFor: (catalog: StoredCatalog, directory: TableDirectory)?

  private static let queuedChangesMax = 4_000
  private static let queuedBytesMax = 2 << 20
  private static let compiledTablesMax = 256
  /// An estimate of the memory for a value's parsed forms, apart from its bytes.
  private static let valueBytes = 64

  /// `keepAlive` is called regularly during long work.
  init(_ target: TargetSession, keepAlive: @escaping () throws -> Void) {
    self.target = target
    self.keepAlive = keepAlive
    memory = MemoryReservation(target.state.memory)
  }

  func add(_ change: SourceChange) throws {
    queue.append(change)
    queuedBytes += 2 * change.message.count + Self.valueBytes * change.relation.columns.count
    if queue.count >= Self.queuedChangesMax || queuedBytes >= Self.queuedBytesMax { try flush() }
  }

  /// Writes the queued changes to the transaction.
  func flush() throws {
    do { try memory.resize(to: queuedBytes) } catch {
      // A large change is the last one, because it causes a flush.
      guard let last = queue.last else { throw error }
      let subject = "\(last.verb) of \(last.message.count) bytes on table \(last.relation.name.quoted)"
      throw SQLError(error).adding(context: subject)
    }
    var groups: [(route: Route, changes: [SourceChange])] = []
    var positions: [UInt32: Int] = [:]
    // Of the groups that are recorded, only this one can have changes.
    var lastRecorded: Int?
    func applyGroups() throws {
      for position in groups.indices { try apply(exchange(&groups[position].changes, with: [])) }
    }
    for change in queue {
      let position = positions[change.relation.id] ?? groups.count
      if position == groups.count {
        groups.append((try route(of: change.relation), []))
        positions[change.relation.id] = position
      }
      let route = groups[position].route
      guard route.includes(change.commitLSN) else { continue }
      if route.firesTriggers {
        try applyGroups()
        try apply([change])
      } else {
        if route.isRecorded, lastRecorded != position {
          if let last = lastRecorded { try apply(exchange(&groups[last].changes, with: [])) }
          lastRecorded = position
        }
        groups[position].changes.append(change)
      }
    }
    try applyGroups()
    queue.removeAll(keepingCapacity: true)
    queuedBytes = 0
    memory.releaseAll()
  }

  /// The source lists the tables that its CASCADE has reached, so no others are truncated.
  func truncate(_ relations: [SourceRelation], restartsIdentity: Bool, commitLSN: UInt64) throws {
    try flush()
    let names: [String] = try relations.filter { try route(of: $0).includes(commitLSN) }.map(nameWithoutInheritors)
    guard !names.isEmpty else { return }
    if names.count < relations.count, try relations.contains(where: isReferenced) {
      // The foreign key of a table with a newer copy would make TRUNCATE fail.
      for name in names { try target.execute("DELETE FROM " + name) }
      return
    }
    let parents: [String] = try names.count == relations.count ? emptiedParents(referringTo: relations) : []
    let truncate =
      "TRUNCATE " + (names + parents).joined(separator: ", ") + (restartsIdentity ? " RESTART IDENTITY" : "")
    try target.execute("SET CONSTRAINTS ALL IMMEDIATE; \(truncate); SET CONSTRAINTS ALL DEFERRED")
  }

  private func nameWithoutInheritors(of relation: SourceRelation) throws -> String {
    let isPartitioned = try target.statement { try target.lockTable(relation.name).isPartitioned }
    return (isPartitioned ? "" : "ONLY ") + relation.name.quoted
  }

  private func isReferenced(_ relation: SourceRelation) throws -> Bool {
    try target.statement { try !referrers(of: target.lockTable(relation.name)).isEmpty }
  }

  /// Returns the tables with a foreign key to a table, or to one of its ancestors.
  private func referrers(of table: TableDescriptor) -> [OID] {
    ([table] + target.state.transaction.stored.ancestors(of: table)).flatMap { $0.referencedBy }
  }

  /// Returns the names of the partitioned tables that refer to the relations, and have no partitions outside them. The source lists
  /// only the partitions, but TRUNCATE requires each table that has a foreign key.
  private func emptiedParents(referringTo relations: [SourceRelation]) throws -> [String] {
    try target.statement { () throws -> [String] in
      let listed: [TableDescriptor] = try relations.map { try target.lockTable($0.name) }
      var pending: [TableDescriptor] =
        listed + listed.flatMap { target.state.transaction.stored.descendants(of: $0.oid) }
      var emptied = Set(pending.map { $0.oid })
      var names: [String] = []
      while let table = pending.popLast() {
        for oid in referrers(of: table) where !emptied.contains(oid) {
          // The lock keeps a partition with other rows from being attached.
          try target.state.transaction.lockDescriptors([oid])
          let catalog = target.state.transaction.catalog
          guard let parent = catalog.table(oid),
            catalog.stored.leaves(of: parent).allSatisfy({ emptied.contains($0.oid) })
          else { continue }
          emptied.insert(oid)
          pending.append(parent)
          names.append(Syntax.Name(schema: catalog.schema(parent.schema)?.name, name: parent.name).quoted)
        }
      }
      return names
    }
  }

  // MARK: - Tables

  /// How the changes of one relation are treated.
  private struct Route {
    /// Nil if the table is not part of the subscription.
    let copiedAt: UInt64?
    let firesTriggers: Bool
    /// Whether a local slot may get the changes.
    let isRecorded: Bool

    func includes(_ commitLSN: UInt64) -> Bool { copiedAt.map { commitLSN >= $0 } ?? false }
  }

  private func route(of relation: SourceRelation) throws -> Route {
    try target.statement {
      let table = try target.lockTable(relation.name)
      target.followRegistration(of: table, publishedAs: relation.id)
      let copiedAt = target.tables[table.oid]?.copiedAt
      if copiedAt == nil { target.noteIgnored(relation.name) }
      let catalog: StoredCatalog = target.state.transaction.stored
      let leaves: [TableDescriptor] = catalog.leaves(of: table)
      let context: StatementContext = target.state.statement
      let firesTriggers: Bool = leaves.contains { !$0.replicaTriggers.isEmpty }
      let isRecorded: Bool = leaves.contains { context.recordsChanges(of: $0, isPublished: catalog.publishes($0)) }
      return Route(copiedAt: copiedAt, firesTriggers: firesTriggers, isRecorded: isRecorded)
    }
  }

  /// Applies changes of one relation as a statement.
  private func apply(_ changes: [SourceChange]) throws {
    guard let relation = changes.first?.relation else { return }
    try keepAlive()
    try target.statement { try compile(relation).apply(changes) }
  }

  private func compile(_ relation: SourceRelation) throws -> TargetTable {
    let session = target.state
    let table = try target.lockTable(relation.name)
    if compiledFor?.catalog !== session.transaction.stored || compiledFor?.directory !== session.node.directory
      || compiled.count > Self.compiledTablesMax
    {
      compiled = [:]
      compiledFor = (session.transaction.stored, session.node.directory)
    }
    if let known = compiled[relation.id], known.mapping.relation === relation { return known }
    let result = try TargetTable(
      ColumnMapping(relation, to: table), session.access, session.statements, keepAlive: keepAlive)
    try noteColumns(of: relation, in: table)
    compiled[relation.id] = result
    return result
  }

  /// The source sends no rows when it drops a table or a column, or changes a column's type. Throws 55000 unless the local
  /// table has been changed in the same way.
  private func noteColumns(of relation: SourceRelation, in table: TableDescriptor) throws {
    guard var record = target.tables[table.oid], record.columns != relation.columns || record.sourceOID != relation.id
    else { return }
    guard record.sourceOID ?? relation.id == relation.id else {
      throw SQLError(
        .objectNotInPrerequisiteState, "table \"\(table.name)\" has been replaced at the source",
        hint:
          "Drop and create it here too, unless its rows should stay. Then run ALTER SUBSCRIPTION … REFRESH PUBLICATION."
      )
    }
    for old in record.columns where !relation.columns.contains(old) {
      guard let local = table.columns.first(where: { $0.name === old.name }), local.generation == nil else { continue }
      let new = relation.columns.first { $0.name === old.name }
      guard new?.type != local.type.oid || new?.modifier != local.modifier else { continue }
      let event = new == nil ? "is no longer published" : "has changed its type at the source"
      throw SQLError(
        .objectNotInPrerequisiteState, "column \"\(old.name)\" of table \"\(table.name)\" \(event)",
        hint: "Make the same change here, or accept the difference with ALTER SUBSCRIPTION … REFRESH PUBLICATION.")
    }
    record.columns = relation.columns
    record.sourceOID = relation.id
    target.save(record)
  }
}
