import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// The output plugin `pgoutput`. It turns the events of a slot into the messages for one consumer's publications.
///
///     Begin   (Type* Relation)?  Insert | Update | Delete | Truncate | Message   …   Commit
///
/// Each change is judged by the catalog of its time, so a transaction yields the same rows whenever it is read. A transaction without
/// a published change yields nothing.
final class PGOutput: OutputPlugin {
  private let access: SessionAccess
  private let statement: StatementContext
  private let publicationNames: [String]
  private let writer: PGOutputWriter
  private let sendsMessages: Bool
  /// The current or the last transaction.
  private var transaction: DecodedTransaction?
  /// Set while it differs from the transaction's.
  private var intermediateCatalog: CatalogSnapshot?
  private var hasSentBegin = false
  /// By the OID of the changed table, with nil if that is not published. Never iterated.
  private var tables: [OID: PublishedTable?] = [:]
  /// The replica identity in the last Relation message for each shown table. Never iterated.
  private var described: [OID: ReplicaIdentity.Kind] = [:]

  private static let tablesMax = 4_096
  /// The work of examining one column for one publication (`WorkCounter`).
  private static let columnWork = 16

  /// Throws the errors of `PGOutputOptions`.
  init(
    options: [(name: String, value: String?)], _ access: SessionAccess, _ settings: SessionSettings,
    _ statement: StatementContext
  ) throws {
    let parsed = try PGOutputOptions(options)
    self.access = access
    self.statement = statement
    publicationNames = parsed.publications
    sendsMessages = parsed.sendsMessages
    writer = PGOutputWriter(settings: settings, statement: statement, isBinary: parsed.isBinary)
  }

  /// Whether a message is Relation or Type. These share the LSN of the next change.
  func isDescription(_ message: [UInt8]) -> Bool { message[0].is("R") || message[0].is("Y") }

  /// Passes each message to `emit`. Throws 42704 if a publication did not exist at the time of a change.
  func encode(_ event: DecodedEvent, emit: Emit) throws {
    switch event {
    case .begin(let next):
      if next.catalogGeneration != transaction?.catalogGeneration || intermediateCatalog != nil { forgetTables() }
      transaction = next
      intermediateCatalog = nil
      hasSentBegin = false
      try next.checkRestoredTables { isPublishedAtCommit($0.oid) }
    case .catalog(let next):
      intermediateCatalog = next
      forgetTables()
    case .change(let change): try encode(change, emit)
    case .truncate(let truncated, let lsn): try encode(truncationOf: truncated, at: lsn, emit)
    case .message(let message):
      guard sendsMessages else { return }
      if message.isTransactional { try sendBeginOnce(emit) }
      try emit(message.lsn, writer.message(message))
    case .commit(let ended): if hasSentBegin { try emit(ended.endLSN, writer.commit(ended)) }
    }
  }

  private var current: DecodedTransaction {
    guard let transaction else { preconditionFailure("a change belongs to a transaction") }
    return transaction
  }

  private var catalog: CatalogSnapshot { intermediateCatalog ?? current.catalog }

  private func forgetTables() {
    tables = [:]
    described = [:]
  }

  private func encode(_ change: DecodedChange, _ emit: Emit) throws {
    if change.isSuperseded, isPublishedAtCommit(change.table.oid) { return }
    let event = change.event
    guard let table = try published(change.table), table.publishes(event) else { return }
    // An update that crosses the filter becomes an insert or a delete.
    let rows = try change.rows()
    let old = try table.visible(rows.old, for: event, statement)
    let new = try table.visible(rows.new, for: event, statement)
    guard old != nil || new != nil else { return }
    // A writer can overlap the creation of a publication, and a root can lack its partitions' key. The whole row then serves as one.
    let identity: ReplicaIdentity.Kind = old != nil && !table.hasKey ? .full : table.identity.kind
    try announce(table, identity: identity, at: change.lsn, emit)
    try emit(change.lsn, writer.change(from: old, to: new, of: table, identity: identity))
  }

  private func encode(truncationOf truncated: [DecodedTruncation], at lsn: LogSequenceNumber, _ emit: Emit) throws {
    var sent: [PublishedTable] = []
    // Without records, one message stands for all statements, and must not make the subscriber delete more than they would.
    var options: TruncateOptions = [.cascade, .restartIdentity]
    for truncation in truncated {
      let descriptor = truncation.table
      // The truncation of one partition cannot be expressed in terms of its root.
      guard let table = try published(descriptor), table.publishes(.truncate), table.shown.oid == descriptor.oid else {
        continue
      }
      try announce(table, identity: table.identity.kind, at: lsn, emit)
      sent.append(table)
      options.formIntersection(truncation.options)
    }
    if !sent.isEmpty { try emit(lsn, writer.truncate(sent, options)) }
  }

  private func sendBeginOnce(_ emit: Emit) throws {
    if !hasSentBegin { try emit(current.beginLSN, writer.begin(current)) }
    hasSentBegin = true
  }

  /// Sends whatever must precede a change of this table.
  private func announce(
    _ table: PublishedTable, identity: ReplicaIdentity.Kind, at lsn: LogSequenceNumber, _ emit: Emit
  ) throws {
    try sendBeginOnce(emit)
    guard described.updateValue(identity, forKey: table.shown.oid) != identity else { return }
    for type in table.positions.map({ table.shown.columns[$0].type }) where type.oid >= PGOutputWriter.firstCustomType {
      try emit(lsn, writer.type(type, in: catalog))
    }
    try emit(lsn, writer.relation(table, identity: identity, in: catalog))
  }

  private func published(_ table: TableDescriptor) throws -> PublishedTable? {
    if let known = tables[table.oid] { return known }
    statement.charge(work: Self.columnWork * publicationNames.count * table.columns.count)
    let found = try PublishedTable(table, by: publicationNames.compactMap(publication), in: catalog, statement)
    if let found {
      let read: [Requirement] = [table, found.shown].map {
        Requirement(object: Securable(Relation.table($0), in: access.identity.database), privileges: .select)
      }
      try access.recordAccess(read, statement: "logical replication")
    }
    if tables.count >= Self.tablesMax { tables = [:] }
    tables[table.oid] = .some(found)
    return found
  }

  /// Whether the consumer gets the net effects on a table.
  private func isPublishedAtCommit(_ oid: OID) -> Bool {
    let committed = current.catalog.stored
    guard let table = committed.table(oid) else { return false }
    return publicationNames.contains { committed.publication(named: $0)?.route(of: table, in: committed) != nil }
  }

  /// Returns nil if the transaction has yet to create it.
  private func publication(named name: String) throws -> Publication? {
    if let found = catalog.stored.publication(named: name) { return found }
    guard current.catalog.stored.publication(named: name) == nil else { return nil }
    var error = Publication.missing(name)
    error.detail = "It did not exist when the transaction that ends at \(current.endLSN.text) committed."
    error.hint = "Create a publication before its slot. pg_replication_slot_advance skips older transactions."
    throw error
  }
}
