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

extension Table {
  /// Where among its keys an operation on it begins; nil when that cannot be read.
  func place(of operation: Operation) -> KeyPlace? {
    switch operation {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _): place(path: path.key)
    case .scan(let query): query.withParameters { place(ofScan: $0) }
    case .snapshot(_, let inner), .follower(let inner), .once(_, let inner): place(of: inner)
    case .lookup(let body): body.withBytes { place(ofLookup: $0) }
    case .batch(let body): body.withBytes { place(ofBatch: $0) }
    default: nil
    }
  }
}

extension ScanQuery {
  func withParameters<T, Failure>(_ body: (ScanParameters) throws(Failure) -> T) throws(Failure) -> T {
    var joined: [UInt8] = []
    let ranges = [start, end, prefix, limit, order, columns, cursor].map { text -> Range<Int>? in
      guard let text else { return nil }
      joined.append(contentsOf: text)
      return joined.count - text.count..<joined.count
    }
    return try joined.withBytes { (bytes) throws(Failure) in
      func part(_ index: Int) -> UnsafeRawBufferPointer? {
        ranges[index].map { UnsafeRawBufferPointer(rebasing: bytes[$0]) }
      }
      var parameters = ScanParameters()
      (parameters.start, parameters.end, parameters.prefix, parameters.limit) = (part(0), part(1), part(2), part(3))
      (parameters.order, parameters.columns, parameters.cursor, parameters.asLines) = (part(4), part(5), part(6), lines)
      parameters.hasTextBounds = hasTextBounds
      return try body(parameters)
    }
  }
}
