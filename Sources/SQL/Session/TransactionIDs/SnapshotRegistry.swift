import FSEncoding
import FSSQLTypes

/// The snapshots that one node's open transactions have exported (Docs/Decisions/0125). Nothing is durable.
package final class SnapshotRegistry: Sendable {
  /// The argument of a diagnostic request that asks about one snapshot. See `ExportedSnapshot.Identifier.key`.
  typealias Key = [UInt8]

  /// By the process ID of the exporting session. Iterated only for a search.
  private let exports = SessionMutex<[Int32: [Key]]>([:])

  /// The name of the list in a report.
  static let listName = "exports"
  /// The different snapshots of one transaction. Only read committed has more than one.
  private static let exportsMax = 1_000

  /// Throws 54000.
  func add(_ key: Key, processID: Int32) throws {
    let known: [Key] = exports.withLock { $0[processID] ?? [] }
    guard !known.contains(key) else { return }
    guard known.count < Self.exportsMax else {
      throw SQLError(
        .programLimitExceeded, "a transaction can export at most \(Self.exportsMax) snapshots",
        hint: "Export further snapshots in another transaction.")
    }
    exports.withLock { $0[processID, default: []].append(key) }
  }

  /// Called when the session's transaction has ended.
  func forget(processID: Int32) { exports.withLock { $0[processID] = nil } }

  func contains(_ key: Key) -> Bool {
    let all: [Int32: [Key]] = exports.withLock { $0 }
    return all.values.contains { $0.contains(key) }
  }

  /// Adds a list to the reply to `DiagnosticRequest.Kind.transactionIDs`. It has one row if the argument is the key of a snapshot
  /// that this node has exported, and is otherwise empty.
  package func report(for argument: [UInt8], to json: inout JSONObjectWriter) {
    var row = JSONObjectWriter()
    row.add("status", "open")
    let rows: [[UInt8]] = contains(argument) ? [row.finish()] : []
    json.add(Self.listName, rows)
  }
}
