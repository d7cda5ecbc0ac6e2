import Glibc
import Logging
import Primitives
import Ring

/// What `PUT /v1/faults` asks for; what it does not name stays as it is.
package struct FaultOrder: Equatable {
  var diskDelay: Nanoseconds?
  var isDiskBroken: Bool?
  var isDiskFull: Bool?
  var networkDelay: Nanoseconds?
  var deafTo: [NodeID]?
  /// In seconds, below zero when it is behind.
  var clockAhead: Int64?

  /// For the log.
  var fields: Logger.Metadata {
    var fields: Logger.Metadata = [:]
    if let diskDelay { fields["disk_delay"] = "\(diskDelay.wholeMilliseconds)ms" }
    if let isDiskBroken { fields["disk_error"] = isDiskBroken ? "on" : "off" }
    if let isDiskFull { fields["disk_full"] = isDiskFull ? "on" : "off" }
    if let networkDelay { fields["network_delay"] = "\(networkDelay.wholeMilliseconds)ms" }
    if let deafTo { fields["deaf_to"] = "\(deafTo)" }
    if let clockAhead { fields["clock_ahead"] = "\(clockAhead)s" }
    return fields
  }
}

/// Harms this node's disk, network and wall clock, for tests. Only with the setting `faults: on`.
final class InjectedFaults: FaultLayer {
  /// By so much each write and flush, of the log and of pages, completes later than it did.
  private(set) var diskDelay = Nanoseconds.zero
  /// Each of them fails with EIO.
  private var isDiskBroken = false
  /// No file grows (ENOSPC); what files have can be written, as on a real full disk.
  private var isDiskFull = false
  /// By so much each receive from another node completes later. What arrives meanwhile waits for the next one: up to twice as long.
  private var networkDelay = Nanoseconds.zero
  private var deafTo: [NodeID] = []
  private var clockAhead: Int64 = 0
  /// How often something was harmed: by this a test knows that its fault was met.
  private(set) var injected: UInt64 = 0
  /// Whether another node speaks on the connection in this slot.
  var isPeer: (_ slot: Int) -> Bool = { _ in false }

  func take(_ order: FaultOrder) {
    diskDelay = order.diskDelay ?? diskDelay
    isDiskBroken = order.isDiskBroken ?? isDiskBroken
    isDiskFull = order.isDiskFull ?? isDiskFull
    networkDelay = order.networkDelay ?? networkDelay
    deafTo = order.deafTo ?? deafTo
    clockAhead = order.clockAhead ?? clockAhead
  }

  /// Seconds since 1970, as the node believes.
  func wallSeconds(_ seconds: UInt64) -> UInt64 { UInt64(clamping: Int64(clamping: seconds) + clockAhead) }

  /// Whether a greeting, ping or payload that just came from this node is lost. Nobody tells the sender.
  func drops(from peer: NodeID) -> Bool {
    guard deafTo.contains(peer) else { return false }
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
    if networkDelay > .zero, receivesFromPeer(completion.token) { delay = networkDelay }
    if delay > .zero { injected += 1 }
    return delay
  }

  var touchesSockets: Bool { false }

  private static func changesDisk(_ token: UInt64) -> Bool {
    switch Token.kind(of: token) {
    case .logWrite, .segment, .pageWrite, .superblockWrite, .pageGrow, .pageSync: true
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
