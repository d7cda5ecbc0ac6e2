import FSPrimitives
import TestNodes
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSServer
@testable import FSStreams

/// Runs a test's code on the thread of a running node.
final class NodeCalls: Sendable {
  private let waiting = Locked<[@Sendable (Server) -> Void]>([])

  /// Must be called on the node's thread. The node then looks for calls every 10 ms.
  func attach(to server: Server) {
    let lane = server.node.lane
    lane.tasks.at(lane.now + .milliseconds(10)) { [self, unowned server] in
      let calls = waiting.withLock { calls in
        defer { calls = [] }
        return calls
      }
      for call in calls { call(server) }
      attach(to: server)
    }
  }

  /// Waits until the node has run `body`, and returns its result.
  func run<Value: Sendable>(_ body: @escaping @Sendable (Server) -> Value) throws -> Value {
    let result = Locked<Value?>(nil)
    waiting.withLock { $0.append { server in result.withLock { $0 = body(server) } } }
    _ = waitUntil { result.withLock { $0 != nil } }
    return try #require(result.withLock { $0 })
  }
}
