import FSSQLSession
import Glibc

/// The audit records of this node that are not in the cluster's log yet. They need neither a quorum nor free space in the
/// store, so auditing never locks an operator out.
///
/// The file has one line of JSON for each record. It is written by `flush`, which blocks, and so never runs on the node's
/// thread. If the file cannot be written, the records stay in memory.
///
/// Invariant: the records of one origin are in the order of their numbers.
final class AuditQueue: Sendable {
  private struct State {
    /// Oldest first, each with its line.
    var records: [(queued: QueuedAuditRecord, line: [UInt8])] = []
    var bytes = 0
    var lastNumber: UInt64 = 0
    /// The records up to this number have been written, or could not be.
    var flushedNumber: UInt64 = 0
    /// The records that were discarded since the last `overflow` record, and in total.
    var unreported = 0
    var discarded: UInt64 = 0
    var writeFailures: UInt64 = 0
    var isLoaded: Bool
  }

  static let fileName = "audit-queue"
  static let bytesMax = 8 << 20
  private static let batchRecords = 500

  private let path: String?
  private let origin = UInt64.random(in: 0...(1 << 53))
  private let state: SessionMutex<State>
  /// Held during file operations. The value is the size of the file.
  private let file = SessionMutex(0)

  /// Without a directory, the queue is only in memory.
  init(directory: String?) {
    path = directory.map { $0 + "/" + Self.fileName }
    state = SessionMutex(State(isLoaded: path.map { access($0, F_OK) != 0 } ?? true))
  }

  var statistics: (waiting: Int, discarded: UInt64, writeFailures: UInt64) {
    state.withLock { ($0.records.count, $0.discarded, $0.writeFailures) }
  }

  var flushedNumber: UInt64 { state.withLock { $0.flushedNumber } }
  var needsFlush: Bool { state.withLock { $0.flushedNumber < $0.lastNumber || !$0.isLoaded } }
  var isEmpty: Bool { state.withLock { $0.records.isEmpty } }

  /// Adds a record in memory, and returns the number that `flushedNumber` will reach. Logins and denials, which any client
  /// can cause, may fill only half of the queue.
  @discardableResult func add(_ record: AuditRecord) -> UInt64 {
    state.withLock { state in
      guard
        state.bytes
          < (record.event == .clusterOperation || record.event == .tableAccess ? Self.bytesMax : Self.bytesMax / 2)
      else {
        (state.unreported, state.discarded) = (state.unreported + 1, state.discarded + 1)
        return state.lastNumber
      }
      if state.unreported > 0 { append(record.overflow(of: exchange(&state.unreported, with: 0)), to: &state) }
      append(record, to: &state)
      return state.lastNumber
    }
  }

  /// Counts a record that was not even offered. The next record reports it.
  func countDiscarded() { state.withLock { ($0.unreported, $0.discarded) = ($0.unreported + 1, $0.discarded + 1) } }

  private func append(_ record: AuditRecord, to state: inout State) {
    state.lastNumber += 1
    let queued = QueuedAuditRecord(record, origin: origin, number: state.lastNumber)
    // The line break comes first, so that a torn line does not spoil the next one.
    let line = [10] + queued.line
    state.records.append((queued, line))
    state.bytes += line.count
  }

  /// Makes the records so far durable. Concurrent callers share one write.
  func flush() {
    file.withLock { size in
      load(&size)
      let (bytes, number) = state.withLock { state in
        let new = state.records.reversed().prefix {
          $0.queued.origin == origin && $0.queued.number > state.flushedNumber
        }
        return (new.reversed().flatMap(\.line), state.lastNumber)
      }
      let isWritten = bytes.isEmpty || path.map { Self.write(bytes, to: $0, O_APPEND, isNew: size == 0) } ?? true
      size += bytes.count
      state.withLock { ($0.flushedNumber, $0.writeFailures) = (number, $0.writeFailures + (isWritten ? 0 : 1)) }
    }
  }

  /// Passes the records to `append` in batches, and removes those that it has taken. It must ignore repeated records.
  func drain(_ append: ([QueuedAuditRecord]) throws -> Void) rethrows {
    flush()
    while case let batch = state.withLock({ $0.records.prefix(Self.batchRecords).map(\.queued) }), let last = batch.last
    {
      try append(batch)
      file.withLock { size in
        let rest: [UInt8]? = state.withLock { state in
          let count =
            state.records.firstIndex { $0.queued.origin == last.origin && $0.queued.number == last.number }.map {
              $0 + 1
            } ?? 0
          state.bytes -= state.records.prefix(count).reduce(0) { $0 + $1.line.count }
          state.records.removeFirst(count)
          return state.records.isEmpty || size > 2 * Self.bytesMax ? state.records.flatMap(\.line) : nil
        }
        guard let path, let rest else { return }
        let isReplaced =
          rest.isEmpty
          ? unlink(path) == 0
          : Self.write(rest, to: path + ".new", O_TRUNC, isNew: false) && rename(path + ".new", path) == 0
        if isReplaced { size = rest.count }
      }
    }
  }

  /// Reads the records that an earlier process has left.
  private func load(_ size: inout Int) {
    guard let path, state.withLock({ !$0.isLoaded }) else { return }
    var (bytes, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 64 << 10))
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    while descriptor >= 0, case let count = read(descriptor, &buffer, buffer.count), count > 0 {
      bytes += buffer[..<count]
    }
    if descriptor >= 0 { close(descriptor) }
    size = bytes.count
    var last: [UInt64: UInt64] = [:]
    let records = bytes.split(separator: 10).compactMap { line -> (queued: QueuedAuditRecord, line: [UInt8])? in
      guard let queued = QueuedAuditRecord(line: Array(line)), queued.number > last[queued.origin] ?? 0 else {
        return nil
      }
      last[queued.origin] = queued.number
      return (queued, [10] + line)
    }
    state.withLock { state in
      state.bytes += records.reduce(0) { $0 + $1.line.count }
      (state.records, state.isLoaded) = (records + state.records, true)
    }
  }

  /// With `isNew`, also makes the file's name durable.
  private static func write(_ bytes: [UInt8], to path: String, _ mode: Int32, isNew: Bool) -> Bool {
    let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | mode, 0o600)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    guard Glibc.write(descriptor, bytes, bytes.count) == bytes.count, fdatasync(descriptor) == 0 else { return false }
    guard isNew else { return true }
    let directory = open(String(path.dropLast(fileName.count)), O_RDONLY | O_CLOEXEC)
    defer { if directory >= 0 { close(directory) } }
    return directory >= 0 && fsync(directory) == 0
  }
}
