import FSAPI
import FSEncoding
import FSTables

/// A lookup that spans tables or shards, divided into parts that are routed on their own.
struct DividedLookup {
  let parts: [Operation]
  /// Combines the bodies of the parts' replies. Returns nil if one is malformed.
  let combine: ([[UInt8]]) -> [UInt8]?

  /// Divides a lookup, which may be a snapshot read or a follower read. Returns nil for a lookup that the catalog places
  /// in one shard, and for any other operation.
  init?(_ operation: Operation, _ catalog: Catalog) {
    switch operation {
    case .snapshot(let timestamp, let read):
      guard let inner = DividedLookup(read, catalog) else { return nil }
      (parts, combine) = (inner.parts.map { .snapshot(timestamp, $0) }, inner.combine)
    case .follower(let read):
      guard let inner = DividedLookup(read, catalog) else { return nil }
      (parts, combine) = (inner.parts.map { .follower($0) }, inner.combine)
    case .lookups(let lookups): (parts, combine) = (lookups, { lookups.combine(bodies: $0) })
    case .lookup(let body):
      guard let table = catalog.table(of: operation), catalog.isSplit(table.id),
        let lookup = body.withBytes({ ScatteredLookup($0, of: table, catalog) })
      else { return nil }
      (parts, combine) = ((0..<lookup.count).map { .lookup(body: lookup.body($0)) }, lookup.gathered)
    case .read(let read):
      guard let table = catalog.table(of: operation), catalog.isSplit(table.id),
        let scattered = ScatteredRead(read, of: table, catalog)
      else { return nil }
      (parts, combine) = (scattered.reads.map { .read($0) }, scattered.gathered)
    default: return nil
    }
  }
}

extension Operation {
  /// The lookups, if the operation has several tables. Any node divides it, because no single shard can serve it.
  var lookups: [Operation]? {
    switch self {
    case .lookups(let lookups): lookups
    case .snapshot(_, let read), .follower(let read): read.lookups
    default: nil
    }
  }
}
