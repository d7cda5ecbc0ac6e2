import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// What a locked key means in SQL. The leader of the key's shard derives it without SQL's catalog. It has no row data.
package struct LockTarget {
  /// The raw values are PostgreSQL's lock types. `object` stands for all other rows of SQL's own tables.
  package enum Kind: String { case relation, tuple, advisory, object }

  package let kind: Kind
  /// The name of the key's table.
  package let storage: String
  /// It applies only if no descriptor names `storage`.
  package private(set) var relation: OID?
  /// The arguments of an advisory lock in decimal, separated by a comma.
  package private(set) var advisoryKey: String?

  package init(_ key: [UInt8], in table: Table) {
    storage = table.name
    guard KeyValueTable.isMetadata(storage) else {
      kind = SchemaEpoch.isSchemaKey(key) ? .relation : .tuple
      if !StorageName.isStored(storage) { relation = TableDescriptor.oid(ofImplicit: table) }
      return
    }
    let parts = key.dropFirst(StateKey.rowPrefixBytes).dropLast(KeyValueTable.keyTerminator.count)
      .split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
    switch (parts.first, parts.count) {
    case ("object", 2):
      kind = .relation
      relation = OID(parts[1])
    case ("advisory", 2):
      kind = .advisory
      advisoryKey = parts[1]
    default: kind = .object
    }
  }

  /// Reads the members that `add` has written.
  package init(_ record: ClusterReport.Record) {
    kind = record.text("kind").flatMap(Kind.init) ?? .object
    storage = record.text("storage") ?? ""
    relation = record.integer("relation").flatMap { OID(exactly: $0) }
    advisoryKey = record.text("advisory")
  }

  package func add(to json: inout JSONObjectWriter) {
    json.add("kind", kind.rawValue)
    json.add("storage", storage)
    if let relation { json.add("relation", UInt64(relation)) }
    if let advisoryKey { json.add("advisory", advisoryKey) }
  }
}
