import FSAPI
import FSPrimitives
import FSTables

extension Catalog {
  /// Returns the error for a client's operation that this cluster's role rules out.
  @inline(never) func linkRejection(of operation: Operation) -> Problem? {
    guard let link else { return nil }
    // This spares a write the trip to the log, where the oracle's mark would make it fail.
    if rejectsClientWrites, operation.needsPrimary { return .standby(link) }
    switch operation {
    case .transaction(let call):
      if rejectsClientWrites, case .on(let id, _) = call.action, link.isForeign(id.begin) {
        return .standby(link, rejects: "calls about the primary's transactions")
      }
    case .snapshot(let timestamp, _) where link.isForeign(timestamp):
      if rejectsClientWrites { return .standby(link, rejects: "reads at the primary's timestamps") }
      return Problem(.snapshotTooOld, "The snapshot \(timestamp) belongs to the other datacenter. Take a new one here.")
    case .feed(.open(let options)) where options.after.map(link.isForeign) == true:
      return .cursorTooOld(because: "it belongs to the other datacenter")
    default: break
    }
    guard link.phase == .copying else { return nil }
    switch operation {
    // A backup or an export must not take the cluster for an empty one.
    case .listTables, .feed: break
    default: guard operation.namesTables, table(of: operation) == nil else { return nil }
    }
    return Problem(.notReady, "This standby is still copying the primary. `fscluster dc status` shows its progress.")
  }
}
