import FSJournal
import FSPrimitives
import FSRaft

/// Appends 64 separate entries of 100 bytes in one block. Covers building the block and confirming all appends after
/// the durable write.
final class JournalPath: HotPath {
  let units = 64
  private static let shard = ShardID(1)
  private static let now = Instant(nanoseconds: 1_000_000_000)
  private var journal: Journal
  private var effects = JournalEffects()
  private var appended: PersistID = 0

  init() {
    let identity = JournalIdentity(directory: 1, lane: LaneID(0), boot: 1)
    let recovered = mustSucceed("a journal begins") { () throws(JournalError) in
      try recoverJournal(NoFiles(), identity: identity, checkpoints: [])
    }
    journal = Journal(recovered: recovered, identity: identity, settings: JournalSettings())
    while !journal.isOpen {
      journal.flush(at: JournalPath.now, into: &effects)
      for event in takeCompletions() { journal.step(event, at: JournalPath.now, into: &effects) }
    }
    effects.removeAll()
  }

  func operate(_ count: Meter) {
    let requests = (0..<units).map { _ in nextRequest() }
    count {
      for request in requests { journal.append(shard: JournalPath.shard, request: request) }
      journal.flush(at: JournalPath.now, into: &effects)
    }
    let completions = takeCompletions()
    count {
      for event in completions { journal.step(event, at: JournalPath.now, into: &effects) }
      journal.flush(at: JournalPath.now, into: &effects)
    }
    expect(effects.list.last == .persisted(JournalPath.shard, appended), "all are durable")
    effects.removeAll()
  }

  private func nextRequest() -> PersistRequest {
    appended += 1
    let payload = [UInt8](repeating: UInt8(truncatingIfNeeded: appended), count: 100)
    let entry = Entry(index: LogIndex(appended), term: Term(1), kind: .command, payload: payload)
    return PersistRequest(id: appended, hardState: appended == 1 ? HardState(term: Term(1)) : nil, entries: [entry])
  }

  private func takeCompletions() -> [JournalEvent] {
    let completions = effects.list.compactMap { effect -> JournalEvent? in
      switch effect {
      case .write(let write): .written(write.id)
      case .prepare(let segment): .segmentReady(file: segment.file)
      default: nil
      }
    }
    effects.removeAll()
    return completions
  }
}

private final class NoFiles: JournalSource {
  var files: [JournalFile] { [] }
  func read(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer) throws(JournalReadError) {
    fatalError("there is no file to read")
  }
}
