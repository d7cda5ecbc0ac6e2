import FSSQLTypes

/// An edge of the graph of dependencies: `dependent` cannot exist without `referent` (Docs/Internals/Schema-changes.md).
///
/// The graph is not stored. `CatalogEntry.forEachDependency` derives it from the descriptors, and nothing else says what uses what.
package struct Dependency: Hashable {
  /// What a drop of the referent does to the dependent. Among several edges between the same two, the first kind in this list counts.
  package enum Kind: Comparable {
    /// The drop fails, even with CASCADE, unless the dependent's object is dropped too.
    case required
    /// The dependent is dropped without a notice.
    case automatic
    /// The dependent is dropped with CASCADE. Otherwise the drop fails.
    case normal
  }

  package let dependent: Dependent
  package let referent: Referent
  package let kind: Kind
}

/// Something that a definition can use.
package enum Referent: Hashable {
  /// A relation, a type, a routine, a schema, an add-on or a publication. An expression or a query names an index or the constraint of a
  /// primary key in this way too.
  case object(OID)
  case column(UInt16, of: OID)
  case index(OID, of: OID)

  /// The object itself, or the relation of which this is a part.
  package var object: OID {
    switch self {
    case .object(let oid), .column(_, of: let oid), .index(_, of: let oid): oid
    }
  }

  /// Whether dropping this referent also drops the other one.
  func includes(_ other: Referent) -> Bool {
    if case .object(let oid) = self { other.object == oid } else { other == self }
  }
}

/// An object, or a part of one, that uses something.
package struct Dependent: Hashable, Comparable {
  /// A drop visits the dependents in the order of these cases. Do not switch over them with `default`: a new case must not compile
  /// until `ObjectDropper` and `ColumnTypeEditor` handle it.
  package enum Part: Hashable, Comparable {
    // The following cases stand for the whole object.

    /// A table, through the columns, types and functions of its partition key.
    case partitionKey
    /// A table, through its parent.
    case partition, child
    /// A table, through the composite type of CREATE TABLE … OF.
    case typedTable
    /// An operator, a cast, an object of text search, or an extension.
    case addOn
    /// A view or a materialized view, through its query.
    case view
    case routine
    /// A domain or a range type, through its underlying type, its default or its function.
    case type
    case statistics

    // The following cases stand for a part, which can be dropped by itself. Columns are given by id, and the others by OID.

    case attribute(UInt16)
    case domainCheck(OID)
    case policy(OID)
    case trigger(OID)
    case foreignKey(OID)
    /// A column, through its type or its collation.
    case column(UInt16)
    case generatedColumn(UInt16)
    /// A table's storage parameter whose value is a column.
    case parameter(String)
    /// The membership of a table, or of a schema, in a publication.
    case publishedTable(OID), publishedSchema(OID)
    case index(OID)
    /// It follows the other indexes, because dropping it rewrites the table together with them.
    case primaryKey(OID)
    /// The default of a table's or a view's column.
    case columnDefault(UInt16)
    case check(OID)
    /// The rows that an online rewrite stores beside those of a table, through their columns, keys and conversions. Only the end of the
    /// job removes it.
    case rewrite

    /// A whole sequence, through the column that owns it. It follows the default that uses it.
    case ownedSequence
  }

  package let part: Part
  /// The object whose descriptor has the part.
  package let object: OID

  package static func < (a: Dependent, b: Dependent) -> Bool {
    a.part == b.part ? a.object < b.object : a.part < b.part
  }

  /// Whether dropping the dependent drops its whole object.
  package var isWholeObject: Bool { part <= .statistics || part == .ownedSequence }
}

extension CatalogSnapshot {
  /// Returns one edge for each dependent of the referent or of its parts, in the order of `Dependent`. The cost follows the size of the
  /// descriptors that use the referent's object.
  package func dependencies(on referent: Referent) -> [Dependency] {
    var found: [Dependency] = []
    for oid in [referent.object] + objects(using: referent.object) {
      forEachDependency(of: oid) { if referent.includes($0.referent) { found.append($0) } }
    }
    found.sort { $0.dependent == $1.dependent ? $0.kind < $1.kind : $0.dependent < $1.dependent }
    var seen: Set<Dependent> = []
    return found.filter { seen.insert($0.dependent).inserted }
  }

  /// Whether this version of the catalog still has an edge that was found in an earlier one.
  package func has(_ dependency: Dependency) -> Bool {
    var isFound = false
    forEachDependency(of: dependency.dependent.object) { if $0 == dependency { isFound = true } }
    return isFound
  }

  /// Returns the other objects that depend on an object or on its parts, sorted by OID.
  package func objects(using oid: OID) -> [OID] { dependents(of: oid).map { $0.oid } }

  private func forEachDependency(of oid: OID, _ visit: (Dependency) -> Void) {
    if let object = stored.index[oid] { rebound(object.entry).forEachDependency(visit) }
  }
}
