import FSNode
import FSPrimitives
import FSRing
import FSTransport
import Logging

/// This node's outgoing links: one to each other node in the node directory, which can change at run time.
///
/// A link is looked up by node, or by the slot in its operations' tokens. The slot of a permanently closed link is
/// reused only when its socket has no operation in flight.
///
/// While a link is down, the peer's host names are looked up once a second, in the background.
final class LinkTable {
  private static let lookupInterval = Nanoseconds.seconds(1)

  private let me: NodeID
  /// The `peers` setting.
  private let configured: [ServerConfiguration.Peer]
  let resolver: Resolver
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
  private var lookupAt = Instant.never
  /// The generation of the directory that was last applied.
  private(set) var generation: UInt64 = 0

  init(
    me: NodeID, configured: [ServerConfiguration.Peer], resolver: Resolver, ring: Ring, inbox: Inbox, log: Logger,
    settings: LinkSettings
  ) {
    self.me = me
    self.configured = configured
    self.resolver = resolver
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
    if now >= lookupAt { lookUp(now) }
  }

  /// Sends this turn's output.
  func flush() { for link in all { link.flush() } }

  /// Shuts all links down gracefully when the process stops.
  func finish() { for link in all { link.finish() } }

  /// Switches to reloaded certificates.
  func install(_ context: TLSContext, _ now: Instant) {
    settings.context = context
    for link in all { link.install(context, now) }
  }

  // MARK: - Node directory

  /// Opens links to new `peers`, updates the addresses of the others, and closes all further links for the given reason.
  func follow(_ peers: [NodeID], of node: Node, reason: String, _ now: Instant) {
    generation = node.nodeDirectory.generation
    let wanted = node.nodeDirectory.addresses.filter { peers.contains($0.node) }
    for link in all where !wanted.contains(where: { $0.node == link.peer }) { close(link, reason, now) }
    for (peer, address) in wanted {
      let candidates = PeerAddresses(
        directory: address, incarnation: node.nodeDirectory.incarnation(of: peer),
        configured: configured.first { $0.node == peer }?.address, announced: byNode[peer]?.candidates.announced)
      let link = byNode[peer] ?? open(peer, candidates)
      let hasMoved = link.candidates.directory != address
      link.update(candidates, resolver, now)
      if hasMoved { link.leaveReplacedIncarnation(now) }
    }
    lookUp(now)
  }

  private func close(_ link: Link, _ reason: String, _ now: Instant) {
    all.removeAll { $0 === link }
    byNode[link.peer] = nil
    leaving.append(link)
    link.close(reason, now)
  }

  private func open(_ node: NodeID, _ candidates: PeerAddresses) -> Link {
    let link = Link(
      node, index: slots.nextIndex, candidates: candidates, ring: ring, inbox: inbox, log: log, settings: settings)
    _ = slots.insert(link)
    byNode[node] = link
    all.insert(link, at: all.firstIndex { $0.peer > node } ?? all.count)
    return link
  }

  private func removeClosed() {
    for link in leaving where link.isClosed { slots.remove(link.index) }
    leaving.removeAll(where: \.isClosed)
  }

  // MARK: - Addresses

  /// Takes the address that a peer has announced on its own link to this node.
  func greeted(by hello: Hello, isAccepted: Bool, _ now: Instant) {
    guard let link = byNode[hello.node], !hello.address.isEmpty else { return }
    var candidates = link.candidates
    candidates.announced = (hello.address, hello.incarnation)
    link.update(candidates, resolver, now)
    if candidates.isCurrent(hello.incarnation) { link.leaveReplacedIncarnation(now) }
    if isAccepted { link.leaveOtherProcess(than: hello, now) }
    lookUp(now)
  }

  /// Starts the lookups for the links that are down.
  private func lookUp(_ now: Instant) {
    let names = Set(all.flatMap(\.candidates.names))
    resolver.retain(names)
    lookupAt = names.contains { SocketAddress(numeric: $0) == nil } ? now + Self.lookupInterval : .never
    for link in all where !link.isOpen {
      for name in link.candidates.names { resolver.refresh(name, at: now) }
    }
  }

  func lookupsFinished(_ result: Int32, _ now: Instant) {
    let failing = resolver.complete(result)
    for link in all {
      link.update(link.candidates, resolver, now)
      for name in link.candidates.names where failing.contains(name) {
        log.warning(
          "cannot resolve a peer's address; retrying",
          metadata: ["peer": "\(link.peer)", "address": "\(name)", "reason": "\(resolver.failure(of: name) ?? "")"])
      }
    }
  }

  /// The host names that do not resolve, of the peers that are unreachable.
  var problems: [String] {
    all.filter { !$0.isOpen }.flatMap { link in
      link.candidates.names.compactMap { name in
        resolver.failure(of: name).map { "\(me) cannot resolve \(name), the address of \(link.peer): \($0)" }
      }
    }
  }
}
