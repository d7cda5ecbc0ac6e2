import FSAPI
import FSPrimitives
import FSSQL
import FSSchema
import FSTables

/// The tables of a node, in memory. Sessions take turns: there are no snapshots and no locks.
final class MemoryNode {
  let engine: SQLEngine
  fileprivate var rows = SortedRows()
  fileprivate(set) var directory = TableDirectory(generation: 1, tables: [], isStandby: false)
  fileprivate var lastID: UInt32 = 100
  fileprivate var random = SeededRandom(seed: 1)

  init(memoryBytes: Int = 256 << 20, spillDirectory: String? = nil) {
    engine = SQLEngine(version: "test", memoryBytes: memoryBytes, nonce: 1, spillDirectory: spillDirectory)
  }

  func create(_ wanted: TableDescription) {
    guard directory.table(named: wanted.name) == nil else { return }
    var description = wanted
    lastID += 1
    description.id = TableID(lastID)
    setTables(directory.tables + [Table(description)])
  }

  func rows(of table: Table) -> [KeyedRow] {
    rows.rows(in: KeyRange(lower: StateKey.rowPrefix(table.id), upper: prefixEnd(StateKey.rowPrefix(table.id))))
  }

  fileprivate func setTables(_ tables: [Table]) {
    directory = TableDirectory(
      generation: directory.generation + 1, tables: tables.sorted { Name($0.name) < Name($1.name) }, isStandby: false)
  }
}

private struct SortedRows {
  private var entries: [KeyedRow] = []

  private func position(of key: [UInt8]) -> Int {
    entries.partition { entry in entry.key.withBytes { first in key.withBytes { first.order($0) >= 0 } } }
  }

  subscript(key: [UInt8]) -> [UInt8]? {
    get { entries[position(of: key)...].first.flatMap { $0.key == key ? $0.row : nil } }
    set {
      let start = position(of: key)
      let end = entries[start...].first?.key == key ? start + 1 : start
      entries.replaceSubrange(start..<end, with: newValue.map { [KeyedRow(key: key, row: $0)] } ?? [])
    }
  }

  func rows(in range: KeyRange) -> [KeyedRow] { Array(entries[position(of: range.lower)..<position(of: range.upper)]) }
}

/// A session's connection to a `MemoryNode`.
final class MemoryHost: SessionHost {
  private struct Transaction {
    var writes: [[UInt8]: [UInt8]?] = [:]
    var locks: Set<[UInt8]> = []
    var savepoints: [(name: String, writes: [[UInt8]: [UInt8]?])] = []
  }

  private let node: MemoryNode
  private var transactions: [SessionRequest.Slot: Transaction] = [:]
  private(set) var now = Instant.zero
  /// 2026-01-15 12:00:00 UTC.
  var wallTime: Int64 = 1_768_478_400_000_000
  var interruption: Interruption?

  init(_ node: MemoryNode) { self.node = node }

  func execute(_ request: SessionRequest) -> SessionReply {
    var (results, failure) = ([SessionResult](), SessionFailure?.none)
    for call in request.calls where failure == nil {
      if let result = execute(call, &transactions[request.slot, default: Transaction()]) {
        results.append(result)
      } else {
        failure = .mismatch
      }
    }
    return SessionReply(results: results, failure: failure, directory: node.directory, oldestTransaction: nil)
  }

  private func execute(_ call: SessionCall, _ transaction: inout Transaction) -> SessionResult? {
    func read(_ keys: [[UInt8]]) -> [[UInt8]?] { keys.map { transaction.writes[$0] ?? node.rows[$0] } }
    switch call {
    case .begin:
      node.lastID += 1
      return .began(Timestamp(UInt64(node.lastID)))
    case .expect(let key, let row, _): guard read([key])[0] == row else { return nil }
    case .get(let keys): return .rows(read(keys))
    case .inspect(let keys, _):
      return .states(
        read(keys).map { RowState(version: $0.map { _ in Timestamp(1) }, storedBytes: 0, row: $0, isOwn: false) })
    case .getLatest(let keys): return .rows(keys.map { node.rows[$0] })
    case .lock(let keys, let lock):
      if lock.mode == .update { transaction.locks.formUnion(keys) }
      return .rows(read(keys))
    case .scan(let range, let limit, _):
      let stored = node.rows.rows(in: range)
      let rows = range.overlay(
        range.isDescending ? stored.reversed() : stored, with: transaction.writes.map { ($0.key, $0.value) })
      return .page(
        Array(rows.prefix(limit)),
        rest: rows.count > limit ? range.rest(after: range.through(rows[limit - 1].key)) : nil)
    case .write(let changes):
      precondition(changes.allSatisfy { transaction.locks.contains($0.key) }, "a row is locked before it is written")
      for (key, row) in changes { transaction.writes[key] = .some(row) }
    case .savepoint(let name): transaction.savepoints.append((name, transaction.writes))
    case .rollBackTo(let name):
      while transaction.savepoints.last?.name != name { transaction.savepoints.removeLast() }
      transaction.writes = transaction.savepoints.last?.writes ?? [:]
    case .release(let name): while transaction.savepoints.removeLast().name != name {}
    case .commit:
      for (key, row) in transaction.writes { node.rows[key] = row }
      transaction = Transaction()
    case .createTable(let description): node.create(description)
    case .dropTable(let name): node.setTables(node.directory.tables.filter { $0.name != name })
    case .takeSnapshot, .useSnapshot, .refreshDirectory: break
    case .join, .setAnchor, .commitOnce, .perform: preconditionFailure("only the row API makes these calls")
    }
    return .done
  }

  func rollBack(_ slot: SessionRequest.Slot) { transactions[slot] = nil }
  func sleep(_ duration: Nanoseconds) { now = now + duration }
  func random() -> UInt64 { node.random.next() }
  func requestSweep() {}
  func clearCancellation() { if interruption == .cancelled { interruption = nil } }
}
