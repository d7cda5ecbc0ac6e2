import FSPrimitives
import FSRing
import Glibc
import Logging

/// The body of `PUT /v1/faults`. Faults that are nil are left unchanged.
package struct FaultChange: Equatable, Sendable {
  var diskDelay: Nanoseconds?
  var pageReadDelay: Nanoseconds?
  var isDiskBroken: Bool?
  var isDiskFull: Bool?
  var networkDelay: Nanoseconds?
  var dropFrom: [NodeID]?
  /// The wall clock offset in seconds. Negative if the clock is behind.
  var clockAhead: Int64?
  var datacenterDelay: Nanoseconds?
  var isDatacenterCut: Bool?
  /// These two stall the event loop once: by using this much CPU time, or by blocking for this long.
  var loopSpin: Nanoseconds?
  var loopSleep: Nanoseconds?
  /// `.some(nil)` withdraws a trap that has not happened yet.
  var trap: InjectedTrap??

  /// The request as log fields.
  var fields: Logger.Metadata {
    var fields: Logger.Metadata = [:]
    if let diskDelay { fields["disk_delay"] = "\(diskDelay.wholeMilliseconds)ms" }
    if let pageReadDelay { fields["page_read_delay"] = "\(pageReadDelay.wholeMilliseconds)ms" }
    if let isDiskBroken { fields["disk_error"] = isDiskBroken ? "on" : "off" }
    if let isDiskFull { fields["disk_full"] = isDiskFull ? "on" : "off" }
    if let networkDelay { fields["network_delay"] = "\(networkDelay.wholeMilliseconds)ms" }
    if let dropFrom { fields["drop_from"] = "\(dropFrom)" }
    if let clockAhead { fields["clock_ahead"] = "\(clockAhead)s" }
    if let datacenterDelay { fields["datacenter_delay"] = "\(datacenterDelay.wholeMilliseconds)ms" }
    if let isDatacenterCut { fields["datacenter_cut"] = isDatacenterCut ? "on" : "off" }
    if let loopSpin { fields["loop_spin"] = "\(loopSpin.wholeMilliseconds)ms" }
    if let loopSleep { fields["loop_sleep"] = "\(loopSleep.wholeMilliseconds)ms" }
    if let trap { fields["trap"] = "\(trap?.site.rawValue ?? "off")" }
    return fields
  }
}

/// Injects disk, network and wall clock faults, and stalls, for tests. Exists only with the setting `faults: on`.
final class InjectedFaults: FaultLayer {
  /// The delay added to each write and sync of the log and the page file.
  private(set) var diskDelay = Nanoseconds.zero
  /// The delay added to each read of a page that the cache lacks.
  private var pageReadDelay = Nanoseconds.zero
  /// If true, each write and sync fails with EIO.
  private var isDiskBroken = false
  /// If true, growing a file fails with ENOSPC. Allocated space stays writable, as on a real full disk.
  private var isDiskFull = false
  /// The delay added to each receive from a peer. Data that arrives meanwhile may wait for the next receive, so it is
  /// delayed by up to twice as much.
  private var networkDelay = Nanoseconds.zero
  private var dropFrom: [NodeID] = []
  private var clockAhead: Int64 = 0
  /// The delay added in each direction to this node's requests to the other datacenter.
  private(set) var datacenterDelay = Nanoseconds.zero
  /// If true, those requests are lost.
  private(set) var isDatacenterCut = false
  /// The number of faults injected, which lets a test confirm that its fault took effect.
  private(set) var injected: UInt64 = 0
  /// Keeps the compiler from removing the work of `spin`.
  private(set) var spinResult = 0
  /// Returns whether the connection in a slot belongs to a peer.
  var isPeer: (_ slot: Int) -> Bool = { _ in false }

  func apply(_ change: FaultChange) {
    diskDelay = change.diskDelay ?? diskDelay
    pageReadDelay = change.pageReadDelay ?? pageReadDelay
    isDiskBroken = change.isDiskBroken ?? isDiskBroken
    isDiskFull = change.isDiskFull ?? isDiskFull
    networkDelay = change.networkDelay ?? networkDelay
    dropFrom = change.dropFrom ?? dropFrom
    clockAhead = change.clockAhead ?? clockAhead
    datacenterDelay = change.datacenterDelay ?? datacenterDelay
    isDatacenterCut = change.isDatacenterCut ?? isDatacenterCut
    if let time = change.loopSpin { spin(for: time) }
    if let time = change.loopSleep { Condition().wait(until: { false }, atMost: time, then: {}) }
  }

  /// Computes in its own frame rather than in libc, so that a test can find it in the stall's stack.
  @inline(never) private func spin(for time: Nanoseconds) {
    let end = threadCPUTime() + time
    while threadCPUTime() < end {
      var (value, step) = (spinResult, 0)
      while step < 1_000_000 { (value, step) = (value &* 31 &+ step, step + 1) }
      spinResult = value
    }
  }

  /// Applies the clock offset to a time in seconds since 1970.
  func wallSeconds(_ seconds: UInt64) -> UInt64 { UInt64(clamping: Int64(clamping: seconds) + clockAhead) }

  /// Returns whether to silently drop a hello, ping or payload from `peer`.
  func drops(from peer: NodeID) -> Bool {
    guard dropFrom.contains(peer.host) else { return false }
    injected += 1
    return true
  }

  func decide(_ operation: RingOperation, descriptor: Int32, token: UInt64, count: Int) -> Int32? {
    guard isDiskBroken || (isDiskFull && operation == .allocate), Self.changesDisk(token) else { return nil }
    injected += 1
    return isDiskBroken ? -EIO : -ENOSPC
  }

  func delay(of completion: Completion) -> Nanoseconds {
    var delay = Nanoseconds.zero
    if diskDelay > .zero, Self.changesDisk(completion.token) { delay = diskDelay }
    if pageReadDelay > .zero, Token.kind(of: completion.token) == .pageRead { delay = pageReadDelay }
    if networkDelay > .zero, receivesFromPeer(completion.token) { delay = networkDelay }
    if delay > .zero { injected += 1 }
    return delay
  }

  var touchesSockets: Bool { false }

  private static func changesDisk(_ token: UInt64) -> Bool {
    switch Token.kind(of: token) {
    case .logWrite, .segment, .pageWrite, .superblockWrite, .pageGrow, .pageSync, .manifest: true
    default: false
    }
  }

  private func receivesFromPeer(_ token: UInt64) -> Bool {
    switch Token.kind(of: token) {
    case .linkReceive: true
    case .receive: isPeer(Token.index(of: token))
    default: false
    }
  }
}
