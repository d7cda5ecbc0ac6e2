import FSPrimitives
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// The driver may omit `.turnEnded` unless the node needs it.
@Suite struct QuietTurnTests {
  private let world: Harness
  private let machine: Harness.Machine

  init() throws {
    world = try Harness(3)
    machine = try world.elect()
  }

  private func runSessions(_ body: (Node) -> Void) {
    let node = machine.node
    node.runLocalSessions(at: world.now, into: &machine.effects) { body(node) }
  }

  @Test func sessionsThatLeaveNoWorkNeedNoTurn() {
    let deadline = machine.node.nextDeadline
    runSessions { _ in }
    #expect(!machine.node.needsTurn && machine.node.nextDeadline == deadline)
  }

  @Test func workFromOutsideAnEventNeedsATurn() throws {
    let other = try #require(world.machines.first { $0 !== machine }).identity.node
    let now = world.now
    let causes: [(Node) -> Void] = [
      { $0.lane.tasks.soon {} }, { $0.lane.tasks.at(now) {} }, { $0.replicaSet.touch($0.lane.system) },
      { $0.peerSet.send(.alive, to: other) },
      { $0.transactions.client.call(.takeTimestamps(1), until: now + .seconds(1)) { _ in } },
    ]
    for cause in causes {
      runSessions(cause)
      #expect(machine.node.needsTurn)
      world.settle()
      #expect(!machine.node.needsTurn)
    }
  }
}
