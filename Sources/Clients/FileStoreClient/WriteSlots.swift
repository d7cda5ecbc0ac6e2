import FSEncoding
import FSTransport

/// Reusable idempotency keys, modelled on the slots of an NFSv4.1 session (RFC 8881, section 2.10.6).
///
/// A shard stores one record per key. A higher sequence number replaces the record, the same number replays it, and a
/// lower number is rejected. The number of records per client is therefore its peak number of concurrent writes, not
/// its total number of writes.
///
/// **Invariants.** A key belongs to at most one open write. Each use of a key has a higher sequence number than all
/// earlier uses.
struct WriteSlots {
  struct Slot: Equatable {
    let key: String
    let sequence: UInt64
  }

  static let countMax = 1024

  private let client: String
  private var free: [String] = []
  private var count = 0
  private var sequence: UInt64 = 0

  /// Creates the slots. `client` is a random, unique client id.
  init(client: [UInt8]) { self.client = String(decoding: Base64.url.encode(client), as: UTF8.self) }

  /// Returns a free slot, or nil if all are in use.
  mutating func take() -> Slot? {
    if free.isEmpty, count < Self.countMax {
      free.append("\(client)-\(count)")
      count += 1
    }
    guard let key = free.popLast() else { return nil }
    sequence += 1
    return Slot(key: key, sequence: sequence)
  }

  mutating func release(_ slot: Slot) { free.append(slot.key) }
}
