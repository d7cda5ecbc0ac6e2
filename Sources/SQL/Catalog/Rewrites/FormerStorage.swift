import FSSQLTypes
import FSSchema

/// A stored table that an online rewrite has replaced, and that stays until its idempotency records have expired (Docs/Decisions/0337).
/// It can also be the present storage of a partitioned table, as it was used before the types of the key changed.
package struct FormerStorage: Codable, Sendable {
  /// The values of a distribution column that one hash partition has held.
  package struct Residue: Codable, Sendable {
    /// The position of that column in the primary key.
    let keyPosition: Int
    let modulus: Int
    let remainder: Int
  }

  /// It has only the storage, the sharding, the primary key and that key's columns, which suffice to encode keys, and the `conversion`.
  package let table: TableDescriptor
  /// When the last record expires, in microseconds since 1970.
  package let expiry: Int64
  /// Nil if the storage can have had any key.
  private let residue: Residue?

  /// `ancestors` are those of `source` before the exchange, from its parent upward.
  package init(of source: TableDescriptor, below ancestors: [TableDescriptor], expiry: Int64) {
    let used: [UInt16] = source.primaryKey?.columns.map { $0.id } ?? []
    var table = TableDescriptor(
      oid: source.oid, schema: source.schema, name: source.name, owner: source.owner,
      columns: source.columns.filter { used.contains($0.id) }, lastColumn: source.lastColumn, storage: source.storage,
      primaryKey: source.primaryKey)
    table.sharding = source.shardingOfStorage
    table.conversion = source.conversion
    self.table = table
    self.expiry = expiry
    residue = Self.residue(of: source, below: ancestors)
  }

  private static func residue(of source: TableDescriptor, below ancestors: [TableDescriptor]) -> Residue? {
    guard let root = ancestors.last, let key = root.partitionKey, key.columns.count == 1,
      key.columns[0].collator == nil, key.columns[0].type.definition == nil,
      case .hash(let modulus, let remainder)? = (ancestors.dropLast().last ?? source).partitionOf?.bound,
      let position = root.primaryKey?.columns.firstIndex(where: { $0.id == key.columns[0].id })
    else { return nil }
    return Residue(keyPosition: position, modulus: modulus, remainder: remainder)
  }

  /// Returns those that have not expired at a time, in microseconds since 1970. Of several with the same storage and the same types of
  /// the key, it returns the one that expires last.
  package static func unexpired(among list: [FormerStorage], at time: Int64) -> [FormerStorage] {
    var found: [FormerStorage] = []
    // The positions in `found`, by storage. Never iterated.
    var positions: [String: [Int]] = [:]
    for former in list where time < former.expiry {
      let candidates: [Int] = positions[former.table.storage] ?? []
      if let position = candidates.first(where: { found[$0].keyTypes == former.keyTypes }) {
        if found[position].expiry < former.expiry { found[position] = former }
      } else {
        positions[former.table.storage] = candidates + [found.count]
        found.append(former)
      }
    }
    return found
  }

  /// The types of the primary key's columns, in its order.
  package var keyTypes: [SQLType] { table.primaryKey?.columns.map { table.column($0.id).type } ?? [] }

  /// Returns false if the storage cannot have had a row with this primary key, whose values have the given types.
  package func mayHaveHad(key values: [Datum], of types: [SQLType]) -> Bool {
    let own = keyTypes
    guard own.count == values.count else { return false }
    guard let residue else { return true }
    let position = residue.keyPosition
    // A value cannot be hashed as another type. The hashes of the types of integers agree.
    let integers: [SQLType] = [.int2, .int4, .int8]
    guard own[position] == types[position] || integers.contains(own[position]) && integers.contains(types[position])
    else { return true }
    let hash = PortableHash.partitioning.hash(key: [values[position]], of: [types[position]])
    return hash % UInt64(residue.modulus) == UInt64(residue.remainder)
  }
}

extension TableDescriptor {
  /// Prepares the descriptor of a copy of the table, which gets only the storage that is in use.
  package mutating func forgetRewrites() {
    rewrite = nil
    formerStorage = []
  }
}
