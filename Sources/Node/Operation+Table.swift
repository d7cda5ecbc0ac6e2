import Primitives
import Tables

extension Catalog {
  /// The table whose rows an operation is about; of a batch that of its first one. Nil when there is no such table, or the operation is
  /// about no rows.
  func table(of operation: Operation) -> Table? {
    switch operation {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _): table(named: path.table)
    case .scan(let query): table(named: query.table)
    case .snapshot(_, let read), .follower(let read): table(of: read)
    case .once(_, let write): table(of: write)
    case .lookup(let body): body.withBytes { table(ofLookup: $0) }
    case .batch(let body): body.withBytes { table(ofBatch: $0) }
    default: nil
    }
  }
}
