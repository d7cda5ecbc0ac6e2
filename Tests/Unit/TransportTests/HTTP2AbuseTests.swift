import FSPrimitives
import Testing

@testable import FSTransport

/// Misbehaving and malicious HTTP/2 clients.
@Suite struct HTTP2AbuseTests {
  /// A server in plain text that is fed bytes by hand.
  final class Victim {
    let server: ServerConnection
    let budget = BodyBudget(limitBytes: 8 << 20)
    var events: [ServerConnection.Event] = []
    var now = Instant(nanoseconds: 1_000_000_000)
    var output: [UInt8] = []

    init(_ limits: HTTPLimits = HTTPLimits(), preface: Bool = true) {
      server = ServerConnection(nil, scratch: TransportScratch(), limits: limits, budget: budget)
      if preface { feed(Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + frame(4, 0, 0)) }
    }

    func feed(_ bytes: [UInt8]) {
      bytes.withUnsafeBytes { server.receive($0, at: now) }
      while let event = server.nextEvent() { events.append(event) }
      while let out = server.takeOutput() {
        output.append(contentsOf: out)
        _ = server.didSend(out.count)
      }
    }

    var failure: String? {
      for case .failed(let failure) in events { return failure.description }
      return nil
    }

    /// The type and output offset of each frame that was sent.
    var frames: [(kind: UInt8, at: Int)] {
      var found: [(kind: UInt8, at: Int)] = []
      var at = 0
      while at + 9 <= output.count {
        found.append((output[at + 3], at))
        at += 9 + (Int(output[at]) << 16 | Int(output[at + 1]) << 8 | Int(output[at + 2]))
      }
      return found
    }

    var pausedUntil: Instant? { server.session?.throttle.pausedUntil(at: now) }

    var sent: [UInt8] { frames.map(\.kind) }

    /// The error code of the GOAWAY that was sent.
    var goAway: UInt32? {
      guard let (_, at) = frames.first(where: { $0.kind == 7 }) else { return nil }
      return output[at + 13..<at + 17].reduce(0) { $0 << 8 | UInt32($1) }
    }
  }

  @Test func aFloodOfResetsPausesTheConnectionAndStartsNoRequest() {
    let victim = Victim()
    for i in 0..<4000 { victim.feed(request(UInt32(i) * 2 + 1, ends: true) + reset(UInt32(i) * 2 + 1)) }
    #expect(victim.failure == nil && victim.goAway == nil && victim.events == [.opened(.http2)])
    // The burst allowance covers half of the resets. The other half and the initial SETTINGS determine the pause.
    let until = victim.now + .microseconds(1_000_500)
    #expect(victim.pausedUntil == until)
    victim.now = until
    #expect(victim.pausedUntil == nil)
  }

  /// Go's client sends a PING along with a reset.
  @Test func fourHundredCancellationsASecondAreNotThrottled() {
    let victim = Victim()
    for i in 0..<4000 {
      victim.now = victim.now + .microseconds(2500)
      victim.feed(request(UInt32(i) * 2 + 1, ends: true))
      victim.feed(reset(UInt32(i) * 2 + 1) + frame(6, 0, 0, [UInt8](repeating: 0, count: 8)))
      if victim.pausedUntil != nil { break }
    }
    #expect(victim.failure == nil && victim.goAway == nil && victim.pausedUntil == nil)
  }

  @Test func floodsOfControlFramesPauseTheConnection() {
    let floods: [[UInt8]] = [
      frame(6, 0, 0, [UInt8](repeating: 0, count: 8)),  // PING
      frame(4, 0, 0),  // SETTINGS
      frame(2, 0, 1, [0, 0, 0, 0, 1]),  // PRIORITY
      frame(0, 0, 1),  // empty DATA
      frame(8, 0, 0, [0, 0, 0, 1]),  // WINDOW_UPDATE
    ]
    for (i, flood) in floods.enumerated() {
      var limits = HTTPLimits()
      limits.windowUpdatesPerSecond = 2000
      let victim = Victim(limits)
      victim.feed(request(1, ends: false))
      for _ in 0..<2500 { victim.feed(flood) }
      #expect(victim.failure == nil && victim.pausedUntil != nil, "flood \(i)")
    }
  }

