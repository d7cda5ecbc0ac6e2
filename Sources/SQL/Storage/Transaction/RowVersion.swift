import FSAPI
import FSPrimitives
import FSSQLTypes
import FSTables

/// What `xmin` and `xmax` are computed from (Docs/Decisions/0229). A plan carries it as a `bigint`.
///
/// The transaction's own ID is only marked, so that a transaction takes one only if it shows it.
package struct RowVersion: Equatable {
  package enum Writer: Equatable {
    /// A hash of the commit timestamp, which is above `TransactionTypes.frozenID`.
    case committed(UInt32)
    case own
    /// Temporary tables have no versions.
    case unknown
  }

  package var writer: Writer
  /// Whether the statement has deleted the row, or has updated it in ON CONFLICT. Only RETURNING sees that.
  package var isReplaced = false

  package init(writtenBy writer: Writer) { self.writer = writer }

  fileprivate init(_ state: RowState, at key: [UInt8]) {
    writer = StateKey.table(of: key).isTemporary ? .unknown : state.etag.map { .committed(Self.mix($0)) } ?? .own
  }

  /// Timestamps of different terms of the oracle can have the same lower half, so all bits have to count. This is the finalizer of
  /// SplitMix64 (Steele, Lea and Flood, 2014).
  private static func mix(_ timestamp: Timestamp) -> UInt32 {
    var bits = timestamp.rawValue
    bits = (bits ^ (bits >> 30)) &* 0xBF58_476D_1CE4_E5B9
    bits = (bits ^ (bits >> 27)) &* 0x94D0_49BB_1331_11EB
    bits ^= bits >> 31
    return TransactionTypes.frozenID + 1 + UInt32(bits % UInt64(UInt32.max - TransactionTypes.frozenID))
  }

  // The lower half of the datum is a committed version, or 0 for `own` and 1 for `unknown`. The next bit is `isReplaced`.

  package init(_ value: Datum) {
    let lower = UInt32(truncatingIfNeeded: value.int)
    writer = lower == 0 ? .own : lower == 1 ? .unknown : .committed(lower)
    isReplaced = value.int >> 32 != 0
  }

  package var datum: Datum {
    let lower: UInt32 =
      switch writer {
      case .committed(let hash): hash
      case .own: 0
      case .unknown: 1
      }
    return .int(Int64(lower) + (isReplaced ? 1 << 32 : 0))
  }
}

extension StorageTransaction {
  /// Returns each row with its version. The row is nil if it does not exist.
  package func versions(of keys: [[UInt8]], _ read: SessionRead) throws -> [(row: [UInt8]?, version: RowVersion)] {
    zip(keys, try inspect(keys, read)).map { ($1.row, RowVersion($1, at: $0)) }
  }
}
