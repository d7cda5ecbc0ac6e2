/// How many intents of one large transaction a leader resolves at a time (Docs/Decisions/0192).
///
/// The log is first come, first served, so a command waits until all resolving commands before it have been applied. The client that
/// has just committed a load is the most likely to send one. The window therefore begins small, and grows with each completed
/// command, like the congestion window in TCP's slow start (RFC 5681):
///
///     a request, a job or another load waits      it opens fully
///     another transaction has locks in the shard  it grows by a quarter of its first size
///     otherwise                                   it doubles
///
/// It never shrinks, so other work delays the end of the resolution by only a bounded number of rounds.
struct ResolutionWindow {
  /// What else is happening in the shard.
  enum Demand {
    case idle, otherTransactions, waitsForIntents
  }

  /// In units of `ShardRequest.intentsMax`.
  private var size: Int
  private let commandSize: Int

  /// More would hide a longer round trip, but reads have to wait until the committed ones are applied.
  static let commandsMax = 6
  /// The window begins with this fraction of a command.
  private static let firstDivisor = 8

  /// `commandSize` is the `intentsMax` of a full command.
  init(commandSize: Int) {
    self.commandSize = commandSize
    size = max(1, commandSize / Self.firstDivisor)
  }

  var commandCount: Int { max(1, size / commandSize) }
  var intentsMax: Int { min(size, commandSize) }

  /// Call when a command has completed.
  mutating func grow(_ demand: Demand) {
    switch demand {
    case .idle: size *= 2
    case .otherTransactions: size += max(1, commandSize / Self.firstDivisor / 4)
    case .waitsForIntents: size = .max
    }
    size = min(size, Self.commandsMax * commandSize)
  }
}
