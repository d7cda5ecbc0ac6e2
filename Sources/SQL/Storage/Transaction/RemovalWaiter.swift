import FSAPI
import FSSQLTypes

/// Waits for the transactions that are removing keys of a unique index, as ON CONFLICT DO NOTHING must. It waits for no transaction
/// that has only locked a row or changed its other columns, and leaves the existing keys unlocked (Docs/Decisions/0165).
///
/// A delete and a change of a key lock the row in the mode `update`, which is the only one that conflicts with `accessShare`. An entry
/// of a secondary index is locked only by its writers.
package struct RemovalWaiter {
  private let storage: StorageTransaction

  package init(_ storage: StorageTransaction) { self.storage = storage }

  /// Returns the latest version of each key. A missing entry of a secondary index stays locked. Throws 55P03 or 40P01.
  package func latestVersions(of keys: [[UInt8]], arePrimary: Bool) throws -> [[UInt8]?] {
    var request = SessionLock(arePrimary ? .accessShare : .noKeyUpdate, ignoresSnapshot: true)
    request.skipsExisting = true
    let order = keys.indices.sorted { keys[$0].compare(keys[$1]) < 0 }
    var versions = [[UInt8]?](repeating: nil, count: keys.count)
    for (position, version) in zip(order, try read(order.map { keys[$0] }[...], request)) {
      versions[position] = version
    }
    return versions
  }

  /// A request holds its earlier keys while it waits for a later one, and could deadlock with a transaction that removes both. So
  /// the sorted keys are halved until the one that has to wait is alone.
  private func read(_ keys: ArraySlice<[UInt8]>, _ wanted: SessionLock) throws -> [[UInt8]?] {
    guard !keys.isEmpty else { return [] }
    var request = wanted
    request.waits = keys.count == 1
    do { return try storage.lock(Array(keys), request) } catch let error as SQLError
      where error.state == .lockNotAvailable && !request.waits
    {
      let middle = keys.startIndex + keys.count / 2
      return try read(keys[..<middle], wanted) + read(keys[middle...], wanted)
    }
  }
}
