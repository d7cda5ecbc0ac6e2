import FSAPI
import FSEncoding
import FSSchema
import FSTables

/// Records the lease to which a row was last attached (Docs/Decisions/0223).
///
/// It is written with its row, so both have the same etag until the row is written again. A restore and a rewrite of the table give
/// every row a new etag. The row's values then show whether it was written before, and `ClaimedVersions` finds a later write. An online
/// rewrite first removes the `StaleClaims`.
///
/// The same etag does not mean the same values: the transaction can change the row again after it has attached it. Under row-level
/// security the claim therefore has a *digest* of the values that have passed the policies. A client can find collisions of the columns'
/// hashes, but not of the digest. It is stored as columns with the ID 0, which no table has, and which release 1.2 ignores.
///
///     lease 8 | restored 1 | storage 4 | for each column: ID 2 | hash 8
struct LeaseClaim {
  /// The hash of one of the row's values, in JSON.
  struct Column: Equatable {
    let id: UInt16
    let hash: UInt64
  }

  static let digestID: UInt16 = 0

  let lease: ClientLeaseID
  /// Set by `ClientLeaseTable.restoredClaim`.
  let isRestored: Bool
  /// A hash of the name of the table's storage.
  let storage: UInt32
  let columns: [Column]

  var value: [UInt8] {
    var writer = ByteWriter()
    writer.write(lease.rawValue)
    writer.write(UInt8(isRestored ? 1 : 0))
    writer.write(storage)
    for column in columns {
      writer.write(column.id)
      writer.write(column.hash)
    }
    return writer.bytes
  }

  /// Returns nil if there is no claim.
  static func of(_ state: RowState) -> LeaseClaim? {
    guard let row = state.row else { return nil }
    return try? decode(Array(KeyValueTable.value(in: row))) { (reader) throws(DecodeError) in
      let lease = ClientLeaseID(try reader.read())
      let isRestored = try reader.read(UInt8.self) != 0
      let storage = try reader.read(UInt32.self)
      var columns: [Column] = []
      while !reader.isAtEnd { columns.append(Column(id: try reader.read(), hash: try reader.read())) }
      return LeaseClaim(lease: lease, isRestored: isRestored, storage: storage, columns: columns)
    }
  }

  /// Whether the claim and its row would still have the same etag if nobody had written the row. A standby keeps the etags of what it
  /// copies.
  func hasKeptEtag(inStorage present: UInt32) -> Bool { !isRestored && storage == present }

  /// Empty if the table had no row-level security when the row was attached, or release 1.2 has attached it.
  var digest: [Column] { columns.filter { $0.id == Self.digestID } }

  /// Whether a row has the claim's values. Columns that have been added or dropped since do not count.
  func hasValues(of row: [Column]) -> Bool {
    let hashes = Dictionary(uniqueKeysWithValues: row.map { ($0.id, $0.hash) })
    return columns.allSatisfy { hashes[$0.id] ?? $0.hash == $0.hash }
  }
}
