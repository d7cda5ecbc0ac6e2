import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Asks a shard's leader for a local snapshot, together with the statement's first read at it (Docs/Internals/Leases.md).
package struct SnapshotRead: Equatable, Sendable {
  package enum Target: Equatable, Sendable {
    case nothing
    /// The keys are in one table.
    case rows([[UInt8]])
    case range(KeyRange, limit: Int)
    case program(KeyRange, ScanProgram, limit: Int)
    /// Asks whether the tables are unchanged since this timestamp.
    case changes(since: Timestamp)
  }

  /// The tables for which the snapshot must be fresh. There is at least one.
  package var tables: [TableID]
  package var target: Target
  /// If set, the target's rows are entries of an index of this table, and the rows to which they refer are read too.
  package var indexedTable: TableID?

  package static let tablesMax = 1_000

  package init(tables: [TableID], target: Target, indexedTable: TableID? = nil) {
    self.tables = tables
    self.target = target
    self.indexedTable = indexedTable
  }

  var range: KeyRange? {
    switch target {
    case .range(let range, _), .program(let range, _, _): range
    case .nothing, .rows, .changes: nil
    }
  }

  /// The approximate memory, in bytes.
  var byteCount: Int {
    let base = 128 + MemoryLayout<TableID>.stride * tables.count
    switch target {
    case .rows(let keys): return keys.reduce(base) { $0 + $1.count }
    case .program(_, let program, _): return base + 32 * program.registerCount
    case .nothing, .range, .changes: return base
    }
  }

  /// The state key that determines the shard.
  package var key: [UInt8] {
    if case .rows(let keys) = target { return keys[0] }
    return range?.lower ?? StateKey.rowPrefix(tables[0])
  }
}

package struct SnapshotResponse: Hashable, Sendable {
  package var snapshot: Timestamp
  /// As for the request `get`, `scan` or `evaluate`. For `changes`, it is `done` if there are certainly none. It is `declined`
  /// otherwise, and for `nothing`.
  package var response: ShardResponse
  /// The rows to which the first entries refer.
  package var indexedRows: [KeyedRow]
}

/// Executes a `SnapshotRead`.
struct SnapshotReader {
  let direct: DirectReader
  /// The newest timestamp at which the state is complete.
  let latest: Timestamp
  let id: TransactionID

  private var applied: ShardView { direct.applied }
  private var reader: TransactionReader { TransactionReader(applied: applied, changeTimes: direct.changeTimes) }

  /// Entries are followed only if they leave enough space in the response, and only so many.
  private static let entryBytesMax = 256 << 10
  private static let indexedRowsMax = 256

  /// Returns `declined` if `latest` is no local snapshot for the tables. Throws if a page has to be loaded first.
  func read(_ read: SnapshotRead) throws(PageMissing) -> ShardResponse {
    guard read.tables.allSatisfy(applied.state.ownsWhole), latest > .zero, direct.isFresh(at: latest) else {
      return .declined
    }
    let action: ShardRequest.Action
    switch read.target {
    case .nothing: return respond(.declined)
    case .changes(let since):
      // Only a request that waits can close a later timestamp.
      guard since <= latest else { return .declined }
      return respond(
        read.tables.allSatisfy { direct.isUnchanged($0, during: since...latest) == true } ? .done : .declined)
    case .rows(let keys):
      guard keys.allSatisfy({ StateKey.table(of: $0) == StateKey.table(of: keys[0]) }) else { return .declined }
      action = .get(keys, at: latest)
    case .range(let range, let limit): action = .scan(range, limit: limit, at: latest)
    case .program(let range, let program, let limit): action = .evaluate(range, program, limit: limit, at: latest)
    }
    let response = try reader.read(ShardRequest(id, action))
    let isIndex = applied.state.table(StateKey.table(of: read.key)).map { KeyValueTable.matches($0.description) }
    let table = isIndex == true && read.indexedTable.map(read.tables.contains) == true ? read.indexedTable : nil
    switch response {
    case .rows(let states, _):
      guard table != nil, case .rows(let keys) = read.target else { return respond(response) }
      let entries = zip(keys, states).compactMap { key, state in state.row.map { KeyedRow(key: key, row: $0) } }
      return respond(response, try follow(entries, to: table))
    case .page(let rows, _): return respond(response, try follow(rows, to: table))
    case .evaluated: return respond(response)
    default: return .declined
    }
  }

  private func respond(_ response: ShardResponse, _ indexedRows: [KeyedRow] = []) -> ShardResponse {
    .snapshot(SnapshotResponse(snapshot: latest, response: response, indexedRows: indexedRows))
  }

  /// Reads the rows of the first entries, as far as one request can.
  private func follow(_ entries: [KeyedRow], to table: TableID?) throws(PageMissing) -> [KeyedRow] {
    guard let table, entries.reduce(0, { $0 + $1.key.count + $1.row.count }) <= Self.entryBytesMax else { return [] }
    let keys = entries.prefix(Self.indexedRowsMax).compactMap { Self.rowKey(in: $0, of: table) }
    guard !keys.isEmpty, case .rows(let states, _) = try reader.read(ShardRequest(id, .get(keys, at: latest))) else {
      return []
    }
    return zip(keys, states).compactMap { key, state in state.row.map { KeyedRow(key: key, row: $0) } }
  }

  /// Returns nil if the entry is invalid.
  private static func rowKey(in entry: KeyedRow, of table: TableID) -> [UInt8]? {
    withBytes(entry.key, entry.row) { key, row in
      IndexEntry.rowKey(key: key, row: row).map { StateKey.rowPrefix(table) + $0 }
    }
  }
}
