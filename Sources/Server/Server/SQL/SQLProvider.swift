// What the server needs from SQL. ServerSQL implements it, and the program passes that implementation to `Boot`
// (Docs/Decisions/0172).
//
//     SQLProvider ─► LaneSQL ─► SQLHandlers ─► PostgreSQLClient, StatementResponse
//     the process    a lane     its clients    a connection, a stream
//
// A request for a table of the row API makes no call through these protocols, unless it is the administrator's.

import FSNode
import FSPrimitives
import FSRing
import FSSQLCatalog
import FSSQLTypes
import Logging

/// The state that the SQL sessions of all lanes share.
package protocol SQLProvider: AnyObject, Sendable {
  /// Makes a trap in a statement end only its session. Call it before `fs_crash_report_install`.
  static func containTraps()

  /// The constants that `FS_TEST_CONSTANTS` can change in SQL.
  static var testConstants: [TestConstant] { get }
  /// Whether the text can be the value of `FS_TEST_STALE_CATALOG`.
  static func isValid(staleCatalog: String) -> Bool

  init(_ settings: SQLSettings, auditQueue: AuditQueue)

  var policyEpoch: PolicyEpoch { get }

  /// Must run on the lane's thread. `tracing` is nil unless the setting `otlp-endpoint` is given.
  func makeLane(ring: Ring, inbox: Inbox, node: Node, lanes: Lanes, tracing: Tracing?, log: Logger) -> LaneSQL

  /// Replaces the trap that has not happened yet. Does nothing unless the setting `faults` is on.
  func inject(_ trap: InjectedTrap?)
}

/// The values of the setting `session-lanes` (Docs/Decisions/0186).
package enum SessionLanes: String, Sendable {
  /// Connections move to the lane that leads their database, and leave it again before it saturates.
  case auto
  /// Connections stay on the other lanes.
  case spread
}

/// The part of a node's configuration that concerns SQL.
package struct SQLSettings {
  package var limits = EdgeLimits()
  /// The memory for the catalogs of all lanes, in bytes. Nil selects SQL's default.
  package var catalogBytes: Int?
  package var systemIdentifier: UInt64 = 0
  /// The values of those parameters of PostgreSQL that have an equivalent among the settings. Never iterated.
  package var parameters: [String: String] = [:]
  /// The path of the file for `SecretKeys`.
  package var secretKeyFile: String?
  /// The settings of the same names.
  package var sessionLanes = SessionLanes.auto
  package var autoAnalyze = true
  package var subscriptionFiles: String?
  package var extensionDirectory: String?
  package var slowStatement: Nanoseconds?
  package var faults = false
  package var testSwitches = TestSwitches()
}

/// The SQL of one lane. Only that lane's thread may use it.
package struct LaneSQL {
  let work: PendingSQLWork
  /// The memory of the node's statements.
  let memory: MemoryPool
  package let sessions: any SessionRunner
  let access: any AccessTasks
  let names: any NameTranslator
  let reports: any SQLReports

  package init(
    work: PendingSQLWork, memory: MemoryPool, sessions: any SessionRunner, access: any AccessTasks,
    names: any NameTranslator, reports: any SQLReports
  ) {
    self.work = work
    self.memory = memory
    self.sessions = sessions
    self.access = access
    self.names = names
    self.reports = reports
  }
}
