import Primitives

// Among a thousand busy groups each has left the processor's caches before its next entry comes, and what it consists of would come from
// memory piece by piece. So those that are next are asked for together. Nothing here changes what a node does.

extension Node {
  /// For fewer it is not worth while.
  private static let prefetchedMin = 4

  func prefetchReplicas(of messages: [PeerMessage]) {
    guard messages.count >= Self.prefetchedMin else { return }
    for case .raft(let message) in messages { noteComing(message.shard) }
    prefetchComing(applying: true)
  }

  /// Those whose batches are about to become entries.
  func prefetchProposing(_ replicas: [Replica]) {
    guard replicas.count >= Self.prefetchedMin else { return }
    for replica in replicas where replica.batchedBytes > 0 { noteComing(replica.shard) }
    prefetchComing(applying: false)
  }

  private func noteComing(_ shard: ShardID) {
    guard shard != coming.last?.shard, let replica = byShard[shard] else { return }
    prefetch(replica.toOpaque(), bytes: 1024)
    coming.append((shard, replica))
  }

  private func prefetchComing(applying: Bool) {
    prefetchComing(.first, applying) { replica in
      prefetch(object: replica.raft, bytes: 768)
      prefetch(object: replica.machine, bytes: 256)
      prefetch(list: &replica.committed)
      prefetch(list: &replica.unstamped)
      prefetch(list: &replica.appended)
    }
    prefetchComing(.second, applying) { replica in
      replica.raft.prefetchLists()
      if applying { replica.machine.prefetchTable() }
    }
    prefetchComing(.third, applying) { $0.raft.prefetchInflight() }
    coming.removeAll(keepingCapacity: true)
  }

  @inline(__always) private func prefetchComing(_ depth: PrefetchDepth, _ applying: Bool, _ more: (Replica) -> Void) {
    for (shard, replica) in coming {
      replica._withUnsafeGuaranteedRef(more)
      journal.prefetch(shard, depth)
      if applying { store.prefetchRoot(shard, depth) }
    }
  }
}
