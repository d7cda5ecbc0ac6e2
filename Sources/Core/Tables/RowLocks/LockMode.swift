import FSEncoding

/// The mode of a lock on a key. The modes and their conflicts are those of PostgreSQL (Docs/Internals/Locks.md).
///
/// A table is locked through a key too. The four modes of rows conflict exactly like four of the eight modes of tables, so one type
/// serves both:
///
///                              on a row           on a table               conflicts with
///     1 accessShare                               ACCESS SHARE                           8
///     2 keyShare               FOR KEY SHARE      ROW SHARE                            7 8
///     3 share                  FOR SHARE          ROW EXCLUSIVE                    5 6 7 8
///     4 shareUpdateExclusive                      SHARE UPDATE EXCLUSIVE         4 5 6 7 8
///     5 tableShare                                SHARE                        3 4   6 7 8
///     6 noKeyUpdate            FOR NO KEY UPDATE  SHARE ROW EXCLUSIVE          3 4 5 6 7 8
///     7 exclusive                                 EXCLUSIVE                  2 3 4 5 6 7 8
///     8 update                 FOR UPDATE         ACCESS EXCLUSIVE         1 2 3 4 5 6 7 8
///
/// FOR UPDATE takes `exclusive`, so that only the removal
/// of a key takes `update` (Docs/Decisions/0165).
package enum LockMode: UInt8, CaseIterable, Sendable {
  case share = 1
  case update, keyShare, noKeyUpdate, accessShare, shareUpdateExclusive, tableShare, exclusive

  /// The modes that no other transaction may hold at the same time. The bits are a line of the table above.
  @inline(__always) fileprivate var conflictBits: UInt8 {
    switch self {
    case .accessShare: 0b0000_0001
    case .keyShare: 0b0000_0011
    case .share: 0b0000_1111
    case .shareUpdateExclusive: 0b0001_1111
    case .tableShare: 0b0011_0111
    case .noKeyUpdate: 0b0011_1111
    case .exclusive: 0b0111_1111
    case .update: 0b1111_1111
    }
  }

  /// The mode's column in that table.
  @inline(__always) fileprivate var bit: UInt8 {
    switch self {
    case .accessShare: 0b1000_0000
    case .keyShare: 0b0100_0000
    case .share: 0b0010_0000
    case .shareUpdateExclusive: 0b0001_0000
    case .tableShare: 0b0000_1000
    case .noKeyUpdate: 0b0000_0100
    case .exclusive: 0b0000_0010
    case .update: 0b0000_0001
    }
  }

  package func conflicts(with other: LockMode) -> Bool { conflictBits & other.bit != 0 }

  /// Returns whether this mode excludes everything that the other one does.
  package func covers(_ other: LockMode) -> Bool { other.conflictBits & ~conflictBits == 0 }

  /// Returns the mode that is equivalent to holding both.
  package func joined(with other: LockMode) -> LockMode {
    if covers(other) { return self }
    return other.covers(self) ? other : .noKeyUpdate
  }

  /// Whether the holder may write the row. Any two such modes conflict.
  package var allowsWrite: Bool { conflicts(with: self) }

  /// Whether a commit confirms only that the lock is still held, because the row may change meanwhile. With the other modes, it
  /// also confirms the row's version.
  package var isValidatedByHolder: Bool { !covers(.share) }

  /// Decodes a raw value, of which 0 stands for no mode.
  static func decode(_ code: UInt8) throws(DecodeError) -> LockMode? {
    guard code != 0 else { return nil }
    guard let mode = LockMode(rawValue: code) else { throw .invalid("an unknown lock mode") }
    return mode
  }
}

/// A set of lock modes.
package struct LockModes: Sendable {
  private var bits: UInt8 = 0

  package init() {}

  package mutating func insert(_ mode: LockMode) { bits |= mode.bit }
  package func conflict(with mode: LockMode) -> Bool { bits & mode.conflictBits != 0 }
}
