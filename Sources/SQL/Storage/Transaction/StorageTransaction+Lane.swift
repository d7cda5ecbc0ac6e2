import FSAPI
import FSTables

// How a session on a worker thread reaches its node (Docs/Decisions/0185).
//
// | The call | The session has only used up a slice | It needs its worker (`leaveLane`) |
// |---|---|---|
// | For a few rows | Returns to the lane, and stays | Visits the lane |
// | For a few rows, and can wait for the next request | Returns to the lane, and stays | Defers the call |
// | For many rows | Visits the lane | Visits the lane |
//
// A visit makes direct calls, so it costs two switches of threads but no request.

extension StorageTransaction {
  /// A call for up to this many rows takes less time than a visit of the lane.
  static var shortCallRowsMax: Int { 32 }
  /// The direct calls between two counts of work handle at most this many rows, and about this many bytes.
  static var stepRowsMax: Int { 256 }
  static var stepBytesMax: Int { 256 << 10 }

  /// Returns the handle for a direct call that is not worth a visit.
  @inline(__always) func localForShortCall() -> (any LocalSession)? {
    let local = session.local ?? session.returnToLane()
    if state.hasPostponedCalls, let local { executePostponedCalls(local) }
    return local
  }

  /// Whether the lock on this row would be a request, because another lane leads its shard or the session makes no direct calls.
  package func needsRequest(toLock key: [UInt8]) -> Bool {
    localForShortCall()?.route(to: StateKey.table(of: key), at: key) != .here
  }

  /// Precedes a request for a few rows, after which the session should not move to a worker again.
  func prepareShortRequest() { _ = localForShortCall() }

  /// Runs direct calls for about this many rows on the lane. Returns nil if the session has to send a request. `body` must not
  /// count work.
  @inline(__always) func onLane<Result>(rows: Int, _ body: (any LocalSession) throws -> Result?) rethrows -> Result? {
    var isVisiting = false
    guard let local = session.local ?? reachLane(rows: rows, isVisiting: &isVisiting) else { return nil }
    defer { if isVisiting { session.endVisit() } }
    if state.hasPostponedCalls { executePostponedCalls(local) }
    return try body(local)
  }

  @inline(never) private func reachLane(rows: Int, isVisiting: inout Bool) -> (any LocalSession)? {
    if rows <= Self.shortCallRowsMax, let local = session.returnToLane() { return local }
    guard !hasPendingCalls || state.hasPostponedCalls, let local = session.beginVisit() else { return nil }
    isVisiting = true
    return local
  }

  /// Counts the work of direct calls. The session may leave the lane here, so no pointer into a page may be in use.
  @inline(__always) func chargeCall(rows: Int, work: Int) {
    if rows <= Self.shortCallRowsMax { session.chargeShortCall(work: work) } else { session.charge(work: work) }
  }
}
