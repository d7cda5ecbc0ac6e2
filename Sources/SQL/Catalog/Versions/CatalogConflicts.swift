import FSSQLTypes
import FSSchema

/// Decides whether schema changes that were made at an old snapshot can be applied to the latest catalog.
///
/// Row locks already ensure that no other transaction has changed the objects that this one has written or depends on. They
/// cannot detect *phantoms*, which are the objects that a search would have found at a newer snapshot. Schema changes search in
/// three ways, and each is repeated here: by name, for dependents, and for the contents of a schema. They also read what a table
/// inherits without locking its parents, so that is compared too.
package struct CatalogConflicts {
  private let own: StoredCatalog
  private let latest: CatalogSnapshot
  private let keys: [CatalogKey]
  /// Never iterated.
  private let written: Set<CatalogKey>

  /// `own` is the catalog at the transaction's snapshot with its writes, which have these keys. `latest` lacks those writes.
  package init(own: StoredCatalog, keys: [CatalogKey], latest: CatalogSnapshot) {
    self.own = own
    self.latest = latest
    self.keys = keys
    written = Set(keys)
  }

  /// Throws 40001 if there is a conflict.
  package func check() throws {
    var changed: [OID] = []
    for case .object(let oid) in keys {
      changed.append(oid)
      if let object = own.index[oid] {
        try checkNames(of: object)
        try checkImplicitDependencies(of: object)
        if let table = object.table { try checkParents(of: table) }
      }
      if own.index[oid]?.schema == nil, let schema = latest.schema(oid) { try checkIsEmpty(schema) }
    }
    // An implicit table has no descriptor. Registering or dropping it deletes only its statistics.
    for case .statistics(let oid) in keys
    where oid >= TableDescriptor.firstImplicitOID && own.statistics(of: oid) == nil {
      changed += oid..<oid + 3
      try checkIsNotRegistered(oid)
    }
    try checkDependents(of: changed)
  }

  /// Leaves out the objects that the commit replaces.
  private func remaining(_ objects: [CatalogObject]) -> [CatalogObject] {
    objects.filter { !written.contains(.object($0.oid)) }
  }

  private func checkNames(of object: CatalogObject) throws {
    for name in object.names {
      let taken = remaining(latest.stored.index.candidates(for: name)).flatMap(\.names)
      if taken.contains(where: { $0.namespace == name.namespace && Name($0.text) == Name(name.text) }) {
        throw Self.conflict("Another transaction has taken the name \"\(name.text)\".")
      }
    }
  }

  private func checkIsNotRegistered(_ oid: OID) throws {
    guard let name = latest.directoryEntry(withPart: oid)?.name, latest.stored.table(storedIn: name) != nil else {
      return
    }
    throw Self.conflict("Another transaction has changed table \"\(name)\".")
  }

  private func checkImplicitDependencies(of object: CatalogObject) throws {
    for oid in latest.dependencies(of: object) where oid >= TableDescriptor.firstImplicitOID {
      guard latest.relation(oid) == nil, latest.table(withConstraint: oid) == nil else { continue }
      throw Self.conflict("A table on which \(Self.describe(object)) depends has been dropped or converted.")
    }
  }

  /// A parent can get a column, a check or NOT NULL without a write of a child that already has it. The child must then keep it.
  private func checkParents(of table: TableDescriptor) throws {
    for oid in table.allParents where !written.contains(.object(oid)) {
      guard let known = own.table(oid), let current = latest.stored.table(oid),
        own.row(of: oid) != latest.stored.row(of: oid)
      else { continue }
      if known.columns.json != current.columns.json || known.checks.json != current.checks.json {
        throw Self.conflict("Another transaction has changed \"\(current.name)\", a parent of \"\(table.name)\".")
      }
    }
  }

  private func checkIsEmpty(_ schema: SchemaDescriptor) throws {
    let groups: [ObjectGroup] = [
      .relations(in: schema.oid), .routines(in: schema.oid), .addOns(in: schema.oid), .types(in: schema.oid),
    ]
    guard let added = remaining(groups.flatMap(latest.stored.index.members)).first else { return }
    throw Self.conflict("Another transaction has added \(Self.describe(added)) to schema \"\(schema.name)\".")
  }

  /// The search continues through views, because replacing a view could otherwise close a cycle. It also continues
  /// through the objects that contain a changed type.
  private func checkDependents(of changed: [OID]) throws {
    var waiting = changed
    var seen = Set(changed)
    while let oid = waiting.popLast() {
      for dependent in latest.stored.index.members(of: .dependents(of: oid)) where seen.insert(dependent.oid).inserted {
        guard dependent.row?.bytes() == own.row(of: dependent.oid) else {
          throw Self.conflict(
            "Another transaction has created or changed \(Self.describe(dependent)), which depends on a changed object."
          )
        }
        if dependent.view != nil || dependent.usedTypes.contains(where: { $0.dependency == oid }) {
          waiting.append(dependent.oid)
        }
      }
    }
  }

  private static func describe(_ object: CatalogObject) -> String { "\"\(object.names.first?.text ?? "")\"" }

  private static func conflict(_ detail: String) -> SQLError {
    SQLError(
      .serializationFailure, "could not serialize access due to a concurrent schema change", detail: detail,
      hint: "Run the transaction again.")
  }
}
