import FSEncoding
import FSSQLSyntax
import FSSQLTypes
import FSSchema

extension StoredCatalog {
  /// Returns the owner of a table, a view, a routine, a type or an operator: the objects that can contain or choose code.
  package func ownerOfCode(_ oid: OID) -> String? { index[oid]?.entry.ownerOfCode?.owner }
}

extension CatalogEntry {
  /// Nil unless the entry can contain or choose code.
  package var ownerOfCode: (oid: OID, owner: String)? {
    switch self {
    case .table(let table): (table.oid, table.owner)
    case .view(let view): (view.oid, view.owner)
    case .routine(let routine): (routine.oid, routine.owner)
    case .type(let type): (type.oid, type.owner)
    case .addOn(let addOn) where addOn.operation != nil: (addOn.oid, addOn.owner)
    default: nil
    }
  }
}

extension CatalogSnapshot {
  /// Returns the objects whose code a deletion from a table may run, including that table and those to which it cascades.
  ///
  /// The catalog has no dependencies for a quoted body. Each of its words therefore counts as the name of a relation, a routine or a type in
  /// any schema, and so does every cast and operator, because a keyword such as LIKE can stand for one.
  /// So the result may have too many objects. A name that the body computes is missed.
  package func objects(reachedByDeletingFrom table: OID) -> Set<OID> {
    var found: Set<OID> = []
    var waiting = [table]
    while let oid = waiting.popLast() {
      guard found.insert(oid).inserted, let object = stored.index[oid] else { continue }
      if let table = object.table {
        // A table that is only referred to, or is above a partition, is not written.
        let unwritten: [OID] = table.foreignKeys.map { $0.parent } + (table.partitionOf.map { [$0.parent] } ?? [])
        waiting += object.dependencies.filter { !unwritten.contains($0) }
        waiting += stored.partitions(of: oid).map { $0.oid } + table.children
        for referenced in [table] + stored.ancestors(of: table) {
          for (child, key) in references(to: referenced)
          where [key.options.onDelete, key.options.onUpdate].contains(where: { $0 != .noAction && $0 != .restrict }) {
            waiting.append(child.oid)
          }
        }
      } else {
        waiting += object.dependencies
      }
      guard case .routine(let routine) = object.entry, routine.bodyForm == .string else { continue }
      for name in Self.possibleNames(in: routine.source) {
        waiting += routines(named: name).map { $0.oid } + relations(named: name).map { $0.identity.oid }
        waiting += types(named: name).map { $0.object }
      }
      waiting += operatorsAndCasts.map { $0.oid }
    }
    return found
  }

  /// Returns the words of a text in lower case, and its parts between double quotes, each once.
  private static func possibleNames(in text: String) -> [String] {
    let words = text.utf8.split { !($0.isLetter || $0.isDigit || $0.is("_") || $0 >= 0x80) }
    let quoted = text.utf8.split { $0.is("\"") }
    let names = words.map { String(decoding: $0, as: UTF8.self).asciiLowercased }
    var seen: Set<Name> = []
    return (names + quoted.map { String(decoding: $0, as: UTF8.self) }).filter { seen.insert(Name($0)).inserted }
  }
}
