import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Records the lease to which a row was last attached (Docs/Decisions/0223).
///
/// It is written with its row, so both have the same etag until the row is written again. A restore and a rewrite of the table give
/// every row a new etag. The row's values then show whether it has been written since.
///
///     lease 8 | cluster 4 | storage 4 | for each column: ID 2 | hash 8
struct LeaseClaim {
  /// Where a row is stored.
  struct Place {
    /// A hash of the cluster's ID.
    let cluster: UInt32
    /// A hash of the name of the table's storage.
    let storage: UInt32
  }

  /// The hash of one of the row's values, in JSON.
  struct Column {
    let id: UInt16
    let hash: UInt64
  }

  let lease: ClientLeaseID
  let place: Place
  let columns: [Column]

  var value: [UInt8] {
    var writer = ByteWriter()
    writer.write(lease.rawValue)
    writer.write(place.cluster)
    writer.write(place.storage)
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
      let place = Place(cluster: try reader.read(), storage: try reader.read())
      var columns: [Column] = []
      while !reader.isAtEnd { columns.append(Column(id: try reader.read(), hash: try reader.read())) }
      return LeaseClaim(lease: lease, place: place, columns: columns)
    }
  }

  /// Whether the claim and its row would still have the same etag if nobody had written the row. A standby is another cluster, but keeps
  /// the etags of what it copies.
  func hasKeptEtag(at present: Place, isReplicated: Bool) -> Bool {
    place.storage == present.storage && (place.cluster == present.cluster || isReplicated)
  }

  /// Whether a row has the claim's values. Columns that have been added or dropped since do not count.
  func hasValues(of row: [Column]) -> Bool {
    let hashes = Dictionary(uniqueKeysWithValues: row.map { ($0.id, $0.hash) })
    return columns.allSatisfy { hashes[$0.id] ?? $0.hash == $0.hash }
  }
}
