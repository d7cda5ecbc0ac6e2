import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// The functions that describe partition trees.
enum PartitionFunctions {
  static func add(to table: inout FunctionTable) {
    let fields: [Field] = [
      Field("relid", .regclass), Field("parentrelid", .regclass), Field("isleaf", .bool), Field("level", .int4),
    ]
    table.addRows("pg_partition_tree", [.regclass], .record, fields: fields) { try tree($0) }
    table.addRows("pg_partition_ancestors", [.regclass], .regclass, fields: [fields[0]]) { call in
      try lineage(call).map { [Datum.integer($0.identity.oid)] }
    }
    table.add("pg_partition_root", [.regclass], .regclass, .stable) { call in
      try lineage(call).last.map { Datum.integer($0.identity.oid) } ?? .null
    }
    table.add("pg_get_partkeydef", [.oid], .text, .stable) { call in try text(call) { try $0.key(of: $1) } }
    table.add("pg_get_partition_constraintdef", [.oid], .text, .stable) { call in
      try text(call) { try $0.constraint(of: $1) }
    }
    table.add("satisfies_hash_partition", [.oid, .int4, .int4, .any], .bool, [.stable, .variadic, .acceptsNull]) {
      .bool(try satisfiesHash($0))
    }
  }

  /// Describes the table whose OID is the argument at `position`.
  static func text(_ call: Call, position: Int = 0, _ describe: (PartitionPrinter, TableDescriptor) throws -> String?)
    throws -> Datum
  {
    let names = try call.session.names()
    guard let table = names.catalog.table(OID(call[position].int)) else { return .null }
    return try describe(PartitionPrinter(call.session.statement, names: names), table).map(Datum.text) ?? .null
  }

  /// Returns the argument followed by its ancestors, or nothing if it is outside any tree.
  private static func lineage(_ call: Call) throws -> [Relation] {
    let catalog = try call.session.names().catalog
    guard let start = catalog.relation(OID(call[0].int)), start.hasPartitionKey || start.partitionParent != nil else {
      return []
    }
    var found: [Relation] = [start]
    while found.count <= PartitionLink.depthMax, let oid = found.last?.partitionParent,
      let parent = catalog.relation(oid)
    {
      found.append(parent)
    }
    return found
  }

  private static func tree(_ call: Call) throws -> [[Datum]] {
    let catalog = try call.session.names().catalog
    var members = Array(try lineage(call).prefix(1))
    var rows: [[Datum]] = []
    for level in 0...PartitionLink.depthMax {
      for member in members {
        let parent: Datum = member.partitionParent.map { Datum.integer($0) } ?? .null
        rows.append([.integer(member.identity.oid), parent, .bool(!member.hasPartitionKey), .integer(level)])
      }
      members = members.flatMap { catalog.partitions(of: $0) }
    }
    return rows
  }

  private static func satisfiesHash(_ call: Call) throws -> Bool {
    guard !call.values.prefix(3).contains(where: { $0.isNull }) else { return false }
    guard 0 <= call[2].int, call[2].int < call[1].int else {
      throw SQLError.invalidParameter(
        "the remainder of a hash partition must be at least zero, and less than the modulus")
    }
    let catalog = try call.session.names().catalog
    guard let table = catalog.table(OID(call[0].int)), table.partitionKey?.strategy == .hash else {
      throw SQLError.invalidParameter("relation \(call[0].int) is not a hash partitioned table")
    }
    let map = try catalog.stored.partitionMap(of: table.oid)
    guard call.types.dropFirst(3).elementsEqual(map.key.types, by: { $0 == $1 || $0 == .text && $1 == .varchar }) else {
      throw SQLError.invalidParameter("the values do not have the types of the partition key of \"\(table.name)\"")
    }
    return map.hash(of: Array(call.values.dropFirst(3))) % UInt64(call[1].int) == UInt64(call[2].int)
  }
}
