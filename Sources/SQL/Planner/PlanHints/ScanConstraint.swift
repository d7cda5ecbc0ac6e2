import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// What the hints of a statement allow for the scans of one alias.
///
/// A table is stored in its primary key, so reading all of it is both a sequential scan and a scan of that index. It counts as the
/// latter only if the order is of use, or if the hint names the key.
package struct ScanConstraint {
  package private(set) var required: ScanMethod?
  private var forbidden: ScanMethod?
  /// The names of the only indexes that may be read. Empty for any.
  package private(set) var indexes: [String] = []
  private var disabledIndexes: [String] = []

  package init() {}

  package mutating func add(_ rule: ScanRule) {
    switch rule {
    case .uses(let method, let names):
      required = method
      indexes = names
    case .avoids(let method): forbidden = method
    case .disables(let names): disabledIndexes += names
    }
  }

  /// The part of the constraint that disables indexes. A sequential scan meets it.
  package var withoutMethod: ScanConstraint {
    var constraint = ScanConstraint()
    constraint.disabledIndexes = disabledIndexes
    return constraint
  }

  /// The constraint itself, followed by weaker ones for a scan that cannot meet it.
  package var relaxations: [ScanConstraint] {
    var withRows = self
    withRows.required = .index
    return required == .indexOnly ? [self, withRows, withoutMethod] : [self, withoutMethod]
  }

  /// Returns the constraint for one of a tree's leaves, in which the name of an index also stands for the leaf's part of it.
  package func inherited(by leaf: TableDescriptor, in tree: PartitionTree) -> ScanConstraint {
    func parts(of names: [String]) -> [String] {
      let named = tree.root.table.allIndexes.filter { names.contains(exactly: $0.name) }
      return named.compactMap { tree.catalog.index(of: leaf, inheriting: $0.oid)?.name }
    }
    var constraint = self
    constraint.indexes += parts(of: indexes)
    constraint.disabledIndexes += parts(of: disabledIndexes)
    return constraint
  }

  package func names(anIndexOf table: TableDescriptor) -> Bool {
    table.allIndexes.contains { indexes.contains(exactly: $0.name) || disabledIndexes.contains(exactly: $0.name) }
  }

  package func permits(_ index: IndexDescriptor) -> Bool {
    (indexes.isEmpty || indexes.contains(exactly: index.name)) && !disabledIndexes.contains(exactly: index.name)
  }

  /// Whether a scan may take its values from a covering index.
  package var allowsIndexOnly: Bool { required != .index && forbidden != .indexOnly }
  package var allowsSequential: Bool { allows([.sequential]) }

  package func accepts(_ access: Access, isIndexOnly: Bool, of table: TableDescriptor) -> Bool {
    if access.storedKey != nil { return allows([.tid]) }
    if access.index == nil, access.isWhole {
      return allowsSequential && !access.isBackward || acceptsAsIndexScan(whole: access, of: table)
    }
    guard permitsIndexes(of: access, table) else { return false }
    if access.combination != nil { return allows([.bitmap]) }
    // EXPLAIN shows the search of an inverted index as an index scan, for which PostgreSQL has a bitmap scan.
    if access.findsRowKeys { return allows([.index, .bitmap]) }
    return access.index == nil ? allowsPrimaryKey : allows([isIndexOnly ? .indexOnly : .index])
  }

  /// Whether an access that reads the whole table is allowed as a scan of its primary key.
  package func acceptsAsIndexScan(whole access: Access, of table: TableDescriptor) -> Bool {
    allowsPrimaryKey && permitsIndexes(of: access, table) && (access.providesOrder || !indexes.isEmpty)
  }

  /// The primary key has all columns.
  private var allowsPrimaryKey: Bool { required == .indexOnly || allows([.index]) }

  /// `methods` are the names that one access has.
  private func allows(_ methods: [ScanMethod]) -> Bool {
    if let required { return methods.contains(required) }
    return !methods.contains { $0 == forbidden || $0 == .indexOnly && forbidden == .index }
  }

  private func permitsIndexes(of access: Access, _ table: TableDescriptor) -> Bool {
    if let parts = access.combination?.parts { return parts.allSatisfy { permitsIndexes(of: $0, table) } }
    return (access.index ?? table.primaryKey).map(permits) ?? false
  }
}

extension Scan {
  /// Whether the chosen access is one that the hints allow.
  package var followsHints: Bool { constraint?.accepts(access, isIndexOnly: isIndexOnly, of: table) ?? true }
}
