import FSEncoding
import FSSchema
import FSTables

extension Revocation {
  /// Creates a revocation with a normalized serial, the form in which serials are stored and looked up. Tools print
  /// serials in upper or lower case, and print a certificate's serial, which is a number, with leading zeros.
  package init(_ kind: Kind, spelled serial: String) {
    let lower = serial.lowercased()
    let digits = lower.drop { $0 == "0" }
    self.init(kind, kind == .certificate && !digits.isEmpty ? String(digits) : lower)
  }
}

extension Operation {
  /// The name of the table in the operation's path.
  package var table: String? {
    switch self {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _): path.table
    case .scan(let query): query.table
    case .read(let read): read.table.name
    case .write(let write): write.isBatch ? nil : write.first.table.name
    case .compute(let write): write.isBatch ? nil : write.steps[0].table
    case .snapshot(_, let read), .follower(let read): read.table
    case .idempotent(_, let write): write.table
    case .describeTable(let name), .alterTable(let name, _), .dropTable(let name): name
    default: nil
    }
  }

  /// The name of the table that a `createTable` operation describes.
  package var createdTable: String? {
    guard case .createTable(let body) = self else { return nil }
    do throws(Rejection) {
      return try body.withBytes { (body) throws(Rejection) in try TableDescription.parse(body).name }
    } catch { return nil }
  }

  /// The kind of a single-row write; nil for other operations.
  package var kind: OperationKind? {
    switch self {
    case .put: .put
    case .patch: .patch
    case .delete: .delete
    case .write(let write): write.isBatch ? nil : write.first.kind
    default: nil
    }
  }

  /// The row key as written in the path.
  package var keyText: String? {
    switch self {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _):
      String(decoding: path.key, as: UTF8.self)
    case .snapshot(_, let read), .follower(let read): read.keyText
    case .compute(let write) where !write.isBatch:
      if case .increment(.path(let key), _) = write.steps[0].action {
        String(decoding: key, as: UTF8.self)
      } else {
        nil
      }
    default: nil
    }
  }
}

extension Catalog {
  /// Returns the table with this name. Another overload takes the name as bytes.
  package func find(_ name: String) throws(Rejection) -> Table {
    if let table = table(named: name) { return table }
    return try Array(name.utf8).withBytes { bytes throws(Rejection) in try find(bytes) }
  }
}

extension Catalog {
  /// Returns the table whose rows `operation` accesses; for a batch, the table of its first operation. Returns nil if
  /// the table does not exist or the operation accesses no rows, and for a scan of an index, which only SQL has.
  package func table(of operation: Operation) -> Table? {
    switch operation {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _): table(named: path.table)
    case .scan(let query): query.index == nil ? table(named: query.table) : nil
    case .read(let read): table(named: read.table.name)
    case .write(let write): table(named: write.first.table.name)
    case .snapshot(_, let read), .follower(let read): table(of: read)
    case .idempotent(_, let write): table(of: write)
    case .lookup(let body): body.withBytes { table(ofLookup: $0) }
    case .batch(let body): body.withBytes { table(ofBatch: $0) }
    case .shard(let request): table(request.table)
    case .clientLease: table(named: ClientLeaseTable.name)
    case .changes(let request): request.span.tables.first.flatMap(table)
    default: nil
    }
  }

  /// Returns whether a batch or a transaction's commit also writes to a table other than its first.
  package func usesOtherTables(_ operation: Operation, than first: Table) -> Bool {
    switch operation {
    case .idempotent(_, let write): return usesOtherTables(write, than: first)
    case .batch(let body): return body.withBytes { BatchReader.namesOnly(first, in: $0) == false }
    case .write(let write):
      return write.packed == nil && write.changes.contains { Name($0.table.name) != Name(first.name) }
    case .shard(let request):
      switch request.action {
      case .commit(let writes, _): return writes.contains { StateKey.table(of: $0.key) != first.id }
      case .write(let write): return write.rows.contains { StateKey.table(of: $0.key) != first.id }
      default: return false
      }
    default: return false
    }
  }
}

extension Table {
  /// Returns the position in the table's key space at which `operation` starts, or nil if it cannot be parsed.
  package func place(of operation: Operation) -> KeyPlace? {
    switch operation {
    case .get(let path, _), .put(let path, _, _), .patch(let path, _, _), .delete(let path, _):
      KeyPlace.of(path: path.key, in: self)
    case .scan(let query): query.withParameters { KeyPlace.of(scan: $0, in: self) }
    case .snapshot(_, let inner), .follower(let inner), .idempotent(_, let inner): place(of: inner)
    case .lookup(let body): body.withBytes { KeyPlace.of(lookup: $0, in: self) }
    case .batch(let body): body.withBytes { KeyPlace.of(batch: $0, in: self) }
    case .shard(let request): request.place
    case .changes(let request): .at(request.span.start)
    case .read(let read): KeyPlace.of(read: read, in: self)
    case .write(let write): .at(write.first.key)
    default: nil
    }
  }
}

extension ScanQuery {
  package func withParameters<T, Failure>(_ body: (ScanParameters) throws(Failure) -> T) throws(Failure) -> T {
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

extension [Operation] {
  /// Returns the body of the reply to `Operation.lookups`, given the body for each of these lookups.
  package func combine(bodies: [[UInt8]]) -> [UInt8] {
    guard case .lookup? = first else { return [UInt8](bodies.joined()) }
    return [UInt8](#"{"results":["#.utf8) + bodies.joined(separator: ",".utf8) + "]}".utf8
  }
}
