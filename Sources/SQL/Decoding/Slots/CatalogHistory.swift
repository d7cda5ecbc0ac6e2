import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// A database's catalog as of the transaction that a slot is decoding.
///
/// A slot can be far older than any snapshot, but its feed has the old and the new row of each changed object. The history starts by
/// undoing those changes in the latest catalog, and then repeats them one transaction at a time.
final class CatalogHistory {
  /// What one transaction's schema changes mean for its rows.
  struct Effects {
    var truncated: [DecodedTruncation] = []
    /// The tables whose new rows are only copies of their old ones. Never iterated.
    var rewritten: Set<OID> = []
    /// The named storage that has lost its descriptor, and must not be taken for an implicit table. Never iterated.
    var released: Set<Name> = []
    /// The earlier definitions of the tables that have changed. Never iterated.
    var previous: [OID: TableDescriptor] = [:]
    /// The tables that have appeared with the rows of a backup.
    var restored: [TableDescriptor] = []
  }

  private(set) var stored: StoredCatalog
  private(set) var generation = 0
  private let node: NodeClient
  private let statement: StatementContext
  /// Nil for a stored table whose rows are not decoded. Never iterated.
  private var layouts: [TableID: TableLayout?] = [:]
  /// Likewise for recorded changes in key-value storage.
  private var recordedLayouts: [TableID: TableLayout?] = [:]
  /// The results of `isUnattached`. Never iterated.
  private var unattached: [TableID: Bool] = [:]

  /// Starts at the restart position of a slot in the session's database. Throws `SlotLoss`.
  init(of slot: SlotRecord, _ node: NodeClient, _ statement: StatementContext) throws {
    self.node = node
    self.statement = statement
    let database = node.identity.database
    guard let table = CatalogTable(database, in: node.directory) else { throw SQLError.dropped(database) }
    let versionKey = table.key(.version)
    let (latest, changedAt): (StoredCatalog, Timestamp) = try node.autonomously { storage in
      let catalog = try CatalogReader(table, in: storage, node).loadCommitted(database)
      return (catalog, try storage.inspect([versionKey], .snapshot)[0].version ?? .zero)
    }
    var reached = slot.restart.timestamp
    var feed = SlotFeed(slot, of: database, after: reached, table: StateKey.table(of: versionKey), node)
    var seen: Set<CatalogKey> = []
    var undone: [StoredCatalog.RowUpdate] = []
    while reached < changedAt {
      let checkpoint = try feed.readPage { change, _, _ in
        guard let key = CatalogKey(encoded: change.key[...]), seen.insert(key).inserted else { return }
        undone.append((key, change.before))
      }
      reached = checkpoint ?? reached
    }
    stored = try undone.isEmpty ? latest : latest.applying(undone, version: nil)
  }

  private init(_ stored: StoredCatalog, _ node: NodeClient, _ statement: StatementContext) {
    self.stored = stored
    self.node = node
    self.statement = statement
  }

  /// Returns a separate history that starts at the same catalog.
  func branch() -> CatalogHistory { CatalogHistory(stored, node, statement) }

  /// Throws XX001.
  func apply(_ updates: [StoredCatalog.RowUpdate]) throws {
    node.leaveLane()
    stored = try stored.applying(updates, version: nil)
    generation += 1
    layouts = [:]
    recordedLayouts = [:]
    unattached = [:]
  }

  var snapshot: CatalogSnapshot {
    CatalogSnapshot(
      stored: stored, directory: node.identity.database == .standard ? node.directory : nil, hidden: [],
      context: statement)
  }

  /// Returns nil for an index, a materialized view, and storage that no table has now.
  func layout(of storage: Table) -> TableLayout? {
    if let known = layouts[storage.id] { return known }
    var layout: TableLayout?
    if let table = snapshot.table(storedIn: storage), table.materialized == nil {
      layout = TableLayout(table, index: table.primaryKey, in: storage)
    }
    #if PLANTED_BUGS
      if PlantedBug.slotSendsRewriteCopy.isPlanted, layout == nil { layout = layoutOfCopy(in: storage) }
    #endif
    layouts[storage.id] = .some(layout)
    return layout
  }

