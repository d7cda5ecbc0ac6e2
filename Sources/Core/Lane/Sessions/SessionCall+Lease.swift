import FSAPI
import FSSchema
import FSTables

extension SessionCall {
  /// Whether a primary without a lease rejects the call, because it would return users' rows that may be out of date.
  ///
  /// Catalogs and the access policy stay readable, as on a standby. A client can thus log in, see `in_hot_standby`, and try its
  /// next host.
  @inline(never) func needsLease(in catalog: Catalog) -> Bool {
    let tables: [TableID]
    switch self {
    case .get(let keys), .inspect(let keys, _), .getLatest(let keys), .lock(let keys, _):
      tables = keys.map { StateKey.table(of: $0) }
    case .scan(let range, _, _), .survey(let range, _), .listChanges(let range, _):
      tables = [StateKey.table(of: range.lower)]
    case .scanRanges(let ranges, _, _), .evaluate(let ranges, _, _), .checkUnchanged(let ranges, _):
      tables = ranges.map { StateKey.table(of: $0.lower) }
    case .takeLeaderSnapshot(let read): tables = read.tables
    case .sequence: return true
    case .perform(let operation): return operation.needsLease
    default: return false
    }
    return !tables.allSatisfy { catalog.table($0).map { KeyValueTable.isMetadata($0.name) } ?? false }
  }
}
