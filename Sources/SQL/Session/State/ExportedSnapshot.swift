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
package enum ExportedSnapshot {
  /// Covers the delay with which a node learns of another node's transactions.
  private static var reportWait: Nanoseconds { .seconds(2) }

  /// Returns the identifier of the statement's snapshot. Throws 25001 after a savepoint.
  package static func export(_ transaction: SQLTransaction) throws -> String {
    guard transaction.savepointCount == 0 else {
      throw SQLError(.activeTransaction, "cannot export a snapshot from a subtransaction")
    }
    guard transaction.storage.fixedSnapshot == nil || transaction.readsPast else {
      throw SQLError.unsupported("exporting an imported snapshot", hint: "Use its original identifier.")
    }
    let (snapshot, exporter) = try transaction.storage.exportSnapshot()
    let numbers: [UInt64] = [snapshot.rawValue, exporter.rawValue, UInt64(transaction.database.oid)]
    return numbers.map { String($0, radix: 16, uppercase: true) }.joined(separator: "-")
  }

  /// Throws 22023 if the identifier is malformed or its transaction has ended.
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
    let deadline = transaction.node.host.now + reportWait
    while try !transaction.importSnapshot(Timestamp(snapshot), exporter: Timestamp(exporter)) {
      guard transaction.node.host.now < deadline else { throw invalid }
      try transaction.node.timer.sleep(.milliseconds(50))
    }
  }
}
