import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Loads a shard's catalog from a tree, at startup or from a snapshot. The result must equal the catalog that applying
/// commands built incrementally.
///
/// It continues where a missing page has stopped it, so it reads each entry once, and the entries need not fit in the page
/// cache together. The tree must not change in the meantime.
package final class CatalogLoader {
  private enum Section {
    case rows(of: Table)
    /// The definitions in a user shard.
    case definitions

    var prefix: [UInt8] { if case .rows(let table) = self { StateKey.rowPrefix(table.id) } else { [TableKey.kind] } }
  }

  private let tree: ShardID
  private(set) var catalog: Catalog
  private(set) var fences = TableFences()
  private var unread: ArraySlice<Section>
  /// The last key that was loaded from the first of `unread`.
  private var lastKey: [UInt8]?
  /// The table that was loaded last. The next one usually shares its layout.
  private var lastTable: Table?

  init(_ state: AppliedState, from tree: ShardID) {
    self.tree = tree
    if state.catalog.isSystemCatalog {
      catalog = Catalog()
      unread = SystemTables.all.map { Section.rows(of: $0) }[...]
    } else {
      catalog = state.catalog
      unread = state.totals.tables.entries > 0 && !state.isClosed ? [.definitions] : []
    }
  }

  package var isFinished: Bool { unread.isEmpty }

  /// Loads up to `entriesMax` further entries. Throws if a page is missing; load the page and call again.
  package func load(_ store: Store, entriesMax: Int = .max) throws(PageMissing) {
    var remaining = entriesMax
    while let section = unread.first {
      let prefix = section.prefix
      let cursor = try TreeCursor(tree, store)
      var isOnEntry = try cursor.seek(atOrAfter: lastKey.map { $0 + [0] } ?? prefix)
      while isOnEntry, try cursor.key().starts(with: prefix) {
        guard remaining > 0 else { return }
        let (key, value) = try cursor.row()
        take(key, value, in: section)
        lastKey = Array(key)
        remaining -= 1
        isOnEntry = try cursor.next()
      }
      unread.removeFirst()
      lastKey = nil
    }
  }

  private func take(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, in section: Section) {
    if case .rows(let table) = section {
      let row = table.values(row: StoredValue.row(value))
      return catalog.take(table, table.values(key: key.rest(StateKey.rowPrefixBytes)), row, makeTable)
    }
    switch TableEntry(key, value) {
    case .definition(let description, let fence):
      catalog.define(makeTable(description))
      fences[description.id] = fence
    case .closed(let id): catalog.close(id)
    case nil: preconditionFailure("a stored table definition must be valid")
    }
  }

  private func makeTable(_ description: TableDescription) -> Table {
    let table = Table(description, like: lastTable)
    lastTable = table
    return table
  }
}

extension Catalog {
  /// Adds one row of a system table to the catalog.
  fileprivate mutating func take(
    _ table: Table, _ key: [Value], _ row: [Value], _ makeTable: (TableDescription) -> Table
  ) {
    switch table.id {
    case SystemTables.tables.id:
      guard case .bytes(let definition) = row[3], case let table = makeTable(described(definition)),
        let placement = InitialPlacement(table: table.id, columns: row[4...])
      else { break }
      return add(table, placement)
    case SystemTables.settings.id:
      guard case .text(let name) = key[0], case .json(let value) = row[0] else { break }
      return set(name, value)
    case SystemTables.nodes.id:
      guard let record = NodeRecord(key: key, row: row) else { break }
      return set(record)
    case SystemTables.snapshots.id:
      guard let pin = SnapshotPin(key: key, row: row) else { break }
      return add(pin)
    case SystemTables.shards.id:
      guard let record = ShardRecord(key: key, row: row) else { break }
      return set(record)
    case SystemTables.jobs.id:
      guard let job = Job(key: key, row: row) else { break }
      return directory.set(job)
    case SystemTables.joins.id:
      guard let join = JoinRecord(key: key, row: row) else { break }
      return add(join)
    case SystemTables.link.id:
      guard let record = LinkRecord(row: row) else { break }
      return link = record
    case SystemTables.subscriptions.id:
      guard let subscription = Subscription(key: key, row: row) else { break }
      return set(subscription)
    default:
      guard case .text(let kind) = key[0], case .text(let serial) = key[1] else { break }
      let isToken = kind.elementsEqual(Revocation.Kind.token.name.utf8)
      return add(Revocation(isToken ? .token : .certificate, String(decoding: serial, as: UTF8.self)))
    }
    preconditionFailure("system table rows must match their compiled-in types")
  }

  private func described(_ definition: [UInt8]) -> TableDescription {
    do throws(DecodeError) {
      return try decode(definition) { (reader) throws(DecodeError) in try TableDescription(from: &reader) }
    } catch { preconditionFailure("a stored table definition must be decodable: \(error.message)") }
  }

  private mutating func set(_ name: [UInt8], _ value: [UInt8]) {
    var id: TableID {
      guard let id = UInt32(String(decoding: value, as: UTF8.self)) else {
        preconditionFailure("a stored table id must be a number")
      }
      return TableID(id)
    }
    if name.elementsEqual(SystemTables.nextTableSetting.utf8) { return setNextTable(id) }
    if name.elementsEqual(SystemTables.changeHorizonSetting.utf8) {
      guard let number = UInt64(String(decoding: value, as: UTF8.self)) else {
        preconditionFailure("a stored timestamp must be a number")
      }
      return changeHorizon = Timestamp(number)
    }
    if name.elementsEqual(SystemTables.clusterVersionSetting.utf8) {
      guard let version = ClusterVersion(String(decoding: value, as: UTF8.self)) else {
        preconditionFailure("a stored cluster version must be a number")
      }
      return clusterVersion = version
    }
    if let lease = LaneLease(settingName: name, value: value) { return set(lease) }
    if let result = BackupResult(settingName: name, value: value) { return set(result) }
    if let (id, times) = JobTimes.read(settingName: name, value: value) { return directory.set(times, ofJob: id) }
    if let command = SettingCommand(rowName: name, json: value) { return set(command) }
    if let rule = ReplicaRule(settingName: name, value: value) {
      return apply(ReplicaRuleCommand(rule.subject, count: rule.count))
    }
    let prefix = SystemTables.firstTableSetting.utf8
    guard name.starts(with: prefix), let number = UInt8(String(decoding: name.dropFirst(prefix.count), as: UTF8.self))
    else { return }
    setFirstTable(id, of: Generation(number))
  }
}
