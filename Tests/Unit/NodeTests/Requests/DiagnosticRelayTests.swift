import FSAPI
import FSPrimitives
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// In the harness, each node's report is its name.
@Suite struct DiagnosticRelayTests {
  private func request(of node: UInt32?, _ world: Harness) -> UInt64 {
    world.request(world.machines[0], .diagnostics(DiagnosticRequest(.metrics, of: node.map { NodeID($0) })))
  }

  @Test func aPeerRepliesWithoutAQuorum() throws {
    let world = try Harness(5)
    _ = try world.elect()
    world.isolated = [3, 4, 5]
    world.pass(.seconds(3))
    #expect(world.reply(request(of: 2, world))?.body == Array("n2".utf8))
    #expect(world.reply(request(of: 9, world))?.problem?.code == .nodeNotFound)
  }

  @Test func aSilentNodeIsLeftOutLongBeforeTheDeadline() throws {
    let world = try Harness(3)
    _ = try world.elect()
    world.isolated = [2]
    world.pass(.seconds(3))
    let id = request(of: nil, world)
    world.pass(.seconds(1))
    let answers = try DiagnosticAnswer.decodeAll(try #require(world.reply(id)).body)
    #expect(answers.map(\.reply.body) == [Array("n1".utf8), [], Array("n3".utf8)])
    #expect(answers.map(\.reply.problem?.code) == [nil, .notReady, nil])
  }

  @Test func aClosedLinkFailsRequestsAtOnce() throws {
    let world = try Harness(3)
    _ = try world.elect()
    world.isolated = [2]
    let pending = request(of: 2, world)
    world.deliver(world.machines[0], .linkClosed(NodeID(2)))
    let later = request(of: 2, world)
    #expect([pending, later].map { world.reply($0)?.problem?.code } == [.notReady, .notReady])
  }
}