  /// Until a client acknowledges the stream limit, each of its excess requests is rejected individually.
  @Test func unreadRejectionsEndTheConnection() {
    let victim = Victim()
    for i in 0..<20_000 where victim.failure == nil {
      request(UInt32(i) * 2 + 1, ends: false).withUnsafeBytes { victim.server.receive($0, at: victim.now) }
      while let event = victim.server.nextEvent() { victim.events.append(event) }
    }
    #expect(victim.failure?.contains("too many frames") == true, "\(victim.failure ?? "no failure")")
  }

  @Test func bytesBlockedByFlowControlAreCounted() {
    let victim = Victim()
    victim.feed(frame(4, 0, 0, [0, 4, 0, 0, 0, 0]) + request(1, ends: true) + request(3, ends: true))
    let handles = victim.events.compactMap { if case .http(.request(let handle)) = $0 { handle } else { nil } }
    let session = victim.server.http2!
    for handle in handles { session.respond(handle, String(repeating: "a", count: 1000), HeaderBlock()) }
    victim.feed([])
    #expect(handles.count == 2 && session.waitingBytes == 2000 && session.bodyBytesSent == 0)
    victim.feed(frame(8, 0, 1, [0, 0, 1, 0]))
    #expect(session.waitingBytes == 1744 && session.bodyBytesSent == 256)
    victim.feed(reset(1))
    #expect(session.waitingBytes == 1000)
    victim.feed(frame(8, 0, 3, [0, 0, 4, 0]))
    #expect(session.waitingBytes == 0 && session.bodyBytesSent == 1256 && session.openStreams == 0)
  }

  @Test func oversizedHeadersAreRejectedAndEndlessOnesEndTheConnection() {
    var limits = HTTPLimits()
    limits.headerBytesMax = 4096
    let victim = Victim(limits)
    victim.feed(request(1, ends: true, extra: literal("x-large", String(repeating: "a", count: 5000))))
    guard case .http(.rejected(let handle, .headersTooLarge))? = victim.events.last else {
      Issue.record("\(victim.events)")
      return
    }
    let head = HeaderBlock()
    victim.server.http2?.respond(handle, "too large", head, status: 431)
    victim.feed(request(3, ends: true))
    #expect(victim.failure == nil)
    #expect(victim.server.http2?.counters == .init(requests: 1, resetsReceived: 0, rejected: 1))

    let other = Victim(limits)
    var fields: [UInt8] = []
    for _ in 0..<3 { fields += literal("x-large", String(repeating: "a", count: 15000)) }
    var block = frame(1, 1, 1, pseudo)
    let parts = stride(from: 0, to: fields.count, by: 16000).map { Array(fields[$0..<min($0 + 16000, fields.count)]) }
    for (i, part) in parts.enumerated() { block += frame(9, i == parts.count - 1 ? 4 : 0, 1, part) }
    other.feed(block)
    #expect(other.failure != nil)
    #expect(other.server.isFinished)
  }

  @Test func anOversizedBodyIsRejectedWhenDeclaredOrReceived() {
    var limits = HTTPLimits()
    limits.bodyBytesMax = 100_000
    limits.discardBytesMax = 200_000
    let victim = Victim(limits)
    victim.feed(request(1, ends: false, extra: literal("content-length", "100001")))
    guard case .http(.rejected(let announced, .bodyTooLarge))? = victim.events.last else {
      Issue.record("\(victim.events)")
      return
    }
    let head = HeaderBlock()
    victim.server.http2?.respond(announced, "too large", head, status: 413)
    victim.feed(request(3, ends: false))
    for _ in 0..<7 { victim.feed(frame(0, 0, 3, [UInt8](repeating: 1, count: 16000))) }
    guard case .http(.rejected(let arrived, .bodyTooLarge))? = victim.events.last else {
      Issue.record("\(victim.events)")
      return
    }
    #expect(victim.failure == nil)
    victim.server.http2?.respond(arrived, "too large", head, status: 413)
    victim.feed([])
    #expect(!victim.sent.contains(3), "an early reset would make curl lose the response")
    victim.output = []
    for _ in 0..<20 { victim.feed(frame(0, 0, 3, [UInt8](repeating: 1, count: 16000))) }
    #expect(victim.sent.contains(3), "an endless upload is reset")
    #expect(victim.server.http2?.openStreams == 1)
    #expect(victim.budget.usedBytes == 0)
  }

