import FSPrimitives
import FSRaft
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Nodes stagger their checkpoints.
@Suite struct CheckpointTurnTests {
  private static let me = Member(node: NodeID(2), incarnation: Incarnation(7))
  private static func voters(_ count: Int) -> [Member] {
    (1...UInt32(count)).map { Member(node: NodeID($0), incarnation: Incarnation(7)) }
  }

  private func at(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: 1_000_000 * (1_000 + milliseconds)) }

  private func isTurn(_ turns: inout CheckpointTurns, of voters: Int, at now: UInt64) throws -> Bool {
    let voters = Self.voters(voters)
    return turns.isTurn(of: try #require(VoterSeat(Self.me, voters)), among: voters, at: at(now))
  }

  @Test func onlyAMinorityOfVotersCheckpointsAtOnce() throws {
    let seats = try [1, 2, 3, 4, 5, 7].map { try #require(VoterSeat(Self.voters($0)[0], Self.voters($0))) }
    #expect(seats.map(\.writersMax) == [1, 1, 1, 1, 2, 3])
    #expect(seats.map(\.turns) == [2, 2, 3, 4, 3, 3])
    #expect(VoterSeat(Self.me, Self.voters(1)) == nil)
  }

  @Test func aNodeWaitsUntilAnotherNodesCheckpointEnds() throws {
    var turns = CheckpointTurns()
    turns.heard(NodeID(1), writesFor: .seconds(20), at: at(0))
    #expect(try !isTurn(&turns, of: 3, at: 5_000))
    turns.heard(NodeID(1), writesFor: .zero, at: at(5_100))
    #expect(try !isTurn(&turns, of: 3, at: 5_100), "the preceding voter goes first")
    #expect(try isTurn(&turns, of: 3, at: 5_120))
  }

  @Test func aSilentNodeDoesNotBlockOthersForever() throws {
    var turns = CheckpointTurns()
    turns.heard(NodeID(1), writesFor: .seconds(20), at: at(0))
    #expect(try !isTurn(&turns, of: 3, at: 20_000 - 1))
    #expect(try !isTurn(&turns, of: 3, at: 20_000))
    #expect(try isTurn(&turns, of: 3, at: 20_020))
    turns.begun()
    turns.heard(NodeID(3), writesFor: .seconds(20), at: at(30_000))
    turns.lost(NodeID(3))
    #expect(try !isTurn(&turns, of: 3, at: 30_000))
    #expect(try isTurn(&turns, of: 3, at: 30_020))
  }

  @Test func aNonVoterDoesNotDelayCheckpoints() throws {
    var turns = CheckpointTurns()
    turns.heard(NodeID(9), writesFor: .seconds(20), at: at(0))
    #expect(try !isTurn(&turns, of: 3, at: 0))
    #expect(try isTurn(&turns, of: 3, at: 20))
  }

  /// All three nodes start together and receive the same log at the same time.
  @Test func threeNodesUnderLoadTakeTurns() throws {
    var limits = NodeLimits()
    limits.checkpointLogBytes = 3_000_000
    limits.checkpointPagesAtOnce = 4
    let resources = Harness.Resources(frames: 2_048, segmentBytes: 16 << 20, logBytesMax: 256 << 20)
    let world = try Harness(3, limits: limits, resources: resources)
    let leader = try world.elect()
    let table =
      #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    world.request(leader, .createTable(body: Array(table.utf8)))
    let body = Array((#"{"v":""# + String(repeating: "x", count: 30_000) + #""}"#).utf8)
    var writersMax = 0
    for row in 0..<500 {
      world.request(leader, .put(RowPath(table: "t", key: Array("\(row % 150)".utf8)), body: body, .none))
      world.pass(.milliseconds(5))
      writersMax = max(writersMax, world.machines.count { $0.node.storeStatistics.frozenPages > 0 })
    }
    #expect(writersMax == 1)
    #expect(world.machines.allSatisfy { (4...6).contains($0.checkpoints) }, "\(world.machines.map(\.checkpoints))")
  }
}
