import FSPrimitives
import FSServer

/// Decides which of a lane's SQL connections move in one round, by the utilization of the node's lanes.
///
/// With `session-lanes: auto`, a connection is attracted by the lane that leads its database, where a statement changes no threads:
///
///     the leading lane is up to 50 % busy     all connections move to it
///                         up to 70 %          one does, because the effect of each must be measured first
///     this lane is at least 85 % busy         a quarter of its active connections move to the lanes that are up to 50 % busy
///
/// The last rule is needed because the sessions of an idle pool all gather in one lane before their load begins. A lane that has
/// needed relief attracts nothing for a minute, because a few heavy sessions would otherwise move back and forth.
///
/// With `spread`, only the last rule applies. In addition, connections leave the leading lane if the node has two or more others.
///
/// The leading lane means nothing to a session that mostly uses other shards (`CatalogAffinity`). In both modes, such sessions even
/// out the lanes' numbers of connections instead, and also follow the last rule.
struct SessionPlacement {
  /// What a lane has published about itself.
  struct LaneLoad {
    var percent: Int
    var connections: Int
    /// False during one of the `pauses`.
    var attracts = true
  }

  private let own: LaneID
  private let mode: SessionLanes
  /// Nil for a lane that serves no clients. The connections include those that this round has sent.
  private var loads: [LaneLoad?]
  /// By lane: how many more connections may move there because it leads their database.
  private var vacancies: [Int]
  /// How many more connections leave to relieve this lane.
  private var reliefCount = 0
  /// The mean number of connections of the serving lanes, rounded up.
  private let equalShare: Int
  /// How many more connections may leave because this lane has more than `equalShare`. All lanes decide at the same time, so each
  /// gives away only its own surplus.
  private var surplusCount = 0
  /// The lanes that should attract no connections for a while, as a result of this round.
  private(set) var pauses: [(lane: LaneID, time: Nanoseconds)] = []

  private static let sparePercentMax = 50
  private static let busyPercentMax = 70
  private static let saturatedPercent = 85
  private static let measuringTime = Nanoseconds.seconds(2)
  private static let pauseAfterRelief = Nanoseconds.seconds(60)

  /// `loads` has an element for each lane. `activeCount` is the number of this lane's sessions that have had input since the last
  /// round.
  init(own: LaneID, mode: SessionLanes, loads: [LaneLoad?], activeCount: Int) {
    self.own = own
    self.mode = mode
    self.loads = loads
    vacancies = loads.map { load in
      guard mode == .auto, load?.attracts == true, let percent = load?.percent else { return 0 }
      return percent <= Self.sparePercentMax ? Int.max : percent <= Self.busyPercentMax ? 1 : 0
    }
    let counts = loads.compactMap { $0?.connections }
    equalShare = (counts.reduce(0, +) + counts.count - 1) / max(1, counts.count)
    // A move discards the session's plans, so the small differences that come and go with the clients are ignored.
    if let count = loads[own.index]?.connections, let fewest = counts.min(), count - fewest > max(2, equalShare / 4) {
      surplusCount = max(0, count - equalShare)
    }
    // A single session would only take its load along.
    if activeCount > 1, loads[own.index]?.percent ?? 0 >= Self.saturatedPercent {
      reliefCount = max(1, activeCount / 4)
    }
  }

  /// Returns the lane to which a connection should move, or nil if it stays. `leader` is the lane with this node's replica of
  /// its database, even if that is only a follower, and nil if there is none.
  mutating func takeDestination(leader: LaneID?, isActive: Bool) -> LaneID? {
    if let leader, leader != own, leader.index < vacancies.count, vacancies[leader.index] > 0 {
      vacancies[leader.index] -= 1
      if vacancies[leader.index] == 0 { pauses.append((leader, Self.measuringTime)) }
      return leader
    }
    if mode == .spread, leader == own, loads.count(where: { $0 != nil }) > 2 {
      return takeEmptiestLane(except: leader) { _ in true }
    }
    return takeRelief(except: leader, isActive: isActive)
  }

  /// Like `takeDestination`, for a session that gains nothing from the leading lane.
  mutating func takeDestinationWithoutAffinity(isActive: Bool) -> LaneID? {
    takeLaneBelowEqualShare() ?? takeRelief(except: nil, isActive: isActive)
  }

  /// A lane that is busy with few connections, or that has just needed relief, gets no more.
  private mutating func takeLaneBelowEqualShare() -> LaneID? {
    guard surplusCount > 0 else { return nil }
    surplusCount -= 1
    let percentMax = max(Self.sparePercentMax, loads[own.index]?.percent ?? 0)
    return takeEmptiestLane(except: nil) { [equalShare] load in
      load.connections < equalShare && load.attracts && load.percent <= percentMax
    }
  }

  private mutating func takeRelief(except leader: LaneID?, isActive: Bool) -> LaneID? {
    guard isActive, reliefCount > 0 else { return nil }
    reliefCount -= 1
    let lane = takeEmptiestLane(except: leader) { $0.percent <= Self.sparePercentMax }
    if lane != nil { pauses.append((own, Self.pauseAfterRelief)) }
    return lane
  }

  /// Returns the other lane with the fewest connections, and counts one more for it.
  private mutating func takeEmptiestLane(except leader: LaneID?, where accepts: (LaneLoad) -> Bool) -> LaneID? {
    var best: (index: Int, load: LaneLoad)?
    for case (let index, let load?) in loads.enumerated() {
      guard index != own.index, index != leader?.index, accepts(load) else { continue }
      if let best, (best.load.connections, best.load.percent) <= (load.connections, load.percent) { continue }
      best = (index, load)
    }
    guard let index = best?.index else { return nil }
    loads[index]?.connections += 1
    return LaneID(index: index)
  }
}
