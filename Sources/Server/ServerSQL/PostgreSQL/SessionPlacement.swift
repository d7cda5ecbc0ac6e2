import FSPrimitives

/// Decides which of a lane's SQL sessions move in one round, by the utilization of the node's lanes.
///
///     the leading lane is up to 50 % busy     all sessions move to it
///                         up to 75 %          one does, because the effect of each must be measured first
///     this lane is at least 90 % busy         an eighth of its active sessions move to the least busy lane, if that is up to 50 %
///
/// The last rule is needed because the sessions of an idle pool all gather in one lane before their load begins. The gap between
/// the thresholds keeps sessions from moving back and forth.
struct SessionPlacement {
  private let own: LaneID
  /// By lane: how many more sessions may move there because it leads their database.
  private var vacancies: [Int]
  /// Where sessions go to relieve this lane, and how many more of them.
  private var relief: (lane: LaneID, count: Int)?

  private static let sparePercentMax = 50
  private static let busyPercentMax = 75
  private static let saturatedPercent = 90

  /// `percents` has the utilization of each lane, and nil for a lane that serves no clients. `activeCount` is the number of this
  /// lane's sessions that have had input since the last round.
  init(own: LaneID, percents: [Int?], activeCount: Int) {
    self.own = own
    let known = percents.map { $0 ?? 100 }
    vacancies = known.map { $0 <= Self.sparePercentMax ? Int.max : $0 <= Self.busyPercentMax ? 1 : 0 }
    // A single session would only take its load along.
    guard activeCount > 1, percents[own.index] ?? 0 >= Self.saturatedPercent,
      let least = known.indices.min(by: { known[$0] < known[$1] }), known[least] <= Self.sparePercentMax
    else { return }
    relief = (LaneID(index: least), max(1, activeCount / 8))
  }

  /// Returns the lane to which a session should move, or nil if it stays. `leader` is nil if another node leads its database.
  mutating func takeDestination(leader: LaneID?, isActive: Bool) -> LaneID? {
    if let leader, leader != own, leader.index < vacancies.count, vacancies[leader.index] > 0 {
      vacancies[leader.index] -= 1
      return leader
    }
    guard isActive, let (lane, count) = relief, count > 0 else { return nil }
    relief = (lane, count - 1)
    return lane
  }
}