  #if PLANTED_BUGS
    private func layoutOfCopy(in storage: Table) -> TableLayout? {
      for source in snapshot.tables {
        guard var table = source.rewrite?.target?.destinations.first(where: { $0.table.storage == storage.name })?.table
        else { continue }
        table.oid = source.oid
        table.name = source.name
        table.publications = source.publications
        table.partitionOf = source.partitionOf
        table.isGeneratedPartition = source.isGeneratedPartition
        return TableLayout(table, index: table.primaryKey, in: storage)
      }
      return nil
    }
  #endif

  /// Whether a stored table belongs to no table yet, because an online rewrite or a restore is filling it.
  func isUnattached(_ storage: Table) -> Bool {
    if let known = unattached[storage.id] { return known }
    let result =
      layout(of: storage) == nil && StorageName.isStored(storage.name) && stored.table(owning: storage.name) == nil
    unattached[storage.id] = result
    return result
  }

  /// Returns the layout for a recorded change. Its stored table may have no net effects, or may have been truncated since, so the table's
  /// OID leads to the descriptor. Returns nil if the transaction has dropped the table, or has changed the format of its rows.
  func layout(of change: RecordedTransaction.Change) -> TableLayout? {
    let id = change.rows.table
    guard !change.isTyped else {
      let directory = node.directory
      return (directory.table(id) ?? directory.retained.first { $0.id == id }).flatMap(layout(of:))
    }
    if let known = recordedLayouts[id] { return known }
    var layout: TableLayout?
    if let table = stored.table(change.table), table.typedStorage == nil {
      var description = KeyValueTable.description(name: table.storage, group: node.identity.database.colocationGroup)
      description.id = id
      layout = TableLayout(table, index: table.primaryKey, in: Table(description))
    }
    recordedLayouts[id] = .some(layout)
    return layout
  }

  /// Takes a transaction's changes of the catalog from its round, and applies them.
  func apply(_ commit: ChangeRound.Commit, of round: ChangeRound) throws -> Effects {
    var updates: [StoredCatalog.RowUpdate] = []
    var copies = StorageCopies.Sources()
    while let change = try round.takeChange(of: commit, through: .catalog) {
      node.leaveLane()
      if let key = CatalogKey(encoded: change.key[...]) {
        updates.append((key, change.after))
      } else if let row = change.after {
        copies = try StorageCopies.Sources(json: Array(KeyValueTable.value(in: row)))
      }
    }
    var effects = Effects()
    guard !updates.isEmpty else { return effects }
    let old = snapshot
    try apply(updates)
    for case (.object(let oid), _) in updates {
      if let table = old.table(oid), table.hasNamedStorage, stored.table(storedIn: table.storage) == nil {
        effects.released.insert(Name(table.storage))
      }
      guard case .table(let table)? = stored.relation(oid), table.materialized == nil else { continue }
      effects.add(table, previous: old.table(oid), copies)
    }
    effects.addDistributedTables(in: stored)
    return effects
  }
}

extension CatalogHistory.Effects {
  fileprivate mutating func add(
    _ table: TableDescriptor, previous old: TableDescriptor?, _ copies: StorageCopies.Sources
  ) {
    previous[table.oid] = old
    guard old?.storage !== table.storage else { return }
    if StorageName.isRestored(table.storage) { restored.append(table) }
    // The rows of a new table are insertions, unless it replaces an implicit table.
    guard old != nil || table.conversion != nil else { return }
    // The new storage of an online rewrite has the same rows already.
    guard old?.isExchanged(for: table) != true else { return }
    let source = old.map(StorageCopies.id) ?? StorageCopies.namedStorageID
    let origin = StorageCopies.origin(of: table, in: copies)
    if origin == source {
      rewritten.insert(table.oid)
    } else {
      truncated.append(DecodedTruncation(table: table, options: TruncateOptions(origin: origin)))
    }
  }

  /// A rewrite can keep the empty storage of a distributed table. If its partitions count as truncated, so does the table.
  fileprivate mutating func addDistributedTables(in catalog: StoredCatalog) {
    var known = Set(truncated.map { $0.table.oid })
    for truncation in truncated where !truncation.isVisible {
      let table = catalog.logicalTable(of: truncation.table)
      guard known.insert(table.oid).inserted else { continue }
      truncated.append(DecodedTruncation(table: table, options: truncation.options))
    }
  }
}
