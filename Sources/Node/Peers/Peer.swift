import FSPlacement
import FSPrimitives
import FSRaft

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
  var isDegraded = true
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
