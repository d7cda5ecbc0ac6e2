import FSAPI
import FSSchema

extension Operation {
  /// The assumed sizes of a row and of a key in a JSON body, which only the shard's leader parses.
  private static let jsonRowBytes = 256
  private static let jsonKeyBytes = 32

  /// Estimates the cost of an operation of this `kind` and `byteCount`.
  @inline(__always) func cost(_ kind: RequestKind, bytes: Int) -> RequestCost {
    switch kind {
    case .read: .get
    case .write, .other: .write(rows: 1, bytes: bytes)
    case .batch: .write(rows: rowCount, bytes: bytes)
    case .scan: .read(rows: rowCount, bytes: bytes)
    }
  }

  /// The approximate number of rows that the operation reads or writes. A scan is assumed to reach its limit.
  private var rowCount: Int {
    switch self {
    case .batch(let body): 1 + body.count / Self.jsonRowBytes
    case .lookup(let body): 1 + body.count / Self.jsonKeyBytes
    case .scan(let query):
      query.limit?.withUnsafeBytes { $0.decimal }.map { Int(min($0, UInt64(TableLimits.scanRowsMax))) }
        ?? TableLimits.scanRowsDefault
    case .write(let write): write.count
    case .compute(let write): write.steps.count
    case .read(let read):
      switch read.target {
      case .row: 1
      case .rows(let keys): keys.count
      case .page(let scan): min(max(1, scan.limit), TableLimits.scanRowsMax)
      }
    case .lookups(let lookups): lookups.reduce(0) { $0 + $1.rowCount }
    case .snapshot(_, let inner), .follower(let inner), .scoped(_, let inner), .idempotent(_, let inner): inner.rowCount
    case .transaction(let call): call.statement?.rowCount ?? 1
    default: 1
    }
  }

  /// Returns whether an operation of this `kind` must get through an overload. That holds for administration, and for
  /// all calls of an open transaction, which keeps its locks until it ends.
  @inline(__always) func isEssential(_ kind: RequestKind) -> Bool {
    switch self {
    case .transaction, .scoped: isWrappedOperationEssential(kind)
    default: kind == .other
    }
  }

  @inline(never) private func isWrappedOperationEssential(_ kind: RequestKind) -> Bool {
    guard case .transaction(let call) = unscoped else { return kind == .other }
    switch call.action {
    case .begin, .beginWith: return false
    case .list, .on: return true
    }
  }
}