  @Test func bodiesOfAllConnectionsShareOneBudget() {
    let victim = Victim()
    var id: UInt32 = 1
    var fed = 0
    while fed < 9 << 20, victim.events.last.map({ if case .http(.rejected) = $0 { false } else { true } }) ?? true {
      if fed % 160_000 == 0 {
        victim.feed(request(id, ends: false))
        id += 2
      }
      victim.feed(frame(0, 0, id - 2, [UInt8](repeating: 1, count: 16000)))
      fed += 16000
    }
    guard case .http(.rejected(_, .overBudget))? = victim.events.last else {
      Issue.record("\(String(describing: victim.events.last)) after \(fed)")
      return
    }
    #expect(victim.budget.usedBytes <= 8 << 20)
    victim.server.inputEnded()
    #expect(victim.budget.usedBytes == 0)
  }

  @Test func aTruncatedUploadLeavesNothingBehind() {
    let victim = Victim()
    victim.feed(request(1, ends: false, extra: literal("content-length", "100")))
    victim.feed(frame(0, 1, 1, [UInt8](repeating: 1, count: 50)))  // ends 50 bytes early
    #expect(victim.events == [.opened(.http2)])
    #expect(victim.server.http2?.openStreams == 0)
    #expect(victim.budget.usedBytes == 0)
  }

  @Test func requestsThatNeverBecomeCompleteExpire() {
    let victim = Victim()
    victim.feed(request(1, ends: false))
    let before = victim.now
    victim.now = victim.now + .seconds(10)
    victim.feed(request(3, ends: false))
    #expect(victim.server.http2?.expireIncomplete(startedBefore: before + .seconds(1)) == 1)
    victim.feed(frame(0, 0, 3, [1]))
    #expect(victim.server.http2?.openStreams == 1)
  }

  @Test func garbageFramesNeverCrashTheProcess() {
    var random = SeededRandom(seed: 7)
    for _ in 0..<300 {
      let victim = Victim()
      for _ in 0..<20 {
        let size = Int(random.below(60))
        var bytes = frame(
          UInt8(random.below(11)), UInt8(random.below(64)), UInt32(random.below(6)),
          (0..<size).map { _ in UInt8(truncatingIfNeeded: random.next()) })
        if random.chance(1, outOf: 4) { bytes[Int(random.below(UInt64(bytes.count)))] ^= 0xFF }
        victim.feed(bytes)
        if victim.failure != nil { break }
      }
      victim.server.inputEnded()
      while victim.server.nextEvent() != nil {}
      #expect(victim.budget.usedBytes == 0)
    }
  }
}

// MARK: Handcrafted frames

func frame(_ type: UInt8, _ flags: UInt8, _ stream: UInt32, _ payload: [UInt8] = []) -> [UInt8] {
  let size = payload.count
  return [
    UInt8(size >> 16), UInt8(size >> 8 & 255), UInt8(size & 255), type, flags, UInt8(stream >> 24),
    UInt8(stream >> 16 & 255),
    UInt8(stream >> 8 & 255), UInt8(stream & 255),
  ] + payload
}

/// :method POST, :scheme http, :path /, by HPACK's static table, and :authority a.
let pseudo: [UInt8] = [0x83, 0x86, 0x84, 0x01, 1, 97]

func request(_ stream: UInt32, ends: Bool, extra: [UInt8] = []) -> [UInt8] {
  frame(1, ends ? 5 : 4, stream, pseudo + extra)
}

func reset(_ stream: UInt32) -> [UInt8] { frame(3, 0, stream, [0, 0, 0, 8]) }

/// A header field without indexing and without Huffman.
func literal(_ name: String, _ value: String) -> [UInt8] {
  [0x00] + prefixed(name.utf8.count) + Array(name.utf8) + prefixed(value.utf8.count) + Array(value.utf8)
}

private func prefixed(_ count: Int) -> [UInt8] {
  if count < 127 { return [UInt8(count)] }
  var bytes: [UInt8] = [127]
  var rest = count - 127
  while rest >= 128 {
    bytes.append(UInt8(rest & 127) | 128)
    rest >>= 7
  }
  return bytes + [UInt8(rest)]
}
