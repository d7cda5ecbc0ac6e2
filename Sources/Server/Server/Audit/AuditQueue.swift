import FSSQLCatalog
import FSSQLTypes
import FSSealing

/// The audit records of this node that are not in the cluster's log yet. They need neither a quorum nor free space in the
/// store, so auditing never locks an operator out.
///
/// All records are in memory. `flush` appends the new ones to the file. After a failed write or a change of the data key, `repair`
/// writes the whole file again. These two and `drain` block, and so never run on the node's thread.
///
/// Invariant: the records of one origin are in the order of their numbers.
package final class AuditQueue: Sendable {
  package enum Durability {
    case pending
    case durable
    /// The record is only in memory, because the file cannot be written.
    case failed
  }

  private struct State {
    /// Oldest first, each with its JSON.
    var records: [(queued: QueuedAuditRecord, line: [UInt8])] = []
    var bytes = 0
    var lastNumber: UInt64 = 0
    /// The records up to this number have been written to the file.
    var durableNumber: UInt64 = 0
    /// Whether the last operation on the file has failed. Its contents are then unknown.
    var hasFailed = false
    var sealer: RecordSealer?
    /// Whether the file may have records that are not under the active key.
    var hasOldKeys: Bool
    /// The records that were discarded since the last `overflow` record, and in total.
    var unreported = 0
    var discarded: UInt64 = 0
    var writeFailures: UInt64 = 0
    var isLoaded: Bool

    mutating func noteWrite(through number: UInt64, hasSucceeded: Bool) {
      hasFailed = !hasSucceeded
      if hasSucceeded { durableNumber = number } else { writeFailures += 1 }
    }
  }

  static let bytesMax = 8 << 20
  private static let batchRecords = 500

  private let origin = UInt64.random(in: 0...(1 << 53))
  private let state: SessionMutex<State>
  /// It is locked before `state`.
  private let file: SessionMutex<AuditQueueFile?>

  /// Without a directory, the queue is only in memory.
  init(directory: String?) {
    let found = directory.map(AuditQueueFile.init)
    let exists = found?.exists ?? false
    file = SessionMutex(found)
    state = SessionMutex(State(hasOldKeys: exists, isLoaded: !exists))
  }

  var statistics: (waiting: Int, discarded: UInt64, writeFailures: UInt64) {
    state.withLock { ($0.records.count, $0.discarded, $0.writeFailures) }
  }

  var needsFlush: Bool { state.withLock { $0.durableNumber < $0.lastNumber && !$0.hasFailed } }
  var needsRepair: Bool { state.withLock { $0.hasFailed || $0.hasOldKeys } }
  /// The old data keys must be kept while this is true.
  var hasOldKeys: Bool { state.withLock { $0.hasOldKeys } }
  var isEmpty: Bool { state.withLock { $0.records.isEmpty } }
  /// Whether a record of any kind can be expected to become durable.
  package var isHealthy: Bool { state.withLock { !$0.hasFailed && $0.bytes < Self.bytesMax / 2 } }

  /// `number` is a result of `add`.
  package func durability(of number: UInt64?) -> Durability {
    guard let number else { return .failed }
    return state.withLock { number <= $0.durableNumber ? .durable : $0.hasFailed ? .failed : .pending }
  }

  /// Sets the data keys. Call it before the file is first used, and after each change of the keys.
  func use(_ sealer: RecordSealer) {
    state.withLock { state in
      if sealer.active != state.sealer?.active { state.hasOldKeys = true }
      state.sealer = sealer
    }
  }

  /// Adds a record in memory, and returns its number, or nil if the queue is full. Logins and denials, which any client can
  /// cause, may fill only half of the queue.
  @discardableResult package func add(_ record: AuditRecord) -> UInt64? {
    let limit = record.event == .clusterOperation || record.event == .tableAccess ? Self.bytesMax : Self.bytesMax / 2
    let number: UInt64? = state.withLock { state in
      guard state.bytes < limit else { return nil }
      if state.unreported > 0 { append(record.overflow(of: exchange(&state.unreported, with: 0)), to: &state) }
      append(record, to: &state)
      return state.lastNumber
    }
    if number == nil { countDiscarded() }
    return number
  }

  /// Counts a record that is not in the queue. The next record reports it.
  func countDiscarded() {
    state.withLock { state in
      state.unreported += 1
      state.discarded += 1
    }
  }

  private func append(_ record: AuditRecord, to state: inout State) {
    state.lastNumber += 1
    let queued = QueuedAuditRecord(record, origin: origin, number: state.lastNumber)
    let line = queued.line
    state.records.append((queued, line))
    state.bytes += line.count
  }

  /// Makes the records so far durable, unless the file awaits a repair. Concurrent callers share one write.
  package func flush() {
    file.withLock { file in
      guard needsFlush, load(&file) else { return }
      let (lines, number, sealer) = state.withLock { state in
        let new = state.records.reversed().prefix {
          $0.queued.origin == origin && $0.queued.number > state.durableNumber
        }
        return (new.reversed().map(\.line), state.lastNumber, state.sealer)
      }
      let isWritten = lines.isEmpty || file?.append(lines, sealer) ?? true
      state.withLock { $0.noteWrite(through: number, hasSucceeded: isWritten) }
    }
  }

  /// Writes the file again if `needsRepair`.
  func repair() { file.withLock { file in if needsRepair { rewrite(&file) } } }

  private func rewrite(_ file: inout AuditQueueFile?) {
    guard load(&file) else { return }
    let current = state.withLock { $0 }
    // Only a write shows that a failure is over.
    let isRemoved = current.records.isEmpty && file?.remove() ?? true
    let isWritten =
      isRemoved && !current.hasFailed || file?.replace(with: current.records.map(\.line), current.sealer) ?? true
    state.withLock { state in
      state.noteWrite(through: current.lastNumber, hasSucceeded: isWritten)
      if isRemoved || isWritten { state.hasOldKeys = state.sealer?.active != current.sealer?.active }
    }
  }

  /// Passes the records to `append` in batches, and removes those that it has taken. It must ignore repeated records.
  package func drain(_ append: ([QueuedAuditRecord]) throws -> Void) rethrows {
    _ = file.withLock { load(&$0) }
    while case let batch = state.withLock({ $0.records.prefix(Self.batchRecords).map(\.queued) }), !batch.isEmpty {
      try append(batch)
      // The file may have been loaded meanwhile, so the batch need not be at the front.
      let last = Dictionary(batch.map { ($0.origin, $0.number) }, uniquingKeysWith: max)
      state.withLock { state in
        state.records.removeAll { $0.queued.number <= last[$0.queued.origin] ?? 0 }
        state.bytes = state.records.reduce(0) { $0 + $1.line.count }
      }
      file.withLock { file in if isEmpty || file?.recordBytes ?? 0 > 2 * Self.bytesMax { rewrite(&file) } }
    }
  }

  /// Reads the records that an earlier process has left, once. Returns false if that fails. The file must then stay as it is.
  private func load(_ file: inout AuditQueueFile?) -> Bool {
    guard state.withLock({ !$0.isLoaded }) else { return true }
    guard let lines = file?.read(state.withLock { $0.sealer }) else {
      state.withLock { $0.noteWrite(through: 0, hasSucceeded: false) }
      return false
    }
    for line in lines where line.isEmpty { countDiscarded() }
    var last: [UInt64: UInt64] = [:]
    let records = lines.compactMap { line -> (queued: QueuedAuditRecord, line: [UInt8])? in
      guard let queued = QueuedAuditRecord(line: line), queued.number > last[queued.origin] ?? 0 else { return nil }
      last[queued.origin] = queued.number
      return (queued, line)
    }
    state.withLock { state in
      state.bytes += records.reduce(0) { $0 + $1.line.count }
      state.records = records + state.records
      state.isLoaded = true
    }
    return true
  }
}
