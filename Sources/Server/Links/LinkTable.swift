import FSNode
import FSPrimitives
import FSRing
import FSTransport
import Logging

/// This node's outgoing links: one to each other node in the node directory, which can change at run time.
///
/// A link is looked up by node, or by the slot in its operations' tokens. The slot of a permanently closed link is
/// reused only when its socket has no operation in flight.
final class LinkTable {
  private static let lookupBackoffMin = Nanoseconds.seconds(1)
  private static let lookupBackoffMax = Nanoseconds.seconds(300)

  private let me: NodeID
  private let ring: Ring
  private let inbox: Inbox
  private let log: Logger
  private let settings: LinkSettings
  /// The links, sorted by node.
  private(set) var all: [Link] = []
  private var byNode: [NodeID: Link] = [:]
  private(set) var slots = SlotTable<Link>()
  /// Permanently closed links that still have operations in flight.
  private var leaving: [Link] = []
  /// The peers in the directory. A peer has no link until its address has been resolved.
  private var wanted: [(node: NodeID, address: String)] = []
  private var lookupAt = Instant.never
  private var lookupBackoff = LinkTable.lookupBackoffMin
  /// The generation of the directory that was last applied.
  private(set) var generation: UInt64 = 0

  init(me: NodeID, ring: Ring, inbox: Inbox, log: Logger, settings: LinkSettings) {
    self.me = me
    self.ring = ring
    self.inbox = inbox
    self.log = log
    self.settings = settings
  }

  func link(to node: NodeID) -> Link? { byNode[node] }

  /// The link that an operation in flight belongs to.
  func link(at slot: Int) -> Link {
    guard let link = slots[slot] else { preconditionFailure("a link keeps its slot while operations are in flight") }
    return link
  }

  // MARK: - Timers

  var nextDeadline: Instant {
    var earliest = lookupAt
    for link in all { earliest = min(earliest, link.nextDeadline) }
    return earliest
  }

  func tick(_ now: Instant) {
    for link in all { link.tick(now) }
    if !leaving.isEmpty { removeClosed() }
    if now >= lookupAt { openMissing(now, logsFailures: false) }
  }

  /// Sends this turn's output.
  func flush() { for link in all { link.flush() } }

  /// Shuts all links down gracefully when the process stops.
  func finish() { for link in all { link.finish() } }

  /// Switches to reloaded certificates.
  func adopt(_ context: TLSContext, _ now: Instant) {
    settings.context = context
    for link in all { link.adopt(context, now) }
  }

  // MARK: - Node directory

  /// Opens links to new nodes, closes links to removed nodes, and reopens links whose address has changed.
  func follow(_ directory: NodeDirectory, _ now: Instant) {
    generation = directory.generation
    wanted = directory.addresses.filter { $0.node != me }
    for link in all where !wanted.contains(where: { $0.node == link.peer && $0.address == link.target }) {
      let isGone = !wanted.contains { $0.node == link.peer }
      close(link, isGone ? "the peer was removed from the cluster" : "the peer's address changed", now)
    }
    lookupBackoff = Self.lookupBackoffMin
    openMissing(now, logsFailures: true)
  }

  private func close(_ link: Link, _ reason: String, _ now: Instant) {
    all.removeAll { $0 === link }
    byNode[link.peer] = nil
    leaving.append(link)
    link.close(reason, now)
  }

  /// Opens the missing links. Host names go to the system resolver, which blocks the event loop; numeric addresses and
  /// entries in /etc/hosts resolve immediately. Lookups happen only when the directory changes, and with exponential
  /// backoff for names that fail to resolve.
  private func openMissing(_ now: Instant, logsFailures: Bool) {
    lookupAt = .never
    for (node, address) in wanted where byNode[node] == nil {
      do throws(SocketAddress.ParseError) { open(node, address, try SocketAddress(address)) } catch {
        if logsFailures {
          log.warning(
            "cannot resolve a peer's address; retrying",
            metadata: ["peer": "\(node)", "address": "\(address)", "reason": "\(error.reason)"])
        }
        // Read the clock again, because the lookup may have been slow.
        lookupAt = ring.now() + lookupBackoff
      }
    }
    lookupBackoff = min(Nanoseconds(lookupBackoff.rawValue * 2), Self.lookupBackoffMax)
  }

  private func open(_ node: NodeID, _ target: String, _ address: SocketAddress) {
    let link = Link(
      node, index: slots.nextIndex, target: target, address: address, ring: ring, inbox: inbox, log: log,
      settings: settings)
    _ = slots.insert(link)
    byNode[node] = link
    all.insert(link, at: all.firstIndex { $0.peer > node } ?? all.count)
  }

  private func removeClosed() {
    for link in leaving where link.isClosed { slots.remove(link.index) }
    leaving.removeAll(where: \.isClosed)
  }
}
