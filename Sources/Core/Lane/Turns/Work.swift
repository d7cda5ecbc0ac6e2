import FSPrimitives

/// An amount of a lane's work. One unit takes about a microsecond of CPU time in an optimized build.
///
/// Work is counted and not timed, so that the simulator reproduces every decision that depends on it. The costs below are estimates
/// for data in memory. An error of a factor of two changes the length of a turn by that factor, and nothing else.
package struct Work: Comparable, AdditiveArithmetic, Sendable {
  package var units: Int

  package init(units: Int) { self.units = units }
  /// The work that fills this time.
  package init(_ time: Nanoseconds) { units = Int(time.rawValue / 1_000) }

  package var time: Nanoseconds { Nanoseconds(UInt64(units) * 1_000) }

  package static var zero: Work { Work(units: 0) }
  package static func < (a: Work, b: Work) -> Bool { a.units < b.units }
  package static func + (a: Work, b: Work) -> Work { Work(units: a.units + b.units) }
  package static func - (a: Work, b: Work) -> Work { Work(units: a.units - b.units) }
  static func * (work: Work, factor: Int) -> Work { Work(units: work.units * factor) }
  static func / (work: Work, divisor: Int) -> Work { Work(units: work.units / divisor) }
}

// MARK: - The table of costs

extension Work {
  /// Locking, reading, buffering, checking or proposing rows of a transaction.
  static func rows(_ count: Int) -> Work { Work(units: count) }
  /// Copying, hashing or encoding bytes in bulk.
  package static func bytes(_ count: Int) -> Work { Work(units: count >> 10) }
  /// Visiting the entries of a tree one by one, and copying or rendering them. `bytes` is their size.
  package static func entries(bytes: Int) -> Work { Work(units: bytes >> 8) }
  /// Changes to a tree (`ShardMachine.stagedWork`).
  static func changes(_ count: Int) -> Work { Work(units: count * 3 / 4) }
  /// Finding out whether the pages of a command are in memory.
  static func examining(pages count: Int) -> Work { Work(units: count / 2) }
  /// Copying pages in order to move or rewrite them.
  static func pages(_ count: Int) -> Work { Work(units: count * 8) }
  /// Freeing the pages of a discarded tree.
  static func freedPages(_ count: Int) -> Work { Work(units: count * 2) }

  /// Applying any command, apart from its bytes and its changes.
  package static var command: Work { Work(units: 1) }
  /// What the command of a transaction costs in addition.
  static var transactionCommand: Work { Work(units: 8) }
  /// What a command that purges a table costs in addition, because it reads the rows that it removes.
  static var purgeCommand: Work { Work(units: 128) }
}
