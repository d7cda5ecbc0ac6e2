import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft

/// A leader's reply to a `ReadIndexRequest`.
struct ReadIndex: Equatable {
  /// The leader's term, and its commit index. Every write that was acknowledged before the request is at or before that index.
  var term: Term
  var index: LogIndex
  /// No command after `index` has a timestamp up to this one.
  var closed: Timestamp
  /// Whether the follower has been granted a lease at `index`.
  var hasLease = false

  var reply: Reply {
    var writer = ByteWriter()
    writer.write(term.rawValue)
    writer.write(index.rawValue)
    writer.write(closed.rawValue)
    writer.write(hasLease)
    return Reply(outcome: .result, body: writer.bytes)
  }
}

extension ReadIndex {
  /// Returns nil if the leader has declined, or the request has failed.
  init?(_ reply: Reply) {
    guard reply.outcome == .result else { return nil }
    let decoded = try? decode(reply.body) { (reader) throws(DecodeError) in
      ReadIndex(
        term: Term(try reader.read()), index: LogIndex(try reader.read()), closed: Timestamp(try reader.read()),
        hasLease: try reader.readFlag())
    }
    guard let decoded else { return nil }
    self = decoded
  }

  /// Answers a request at a leader whose leadership has been confirmed since the request arrived. Returns nil if the replica has
  /// stepped down meanwhile.
  init?(for request: ReadIndexRequest, at replica: Replica, now: Instant) {
    guard replica.shard == request.shard, let committed = replica.raft.committedInTerm else { return nil }
    let latest = replica.latestTimestamp()
    term = replica.raft.term
    index = committed
    // A follower relies on the timestamp for good, so no later leader may assign it. That is certain if it was issued before the
    // leadership was last confirmed. Without a lease, only the request's own timestamp is known to be that old.
    closed =
      replica.raft.canServeRead(at: now) ? latest : max(replica.latestVersion, min(latest, request.closing ?? .zero))
  }
}
