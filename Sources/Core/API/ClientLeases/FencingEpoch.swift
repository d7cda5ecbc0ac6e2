import FSPrimitives

/// What restores have added to the epoch of fencing tokens (Docs/Decisions/0316). The epoch is `base` plus the term of the link.
///
/// It is stored with the leases, so backups and the standby have it. Its value is the two numbers as decimal text, with a space between.
package struct FencingEpoch: Equatable, Sendable {
  package var base: UInt64
  /// The generation of the cluster whose keeper has written the row.
  package var generation: Generation

  /// A missing row stands for this.
  package static let initial = FencingEpoch(base: 0, generation: .zero)
  /// More than the promotions of any history. It matters only if the clock is behind.
  private static let stepMin: UInt64 = 1_000

  /// Returns the row for a keeper in `current`. The earlier history may have continued after its backup, and may have been restored
  /// before, so a new one starts at the wall time.
  package func continued(in current: Generation, wallMilliseconds: UInt64) -> FencingEpoch {
    let isNewHistory = current >= generation.ofNextHistory
    return FencingEpoch(base: isNewHistory ? max(base + Self.stepMin, wallMilliseconds) : base, generation: current)
  }

  package var value: [UInt8] { Array("\(base) \(generation)".utf8) }
}

extension FencingEpoch {
  /// Returns nil for a malformed value.
  package init?(value: String) {
    let words = value.split(separator: " ")
    guard words.count == 2, let base = UInt64(words[0]), base < 1 << 62, let generation = UInt8(words[1]) else {
      return nil
    }
    self.init(base: base, generation: Generation(generation))
  }
}
