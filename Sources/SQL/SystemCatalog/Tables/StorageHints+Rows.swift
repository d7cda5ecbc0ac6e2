import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

// How the system tables show storage hints.

extension StorageHints {
  fileprivate var texts: [String] { parameters.map { "\($0.name)=\($0.value)" } }
  fileprivate var options: Datum { Self.options(texts) }

  fileprivate static func options(_ texts: [String]) -> Datum {
    texts.isEmpty ? .null : .list(texts.map { Datum.text($0) }, of: .text)
  }

  /// The clause of CREATE INDEX.
  var withClause: String {
    let items: [String] = parameters.map { name, value in
      "\(name)=\(Quoting.identifier(value) == value ? value : Quoting.standardLiteral(value))"
    }
    return items.isEmpty ? "" : " WITH (\(items.joined(separator: ", ")))"
  }
}

extension Relation {
  /// Completes a row of `pg_class`.
  func addHints(to row: inout SystemTable.Row, withSharding: Bool, withExpiry: Bool) {
    var isUnlogged = false
    switch self {
    case .table(let table):
      isUnlogged = table.hints?[.persistence] != nil
      let sharding: [String] = withSharding ? ShardingListing.parameters(of: table.sharding) : []
      let expiry: [String] = withExpiry ? table.expiryParameters : []
      let texts: [String] = (table.hints?.texts ?? []) + expiry + sharding
      if !texts.isEmpty { row["reloptions"] = StorageHints.options(texts) }
      if let letter = table.hints?[.replicaIdentity] { row["relreplident"] = .text(letter) }
    case .index(let index, let table):
      isUnlogged = table.hints?[.persistence] != nil
      row["reloptions"] = index.hints?.options
    case .sequence(let sequence): isUnlogged = sequence.isUnlogged == true
    case .view(let view): row["reloptions"] = view.options?.options
    case .system: break
    }
    if isUnlogged { row["relpersistence"] = .text("u") }
  }
}

extension ColumnDescriptor {
  /// Completes a row of `pg_attribute`. The column may have got a type of fixed length since its storage was set.
  func addHints(to row: inout SystemTable.Row) {
    guard let hints else { return }
    row["attoptions"] = hints.options
    if let target = Int64(hints[.statistics] ?? "") { row["attstattarget"] = .int(target) }
    guard type.length < 0 else { return }
    if let letter = hints[.storage] { row["attstorage"] = .text(letter) }
    if let letter = hints[.compression] { row["attcompression"] = .text(letter) }
  }
}
