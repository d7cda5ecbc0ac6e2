import FSAPI
import FSPrimitives
import FSTables

/// Shares the pages of large rounds among the nodes of a standby. Each node's `LinkWorker` does the work.
///
///     this node    fetch ─►           ◄─ the next cursor     …     store in the transaction ─►       ◄─ the shards
///     a worker        requests the page and keeps its rows                          sends them to the shards' leaders
///
/// A worker that has failed gets no pages for a while, so the link also works if only this node reaches the primary.
package final class LinkWorkers {
  private typealias Completion = (LinkWorkMessage.Body) -> Void

  private let lane: Lane
  private let peerSet: PeerSet
  private let remote: LinkClient
  private let writer: IntentWriter
  private let own: LinkWorker

  /// The completions of the requests to workers, by page. Never iterated.
  private var calls: [UInt64: (number: UInt64, done: Completion)] = [:]
  private var lastNumber: UInt64
  private var turn = 0
  private var suspended: [(node: NodeID, until: Instant)] = []

  private static let suspensionTime = Nanoseconds.seconds(60)
  /// Longer than an election timeout, because cancelling a worker may cost the whole round.
  private static let silenceMax = Nanoseconds.seconds(1)
  private static let checkInterval = Nanoseconds.milliseconds(250)

  init(lane: Lane, peerSet: PeerSet, remote: LinkClient, writer: IntentWriter) {
    self.lane = lane
    self.peerSet = peerSet
    self.remote = remote
    self.writer = writer
    own = LinkWorker(lane: lane, peerSet: peerSet, remote: remote, writer: writer)
    lastNumber = lane.boot << 40
  }

  /// Has the next node in turn fetch a page. This node steps in if that fails.
  func fetch(_ request: LinkRequest, from peer: LinkRecord.Peer, then done: @escaping LinkClient.Completion) {
    guard let node = nextWorker() else { return remote.send(request, to: peer, then: done) }
    lastNumber += 1
    let id = lastNumber
    call(node, LinkWorkMessage(page: id, body: .fetch(request))) { [self] reply in
      guard case .fetched(let response, let rowCount) = reply else { return remote.send(request, to: peer, then: done) }
      done(.success(LinkPage(response: response, rowCount: Int(rowCount), keeper: (node, id))))
    }
  }

  /// Has the node that fetched a page store its rows.
  func store(_ page: LinkPage, in target: IntentTarget, then done: @escaping (StoredIntents) -> Void) {
    guard let (node, id) = page.keeper else {
      do throws(Problem) {
        return writer.store(try writer.rows(of: page.response.events), in: target, then: done)
      } catch { return done(StoredIntents(problem: error)) }
    }
    call(node, LinkWorkMessage(page: id, body: .store(target, catalogVersion: lane.system.latestVersion))) { reply in
      switch reply {
      case .stored(let holders): done(StoredIntents(holders: holders))
      case .failed(let problem): done(StoredIntents(problem: problem))
      default: done(StoredIntents(problem: .unexpectedResponse))
      }
    }
  }

  package func received(_ message: LinkWorkMessage, from node: NodeID) {
    let id = message.page
    switch message.body {
    case .fetch(let request): own.fetch(id, request, for: node)
    case .store(let target, let version): own.store(id, in: target, catalogVersion: version, for: node)
    case .fetched, .stored, .failed:
      guard let call = calls.removeValue(forKey: id) else { return }
      if case .failed(let problem) = message.body { suspend(node, problem) }
      lane.tasks.soon { call.done(message.body) }
    }
  }

  /// Drops all completions, which hold references to the components that are waiting.
  func cancelAll() { calls = [:] }

  /// Returns nil if it is this node's turn.
  private func nextWorker() -> NodeID? {
    suspended.removeAll { $0.until <= lane.now }
    let nodes = peerSet.peers.map(\.node).filter { node in
      node.isHost && peerSet.isHeard(node) && !suspended.contains { $0.node == node }
    }
    defer { turn = (turn + 1) % (nodes.count + 1) }
    return turn < nodes.count ? nodes[turn] : nil
  }

  private func suspend(_ node: NodeID, _ problem: Problem) {
    guard !suspended.contains(where: { $0.node == node }) else { return }
    suspended.append((node, lane.now + Self.suspensionTime))
    lane.effects.notices.append(.linkWorkerFailed(node, problem.detail))
  }

  private func call(_ node: NodeID, _ message: LinkWorkMessage, then done: @escaping Completion) {
    lastNumber += 1
    calls[message.page] = (lastNumber, done)
    peerSet.send(.linkWork(message), to: node)
    watch(node, page: message.page, call: lastNumber, until: lane.now + lane.settings.changes.linkTimeout)
  }

  /// Fails a call at its deadline, or as soon as the worker falls silent.
  private func watch(_ node: NodeID, page: UInt64, call number: UInt64, until deadline: Instant) {
    lane.tasks.at(lane.now + Self.checkInterval) { [self] in
      guard calls[page]?.number == number else { return }
      let isAlive =
        peerSet.isLinkOpen(node) && peerSet.wasHeard(node, within: lane.settings.raft.extended(Self.silenceMax))
      if lane.now < deadline, isAlive { return watch(node, page: page, call: number, until: deadline) }
      let problem = Problem(.deadlineExceeded, "Node \(node) did not finish its part of a round in time.")
      received(LinkWorkMessage(page: page, body: .failed(problem)), from: node)
    }
  }
}
