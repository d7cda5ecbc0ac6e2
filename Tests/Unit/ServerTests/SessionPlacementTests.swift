import FSPrimitives
import Testing

@testable import FSServerSQL

@Suite struct SessionPlacementTests {
  /// Returns the lanes to which sessions of lane 0 move in one round.
  private func moves(_ percents: [Int?], leader: Int?, sessions: Int = 16, areActive: Bool = true) -> [Int] {
    var placement = SessionPlacement(own: LaneID(0), percents: percents, activeCount: areActive ? sessions : 0)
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
    #expect(moves([95, 40, 20], leader: 0) == [2, 2])
    #expect(moves([85, 40, 20], leader: 0).isEmpty)
    #expect(moves([95, 60, nil], leader: 0).isEmpty)
    #expect(moves([95, 0], leader: 0, sessions: 1).isEmpty)
    #expect(moves([95, 0], leader: 0, areActive: false).isEmpty)
  }
}
