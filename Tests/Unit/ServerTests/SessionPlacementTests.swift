import FSPrimitives
import FSServer
import Testing

@testable import FSServerSQL

@Suite struct SessionPlacementTests {
  /// Returns the lanes to which sessions of lane 0 move in one round.
  private func moves(
    _ percents: [Int?], leader: Int?, mode: SessionLanes = .auto, sessions: Int = 16, areActive: Bool = true
  ) -> [Int] {
    let loads = percents.map { $0.map { SessionPlacement.LaneLoad(percent: $0, connections: 0) } }
    var placement = SessionPlacement(own: LaneID(0), mode: mode, loads: loads, activeCount: areActive ? sessions : 0)
    return (0..<sessions).compactMap { _ in
      placement.takeDestination(leader: leader.map(LaneID.init(index:)), isActive: areActive)?.index
    }
  }

  @Test func sessionsMoveToTheirLeaderAsFarAsItHasCapacity() {
    #expect(moves([10, 50], leader: 1) == Array(repeating: 1, count: 16))
    #expect(moves([10, 70], leader: 1) == [1])
    #expect(moves([10, 80], leader: 1).isEmpty)
    #expect(moves([10, nil], leader: 1).isEmpty)
    #expect(moves([10, 0], leader: nil).isEmpty)
  }

  @Test func aSaturatedLaneGivesAwaySomeActiveSessions() {
    #expect(moves([95, 40, 20], leader: 0) == [2, 1, 2, 1])
    #expect(moves([80, 40, 20], leader: 0).isEmpty)
    #expect(moves([95, 60, nil], leader: 0).isEmpty)
    #expect(moves([95, 0], leader: 0, sessions: 1).isEmpty)
    #expect(moves([95, 0], leader: 0, areActive: false).isEmpty)
  }

  @Test func aSaturatedLaneSendsNoSessionsToASaturatedLeader() {
    #expect(moves([95, 90, 20], leader: 1) == [2, 2, 2, 2])
  }

  @Test func aLaneThatHasNeededReliefAttractsNoSessionsForAWhile() {
    var loads = [90, 0].map { SessionPlacement.LaneLoad(percent: $0, connections: 0) }
    var leading = SessionPlacement(own: LaneID(0), mode: .auto, loads: loads, activeCount: 2)
    #expect(leading.takeDestination(leader: LaneID(0), isActive: true) == LaneID(1))
    #expect(leading.pauses.map(\.lane) == [LaneID(0)])
    loads[0] = SessionPlacement.LaneLoad(percent: 45, connections: 1, attracts: false)
    var other = SessionPlacement(own: LaneID(1), mode: .auto, loads: loads, activeCount: 1)
    #expect(other.takeDestination(leader: LaneID(0), isActive: true) == nil)
  }

  @Test func spreadSessionsLeaveTheirLeaderAndNeverReturn() {
    #expect(moves([10, 0, 90], leader: 0, mode: .spread, sessions: 4, areActive: false) == [1, 2, 1, 2])
    #expect(moves([10, 0, 0], leader: 1, mode: .spread).isEmpty)
    // With two lanes, one would have all connections.
    #expect(moves([10, 0, nil], leader: 0, mode: .spread).isEmpty)
  }

  // MARK: Sessions that mostly use other shards

  /// Returns the connections of each lane after one round, in which all lanes decide at the same time.
  private func connectionsAfterRound(
    _ connections: [Int], percents: [Int]? = nil, mode: SessionLanes = .auto, paused: Int? = nil
  ) -> [Int] {
    let loads = connections.indices.map { lane in
      SessionPlacement.LaneLoad(
        percent: percents?[lane] ?? 10, connections: connections[lane], attracts: lane != paused)
    }
    var result = connections
    for (lane, count) in connections.enumerated() {
      var placement = SessionPlacement(own: LaneID(index: lane), mode: mode, loads: loads, activeCount: count)
      for _ in 0..<count {
        guard let destination = placement.takeDestinationWithoutAffinity(isActive: true) else { continue }
        result[lane] -= 1
        result[destination.index] += 1
      }
    }
    return result
  }

  @Test(arguments: [SessionLanes.auto, .spread]) func sessionsWithoutAffinityUseAllLanes(mode: SessionLanes) {
    #expect(connectionsAfterRound([128, 0, 0, 0], mode: mode) == [32, 32, 32, 32])
    #expect(connectionsAfterRound([0, 43, 43, 42], percents: [60, 100, 100, 100], mode: mode) == [32, 32, 32, 32])
    #expect(connectionsAfterRound([32, 32, 32, 32], percents: [100, 90, 90, 90], mode: mode) == [32, 32, 32, 32])
  }

  @Test func smallDifferencesMoveNoSession() {
    for connections in [[2, 0, 0, 0], [36, 28, 32, 32]] { #expect(connectionsAfterRound(connections) == connections) }
  }

  @Test func lanesThatDecideAtTheSameTimeComeToRest() {
    for first in stride(from: 0, through: 60, by: 6) {
      for second in stride(from: 0, through: 60, by: 5) {
        var connections = [first, second, 40, 40, 1, 0]
        for _ in 0..<5 { connections = connectionsAfterRound(connections) }
        #expect(connectionsAfterRound(connections) == connections)
      }
    }
  }

  @Test func evenNumbersOfConnectionsYieldToTheLoad() {
    #expect(connectionsAfterRound([2, 20], percents: [70, 40]) == [2, 20])
    #expect(connectionsAfterRound([2, 20], percents: [30, 40], paused: 0) == [2, 20])
    #expect(connectionsAfterRound([8, 8], percents: [95, 20]) == [6, 10])
  }
}
