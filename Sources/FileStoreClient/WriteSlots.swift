import Transport

/// Idempotency keys that are used again, as the slots of an NFSv4.1 session (RFC 8881, section 2.10.6).
///
/// A shard keeps one record for each key: a greater sequence replaces it, the same is replayed, a smaller is refused. So a client costs
/// it as many records as it ever had writes open at once, not one for each write.
///
/// **Invariants.** A key belongs to one open write. Each use of a key has a greater sequence than all before.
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

  /// `client`: random bytes that no other client has.
  init(client: [UInt8]) { self.client = String(decoding: Base64URL.encode(client), as: UTF8.self) }

  /// Nil while all are in use.
  mutating func take() -> Slot? {
    if free.isEmpty, count < Self.countMax {
      free.append("\(client)-\(count)")
      count += 1
    }
    guard let key = free.popLast() else { return nil }
    sequence += 1
    return Slot(key: key, sequence: sequence)
  }

  mutating func give(_ slot: Slot) { free.append(slot.key) }
}
