import Primitives
import Tables

// Writes with an idempotency key. The shard decides about them when it applies them (Tables/Idempotency); a node says how much time has
// passed, and sends such a write again when its answer is lost.

/// When a leader next has old records dropped.
struct KeyExpiry {
  /// A whole interval has passed then, all of it under this leader. Zero: it has not begun to count.
  var dueAt = Instant.zero
  var isUnfinished = false

  var deadline: Instant { isUnfinished ? .zero : dueAt }
}

extension Replica {
  var hasKeysToExpire: Bool { isLeader && machine.totals.idempotency.bytes > 0 }
}

extension Node {
  /// A minute of a day: the group sleeps in between.
  var expiryInterval: Nanoseconds {
    max(.seconds(1), Nanoseconds(settings.limits.idempotencyTime.rawValue / 1440))
  }

  /// Of the command in `commands`. The first interval that counts for its record has begun before it.
  func makeOnce(_ key: IdempotencyKey) {
    let keep = settings.limits.idempotencyTime + expiryInterval
    commands.makeOnce(key, keepMilliseconds: keep.wholeMilliseconds, bytesMax: settings.limits.idempotencyBytesMax)
  }

  /// An interval that cannot be proposed is not counted: records are kept longer, never shorter.
  func proposeExpiry(_ replica: Replica) {
    let expiry = replica.expiry
    guard now >= expiry.deadline else { return }
    let hasPassed = now >= expiry.dueAt
    replica.expiry = KeyExpiry(dueAt: hasPassed ? now + expiryInterval : expiry.dueAt)
    guard expiry.dueAt > .zero, !replica.raft.isTransferring, hasRoomForOwnWork(of: replica) else { return }
    commands.expire(elapsed: hasPassed ? expiryInterval.wholeMilliseconds : 0)
    proposeOwn(replica)
  }

  /// The answer to a forwarded request may never come. False when it has no idempotency key.
  func maybeResend(_ handle: RequestHandle, _ request: PendingRequest) -> Bool {
    guard case .once = request.operation else { return false }
    requests.setResent(handle)
    requests.setStage(.waitingForLeader, of: handle)
    route(handle)
    return true
  }
}

extension Reply {
  /// That the second try was not executed says nothing of the first.
  var afterResending: Reply {
    #if PLANTED_BUGS
      if PlantedBug.resendForgotten.isPlanted { return self }
    #endif
    guard let problem, problem.retry != .never || problem.code == .tableNotFound else { return self }
    let detail = "A leader got the request and did not answer; the next try ended with `\(problem.code.name)`. "
    return Reply(Problem(.outcomeUnknown, detail + "Repeat it with the same idempotency key to find out."))
  }
}
