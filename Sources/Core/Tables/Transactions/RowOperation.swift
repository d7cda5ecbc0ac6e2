import FSEncoding
import FSPrimitives
import FSSchema

/// One put, patch, delete or check, which a transaction's coordinator evaluates instead of a shard.
package struct RowOperation: Sendable {
  package let kind: OperationKind
  package let key: [UInt8]
  let condition: Condition
  /// The encoded row or patch.
  let body: [UInt8]

  /// Applies the operation to `state`, the locked row. A successful outcome has version zero where it would have the
  /// commit timestamp, and a failed one leaves `state` as it is. A patch needs the row's contents.
  package func apply(to state: inout RowState, of table: Table) -> RowOutcome {
    let version = state.visibleVersion
    let failed = RowOutcome.conditionFailed(current: version == .zero ? nil : version)
    switch condition {
    case .none: break
    case .ifMatch(let wanted): if version != wanted || state.isOwn { return failed }
    // The contents of the row are not known here, so it may have pointers.
    case .ifNoneMatch, .ifInline: if version != nil { return failed }
    }
    switch (kind, state.row) {
    case (.put, let old):
      (state.row, state.isOwn) = (body, true)
      return old == nil ? .created(.zero) : .replaced(.zero)
    case (.check, let old): return old == nil && condition == .none ? .rowNotFound : .checked(version)
    case (_, nil): return .rowNotFound
    case (.delete, .some):
      (state.row, state.isOwn) = (nil, true)
      return .deleted(.zero)
    case (.patch, .some(let old)):
      var row: [UInt8] = []
      guard let count = patch(old, of: table, into: &row) else { return .malformed }
      guard count <= TableLimits.rowBytesMax else { return .rowTooLarge(UInt64(count)) }
      (state.row, state.isOwn) = (row, true)
      return .patched(.zero)
    }
  }

  private func patch(_ old: [UInt8], of table: Table, into row: inout [UInt8]) -> Int? {
    old.withBytes { old in
      body.withBytes { patch in
        var builder = RowBuilder()
        builder.begin(RowView(old, table))
        guard builder.apply(patch: patch, table) else { return nil }
        return builder.append(input: patch, scratch: UnsafeRawBufferPointer(start: nil, count: 0), base: old, to: &row)
      }
    }
  }
}

extension RowOutcome {
  /// Returns the outcome of `RowOperation.apply` once the transaction has committed at `timestamp`.
  package func committed(at timestamp: Timestamp) -> RowOutcome {
    switch self {
    case .created: .created(timestamp)
    case .replaced: .replaced(timestamp)
    case .patched: .patched(timestamp)
    case .deleted: .deleted(timestamp)
    case .checked(.some(.zero)): .checked(timestamp)
    default: self
    }
  }
}

extension CommandWriter {
  /// Returns the first row key of the current command for which `matches` is true. Other commands have no row keys.
  package func firstRowKey(where matches: (UnsafeRawBufferPointer) -> Bool) -> [UInt8]? {
    var found: [UInt8]?
    forEachOperation { if found == nil, matches($0.stateKey) { found = Array($0.stateKey) } }
    return found
  }

  /// Returns the operations of the current command, which must be a row operation or a batch.
  package func rowOperations() -> [RowOperation] {
    var operations: [RowOperation] = []
    forEachOperation {
      operations.append(
        RowOperation(kind: $0.kind, key: Array($0.stateKey), condition: $0.condition, body: Array($0.body)))
    }
    return operations
  }

  private func forEachOperation(_ visit: (OperationView) -> Void) {
    bytes.withBytes { whole in
      let command = IdempotentWriteView(whole)?.write ?? whole
      guard let kind = CommandKind(rawValue: command[1]), kind == .operation || kind == .batch else { return }
      var reader = ByteReader(command, offset: kind == .operation ? 2 : 4)
      while !reader.isAtEnd, let view = try? OperationView(from: &reader) { visit(view) }
    }
  }

  /// Returns the idempotency record that a single shard would store for the current batch, without its reply, or nil if
  /// the batch has no idempotency key. A retry then matches it whether or not the batch still spans shards. The current
  /// command is no longer valid afterwards.
  package mutating func takeRecordedResult(partOperations: Int) throws(Rejection) -> RecordedResult? {
    guard bytes.withBytes({ IdempotentWriteView($0) != nil }) else { return nil }
    if needsStaging(partOperations: partOperations) { conclude(try takeBatch(partOperations: partOperations)) }
    return bytes.withBytes { IdempotentWriteView($0)?.recordedResult(.batch([])) }
  }
}

/// A get, lookup or scan, which a transaction's coordinator executes instead of a shard.
package struct RowQuery {
  package enum Kind {
    case get([UInt8])
    case lookup([[UInt8]])
    case scan(KeyRange, limit: Int)
  }

  package let kind: Kind
  package let printer: ResponsePrinter

  package var table: Table { printer.table }

  /// Appends the selected columns of a row.
  package func append(key: [UInt8], row: [UInt8], to out: inout [UInt8]) {
    withBytes(key, row) { printer.append(key: $0, row: $1, to: &out) }
  }

  /// Returns the cursor with which a client continues a scan in `rest`.
  package func cursor(at rest: KeyRange) -> [UInt8] { ScanCursor(rest).encoded(table) }
}

extension ReadWriter {
  /// Returns the current read, which was encoded with `catalog`.
  package func query(in catalog: Catalog) -> RowQuery {
    guard let query = bytes.withBytes({ try? RowQuery($0, catalog) }) else {
      preconditionFailure("a locally encoded read is valid")
    }
    return query
  }
}

extension RowQuery {
  fileprivate init(_ bytes: UnsafeRawBufferPointer, _ catalog: Catalog) throws(DecodeError) {
    let view = try ReadView(bytes)
    guard let table = catalog.table(view.table) else { throw .invalid("an unknown table") }
    var printer = ResponsePrinter(
      table: table, columns: view.columns?.compactMap { table.column(id: $0) }, format: view.isTyped ? .typed : .json)
    var (reader, keys) = (view.rest, view.keys)
    switch view.kind {
    case .get: kind = .get(keys.next().map { Array($0) } ?? [])
    case .lookup: kind = .lookup(Array(AnyIterator { keys.next().map { Array($0) } }))
    case .scan:
      let (flags, limit) = (try reader.read(UInt8.self), try reader.read(UInt32.self))
      guard let range = view.range else { throw .truncated }
      kind = .scan(range, limit: Int(limit))
      if flags & ReadFormat.lines != 0 { printer.format = .lines }
    }
    self.printer = printer
  }
}
