import Checkers
import Node
import Primitives
import Tables

// Clients with idempotency keys send a write again until they know what became of it. In the history all tries are one operation: one
// that took effect twice is not linearizable.

/// A write with an idempotency key that is under way.
struct KeyedWrite {
  let operation: ClientOperation
  let giveUpAt: Instant
  /// Some try may have been executed.
  var isInDoubt = false
  /// An answer that the client pretends not to have got.
  var ignored: NodeReply?
}

extension Simulation {
  /// Every second client uses keys, and every second of those one slot.
  func withKey(_ operation: ClientOperation, of index: Int) -> ClientOperation {
    guard traits.hasIdempotencyKeys, index % 2 == 1, operation.isWriteOfRows else { return operation }
    let (name, sequence) = index % 4 == 1 ? ("\(requestNumber)", 0) : ("slot", requestNumber)
    let once = ClientOperation.once(
      IdempotencyKey(user: "\(index)", key: Array(name.utf8), sequence: sequence), operation)
    clients[index].keyed = KeyedWrite(operation: once, giveUpAt: now + .seconds(3))
    return once
  }

  /// Drawn faults seldom strike in the millisecond between a forwarded write and its answer: at times its node is cut off just then, for
  /// about as long as the request lasts.
  func maybeLoseAnswer(to request: ClientRequest) {
    guard options.scenario == nil, !options.killsLeaders, request.timeout < .seconds(1), random.chance(1, outOf: 10),
      let leader = leader(of: clientShard), leader.index != request.node
    else { return }
    let moment = now + .microseconds(300 + random.below(500))
    queue.add(.fault(.isolate(.node(request.node), .milliseconds(random.below(1500)))), at: moment)
    queue.add(.fault(.linkBreaks(request.node, leader.index)), at: moment)
  }

  /// A try has ended; without a reply `executed` is false where that is certain. True when another one follows.
  func triesAgain(_ index: Int, _ reply: NodeReply?, executed: Bool?) -> Bool {
    guard var write = clients[index].keyed else { return false }
    defer { clients[index].keyed = write }
    let hasTime = now < write.giveUpAt && !isHealing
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
    if reply.isReplayed { counters.count(write.ignored == nil ? .doubtResolved : .answerReplayed) }
    if reply.problem?.code == .idempotencyMismatch {
      fail("a key is known by its request", reply.problem?.detail ?? "")
    }
    guard var first = write.ignored else { return }
    first.isReplayed = true
    // Its text names the shards as they are now.
    if first.problem?.code == .crossShard { first.problem?.detail = reply.problem?.detail ?? "" }
    if reply != first { fail("exactly once", "a repeat got \(reply), the first try \(first)") }
  }
}
