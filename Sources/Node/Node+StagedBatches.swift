import DequeModule
import Primitives
import Store
import Tables

// Batches that are too large for one command (Tables/Batches, Docs/Decisions/0032). The leader proposes a part when the one before is
// applied, so other writes go on in between, and at last the entry that checks and writes all of them. A shard has one place for parts:
// its batches take turns.

/// A batch on its way into the log, or waiting for its turn.
final class StagedWrite {
  let handle: RequestHandle
  let replica: Replica
  let batch: StagedBatch
  /// What its rows will take, of which the bytes of its last entry say nothing.
  let pages: Int
  var partsProposed = 0

  init(_ batch: StagedBatch, of handle: RequestHandle, at replica: Replica, patchedPages: Int) {
    (self.batch, self.handle, self.replica) = (batch, handle, replica)
    pages =
      2 * batch.byteCount / Store.pageBytes
      + min(patchedPages, batch.partCount * TableLimits.partRowBytesMax / Store.pageBytes)
  }
}

struct StagedWrites {
  /// In the order in which they came.
  var planned: [StagedWrite] = []
  /// Requests with long bodies, which are not parsed yet. To parse several in one turn would hold up heartbeats.
  var waiting: Deque<RequestHandle> = []

  var isEmpty: Bool { planned.isEmpty && waiting.isEmpty }
  var hasLong: Bool { planned.contains { $0.batch.byteCount > TableLimits.partBytesMax } }
}

extension Node {
  /// True when the request is a long batch, and has to wait for another one.
  func waitsToStage(_ handle: RequestHandle, _ operation: Operation) -> Bool {
    if case .once(_, let write) = operation { return waitsToStage(handle, write) }
    guard case .batch(let body) = operation, body.count > TableLimits.partBytesMax else { return false }
    staged.planned.removeAll { $0.handle == handle }
    guard staged.hasLong else { return false }
    staged.waiting.append(handle)
    requests.setStage(.waitingToStage, of: handle)
    return true
  }

  /// Takes the batch in `commands`, if there is room for its parts and for its rows.
  func queueToStage(_ replica: Replica, _ handle: RequestHandle, _ patchedPages: Int) {
    staged.planned.removeAll { $0.handle == handle }
    let bytes = staged.planned.reduce(commands.bytes.count) { $0 + $1.batch.byteCount }
    let batch: StagedBatch
    do throws(Refusal) { batch = try commands.takeBatch(partOperations: settings.limits.partOperations) } catch {
      if let request = requests[handle] { finish(handle, Reply(problem(error, of: request.operation))) }
      return
    }
    guard staged.planned.isEmpty || bytes <= settings.limits.stagedBytesMax else {
      statistics.overloaded += 1
      return finish(handle, Reply(.overloaded))
    }
    let write = StagedWrite(batch, of: handle, at: replica, patchedPages: patchedPages)
    commands.conclude(batch)
    guard isTaken(replica, handle, write.pages + batch.byteCount / Store.pageBytes) else { return }
    staged.planned.append(write)
    requests.setStage(.waitingToStage, of: handle)
  }

  /// What the request has in the log, or on its way there, is parts, which change no row.
  func isStaging(_ handle: RequestHandle, at replica: Replica?) -> Bool {
    requests[handle]?.stage.isProposed == true
      && staged.planned.contains { $0.handle == handle && $0.replica === replica }
  }

  /// At the end of a turn: the first of each shard takes its next step, if its last one is applied.
  func goOnStaging() {
    if !staged.hasLong {
      while let first = staged.waiting.first, requests[first]?.stage != .waitingToStage { staged.waiting.removeFirst() }
      if let next = staged.waiting.popFirst() { route(next) }
    }
    var taken: [ShardID] = []
    for write in staged.planned {
      let shard = write.replica.shard
      if goesOn(write, hasTurn: !taken.contains(shard)) {
        taken.append(shard)
      } else {
        staged.planned.removeAll { $0 === write }
      }
    }
  }

  /// False: its last entry is made, or it is answered, or it is for another leader.
  private func goesOn(_ write: StagedWrite, hasTurn: Bool) -> Bool {
    let (replica, batch, stage) = (write.replica, write.batch, requests[write.handle]?.stage)
    if stage?.isProposed == true { return true }
    guard replica.isLeader, !replica.isGone, !replica.hasLostState, !replica.raft.isTransferring else {
      if stage == .waitingToStage { route(write.handle) }
      return false
    }
    guard stage == .waitingToStage else { return giveUp(write) }
    guard hasTurn, !isFlooded(replica) else { return true }
    guard write.partsProposed < batch.partCount else {
      commands.conclude(batch)
      guard isTaken(replica, write.handle, write.pages) else { return giveUp(write) }
      proposeLastEntry(of: write)
      return false
    }
    let keep = settings.limits.deadlineMax + expiryInterval
    commands.stage(part: write.partsProposed, of: batch, keepMilliseconds: keep.wholeMilliseconds)
    guard isTaken(replica, write.handle, 0) else { return giveUp(write) }
    write.partsProposed += 1
    batchCommand(replica, write.handle, 0)
    return true
  }

  /// Without a conclusion before it, the write of a part only removes it. Returns false, for `goesOn`.
  private func giveUp(_ write: StagedWrite) -> Bool {
    for part in 0..<write.partsProposed where hasRoomForOwnWork(of: write.replica) {
      commands.write(part: part, of: write.batch)
      batchOwn(write.replica)
    }
    return false
  }

  private func proposeLastEntry(of write: StagedWrite) {
    let (replica, batch) = (write.replica, write.batch)
    // An entry of its own has room for all.
    proposeBatch(replica)
    for part in 0..<batch.partCount {
      commands.check(part: part, of: batch)
      batchOwn(replica)
    }
    commands.conclude(batch)
    batchCommand(replica, write.handle, write.pages)
    for part in 0..<batch.partCount {
      commands.write(part: part, of: batch)
      batchOwn(replica)
    }
    statistics.batchesStaged += 1
  }
}
