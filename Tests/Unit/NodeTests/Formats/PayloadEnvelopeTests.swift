import FSEncoding
import FSPrimitives
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct PayloadEnvelopeTests {
  @Test func anEnvelopeHasItsGoldenBytes() throws {
    var envelope = PayloadEnvelope(
      incarnation: Incarnation(0x11), session: 0x0102_0304_0506_0708, sequence: 9)
    (envelope.nonce, envelope.blockSequence) = (0x22, 0x33)
    var payload = ByteWriter()
    PayloadEnvelope.reserve(in: &payload)
    payload.writeBytes([1, 2])
    envelope.patch(into: &payload)
    let golden: [UInt8] = [8, 7, 6, 5, 4, 3, 2, 1, 9, 0, 0, 0, 0, 0, 0, 0, 0x11, 0, 0, 0, 0, 0, 0, 0]
    let mark: [UInt8] = [0x22, 0, 0, 0, 0, 0, 0, 0, 0x33, 0, 0, 0, 0, 0, 0, 0]
    #expect(payload.bytes == golden + mark + [1, 2])
    #expect(try PayloadEnvelope(payload.bytes) == envelope)
  }

  @Test func aShortPayloadIsRejected() {
    for count in 0..<PayloadEnvelope.byteCount {
      #expect(throws: DecodeError.truncated) { try PayloadEnvelope([UInt8](repeating: 1, count: count)) }
    }
  }
}

@Suite struct OutboxTests {
  /// Drains the outbox. Returns each payload's sequence number and the IDs of its messages.
  private func take(_ outbox: inout Outbox, _ sent: inout UInt64) throws -> [(number: UInt64, ids: [UInt64])] {
    var payloads: [[UInt8]] = []
    outbox.take(envelope(7, 0), sent: &sent) { payloads.append($0) }
    return try payloads.map { payload in
      let envelope = try PayloadEnvelope(payload)
      #expect(envelope.session == 7 && envelope.incarnation == Incarnation(1))
      let ids = try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount).map { message -> UInt64 in
        guard case .statusRequest(let id) = message else { throw DecodeError.invalid("unexpected message") }
        return id
      }
      return (envelope.sequence, ids)
    }
  }

  @Test func messagesArePackedInOrderIntoNumberedPayloads() throws {
    var outbox = Outbox()
    var sent: UInt64 = 4
    // Each message has 13 bytes, so the second one fills a payload.
    for id in 1...5 { outbox.append(.statusRequest(id: UInt64(id)), payloadBytes: 20) }
    #expect(!outbox.isEmpty && outbox.bytes == 65)
    let first = try take(&outbox, &sent)
    #expect(first.map(\.number) == [5, 6, 7])
    #expect(first.map(\.ids) == [[1, 2], [3, 4], [5]])
    #expect(outbox.isEmpty && sent == 7)
    outbox.append(.statusRequest(id: 6), payloadBytes: 20)
    let second = try take(&outbox, &sent)
    #expect(second.map(\.number) == [8])
    #expect(second.map(\.ids) == [[6]])
  }

  @Test func aClearedOutboxProducesNoPayloads() throws {
    var outbox = Outbox()
    var sent: UInt64 = 0
    for id in 1...3 { outbox.append(.statusRequest(id: UInt64(id)), payloadBytes: 20) }
    outbox.clear()
    let taken = try take(&outbox, &sent)
    #expect(taken.isEmpty && sent == 0)
  }
}

@Suite struct ReplayWindowTests {
  @Test func aPayloadIsAcceptedOnce() {
    var window = ReplayWindow()
    let results = [1, 1, 2, 2, 1].map { window.accept(envelope(5, $0)) }
    #expect(results == [true, false, true, false, false])
  }

  @Test func latePayloadsAreAcceptedWithinTheWindow() {
    var window = ReplayWindow()
    let results = [100, 99, 37, 36, 99].map { window.accept(envelope(5, $0)) }
    #expect(results == [true, true, true, false, false])
  }

  @Test func anOlderSessionIsRejectedAndANewerOneResetsTheWindow() {
    var window = ReplayWindow()
    let envelopes: [(UInt64, UInt64)] = [(2, 50), (1, 51), (3, 1), (2, 52), (3, 1)]
    let results = envelopes.map { window.accept(envelope($0.0, $0.1)) }
    #expect(results == [true, false, true, false, false])
  }

  @Test func eachIncarnationHasItsOwnWindow() {
    var windows = ReplayWindows()
    func accept(_ incarnation: UInt64, _ session: UInt64, _ sequence: UInt64) -> Bool {
      windows.accept(PayloadEnvelope(incarnation: Incarnation(incarnation), session: session, sequence: sequence))
    }
    #expect(accept(1, 9, 1))
    #expect(accept(2, 1, 1) && accept(2, 1, 2) && !accept(2, 1, 1))
    // Payloads from the old incarnation arrive late and duplicated.
    #expect(!accept(1, 9, 1) && accept(1, 9, 2) && !accept(1, 8, 3))
    for other in 3...6 { #expect(accept(UInt64(other), 1, 1)) }
    #expect(!accept(6, 1, 1) && accept(1, 9, 1))
  }

  /// The reference model is the set of accepted sequence numbers and their maximum.
  @Test func reorderedAndDuplicatedPayloadsMatchTheModel() {
    var random = SeededRandom(seed: 3)
    var window = ReplayWindow()
    var taken: Set<UInt64> = []
    var highest: UInt64 = 0
    for _ in 0..<20_000 {
      let base = highest > 80 ? highest - 80 : 0
      let sequence = base + 1 + random.below(random.chance(1, outOf: 50) ? 300 : 85)
      let isNew = !taken.contains(sequence) && (sequence > highest || highest - sequence < 64)
      let result = window.accept(envelope(1, sequence))
      #expect(result == isNew)
      if isNew { taken.insert(sequence) }
      highest = max(highest, sequence)
    }
  }
}

private func envelope(_ session: UInt64, _ sequence: UInt64) -> PayloadEnvelope {
  PayloadEnvelope(incarnation: Incarnation(1), session: session, sequence: sequence)
}
