import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLTypes

/// Gives access to replication slots. SQLDecoding implements it.
package protocol SlotProvider: Sendable {
  func slots(for session: SessionState) -> any SlotCommands
  /// Returns a function that removes abandoned slots. After an error, it should be called again.
  func makeSweeper(engine: SQLEngine, host: any SessionHost) -> () throws -> Void
}

/// What one session can do with replication slots. `ReplicationSlots` in SQLDecoding documents the methods.
package protocol SlotCommands {
  typealias PluginOptions = [(name: String, value: String?)]

  func currentLSN() throws -> LogSequenceNumber
  func announcedLSN() throws -> LogSequenceNumber
  func list(checksRetention: Bool) throws -> [SlotStatus]
  func backlog(ofSubscription name: String) throws -> BacklogSize?
  func create(_ name: String, plugin: String, isTemporary: Bool, atTransactionSnapshot: Bool) throws
    -> LogSequenceNumber
  func drop(_ name: String, waits: Bool) throws
  func advance(_ name: String, to target: LogSequenceNumber) throws -> LogSequenceNumber
  func messages(
    of name: String, upTo end: LogSequenceNumber?, countMax: Int, options: PluginOptions, asText: Bool, confirms: Bool
  )
    throws -> RowSpool
  func stream(
    _ name: String, from start: LogSequenceNumber, options: PluginOptions, to client: any ReplicationClient,
    activity: SessionActivity) throws
}

/// The output format of a slot. The raw values are stored.
package enum PluginName: String, Codable, Sendable {
  case pgoutput
  case testDecoding = "test_decoding"
  case wal2json

  package var isTextual: Bool { self != .pgoutput }
}

/// A row of `pg_replication_slots`.
package struct SlotStatus: Sendable {
  package enum Retained: Equatable, Sendable {
    /// The shards were not asked, or the slot is being created.
    case unknown
    case changes(BacklogSize)
    case lost
  }

  package let name: String
  package let plugin: PluginName
  package let database: DatabaseDescriptor
  package let isTemporary: Bool
  /// Nil unless the slot is in use.
  package let processID: Int32?
  /// Nil while the slot is being created.
  package let positions: (restart: LogSequenceNumber, confirmed: LogSequenceNumber)?
  package let retained: Retained

  package var isLost: Bool { retained == .lost }
  package var backlog: BacklogSize? { if case .changes(let size) = retained { size } else { nil } }

  package init(
    name: String, plugin: PluginName, database: DatabaseDescriptor, isTemporary: Bool, processID: Int32?,
    positions: (restart: LogSequenceNumber, confirmed: LogSequenceNumber)?, retained: Retained
  ) {
    self.name = name
    self.plugin = plugin
    self.database = database
    self.isTemporary = isTemporary
    self.processID = processID
    self.positions = positions
    self.retained = retained
  }
}
