import FSAPI
import FSPrimitives

/// Passes diagnostic requests to the drivers of this node and its peers, and collects their replies.
///
/// It uses neither Raft nor the disk, so it works without a quorum and on a node that has failed. Only the requesting node
/// keeps state. Lane 0 answers for the whole node.
///
/// Invariant: each round still waits for a node.
final class DiagnosticRelay {
  private struct Round {
    let id: UInt64
    let handle: RequestHandle
    let isForAllNodes: Bool
    var waiting: [(node: NodeID, deadline: Instant)] = []
    var answers: [DiagnosticAnswer] = []
  }

  private let lane: Lane
  private let peerSet: PeerSet
  private let router: RequestRouter
  private var rounds: [Round] = []
  /// When `expire` has work to do.
  private(set) var dueAt = Instant.never

  private static let roundsMax = 32
  /// How long a request for all nodes waits for a node that is known to be running.
  private static let gatherWait = Nanoseconds.seconds(3)

  init(lane: Lane, peerSet: PeerSet, router: RequestRouter) {
    (self.lane, self.peerSet, self.router) = (lane, peerSet, router)
  }

  private var me: NodeID { lane.settings.me.node }

  // MARK: - The requesting node

  func start(_ handle: RequestHandle, _ request: DiagnosticRequest, deadline: Instant) {
    if let node = request.node, node != me, !peerSet.isPeer(node) {
      let problem = Problem(.nodeNotFound, "There is no node \(node). GET /v1/nodes lists all nodes.")
      return router.finish(handle, Reply(problem))
    }
    guard rounds.count < Self.roundsMax else { return router.finish(handle, Reply(.overloaded)) }
    router.setStage(.waitingForStatus, of: handle)
    // A handle differs between boots, so a late reply to an earlier process matches no round.
    var round = Round(id: handle.rawValue, handle: handle, isForAllNodes: request.node == nil)
    let deadline = round.isForAllNodes ? min(deadline, lane.now + Self.gatherWait) : deadline
    for node in request.node.map({ [$0] }) ?? ([me] + peerSet.peers.map(\.node)).filter(\.isHost) {
      if node == me {
        query(id: round.id, request.kind, request.argument, from: me)
        round.waiting.append((node, deadline))
      } else if peerSet.isLinkOpen(node) {
        peerSet.send(.diagnosticRequest(id: round.id, request.kind, argument: request.argument), to: node)
        // A silent peer is asked too, but only briefly: a node that has failed sends no heartbeats, and still replies.
        let limit = peerSet.isHeard(node) ? deadline : lane.now + lane.settings.limits.statusWait
        round.waiting.append((node, min(deadline, limit)))
      } else {
        round.answers.append(unreachable(node, "\(me) has no connection to it"))
      }
    }
    rounds.append(round)
    finishRounds()
  }

  func received(id: UInt64, _ reply: Reply, from node: NodeID) {
    guard let index = rounds.firstIndex(where: { $0.id == id }) else { return }
    record(DiagnosticAnswer(node: node, reply: reply), in: index)
    finishRounds()
  }

  func peerLost(_ node: NodeID) {
    for index in rounds.indices { record(unreachable(node, "its connection to \(me) was closed"), in: index) }
    finishRounds()
  }

  func expire() {
    for index in rounds.indices {
      for (node, deadline) in rounds[index].waiting where deadline <= lane.now {
        record(unreachable(node, "it did not reply to \(me) in time"), in: index)
      }
    }
    finishRounds()
  }

  private func unreachable(_ node: NodeID, _ reason: String) -> DiagnosticAnswer {
    let text = "Node \(node) is unreachable: \(reason). Check that it is running."
    return DiagnosticAnswer(node: node, reply: Reply(Problem(.notReady, text)))
  }

  private func record(_ answer: DiagnosticAnswer, in index: Int) {
    guard let position = rounds[index].waiting.firstIndex(where: { $0.node == answer.node }) else { return }
    rounds[index].waiting.remove(at: position)
    rounds[index].answers.append(answer)
  }

  private func finishRounds() {
    let finished = rounds.filter(\.waiting.isEmpty)
    rounds.removeAll(where: \.waiting.isEmpty)
    dueAt = rounds.flatMap(\.waiting).map(\.deadline).min() ?? .never
    for round in finished {
      let reply =
        round.isForAllNodes
        ? Reply(outcome: .result, body: DiagnosticAnswer.encode(round.answers.sorted { $0.node < $1.node }))
        : round.answers[0].reply
      router.finish(round.handle, reply, isFinal: true)
    }
  }

  // MARK: - The reporting node

  func query(id: UInt64, _ kind: DiagnosticRequest.Kind, _ argument: [UInt8], from node: NodeID) {
    lane.effects.diagnosticQueries.append(DiagnosticQuery(requester: node, id: id, kind: kind, argument: argument))
  }

  func answered(_ query: DiagnosticQuery, _ report: Reply) {
    var reply = report
    if report.body.count > DiagnosticRequest.reportBytesMax {
      let text = "The report of \(me) exceeds the limit of \(DiagnosticRequest.reportBytesMax) bytes."
      reply = Reply(Problem(.tooLarge, text))
    }
    guard query.requester != me else { return received(id: query.id, reply, from: me) }
    peerSet.send(.diagnosticReply(id: query.id, reply), to: query.requester)
  }
}
