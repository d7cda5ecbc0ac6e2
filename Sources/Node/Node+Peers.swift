import Placement
import Primitives
import Raft

/// Another node, as this one sends to it.
struct Peer {
  let node: NodeID
  var isOpen = false
  var outbox = Outbox()
  /// How often the link opened in this life, and how many payloads went out since.
  var opened: UInt64 = 0
  var sent: UInt64 = 0
  var received = ReplayWindows()
  /// When it last said something, but for its status: one that failed says that too.
  var heardAt = Instant.zero
  var openedAt = Instant.zero
  /// The groups here know that it gives no sign of life.
  var isSilent = false
  /// `sent` when signs of life were last due.
  var sentBefore: UInt64 = 0
  /// What it has reported of itself.
  var labels = NodeLabels()
  var isStrained = true
  var disk: DiskUse?
  /// It was sent something since.
  var hasSpoken: Bool { sent != sentBefore }

  init(node: NodeID) { self.node = node }

  mutating func takePayloads(
    of me: Incarnation, at mark: DirectoryMark, in generation: Generation, _ use: ([UInt8]) -> Void
  ) {
    var envelope = PayloadEnvelope(incarnation: me, session: mark.boot << 24 | opened & 0xFF_FFFF, sequence: 0)
    (envelope.nonce, envelope.blockSequence, envelope.generation) = (mark.nonce, mark.sequence, generation)
    outbox.take(envelope, sent: &sent, use)
  }
}

/// The messages of one turn for one peer, packed into payloads. A payload begins with room for its envelope.
struct Outbox {
  private var writer = ByteWriter()
  private var payloads: [ByteWriter] = []
  /// Of the messages that wait.
  private(set) var bytes = 0
  /// Of the last payload, within bounds: the next one is mostly like it.
  private var lastBytes = 0

  var isEmpty: Bool { bytes == 0 }

  mutating func append(_ message: PeerMessage, payloadBytes: Int) {
    append(message.byteCountGuess, payloadBytes: payloadBytes) { message.encode(into: &$0) }
  }

  /// The same as `.raft(message)`, without the copy.
  mutating func append(_ message: RaftMessage, payloadBytes: Int) {
    append(message.byteCountGuess, payloadBytes: payloadBytes) { $0.write(message) }
  }

  @inline(__always) private mutating func append(
    _ byteCountGuess: @autoclosure () -> Int, payloadBytes: Int, _ encode: (inout ByteWriter) -> Void
  ) {
    if writer.count == 0 { begin(byteCountGuess()) }
    let before = writer.count
    encode(&writer)
    bytes += writer.count - before
    if writer.count - PayloadEnvelope.byteCount >= payloadBytes { seal() }
  }

  private mutating func begin(_ byteCountGuess: Int) {
    writer = ByteWriter(capacity: max(PayloadEnvelope.byteCount + byteCountGuess, lastBytes))
    PayloadEnvelope.reserve(in: &writer)
  }

  private mutating func seal() {
    guard writer.count > 0 else { return }
    // Fields ask for room for their longest form.
    lastBytes = min(writer.count + 96, 32 << 10)
    payloads.append(writer)
    writer = ByteWriter()
  }

  /// Hands out all payloads in order, numbered on from `sent`; the outbox is empty again.
  mutating func take(_ envelope: PayloadEnvelope, sent: inout UInt64, _ use: ([UInt8]) -> Void) {
    seal()
    var envelope = envelope
    for index in payloads.indices {
      sent += 1
      envelope.sequence = sent
      envelope.patch(into: &payloads[index])
      use(payloads[index].bytes)
    }
    clear()
  }

  mutating func clear() {
    payloads.removeAll(keepingCapacity: true)
    bytes = 0
    writer = ByteWriter()
  }
}

extension Node {
  private func peerIndex(_ node: NodeID) -> Int? { peers.firstIndex { $0.node == node } }

  func isLinkOpen(_ node: NodeID) -> Bool { peerIndex(node).map { peers[$0].isOpen } ?? false }

  /// It has said something lately, as a leader does all the time, and anybody who answers.
  func isHeard(_ node: NodeID) -> Bool {
    isLinkOpen(node) && wasHeard(node, within: settings.raft.electionTimeoutMin)
  }

  func wasHeard(_ node: NodeID, within time: Nanoseconds) -> Bool {
    peerIndex(node).map { now - peers[$0].heardAt < time } ?? false
  }

  /// Puts a message into the peer's outbox; without an open link it is dropped, as the network may do at any time.
  func send(_ message: PeerMessage, to node: NodeID) {
    if let index = peerToSend(node) { peers[index].outbox.append(message, payloadBytes: settings.limits.payloadBytes) }
  }

  func send(_ message: RaftMessage) {
    guard let index = peerToSend(message.to.node) else { return }
    peers[index].outbox.append(message, payloadBytes: settings.limits.payloadBytes)
  }

