import FSPrimitives

/// Derives the cluster's time from the wall clocks of the nodes (Docs/Decisions/0317).
///
///     clocks of the voters:   11:00   12:00   (none)   12:00   18:00
///     in descending order:    18:00   12:00   12:00   11:00
///                                             └ the third of five, which a majority has reached
///
/// A node that is the only voter has nothing to compare with. It ignores a jump ahead until the operator confirms that.
///
/// Invariants:
/// - At least a majority of the voters has recently shown the cluster's time, or a later one.
/// - Without a confirmation, one reading of a lone node gains at most `tolerance` on the monotonic clock.
package struct ClusterClock {
  /// The nodes whose clocks decide.
  package enum Electorate: Equatable {
    /// This node has yet to learn of the cluster.
    case unknown
    /// This node is the only voter.
    case alone
    /// The nodes do not exchange their clocks, because the cluster is at version 3.
    case ownClock
    /// A majority of each list. There are two lists during a change of members.
    case majorities([[NodeID]])
  }

  /// How far this node's wall clock is from the cluster's time.
  package struct Difference: Equatable, Sendable {
    /// Negative if the clock is behind.
    package let microseconds: Int64
    /// Whether a lone node is waiting for `confirmJump`.
    package let isJump: Bool
    /// Whether it exceeds `tolerance`, and has lasted too long for a delayed message to explain it.
    package let isProblem: Bool
  }

  /// The largest difference that is not a problem, and the largest step that is not a jump. In microseconds.
  package static let tolerance: Int64 = 10_000_000
  /// A peer's reading counts for this long.
  private static let readingLifetime = Nanoseconds.seconds(10)
  /// A lone node whose clock was set back returns to the earlier time without a confirmation, unless this much has passed.
  private static let setbackMemory = Nanoseconds.seconds(3_600)

  private let me: NodeID
  package private(set) var own: ClockReading?
  /// The latest own reading that was not part of a jump or a setback.
  private var trusted: ClockReading?
  /// The latest reading of each peer. Iterated only where the order does not matter.
  private var peers: [NodeID: ClockReading] = [:]
  /// Since when each own reading has differed from the cluster's time by more than `tolerance`.
  private var differsSince: Instant?

  package init(me: NodeID) { self.me = me }

  // MARK: - Events

  package mutating func noteOwn(_ reading: ClockReading, among electorate: Electorate) {
    let now = reading.readAt
    own = reading
    peers = peers.filter { now < $0.value.readAt + Self.readingLifetime }
    if electorate != .alone || isContinuation(reading) { trusted = reading }
    let distance = abs(difference(at: now, among: electorate)?.microseconds ?? 0)
    differsSince = distance > Self.tolerance ? differsSince ?? now : nil
  }

  private func isContinuation(_ reading: ClockReading) -> Bool {
    guard let trusted else { return true }
    let step = reading.microseconds - trusted.microseconds(at: reading.readAt)
    guard step < -Self.tolerance else { return step <= Self.tolerance }
    return reading.readAt >= trusted.readAt + Self.setbackMemory
  }

  /// `reading` has the instant of its arrival, so the delay of the message makes the peer's clock seem earlier, which is safe.
  package mutating func note(_ reading: ClockReading, of peer: NodeID) { peers[peer] = reading }

  /// Accepts the wall clock of a lone node as it is.
  package mutating func confirmJump() {
    trusted = own
    differsSince = nil
  }

  // MARK: - Results

  /// Returns nil if too few clocks are known.
  package func estimate(at now: Instant, among electorate: Electorate) -> ClusterTimeEstimate? {
    agreedTime(at: now, among: electorate).map {
      ClusterTimeEstimate(agreed: ClockReading(microseconds: $0, readAt: now))
    }
  }

  /// Returns nil if too few clocks are known.
  package func difference(at now: Instant, among electorate: Electorate) -> Difference? {
    guard let own, let agreed = agreedTime(at: now, among: electorate) else { return nil }
    let microseconds = own.microseconds(at: now) - agreed
    let isLarge = abs(microseconds) > Self.tolerance
    let isJump = isLarge && electorate == .alone
    let hasLasted = differsSince.map { now > $0 + Self.readingLifetime } ?? false
    return Difference(microseconds: microseconds, isJump: isJump, isProblem: isJump || isLarge && hasLasted)
  }

  private func agreedTime(at now: Instant, among electorate: Electorate) -> Int64? {
    guard let own, let trusted else { return nil }
    #if PLANTED_BUGS
      if PlantedBug.clusterTimeIsOwnClock.isPlanted { return own.microseconds(at: now) }
    #endif
    switch electorate {
    case .unknown: return nil
    case .alone: return min(own.microseconds(at: now), trusted.microseconds(at: now))
    case .ownClock: return own.microseconds(at: now)
    case .majorities(let lists):
      let times = lists.compactMap { timeReached(byMajorityOf: $0, at: now) }
      return times.count == lists.count ? times.min() : nil
    }
  }

  private func timeReached(byMajorityOf voters: [NodeID], at now: Instant) -> Int64? {
    let readings = voters.compactMap { $0 == me ? own : peers[$0] }.filter { now < $0.readAt + Self.readingLifetime }
    let descending = readings.map { $0.microseconds(at: now) }.sorted(by: >)
    let majority = voters.count / 2 + 1
    return descending.count >= majority ? descending[majority - 1] : nil
  }
}
