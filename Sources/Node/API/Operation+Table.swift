import FSSchema
import FSTables

extension Revocation {
  /// Tools print serials in either case, and that of a certificate, which is a number, with zeros in front. It is kept, and
  /// looked for, in one spelling.
  init(_ kind: Kind, spelled serial: String) {
    let lower = serial.lowercased()
    let digits = lower.drop { $0 == "0" }
    self.init(kind, kind == .certificate && !digits.isEmpty ? String(digits) : lower)
  }
}

extension Operation {
  /// The table that a row's path names.
  var table: String? {
    switch self {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _): path.table
    case .scan(let query): query.table
    case .snapshot(_, let read), .follower(let read): read.table
    case .once(_, let write): write.table
    case .describeTable(let name), .dropTable(let name): name
    default: nil
    }
  }

  /// The name in the description of a table that is to be made.
  var createdTable: String? {
    guard case .createTable(let body) = self else { return nil }
    do throws(Rejection) {
      return try body.withBytes { (body) throws(Rejection) in try TableDescription.parse(body).name }
    } catch { return nil }
  }

  /// What is done to the one row that a path names.
  var kind: OperationKind? {
    switch self {
    case .put: .put
    case .patch: .patch
    case .delete: .delete
    default: nil
    }
  }

  /// The key as the path gave it.
  var keyText: String? {
    switch self {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _):
      String(decoding: path.key, as: UTF8.self)
    case .snapshot(_, let read), .follower(let read): read.keyText
    default: nil
    }
  }
}

/// Two byte strings as pointers, for the time of `body`.
func withBytes<T>(
  _ first: [UInt8], _ second: [UInt8],
  _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws(Rejection) -> T
) throws(Rejection) -> T {
  try first.withBytes { first throws(Rejection) in
    try second.withBytes { second throws(Rejection) in try body(first, second) }
  }
}

extension Catalog {
  /// By name as text; see `find` for bytes.
  func find(_ name: String) throws(Rejection) -> Table {
    if let table = table(named: name) { return table }
    return try Array(name.utf8).withBytes { bytes throws(Rejection) in try find(bytes) }
  }
}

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
