import FSNode
import FSPrimitives
import Logging

/// The phases of a server, and the steps of its shutdown.
///
///     opening ─► serving ─► draining ─► closing ─► leaving ─► stopped
///
/// Each step of the shutdown has a deadline. A signal in any phase but `serving` stops the server immediately.
///
/// Each lane has its own phase. Lane 0 ends the drain for all of them, because a lane's requests may need the others.
final class Lifecycle {
  enum Phase: Equatable {
    /// The log's start block is being written.
    case opening
    case serving
    /// After SIGTERM: transferring leadership and finishing transactions and requests.
    case draining(until: Instant)
    /// No requests are pending, and the log is being sealed.
    case closing(until: Instant)
    /// Connections are being shut down.
    case leaving(until: Instant)
    case stopped
  }

  /// How far the drain of this lane's clients has come.
  private enum ClientDrain {
    case finishingTransactions(until: Instant)
    /// The remaining sessions have been terminated.
    case finishingRequests
    case finished
  }

  /// No connection shows whether the client of a row API transaction is still there. After this pause, it is taken to be gone.
  private static let clientPauseMax = Nanoseconds.seconds(5)

  private let node: Node
  private let inbox: Inbox
  private let clients: Clients
  private let sql: any SessionRunner
  private let links: LinkTable
  private let lanes: Lanes
  private let log: Logger
  private var clientDrain = ClientDrain.finishingTransactions(until: .never)
  private var isNodeDrained = false
  private var drainedLanes = 0
  private(set) var phase = Phase.opening

  init(node: Node, inbox: Inbox, clients: Clients, sql: any SessionRunner, links: LinkTable, lanes: Lanes, log: Logger)
  {
    self.lanes = lanes
    self.node = node
    self.inbox = inbox
    self.clients = clients
    self.sql = sql
    self.links = links
    self.log = log
  }

  /// When the current step of the shutdown times out.
  var nextDeadline: Instant {
    switch phase {
    case .draining(let until): if case .finishingTransactions(let earlier) = clientDrain { earlier } else { until }
    case .closing(let until), .leaving(let until): until
    case .opening, .serving, .stopped: Instant.never
    }
  }

  func beginServing() {
    precondition(phase == .opening, "a server begins to serve once")
    phase = .serving
  }

  /// Handles SIGTERM or SIGINT, in lane 0.
  func stop(signal number: Int32, at now: Instant) {
    switch phase {
    case .opening, .draining, .closing, .leaving:
      log.warning("stopping immediately", metadata: ["signal": "\(number)"])
      lanes.runInAll { $0.lifecycle.phase = .stopped }
    case .serving:
      log.info("draining: transferring leadership and finishing requests", metadata: ["signal": "\(number)"])
      lanes.runInAll { $0.lifecycle.beginDraining(at: now) }
    case .stopped: break
    }
  }

  private func beginDraining(at now: Instant) {
    phase = .draining(until: lanes.isFirst ? now + .seconds(30) : .never)
    clientDrain = .finishingTransactions(until: now + TransactionSettings.stopTime)
    clients.drain()
    inbox.put(.drainRequested)
  }

  /// Notes that this lane has transferred its leaderships and finished the requests that it had.
  func nodeDrained() { isNodeDrained = true }

  private func continueDraining(at now: Instant) {
    if case .finishingTransactions(let until) = clientDrain {
      if sql.count > 0 || node.hasAdvisoryLocks || node.hasInteractiveTransactions(usedWithin: Self.clientPauseMax) {
        guard now >= until || node.failure != nil else { return }
        log.warning("ending the transactions that are still open", metadata: ["sessions": "\(sql.count)"])
      }
      sql.terminateAll()
      clientDrain = .finishingRequests
    }
    guard case .finishingRequests = clientDrain, isNodeDrained, sql.count == 0, !node.hasTransactionCalls else {
      return
    }
    clientDrain = .finished
    laneDrained(at: now)
  }

  private func laneDrained(at now: Instant) {
    guard lanes.isFirst else { return lanes.run(in: LaneID(0)) { $0.lifecycle.laneDrained(at: now) } }
    drainedLanes += 1
    if drainedLanes == lanes.count, case .draining = phase { beginClosing(at: now) }
  }

  /// Takes the next step of the shutdown if it is due. Call at the end of each turn.
  func advance(isQuorumLost: Bool, at now: Instant) {
    switch phase {
    case .draining(let until) where now >= until:
      log.warning("drain timed out after 30 s", metadata: ["waiting": "\(node.waitingRequests)"])
      beginClosing(at: now)
    case .draining where lanes.isFirst && isQuorumLost && node.leader == nil:
      log.warning("ending the drain: requests cannot finish without a quorum")
      beginClosing(at: now)
    case .draining: continueDraining(at: now)
    case .closing(let until) where (node.isClosed || node.failure != nil) && !node.isWritingPeerMemory || now >= until:
      phase = .leaving(until: now + .milliseconds(500))
      clients.finishAll()
      links.finish()
    case .leaving(let until) where clients.connections.count == 0 || now >= until: phase = .stopped
    default: break
    }
  }

  private func beginClosing(at now: Instant) {
    lanes.runInAll { server in
      server.lifecycle.phase = .closing(until: now + .seconds(5))
      server.sql.sessions.terminateAll()
      server.inbox.put(.closeRequested)
    }
  }
}
