import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes

/// `pg_export_snapshot` and SET TRANSACTION SNAPSHOT (Docs/Decisions/0125).
///
/// A snapshot is a timestamp, which is valid on every node. Its identifier has three hexadecimal numbers: that timestamp, the begin of
/// the exporting transaction, and the database's OID. A snapshot of the past precedes its transaction, and only a transaction that reads
/// the past can import it.
///
/// Invariant: any other transaction imports only what a `SnapshotRegistry` lists. A client can write any numbers, and reading at a
/// timestamp of its choice needs `fs_history`.
package enum ExportedSnapshot {
  struct Identifier {
    let snapshot: UInt64
    let exporter: UInt64
    let database: UInt64

    private var numbers: [UInt64] { [snapshot, exporter, database] }

    var text: String { numbers.map { String($0, radix: 16, uppercase: true) }.joined(separator: "-") }

    /// It lists six numbers, so `TransactionRegistry.report` ignores it, also in release 1.2.
    var key: SnapshotRegistry.Key {
      var halves: [UInt32] = []
      for number in numbers { halves += [UInt32(number >> 32), UInt32(truncatingIfNeeded: number)] }
      return DiagnosticRequest.argument(listing: halves)
    }
  }

  /// Covers the delay with which a node learns of another node's transactions.
  private static var reportWait: Nanoseconds { .seconds(2) }

  /// Returns the identifier of the statement's snapshot. Throws 25001 after a savepoint, or 54000.
  package static func export(_ transaction: SQLTransaction) throws -> String {
    guard transaction.savepointCount == 0 else {
      throw SQLError(.activeTransaction, "cannot export a snapshot from a subtransaction")
    }
    guard transaction.storage.fixedSnapshot == nil || transaction.readsPast else {
      throw SQLError.unsupported("exporting an imported snapshot", hint: "Use its original identifier.")
    }
    let (snapshot, exporter) = try transaction.storage.exportSnapshot()
    let identifier = Identifier(
      snapshot: snapshot.rawValue, exporter: exporter.rawValue, database: UInt64(transaction.database.oid))
    if !transaction.readsPast {
      let node = transaction.node
      try node.engine.monitor.snapshots.add(identifier.key, processID: node.identity.processID)
      transaction.hasIdentifiers = true
    }
    return identifier.text
  }

  /// Throws 22023 if the identifier is malformed, if no transaction has exported it, or if that one has ended.
  package static func install(_ identifier: String, _ transaction: SQLTransaction) throws {
    try transaction.checkCanImportSnapshot()
    let invalid = SQLError(
      .invalidParameterValue, "invalid snapshot identifier: \"\(identifier.prefix(100))\"",
      hint: "A snapshot can be imported only while the transaction that has exported it is open.")
    let numbers = identifier.prefix(100).split(separator: "-").map { UInt64($0, radix: 16) }
    guard numbers.count == 3, let snapshot = numbers[0], let exporter = numbers[1], let database = numbers[2],
      exporter <= snapshot || transaction.readsPast
    else { throw invalid }
    guard database == UInt64(transaction.database.oid) else {
      throw SQLError(.featureNotSupported, "cannot import a snapshot from a different database")
    }
    if transaction.readsPast {
      guard try Timestamp(snapshot) <= transaction.node.takeTimestamp() else { throw invalid }
      return transaction.choose(past: Timestamp(snapshot))
    }
    guard try isExported(Identifier(snapshot: snapshot, exporter: exporter, database: database), transaction) else {
      throw invalid
    }
    let deadline = transaction.node.host.now + reportWait
    while try !transaction.importSnapshot(Timestamp(snapshot), exporter: Timestamp(exporter)) {
      guard transaction.node.host.now < deadline else { throw invalid }
      try transaction.node.timer.sleep(.milliseconds(50))
    }
  }

  /// Asks the other nodes unless this one has exported the snapshot. A node that does not reply counts as having exported nothing.
  private static func isExported(_ identifier: Identifier, _ transaction: SQLTransaction) throws -> Bool {
    let node = transaction.node
    let key = identifier.key
    if node.engine.monitor.snapshots.contains(key) { return true }
    let report = try askAllNodes(about: key, transaction)
    guard report.records(SnapshotRegistry.listName).isEmpty else { return true }
    // A node of release 1.2 keeps no record of its exports. It accepts any identifier itself, until it is upgraded.
    guard report.hasReply(without: SnapshotRegistry.listName) else { return false }
    return try !node.isFinalized(at: .fourth)
  }

  /// A lane admits only a few such requests at a time, and the workers of a parallel dump all import at once.
  private static func askAllNodes(about key: SnapshotRegistry.Key, _ transaction: SQLTransaction) throws
    -> ClusterReport
  {
    let node = transaction.node
    let start = node.host.now
    while true {
      do {
        return try ClusterReport(.transactionIDs, argument: key, warns: false, node, transaction.session.notices)
      } catch let error as SQLError where error.cause?.code == .overloaded {
        guard try node.pauseBeforeRetry(since: start) else { throw error }
      }
    }
  }
}
