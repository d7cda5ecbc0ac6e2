// A shard that is flooded leaves room for the others. The log, the links and the disk serve whoever comes first, so a leader lets only
// a window of each shard's entries come at a time; further commands wait in front of the log, without timestamps (Docs/Decisions/0031).

extension Node {
  /// Bytes that it may propose before it has applied more. The system's shard has no window: what it commits, all others wait for.
  func windowRoom(of replica: Replica) -> Int {
    replica === system ? .max : settings.limits.windowBytes - replica.raft.unappliedBytes
  }

  /// At the end of a turn. A batch that would only wait behind others stays open, and fills.
  func proposeWithinWindow(_ replica: Replica) {
    if !replica.unstamped.isEmpty { proposeUnstamped(replica) }
    if !replica.batch.isEmpty, windowRoom(of: replica) > replica.unstampedBytes { proposeBatch(replica) }
    let isHeldBack = replica.batchedBytes > 0 && windowRoom(of: replica) <= replica.unstampedBytes
    if isHeldBack, !replica.isHeldBack { statistics.writesHeldBack += 1 }
    replica.isHeldBack = isHeldBack
  }

  /// Room has come behind the turn's last look at it.
  func isLetThrough(_ replica: Replica) -> Bool {
    replica.isHeldBack && !replica.awaitsTimestamps && windowRoom(of: replica) > 0
  }

  /// No further command is taken. What waits in front of the log counts as in its queue, for which its reserve is made; a third of
  /// that, and of the requests that may wait, is left to other shards.
  func isFlooded(_ replica: Replica) -> Bool {
    let (queueMax, limits) = (journal.waitingBytesMax, settings.limits)
    if journal.waitingBytes + attention.claims.batchedBytes >= queueMax { return true }
    guard replica.isHeldBack else { return false }
    return replica.batchedBytes >= queueMax / 3 * 2 || requests.count >= limits.requestsMax / 3 * 2
      || requests.bytes >= limits.requestBytesMax / 3 * 2
  }
}
