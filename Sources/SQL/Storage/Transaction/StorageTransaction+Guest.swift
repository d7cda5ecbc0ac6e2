import FSAPI
import FSPrimitives

// How a guest keeps SQL's work off the lane of its shard (Docs/Decisions/0186).
//
// A statement that finds its rows by key needs the shard only briefly. So the session postpones each call whose result it can do
// without, makes all of them when it first needs a row, and then returns to its home lane:
//
//     home lane       plan, keys ─┐                                               ┌─ new row, result
//     storage lane                └─ earlier writes, catalog, table lock, row lock ┘
//
// A postponed call waits among the deferred calls or the preconditions, exactly like one that has been declined. So a request takes it
// along, and everything that waits for pending calls waits for it. The only difference is that it gets one attempt as a direct call.
//
// A statement with a snapshot stays on the storage lane instead, because it has to release the snapshot there.

extension StorageTransaction {
  /// Returns whether the caller has to postpone a call, because the session is on its home lane and has no snapshot.
  @inline(__always) func postponesCall() -> Bool { isGuest && notePostponedCall() }

  @inline(never) private func notePostponedCall() -> Bool {
    guard readsWithoutSnapshot, session.isAwayFromStorage, !session.hasTemporaryRows else { return false }
    state.hasPostponedCalls = true
    return true
  }

  private var readsWithoutSnapshot: Bool { isolation == .readCommitted && statementSnapshot == nil }

  /// Follows the direct calls for a few rows. The session may leave the lane here.
  @inline(__always) func endShortCalls() { if isGuest, readsWithoutSnapshot { session.returnHome() } }

  /// Returns the transaction's last write, if that is still postponed and has this key. Reading it back then needs no visit.
  @inline(never) func postponedWrite(to key: UnsafeRawBufferPointer) -> (key: [UInt8], row: [UInt8]?)? {
    guard isUsable, preconditions.isEmpty, boundaries.command == 0, case .write(let changes)? = deferred.last else {
      return nil
    }
    return changes.last { $0.key.elementsEqual(key) }
  }

  /// Executes the postponed calls in their order, until one is declined. The rest are left to the next request.
  @inline(never) func executePostponedCalls(_ local: any LocalSession) {
    state.hasPostponedCalls = false
    guard isUsable, !session.hasTemporaryRows, executeDeferredCalls(local), !preconditions.isEmpty else { return }
    #if PLANTED_BUGS
      if PlantedBug.postponedLockSkipped.isPlanted { return preconditions = [] }
    #endif
    // A direct lock requires that no call is pending.
    var waiting = exchange(&preconditions, with: [])
    let done = waiting.firstIndex { !isSatisfied($0, local) } ?? waiting.count
    if done == waiting.count { waiting.removeAll(keepingCapacity: true) } else { waiting.removeFirst(done) }
    preconditions = waiting
  }

  /// Returns whether none is left.
  private func executeDeferredCalls(_ local: any LocalSession) -> Bool {
    for position in deferred.indices {
      if case .write(let changes) = deferred[position] {
        guard let declined = changes.firstIndex(where: { !local.write($0.key, $0.row, in: slot) }) else { continue }
        deferred[position] = .write(Array(changes[declined...]))
      } else if local.apply(deferred[position], in: slot) {
        continue
      }
      deferred.removeFirst(position)
      return false
    }
    deferred.removeAll(keepingCapacity: true)
    state.deferredBytes = 0
    return true
  }

  private func isSatisfied(_ precondition: SessionCall, _ local: any LocalSession) -> Bool {
    switch precondition {
    case .expect(let key, let row, .latest): local.hasRow(key, equalTo: row, at: nil)
    case .expect(let key, let row, .locked(let mode)):
      beginDirectLocks(local) && local.lock(key, mode, expecting: row, in: slot)
    default: false
    }
  }
}
