import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// The writes of an exchange. They follow from the marks of the job's tables alone.
struct RewriteExchange {
  private let editor: SchemaEditor
  private let members: [TableDescriptor]
  private var successors: [TableDescriptor]
  private var catalog: CatalogSnapshot { editor.names.catalog }

  /// Above this size, the estimates for the destinations of one source have no histograms.
  private static let estimateBytesMax = 256 << 10

  init(of members: [TableDescriptor], _ editor: SchemaEditor) {
    self.editor = editor
    self.members = members
    successors = members.flatMap { $0.rewrite?.outcome?.successors ?? [] }
  }

  /// The sequences that are narrower than the new types of their columns, which become wider integers.
  var sequencesToWiden: [(oid: OID, type: SQLType)] {
    var found: [(oid: OID, type: SQLType)] = []
    for new in successors {
      guard let old = catalog.table(new.oid) else { continue }
      for sequence in catalog.sequences(ownedBy: new.oid) {
        guard let id = sequence.column?.column, case let type = new.column(id).type else { continue }
        if type.isInteger, type != old.column(id).type, sequence.type.length < type.length {
          found.append((sequence.oid, type))
        }
      }
    }
    return found
  }

  /// The tables that get the copied rows, each with a number of changes that makes its statistics stale.
  var tablesToAnalyze: [(oid: OID, rows: Int)] {
    var seen: Set<OID> = []
    let oids = members.flatMap { $0.rewrite?.target?.destinations ?? [] }.map { $0.table.oid }
    return oids.filter { seen.insert($0).inserted }.map { ($0, Int(Int32.max)) }
  }

  // MARK: - Before the locks

  /// Takes the steps for which writers can continue.
  mutating func prepare() throws {
    try claimNames()
    for source in members { try estimateStatistics(from: source) }
  }

  /// Locks the names of the new tables and indexes. One that another relation has taken since the start gets a suffix.
  private mutating func claimNames() throws {
    var claimed: [CatalogKey] = []
    var seen: Set<CatalogKey> = []
    let editor = self.editor
    func isTaken(_ name: String, in schema: OID) -> Bool {
      let catalog = editor.names.catalog
      return catalog.relation(named: name, in: schema) != nil || catalog.declaredType(named: name, in: schema) != nil
    }
    func claim(_ wanted: String, for oid: OID, in table: TableDescriptor) -> String {
      guard editor.names.catalog.relation(oid)?.identity.name !== wanted else { return wanted }
      func isUsed(_ name: String) -> Bool {
        seen.contains(.name(schema: table.schema, name)) || isTaken(name, in: table.schema)
      }
      let name =
        isUsed(wanted)
        ? editor.chooseName(wanted, [], "new") { isUsed($0) || table.constraintNames.contains(exactly: $0) } : wanted
      seen.insert(.name(schema: table.schema, name))
      claimed.append(.name(schema: table.schema, name))
      return name
    }
    for (position, table) in successors.enumerated() {
      successors[position].name = claim(table.name, for: table.oid, in: table)
      for index in table.allIndexes {
        let name = claim(index.name, for: index.oid, in: table)
        successors[position].updateIndex(index.oid) { $0.name = name }
      }
    }
    guard !claimed.isEmpty else { return }
    try editor.lock(claimed)
    for case .name(let schema, let name) in claimed where isTaken(name, in: schema) {
      throw SQLError(.lockNotAvailable, "relation \"\(name)\" was created concurrently")
    }
  }

  /// Divides the statistics of a source among its destinations, which have the same column ids. The planner needs them at once.
  private func estimateStatistics(from source: TableDescriptor) throws {
    guard let target = source.rewrite?.target, let key = target.key,
      var whole = catalog.stored.statistics(of: source.oid), whole.knownRows != nil
    else { return }
    whole.groups = nil
    if whole.json.count * target.destinations.count > Self.estimateBytesMax { whole = whole.summary }
    let column = key.columns[0].id
    var listedShare = 0.0
    for destination in target.destinations {
      var share = 1 / Double(target.destinations.count)
      switch try destination.bound.map(key.decode) {
      case .list(let values)?:
        share = whole.column(column)?.share(equalTo: values[0] ?? .null) ?? share
        listedShare += share
      case .default?: share = max(0, 1 - listedShare)
      default: break
      }
      var part = whole
      part.table = destination.table.oid
      part.rows = (whole.rows * share).rounded(.up)
      for (position, statistics) in whole.columns.enumerated() {
        let distinct = statistics.id == column ? statistics.distinctValues * share : statistics.distinctValues
        part.columns[position].distinctValues = max(1, min(distinct, part.rows))
        part.columns[position].restoredDistinct = nil
      }
      // The common values of the key are in other partitions too, where they have a larger share or none.
      if let position = part.columns.firstIndex(where: { $0.id == column }) {
        part.columns[position] = part.summary.columns[position]
      }
      let entry = CatalogEntry.statistics(part)
      let json = entry.json
      guard editor.transaction.definitions.hasSpace(forStatistics: json, of: part.table) else { continue }
      try editor.write(entry.key, json, source: entry, waits: false)
    }
  }

  // MARK: - Under the locks

