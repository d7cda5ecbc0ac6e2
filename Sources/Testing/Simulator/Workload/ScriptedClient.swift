import FSAPI
import FSNode
import FSPrimitives
import FSTables

/// A client whose behaviour is a chain of requests and pauses, each with a continuation.
class ScriptedClient {
  unowned let world: Simulation
  var random: SeededRandom
  /// The continuations of requests and timers, by request number. Never iterated.
  private var pending: [UInt64: (NodeReply?) -> Void] = [:]

  /// The errors that a well-formed request never gets.
  private static let unexpectedErrors: [ErrorCode] = [
    .internalError, .invalidJSON, .invalidKey, .invalidRow, .invalidArgument, .unknownColumn, .typeMismatch,
  ]

  init(_ world: Simulation) {
    self.world = world
    random = world.random.fork()
  }

  var isIdle: Bool { pending.isEmpty }

  /// Drops the continuations, which refer to this object.
  func stop() { pending = [:] }

  func after(_ pause: Nanoseconds, _ action: @escaping () -> Void) {
    world.requestNumber += 1
    pending[world.requestNumber] = { _ in action() }
    world.queue.add(.scriptedTimer(world.requestNumber), at: world.now + pause)
  }

  /// Sends a request. The reply is nil if the connection was refused or lost. Without a `timeout`, the seed chooses one.
  func call(
    _ operation: ClientOperation, at node: Int, mayViolateConstraint: Bool = false, timeout: Nanoseconds? = nil,
    then done: @escaping (NodeReply?) -> Void
  ) {
    world.requestNumber += 1
    let number = world.requestNumber
    pending[number] = { [self] reply in
      if world.options.recordsTrace {
        let text = reply.map {
          "\($0.outcome) \($0.problem?.detail ?? String(decoding: $0.body.prefix(200), as: UTF8.self))"
        }
        world.trace.log(world.now, "scripted request \(number) receives \(text ?? "nothing")")
      }
      if let problem = reply?.problem, Self.unexpectedErrors.contains(problem.code),
        problem.code != .invalidRow || !mayViolateConstraint
      {
        world.fail("valid requests are understood", problem.detail)
      }
      done(reply)
    }
    world.trace.log(world.now, "scripted request \(number) to \(world.machines[node].id): \(operation)")
    let request = ClientRequest(
      number: number, client: Client.scriptedIndex, node: node, operation: operation,
      timeout: timeout ?? .milliseconds(world.isHealing ? 5000 : 200 + random.below(5000)))
    world.queue.add(.requestArrives(request), at: world.now + .microseconds(30 + random.below(200)))
  }

  func resume(_ number: UInt64, _ reply: NodeReply?) { pending.removeValue(forKey: number)?(reply) }

  func anyNode() -> Int {
    let ready = world.machines.indices.filter { world.machines[$0].node?.isReady == true }
    return ready.isEmpty || !world.isHealing && random.chance(1, outOf: 10)
      ? pick(Array(world.machines.indices)) : pick(ready)
  }

  func pick<T>(_ list: [T]) -> T { list[Int(random.below(UInt64(list.count)))] }

  /// Runs the healed world until `isDone`, and fails the run if that takes too long.
  func wait(for what: @autoclosure () -> String, within limit: Nanoseconds = .seconds(30), _ isDone: () -> Bool) {
    let deadline = world.now + limit
    world.queue.add(.clientActs(-1), at: deadline)
    world.runWhile { !isDone() && world.now < deadline }
    if !isDone() { world.fail("liveness", "after healing, waited in vain until \(what())") }
  }

  /// Returns the rows of a table as JSON, once the world has been healed.
  func scan(_ table: String) -> [[UInt8]] {
    var (query, rows) = (ScanQuery(table: table), [[UInt8]]())
    query.lines = true
    repeat {
      guard let reply = ask(.scan(query)) else { break }
      rows += reply.body.split(separator: UInt8(ascii: "\n")).map { Array($0) }
      query.cursor = reply.cursor
    } while query.cursor != nil
    return rows
  }

  /// Repeats a read until it has a result or a final error. Returns nil if the run has failed.
  func ask(_ operation: ClientOperation) -> NodeReply? {
    var result: NodeReply?
    func attempt() {
      call(operation, at: pick(world.members).index) { [self] reply in
        if let reply, reply.problem?.retry ?? .never == .never { return result = reply }
        after(.milliseconds(200), attempt)
      }
    }
    attempt()
    wait(for: "the tables can be read") { result != nil }
    return result
  }
}
