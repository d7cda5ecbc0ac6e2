/// An outgoing connection to another node: `filestore-peer/1` over mutual TLS or plaintext.
package final class PeerConnection {
  package enum Event: Equatable, Sendable {
    case opened
    /// Frames may have arrived. Call `nextFrame` until it returns nil before doing anything else.
    case frames
    case failed(Failure)
    case ended
  }

  package enum Failure: Error, Equatable, Sendable, CustomStringConvertible {
    case tls(TLSFailure)
    case frame(PeerFrameError)

    package var description: String {
      switch self {
      case .tls(let failure): failure.text
      case .frame(let error): error.description
      }
    }
  }

  private let channel: Channel
  private let scratch: TransportScratch
  private let output = OutputPair()
  private let reader = PeerFrameReader()
  private let writer = PeerFrameWriter()
  @exclusivity(unchecked) private var events: [Event] = []
  @exclusivity(unchecked) private var eventsTaken = 0
  @exclusivity(unchecked) private var isOpen = false
  @exclusivity(unchecked) private var isOver = false

  /// Creates a connection. `context` must be configured for `.peer`, or nil for plaintext.
  package init(_ context: TLSContext?, expecting expectation: Channel.Expectation, scratch: TransportScratch) {
    channel = context.map { Channel($0, expecting: expectation) } ?? Channel()
    self.scratch = scratch
  }

  /// Switches to the CAs of a reloaded context. Returns false if they no longer include the CA of the peer's certificate.
  package func install(_ context: TLSContext) -> Bool { channel.install(context) }

  package var identity: PeerIdentity { channel.identity }

  package func start() {
    channel.start(output: output.filling)
    if !channel.isSecure { output.filling.append(PeerProtocol.preface) }
    noteState()
  }

  package func receive(_ bytes: UnsafeRawBufferPointer) {
    if isOver { return }
    let plaintext = channel.receive(bytes, scratch: scratch.plaintext, output: output.filling)
    noteState()
    if plaintext.count > 0 {
      reader.receive(plaintext)
      events.append(.frames)
    }
    switch channel.state {
    case .failed(let failure): end(.failed(.tls(failure)))
    case .ended: end(.ended)
    case .handshaking, .open: break
    }
  }

  package func inputEnded() { end(.ended) }

  package func nextEvent() -> Event? {
    if eventsTaken < events.count {
      eventsTaken += 1
      return events[eventsTaken - 1]
    }
    events.removeAll(keepingCapacity: true)
    eventsTaken = 0
    return nil
  }

  package func nextFrame() -> UnsafeRawBufferPointer? {
    do throws(PeerFrameError) { return try reader.next() } catch {
      end(.failed(.frame(error)))
      return nil
    }
  }

  /// Queues a frame for the next `takeOutput`. The frame is dropped before `.opened` and after the connection has
  /// ended.
  package func sendFrame(_ payload: UnsafeRawBufferPointer) {
    guard isOpen, !isOver else { return }
    writer.append(payload)
  }

  package func takeOutput() -> UnsafeRawBufferPointer? {
    if output.isSending { return nil }
    writer.flush(channel, output: output.filling)
    return output.take()
  }

  package func didSend(_ count: Int) -> UnsafeRawBufferPointer? { output.didSend(count) }
  /// The number of bytes waiting to be sent. It grows if the peer is slow.
  package var outputBytes: Int { output.count + writer.count }

  package func finish() {
    writer.flush(channel, output: output.filling)
    channel.finish(output: output.filling)
    end(.ended)
  }

  package var isFinished: Bool { output.isEmpty && isOver }

  private func noteState() {
    guard !isOpen, channel.state == .open else { return }
    if channel.isSecure, channel.selectedProtocol != .peer {
      return end(.failed(.tls(TLSFailure(.noCommonProtocol, "the server does not speak filestore-peer/1"))))
    }
    isOpen = true
    events.append(.opened)
  }

  private func end(_ event: Event) {
    if isOver { return }
    isOver = true
    events.append(event)
  }
}
