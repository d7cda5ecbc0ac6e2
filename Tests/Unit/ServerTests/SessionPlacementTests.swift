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
}
