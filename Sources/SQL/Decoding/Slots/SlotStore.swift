import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// A point between two transactions of a database.
struct LogPosition: Codable, Equatable {
  private var through: UInt64
  /// The end LSN of the last transaction that has committed at `timestamp` or earlier.
  var lsn: LogSequenceNumber

  var timestamp: Timestamp { Timestamp(through) }

  init(_ timestamp: Timestamp, _ lsn: LogSequenceNumber) {
    through = timestamp.rawValue
    self.lsn = lsn
  }
}

/// The latest stored position of a database's numbering. No higher LSN has been announced.
package struct LogHead: Codable, Equatable {
  /// Increases when the numbering continues after changes that were not counted. The slots of earlier epochs are lost.
  var epoch = 0
  var position = LogPosition(.zero, LogSequenceNumber(position: 1))
}

/// The stored state of a replication slot. The format is in Docs/Internals/Formats-sql.md.
package struct SlotRecord: Codable {
  let name: String
  /// The colocation group of its database, which no other database ever has.
  let group: String
  /// The name is random, so it also distinguishes the slot from earlier ones with the same name.
  let subscription: String
  /// A permanent slot is temporary until its creation is complete.
  var isTemporary = true
  /// The session that has locked the slot last.
  var processID: Int32
  /// Nil until the slot has its positions.
  var epoch: Int?
  /// Where decoding starts. It is never after `confirmed`.
  var restart = LogPosition(.zero, .zero)
  var confirmed = LogSequenceNumber.zero
  /// Nil for pgoutput.
  private var textualPlugin: PluginName?

  var plugin: PluginName { textualPlugin ?? .pgoutput }

  init(name: String, plugin: PluginName, group: String, subscription: String, processID: Int32) {
    self.name = name
    self.group = group
    self.subscription = subscription
    self.processID = processID
    textualPlugin = plugin.isTextual ? plugin : nil
  }
}

/// Reads and writes the slots and the heads of all databases. They are rows in the catalog of the default database.
///
/// Each write commits independently of the session's transaction.
struct SlotStore {
  let node: NodeClient
  let advisoryLocks: AdvisoryLocks
  let table: ServiceTable

  /// Returns nil if the cluster has no catalog yet.
  init?(_ node: NodeClient, _ advisoryLocks: AdvisoryLocks) throws {
    if ServiceTable(StorageName.catalog, node) == nil { try node.perform(.refreshDirectory) }
    guard let table = ServiceTable(StorageName.catalog, node) else { return nil }
    self.node = node
    self.advisoryLocks = advisoryLocks
    self.table = table
  }

  private static func key(slot name: String) -> String { "slot/" + name }
  private static func key(head group: String) -> String { "lsn/" + group }

  // MARK: - Reading

  private func value(_ key: String) throws -> [UInt8]? {
    let row = try node.retrying { try node.perform(.getLatest([table.key(key)])).rows[0] }
    return row.map { Array(KeyValueTable.value(in: $0)) }
  }

  func slot(named name: String) throws -> SlotRecord? { try value(Self.key(slot: name)).map(SlotRecord.init(json:)) }

  func head(of group: String) throws -> LogHead {
    try value(Self.key(head: group)).map(LogHead.init(json:)) ?? LogHead()
  }

  /// Sorted by name.
  func slots() throws -> [SlotRecord] {
    try node.autonomously { storage in
      var slots: [SlotRecord] = []
      try storage.scan(table.range(Self.key(slot: "")), .never) { rows in
        node.charge(work: 64 * rows.count)
        slots += try rows.map { try SlotRecord(json: table.decode($0).value) }
      }
      return slots
    }
  }

  /// The names of the subscriptions of all slots that have not been invalidated.
  func subscriptions() throws -> [String] {
    try node.retrying { try node.readRetention() }.subscriptions.filter { $0.isForSlot }.map { $0.name }
  }

  func database(of slot: SlotRecord) throws -> DatabaseDescriptor? {
    if slot.group == node.identity.database.colocationGroup { return node.identity.database }
    return try node.databases().first { $0.colocationGroup == slot.group }
  }

  // MARK: - Writing

  /// Throws 42710 if the name is taken.
  func insert(_ slot: SlotRecord) throws {
    try replace(slot.name) { stored in
      guard stored == nil || stored?.subscription == slot.subscription else { throw SQLError.slotExists(slot.name) }
      return slot
    }
  }

  /// Stores a slot. A session that has lost its lock can neither move it back nor revive it. Throws 42704.
  func update(_ slot: SlotRecord) throws {
    try replace(slot.name) { stored in
      guard let stored, stored.subscription == slot.subscription else { throw SQLError.noSlot(slot.name) }
      var merged = slot
      merged.confirmed = max(slot.confirmed, stored.confirmed)
      if stored.restart.timestamp > slot.restart.timestamp { merged.restart = stored.restart }
      return merged
    }
  }

  func remove(_ slot: SlotRecord) throws {
    try replace(slot.name) { $0?.subscription == slot.subscription ? nil : $0 }
    try unsubscribe(slot.subscription)
  }

  private func replace(_ name: String, with change: (SlotRecord?) throws -> SlotRecord?) throws {
    try modify(Self.key(slot: name)) { try change($0.map(SlotRecord.init(json:)))?.json }
  }

  /// `change` may be called again with its own result.
  @discardableResult func updateHead(of group: String, _ change: (inout LogHead) throws -> Void) throws -> LogHead {
    var head = LogHead()
    try modify(Self.key(head: group)) { stored in
      head = try stored.map(LogHead.init(json:)) ?? LogHead()
      try change(&head)
      return head.json
    }
    return head
  }

  private func modify(_ key: String, _ change: ([UInt8]?) throws -> [UInt8]?) throws {
    try node.autonomously { storage in
      let value = try change(table.lock([key], in: storage)[0])
      try storage.write([(table.key(key), value.map(KeyValueTable.row))])
    }
  }

  // MARK: - Subscriptions

  /// Returns once all shards of the slot's database are capturing their changes.
  func subscribe(_ slot: SlotRecord) throws {
    try send(.feed(.subscribe(name: slot.subscription, table: nil, owner: "replication slot \(slot.name)")))
  }

  /// Lets the shards remove the changes before the slot's restart position, which must have been stored.
  func releaseChanges(of slot: SlotRecord) throws {
    try send(.subscription(.acknowledge(name: slot.subscription, slot.restart.timestamp)))
  }

  /// This invalidates the slot if it still exists.
  func unsubscribe(_ subscription: String) throws { try send(.subscription(.drop(name: subscription))) }

  private func send(_ operation: Operation) throws {
    try node.retrying {
      if let problem = try node.passToNode(operation).problem, problem.code != .subscriptionNotFound {
        throw node.error(for: .problem(problem))
      }
    }
  }
}

extension SQLError {
  static func noSlot(_ name: String) -> SQLError {
    SQLError(.undefinedObject, "replication slot \"\(name)\" does not exist")
  }

  static func slotExists(_ name: String) -> SQLError {
    SQLError(.duplicateObject, "replication slot \"\(name)\" already exists")
  }
}
