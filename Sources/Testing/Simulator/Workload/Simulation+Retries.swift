import FSCheckers
import FSNode
import FSPrimitives
import FSTables

// Clients with idempotency keys retry a write until they know its outcome. All attempts form one operation in the
// history, so a write that took effect twice is not linearizable.

/// An outstanding write with an idempotency key.
struct KeyedWrite {
  let operation: ClientOperation
  let retryDeadline: Instant
  /// Whether an attempt may have been executed.
  var isInDoubt = false
  /// A reply that the client pretends not to have received.
  var ignored: NodeReply?
}

extension Simulation {
  /// Adds an idempotency key to a write. Half of the clients use keys, and half of those use a single slot with
  /// sequence numbers.
  func withKey(_ operation: ClientOperation, of index: Int) -> ClientOperation {
    guard traits.hasIdempotencyKeys, index % 2 == 1, operation.isRowWrite else { return operation }
    let (name, sequence) = index % 4 == 1 ? ("\(requestNumber)", 0) : ("slot", requestNumber)
    let once = ClientOperation.idempotent(
      IdempotencyKey(user: "\(index)", key: Array(name.utf8), sequence: sequence), operation)
    clients[index].keyed = KeyedWrite(operation: once, retryDeadline: now + .seconds(3))
    return once
  }

  /// Sometimes isolates the node between forwarding a write and receiving its reply, for about the request's timeout.
  /// Random faults rarely hit that millisecond.
  func maybeLoseReply(to request: ClientRequest) {
    guard options.scenario == nil, !options.killsLeaders, request.timeout < .seconds(1), random.chance(1, outOf: 10),
      let leader = leader(of: clientShard), leader.index != request.node
    else { return }
    let faultTime = now + .microseconds(300 + random.below(500))
    queue.add(.fault(.isolate(.node(request.node), .milliseconds(random.below(1500)))), at: faultTime)
    queue.add(.fault(.linkBreaks(request.node, leader.index)), at: faultTime)
  }

  /// Handles the end of an attempt and returns whether it is retried. Without a reply, `executed` is false if the
  /// attempt was certainly not executed.
  func retries(_ index: Int, _ reply: NodeReply?, executed: Bool?) -> Bool {
    guard var write = clients[index].keyed else { return false }
    defer { clients[index].keyed = write }
    let hasTime = now < write.retryDeadline && !isHealing
    if let reply, reply.problem?.retry ?? .never == .never {
      checkReplay(reply, of: write)
      write.isInDoubt = hasTime && reply.problem?.code != .tableNotFound && clients[index].random.chance(1, outOf: 8)
      write.ignored = reply
    } else if reply.map({ $0.problem?.retry == .unknown }) ?? (executed == nil) {
      write.isInDoubt = true
    }
    guard write.isInDoubt, hasTime else { return false }
    requestNumber += 1
    clients[index].waiting?.number = requestNumber
    if let part = clients[index].waiting?.parts.first, part.call == .delete() {
      freshness.deleteSent(of: part.key, at: now)
    }
    send(write.operation, of: index, after: .milliseconds(clients[index].random.below(300)))
    return true
  }

  private func checkReplay(_ reply: NodeReply, of write: KeyedWrite) {
    if reply.isReplayed { counters.count(write.ignored == nil ? .doubtResolved : .replyReplayed) }
    if reply.problem?.code == .idempotencyMismatch {
      fail("an idempotency key matches its request", reply.problem?.detail ?? "")
    }
    guard var first = write.ignored else { return }
    first.isReplayed = true
    // This describes the route of an attempt, not its result.
    first.servingLane = reply.servingLane
    if reply != first { fail("exactly once", "a retry got \(reply), the first attempt \(first)") }
  }
}
