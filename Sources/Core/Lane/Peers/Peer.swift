import FSEncoding
import FSPlacement
import FSPrimitives
import FSRaft

/// The state of this node's link to another node.
package struct Peer {
  package let node: NodeID
  /// Whether payloads can be sent, directly or through a relay.
  package var isOpen = false
  package var route = PeerRoute()
  var outbox = Outbox()
  /// How often the link has opened in this process, and the payloads sent since it last opened.
  var opened: UInt64 = 0
  var sent: UInt64 = 0
  var received = ReplayWindows()
  /// When the last message arrived. Status messages do not count, because a failed node sends them too.
  package var heardAt = Instant.zero
  var openedAt = Instant.zero
  /// Whether the local Raft groups have been notified that the peer is silent.
  var isSilent = false
  /// The value of `sent` at the last heartbeat round.
  var sentBefore: UInt64 = 0
  /// The peer's latest report about itself.
  package var labels = NodeLabels()
  package var isDegraded = true
  package var disk: DiskUse?
  package var spaceBytes: UInt64?
  package var hasSpareCapacity = false
  /// Whether a payload was sent to the peer since the last heartbeat round.
  var hasSentInInterval: Bool { sent != sentBefore }

  mutating func takePayloads(
    of me: Incarnation, at mark: DirectoryMark, in generation: Generation, _ use: ([UInt8]) -> Void
  ) {
    outbox.take(envelope(of: me, at: mark, in: generation), sent: &sent, use)
  }

  /// Empties the outbox of another lane of this node.
  mutating func takeBatch(of me: Member, at mark: DirectoryMark, in generation: Generation) -> LaneBatch {
    var envelope = envelope(of: me.incarnation, at: mark, in: generation)
    sent += 1
    envelope.sequence = sent
    defer { outbox.clear() }
    return LaneBatch(
      sender: me.node, receiver: node, envelope: envelope, messages: outbox.values, byteCount: outbox.bytes)
  }

  @inline(__always)
  private func envelope(of me: Incarnation, at mark: DirectoryMark, in generation: Generation) -> PayloadEnvelope {
    var envelope = PayloadEnvelope(incarnation: me, session: mark.boot << 24 | opened & 0xFF_FFFF, sequence: 0)
    (envelope.nonce, envelope.blockSequence, envelope.generation) = (mark.nonce, mark.sequence, generation)
    return envelope
  }
}

/// One turn's messages for one peer, packed into payloads. Each payload starts with space for its envelope.
struct Outbox {
  private var writer = ByteWriter()
  private var payloads: [ByteWriter] = []
  /// Used instead of the payloads if the peer is another lane of this node.
  private(set) var values: [PeerMessage] = []
  /// The size of the queued messages.
  private(set) var bytes = 0
  /// The size of the last payload, capped. Used as the initial capacity of the next one.
  private var lastBytes = 0

  var isEmpty: Bool { bytes == 0 }

  mutating func append(_ message: PeerMessage, payloadBytes: Int) {
    append(message.byteCountGuess, payloadBytes: payloadBytes) { message.encode(into: &$0) }
  }

  mutating func append(value message: PeerMessage) {
    bytes += message.heldBytes
    values.append(message)
  }

  /// Equivalent to appending `.raft(message)`, but avoids a copy.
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
    // Add slack, because each field reserves space for its longest encoding.
    lastBytes = min(writer.count + 96, 32 << 10)
    payloads.append(writer)
    writer = ByteWriter()
  }

  /// Passes all payloads to `use` in order, numbering them after `sent`, and empties the outbox.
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
    if !values.isEmpty { values = [] }
    bytes = 0
    writer = ByteWriter()
  }
}