  /// `locked` has the current descriptors of the members, which are locked exclusively. Throws 55006 if rows are attached to a lease,
  /// or 55000 if a table has changed since its marking.
  func apply(to locked: [TableDescriptor]) throws {
    try checkAreUnchanged(locked)
    let dropped = Set(locked.flatMap { $0.rewrite?.outcome?.dropped ?? [] })
    try checkHasNoAttachedRows(locked, dropping: dropped)
    // Never iterated.
    let positions = Dictionary(uniqueKeysWithValues: successors.enumerated().map { ($1.oid, $0) })
    var saved = successors
    for old in locked where !dropped.contains(old.oid) {
      var new = positions[old.oid].map { saved[$0] } ?? old
      new.unfrozen = old.unfrozen
      new.revision &+= 1
      new.rewrite = nil
      if new.storage !== old.storage { try editor.retireStorage(of: old, isReplaced: true) }
      if new.storage !== old.storage, old.hasNamedStorage {
        try NamedStorageEditor(editor).replace(old, in: &new) { _ in }
        // The owner of named storage was in the access policy, so the new partitions could not copy it from the descriptor.
        for position in saved.indices where saved[position].partitionOf?.parent == new.oid {
          saved[position].owner = new.owner
        }
      }
      if let position = positions[old.oid] { saved[position] = new } else { saved.append(new) }
    }
    passOnExpiryWaits(from: locked, to: &saved)
    for partition in locked where dropped.contains(partition.oid) { try drop(partition) }
    // Unlike `SchemaEditor.add`, this applies no default privileges.
    for table in saved { try editor.save(.table(table)) }
    try editor.discardStorage(locked.compactMap { $0.rewrite?.target?.sources })
  }

  /// Keeps each row under the wait of its expiry, wherever the row or its partition moves. A leaf gets a wait of its own only if those
  /// of the tables above it are not enough. `saved` must have the ancestors of all its tables.
  private func passOnExpiryWaits(from locked: [TableDescriptor], to saved: inout [TableDescriptor]) {
    // Never iterated.
    var incoming: [OID: [ExpiryWait]] = [:]
    for leaf in locked where !leaf.isPartitioned {
      guard let wait = catalog.stored.expiryWait(of: leaf) else { continue }
      let destinations: [OID] = leaf.rewrite?.target?.destinations.map { $0.table.oid } ?? [leaf.oid]
      for oid in destinations { incoming[oid, default: []].append(wait) }
    }
    // Never iterated.
    let positions = Dictionary(uniqueKeysWithValues: saved.enumerated().map { ($1.oid, $0) })
    for position in saved.indices {
      guard let needed = ExpiryWait.covering(incoming[saved[position].oid] ?? []) else { continue }
      var levels: [TableDescriptor] = [saved[position]]
      while let link = levels.last?.partitionOf, let parent = positions[link.parent] { levels.append(saved[parent]) }
      let present = ExpiryWait.latest(of: levels.compactMap { $0.expiryOptions.wait })
      if needed != present { saved[position].expiryOptions.wait = needed }
    }
  }

  /// The successors would undo a change that has bypassed `RewriteReaction`, as a tool that edits the rows of the catalog does.
  private func checkAreUnchanged(_ locked: [TableDescriptor]) throws {
    for (table, planned) in zip(locked, locked.first?.rewrite?.members ?? []) where RewriteMember(table) != planned {
      throw SQLError(
        .objectNotInPrerequisiteState, "table \"\(table.name)\" has been changed since the online rewrite has started",
        hint: "Repeat the command.")
    }
  }

  /// An attachment finds its row by the table that its write has named, and by the key. Both must still lead to the row afterwards.
  private func checkHasNoAttachedRows(_ locked: [TableDescriptor], dropping dropped: Set<OID>) throws {
    let redefined = locked.filter { $0.partitionOf == nil && $0.rewrite?.rejectsDependents == true }.map { $0.oid }
    let losingRows = locked.filter { dropped.contains($0.oid) || Self.passesRowsToSibling($0) }
    let attached = AttachedRows(editor)
    guard let lease = try attached.lease(withRowsIn: redefined) ?? attached.lease(withRowsWrittenTo: losingRows)
    else { return }
    throw SQLError(
      .objectInUse, "rows of table \"\(lease.table.name)\" are attached to lease \(lease.id)",
      hint: "Wait until the lease has ended, or revoke it.")
  }

  /// Whether a source is only one of its destinations, as the default partition is in an isolation.
  static func passesRowsToSibling(_ source: TableDescriptor) -> Bool {
    guard let destinations = source.rewrite?.target?.destinations, destinations.count > 1 else { return false }
    return destinations.contains { $0.table.oid == source.oid }
  }

  /// Nothing depends on the partition, and its rows are in the successors.
  private func drop(_ partition: TableDescriptor) throws {
    try editor.objectAccess.dropped(editor.access.securable(.table(partition)))
    try editor.retireStorage(of: partition, isReplaced: true)
    if catalog.stored.statistics(of: partition.oid) != nil { try editor.write(.statistics(partition.oid), nil) }
    try editor.write(.object(partition.oid), nil)
  }
}