  private func peerToSend(_ node: NodeID) -> Int? {
    guard let index = peerIndex(node), peers[index].isOpen else { return nil }
    return peers[index].outbox.bytes < settings.limits.outboxBytesMax ? index : nil
  }

  func sendOutboxes() {
    for index in peers.indices where !peers[index].outbox.isEmpty {
      let node = peers[index].node
      peers[index].takePayloads(of: settings.me.incarnation, at: admission.own, in: generation) {
        effects.sends.append((node, $0))
      }
    }
  }

  func linkOpened(_ node: NodeID) {
    guard let index = peerIndex(node) else { return }
    peers[index].isOpen = true
    peers[index].opened += 1
    peers[index].sent = 0
    peers[index].sentBefore = 0
    peers[index].openedAt = now
    peers[index].isSilent = false
    tellStarts(to: node)
    for replica in replicas { noteChanged(replica) }
    reporting.dueAt = now
    tellGroups(of: node) { .reachable($0) }
    routeWaiting()
  }

  func linkClosed(_ node: NodeID) {
    guard let index = peerIndex(node) else { return }
    peers[index].isOpen = false
    peers[index].outbox.clear()
    checkpoint.turns.lost(node)
    abandonForwards(to: node)
    statusPeerLost(node)
    tellGroups(of: node) { .unreachable($0) }
  }

  func setSilent(_ node: NodeID, _ isSilent: Bool) {
    guard let index = peerIndex(node) else { return }
    peers[index].isSilent = isSilent
  }

  /// True when it was silent.
  func setHeard(_ node: NodeID) -> Bool {
    guard let index = peerIndex(node) else { return false }
    peers[index].heardAt = now
    defer { peers[index].isSilent = false }
    return peers[index].isSilent
  }

  func forgetWhatWasSaid() {
    for index in peers.indices { peers[index].sentBefore = peers[index].sent }
  }

  func received(_ payload: [UInt8], from node: NodeID) {
    guard isOpen, let index = peerIndex(node) else { return }
    do throws(DecodeError) {
      let envelope = try PayloadEnvelope(payload)
      var messages = try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount)
      guard admits(envelope, messages, from: node) else { return }
      guard envelope.generation == generation else { return heardAcrossGenerations(envelope, messages, from: node) }
      let isNew = peers[index].received.accept(envelope)
      if messages.contains(where: \.isSignOfLife) { heard(node) }
      prefetchReplicas(of: messages)
      messages.drain { message in
        // Raft's messages may come twice; a client's request must not.
        if isNew || message.mayRepeat { handle(message, from: node) }
        #if PLANTED_BUGS
          if PlantedBug.forwardTwice.isPlanted, !isNew, !message.mayRepeat { handle(message, from: node) }
        #endif
      }
    } catch {
      statistics.payloadsUndecodable += 1
      effects.notices.append(.undecodable(from: node, error.message))
    }
  }

  func handle(_ message: PeerMessage, from node: NodeID) {
    if fault != nil {
      // A node that failed still says so to whoever asks; it does nothing else.
      if case .statusRequest(let id) = message { send(.statusReply(id: id, ownStatus()), to: node) }
      return
    }
    switch message {
    case .raft(let raft):
      // The link says who speaks; a message in another's name is not that node's.
      guard raft.from.node == node, raft.to == settings.me, let replica = knownReplica(raft.shard) else { return }
      guard Generation(of: raft.term) <= generation else { return }
      if raft.carriesEntries { noteRoom() }
      if raft.tellsOfLittleRoom { replica.votersRoom.lookAt = .zero }
      stepRaft(replica, .received(raft))
    case .forward(let shard, let id, let remaining, let responseBytesMax, let operation):
      receivedForward(
        shard, id: id, remaining: remaining, responseBytesMax: Int(responseBytesMax), operation, from: node)
    case .forwardReply(let id, let outcome): receivedForwardReply(id: id, outcome, from: node)
    case .statusRequest(let id): send(.statusReply(id: id, ownStatus()), to: node)
    case .statusReply(let id, let status): receivedStatus(id: id, status, from: node)
    case .snapshot(let shard, let message): replica(shard).map { snapshotSaid($0, message, from: node) }
    case .stateHash(let shard, let state): replica(shard).map { stateHashSaid($0, state, by: node) }
    case .alive, .recovery: break
    case .report(let report): reported(report, by: node)
    case .admission(let message): admissionSaid(message, by: node)
    case .checkpointing(let time):
      checkpoint.turns.heard(node, writesFor: min(time, settings.limits.checkpointTurnMax), at: now)
    }
  }

  /// Its table may have been created with the message before this one.
  func knownReplica(_ shard: ShardID) -> Replica? {
    if let replica = replica(shard) { return replica }
    if !isClosing { followTables() }
    return replica(shard)
  }
}
