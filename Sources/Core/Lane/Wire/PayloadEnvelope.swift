import FSEncoding
import FSPrimitives

/// The header of a payload, which lets the receiver detect duplicates. It identifies the sender's data directory, its
/// session (the boot number and how often the link has opened since) and the payload's sequence in that session.
///
///     offset  size  field
///          0     8  session
///          8     7  sequence in the session, from 1
///         15     1  the sender's generation
///         16     8  incarnation of the data directory; boot numbers restart at 1 in a new directory
///         24     8  nonce of the boot
///         32     8  sequence of the last log block that the boot relies on
package struct PayloadEnvelope: Equatable, Sendable {
  package static let byteCount = 40
  package var incarnation: Incarnation
  var session: UInt64
  var sequence: UInt64
  package var generation = Generation.zero
  var nonce: UInt64 = 0
  var blockSequence: UInt64 = 0

  var mark: DirectoryMark { DirectoryMark(boot: session >> 24, nonce: nonce, sequence: blockSequence) }

  init(incarnation: Incarnation, session: UInt64, sequence: UInt64) {
    self.incarnation = incarnation
    self.session = session
    self.sequence = sequence
  }

  /// Reserves space for the envelope at the start of a payload.
  static func reserve(in writer: inout ByteWriter) {
    precondition(writer.count == 0, "the envelope is at the start of the payload")
    writer.bytes.append(contentsOf: repeatElement(0, count: byteCount))
  }

  /// Writes the envelope into the reserved space.
  func patch(into payload: inout ByteWriter) {
    precondition(payload.count >= Self.byteCount, "space for the envelope was reserved")
    payload.bytes.withUnsafeMutableBytes { raw in
      raw.storeBytes(of: session.littleEndian, toByteOffset: 0, as: UInt64.self)
      raw.storeBytes(of: sequence.littleEndian, toByteOffset: 8, as: UInt64.self)
      raw[15] = generation.rawValue
      raw.storeBytes(of: incarnation.rawValue.littleEndian, toByteOffset: 16, as: UInt64.self)
      raw.storeBytes(of: nonce.littleEndian, toByteOffset: 24, as: UInt64.self)
      raw.storeBytes(of: blockSequence.littleEndian, toByteOffset: 32, as: UInt64.self)
    }
  }

  package init(_ payload: [UInt8]) throws(DecodeError) {
    guard payload.count >= Self.byteCount else { throw .truncated }
    func number(_ offset: Int) -> UInt64 {
      payload.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) }
    }
    (session, sequence, generation) = (number(0), number(8) & (1 << 56 - 1), Generation(payload[15]))
    incarnation = Incarnation(number(16))
    (nonce, blockSequence) = (number(24), number(32))
  }
}

/// The replay windows of a peer's last few incarnations. Payloads of an evicted incarnation would count as new again,
/// but by then that incarnation no longer exists.
struct ReplayWindows: Sendable {
  private static let countMax = 4
  private var windows: [(incarnation: Incarnation, window: ReplayWindow)] = []

  /// Returns true if the payload was not seen before.
  mutating func accept(_ envelope: PayloadEnvelope) -> Bool {
    if let index = windows.firstIndex(where: { $0.incarnation == envelope.incarnation }) {
      return windows[index].window.accept(envelope)
    }
    if windows.count == Self.countMax { windows.removeFirst() }
    windows.append((envelope.incarnation, ReplayWindow()))
    return windows[windows.count - 1].window.accept(envelope)
  }
}

/// Tracks which payloads of a peer were received: the highest sequence and the 64 below it (RFC 4303, section 3.4.3).
/// Older payloads, and those of an older session, count as duplicates.
struct ReplayWindow: Sendable {
  private var session: UInt64 = 0
  private var highest: UInt64 = 0
  /// Bit n is set if the payload `highest - n` was received.
  private var taken: UInt64 = 0

  /// Returns true if the payload was not seen before.
  mutating func accept(_ envelope: PayloadEnvelope) -> Bool {
    if envelope.session < session { return false }
    if envelope.session > session {
      session = envelope.session
      highest = 0
      taken = 0
    }
    if envelope.sequence > highest {
      let distance = envelope.sequence - highest
      taken = distance < 64 ? taken << distance | 1 : 1
      highest = envelope.sequence
      return true
    }
    let age = highest - envelope.sequence
    guard age < 64, taken & (1 << age) == 0 else { return false }
    taken |= 1 << age
    return true
  }
}
