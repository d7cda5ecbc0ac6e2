import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Designs the changes of one colocation group of distributed tables: a split, and the isolation of a value.
///
///     t ─┬─ 0 of 2                        t ─┬─ 0 of 2
///        └─ 1 of 2 ─┬─ list 42    split      ├─ 1 of 4
///                   └─ default   ───────►    └─ 3 of 4 ─┬─ list 42     is only linked to another parent
///                                                       └─ default
///
/// A *share* is the hash partition of one table in the group. It is a leaf until one of its values is isolated.
struct GroupDesigner {
  private struct Share {
    let root: TableDescriptor
    let map: PartitionMap
    let table: TableDescriptor
    /// The leaf with the values that are not isolated. It is `table` itself if none are.
    let rest: TableDescriptor
    let isolated: [TableDescriptor]
  }

  private let design: RewriteDesign
  private var editor: SchemaEditor { design.editor }
  private var catalog: CatalogSnapshot { design.catalog }

  init(_ design: RewriteDesign) { self.design = design }

  // MARK: - Finding the group

  /// Returns nil if the table is not distributed.
  private func map(of table: TableDescriptor) throws -> PartitionMap? {
    guard let key = table.partitionKey, key.strategy == .hash, key.columns.count == 1, key.columns[0].id != 0,
      table.partitionOf == nil
    else { return nil }
    return try catalog.stored.partitionMap(of: table.oid)
  }

  private func rejectAsNotDistributed(_ table: TableDescriptor) {
    design.reject(
      table, "table \"\(table.name)\" is not distributed by the hash of one column", state: .wrongObjectType)
  }

  /// Returns the hash partitions with the same bound and the same group as `first`, which comes first.
  ///
  /// Their tables have the owner of `named`, also if the role is a superuser. Any role can put a table into the group, and could
  /// otherwise make the job fail. A later job for another owner's tables has the same bounds, and so chooses the same groups.
  private func partitions(besides first: TableDescriptor, of named: TableDescriptor) throws -> [TableDescriptor] {
    let sharding = first.sharding
    guard sharding.automaticGroup != nil || sharding.colocation != nil else { return [first] }
    var found = [first]
    for other in catalog.tables where other.oid != first.oid && other.partitionOf?.bound == first.partitionOf?.bound {
      guard other.sharding.automaticGroup == sharding.automaticGroup, other.sharding.colocation === sharding.colocation,
        let root = catalog.stored.ancestors(of: other).first, try map(of: root) != nil
      else { continue }
      if root.owner == named.owner {
        found.append(other)
      } else {
        design.warn(
          "The tables of role \"\(root.owner)\" stay in the old group. To move them too, repeat the command for one of them."
        )
      }
    }
    return found
  }

  /// Returns nil, and notes an obstacle, if the partition has another shape than an isolation gives it.
  private func share(_ table: TableDescriptor) throws -> Share? {
    guard let root = catalog.stored.ancestors(of: table).first, let map = try map(of: root) else { return nil }
    _ = try editor.creationSchema(for: editor.qualifiedName(.table(table)))
    guard let key = table.partitionKey else {
      return Share(root: root, map: map, table: table, rest: table, isolated: [])
    }
    let children = catalog.stored.partitions(of: table.oid)
    guard key.strategy == .list, try [key.columns[0].id] == table.columnIDs(map.key.usedColumns, of: root),
      key.columns[0].collation == map.key.columns[0].collation, !children.contains(where: { $0.isPartitioned }),
      let rest = children.first(where: { $0.partitionOf?.bound == .default })
    else {
      design.reject(table, "partition \"\(table.name)\" is partitioned in another way than by isolated values")
      return nil
    }
    return Share(root: root, map: map, table: table, rest: rest, isolated: children.filter { $0.oid != rest.oid })
  }

  /// Returns the root's key with another strategy, in terms of a partition's columns.
  private static func key(_ strategy: PartitionStrategy, of share: Share, for table: TableDescriptor) throws
    -> PartitionKey
  {
    var column = share.map.key.columns[0]
    column.id = try table.columnIDs([column.id], of: share.root)[0]
    return PartitionKey(strategy: strategy, columns: [column])
  }

  // MARK: - Splitting

  func split(_ table: TableDescriptor, modulus: Int, remainder: Int) throws {
    guard let map = try map(of: table) else { return rejectAsNotDistributed(table) }
    let bound = PartitionBound<Datum>.hash(modulus: modulus, remainder: remainder)
    guard let first = map.partitions.first(where: { $0.bound == bound }).flatMap({ catalog.table($0.oid) }) else {
      throw SQLError.invalidParameter(
        "table \"\(table.name)\" has no partition with modulus \(modulus) and remainder \(remainder)")
    }
    guard modulus <= Int32.max / 2 else { throw SQLError.invalidParameter("modulus \(modulus) cannot be doubled") }
    for partition in try partitions(besides: first, of: table) {
      if let share = try share(partition) {
        try split(share, modulus: 2 * modulus, remainders: [remainder, remainder + modulus])
      }
    }
  }

  private func split(_ share: Share, modulus: Int, remainders: [Int]) throws {
    let root = share.root
    if !share.map.moduli.allSatisfy({ max($0, modulus).isMultiple(of: min($0, modulus)) }) {
      design.reject(
        root, "modulus \(modulus) is neither a factor nor a multiple of another one of table \"\(root.name)\"",
        state: .invalidObjectDefinition)
    }
    let dropped = share.table.isPartitioned ? [share.table, share.rest] : [share.table]
    for partition in dropped { try design.checkHasNothingOfItsOwn(partition) }
    try design.checkHasNoAttachedRows(leaving: dropped)
    let owners: [Int?] = try share.isolated.map { try remainder(of: $0, in: share, modulus: modulus) }
    for leaf in share.isolated { design.include(leaf) }
    design.addStep(
      "Divide partition \(design.sqlName(of: share.table)) into the remainders \(remainders[0]) and \(remainders[1]) of \(modulus)."
    )
    try design.replace(share.table, copying: [share.rest], dropping: dropped) { builder in
      var successors: [TableDescriptor] = []
      var destinations: [RewriteTarget.Destination] = []
      for remainder in remainders {
        let bound = PartitionBound<[UInt8]>.hash(modulus: modulus, remainder: remainder)
        let name = builder.chooseName(root.name, [String(remainder), "of"], String(modulus), beside: share.table)
        let isolated = zip(share.isolated, owners).filter { $1 == remainder }.map { $0.0 }
        let half = try Self.half(of: share, named: name, bound, with: isolated, builder)
        successors += half.tables
        destinations.append(.init(storing: half.rest, bound: bound))
      }
      let key = try Self.key(.hash, of: share, for: share.rest)
      return (successors, RewriteTarget(key: key, destinations: destinations, conversions: [], sources: nil))
    }
  }

  /// Returns the remainder of an isolated leaf's values. Returns nil, and notes an obstacle, if they have several.
  private func remainder(of leaf: TableDescriptor, in share: Share, modulus: Int) throws -> Int? {
    guard let key = share.table.partitionKey, let link = leaf.partitionOf,
      case .list(let values) = try key.decode(link.bound)
    else { throw SQLError.invalidCatalog }
    let remainders = values.map { Int(share.map.hash(of: [$0 ?? .null]) % UInt64(modulus)) }
    let position = share.map.position(of: [values[0] ?? .null])
    guard Set(remainders).count == 1, position.map({ share.map.partitions[$0].oid }) == share.table.oid else {
      design.reject(leaf, "the values of partition \"\(leaf.name)\" do not all belong to one half of its group")
      return nil
    }
    return remainders[0]
  }

  /// Returns the tables that replace one half of a share, parents first, and the leaf among them that gets the copied rows.
  private static func half(
    of share: Share, named name: String, _ bound: PartitionBound<[UInt8]>, with isolated: [TableDescriptor],
    _ builder: SuccessorBuilder
  ) throws -> (tables: [TableDescriptor], rest: TableDescriptor) {
    guard !isolated.isEmpty else {
      var leaf = try builder.sibling(of: share.rest, named: name)
      if share.table.isPartitioned { leaf.redirectCopies(by: share.table.originalsOfCopies) }
      try builder.placeInOwnGroup(&leaf, below: share.root, bound)
      try builder.createStorage(for: &leaf)
      return ([leaf], leaf)
    }
    var branch = try builder.partition(of: share.table, named: name)
    let newOriginals = Dictionary(branch.originalsOfCopies.map { ($0.value, $0.key) }) { first, _ in first }
    branch.redirectCopies(by: share.table.originalsOfCopies)
    branch.partitionKey = share.table.partitionKey
    try builder.placeInOwnGroup(&branch, below: share.root, bound)
    try builder.createStorage(for: &branch)

    var rest = try builder.sibling(of: share.rest, named: builder.chooseName(name, [], "rest", beside: share.rest))
    rest.partitionOf = PartitionLink(parent: branch.oid, bound: .default)
    rest.sharding = branch.sharding
    rest.redirectCopies(by: newOriginals)
    try builder.createStorage(for: &rest)

    var tables = [branch, rest]
    for var leaf in isolated {
      leaf.partitionOf?.parent = branch.oid
      leaf.redirectCopies(by: newOriginals)
      tables.append(leaf)
    }
    return (tables, rest)
  }

  // MARK: - Isolating

  func isolate(_ text: String, of table: TableDescriptor) throws {
    guard let map = try map(of: table) else { return rejectAsNotDistributed(table) }
    let type = map.key.columns[0].type.base
    let value = try boundValue(text, for: map.key.columns[0], of: table)
    guard let first = map.position(of: [value]).flatMap({ catalog.table(map.partitions[$0].oid) }) else {
      throw SQLError.invalidParameter("table \"\(table.name)\" has no partition for the value \(text)")
    }
    var isNeeded = false
    for partition in try partitions(besides: first, of: table) {
      guard let share = try share(partition) else { continue }
      guard let own = try self.value(text, ofType: type, in: share) else {
        design.warn(
          "Table \"\(share.root.name)\" stays as it is, because its distribution column has another type, or cannot have the value."
        )
        continue
      }
      if share.table.isPartitioned {
        let lists = try catalog.stored.partitionMap(of: share.table.oid)
        guard lists.position(of: [own]) == lists.defaultPosition else { continue }
      }
      isNeeded = true
      try isolate(own, written: text, in: share)
    }
    if !isNeeded {
      design.reject(table, "the value \(text) of table \"\(table.name)\" is already isolated", state: .duplicateObject)
    }
  }

  /// Returns nil unless the share's column is like the named table's, and can have the value.
  private func value(_ text: String, ofType named: SQLType, in share: Share) throws -> Datum? {
    let type = share.map.key.columns[0].type.base
    guard Cast.preservesValues(from: type, to: named) || Cast.preservesValues(from: named, to: type) else { return nil }
    let value: Datum
    do {
      value = try boundValue(text, for: share.map.key.columns[0], of: share.root)
    } catch let error as SQLError where error.isDataException || error.state == .checkViolation {
      return nil
    }
    return share.map.position(of: [value]).map { share.map.partitions[$0].oid } == share.table.oid ? value : nil
  }

  /// Returns a value that FOR VALUES IN accepts unchanged, so that a dump can be loaded. Throws the errors of that clause, or 22023 if it
  /// would round the value.
  ///
  /// The result lacks the column's scale and padding, so that it chooses the same group for all tables.
  private func boundValue(_ text: String, for column: PartitionKey.Column, of table: TableDescriptor) throws -> Datum {
    let value = try TextFormat.parse(Array(text.utf8), as: column.type.base, editor.statement)
    let literal = try Parser.expression(text: Quoting.standardLiteral(text))
    let domainChecks: [CheckDescriptor] = [column.type].definitions.flatMap {
      catalog.typeDescriptor($0.oid)?.checks ?? []
    }
    let assigned: Datum?
    do {
      assigned = try editor.session.authority.building([], of: table, checks: domainChecks.map { $0.expression }) {
        try PartitionClauses(editor).value(literal, for: column)
      }
    } catch var error as SQLError {
      // A position would refer to a text that the client has never seen.
      error.location = nil
      throw error
    }
    guard assigned == value else {
      throw SQLError(
        .invalidParameterValue,
        "column \"\(table.column(column.id).name)\" of table \"\(table.name)\" cannot have the value \(text)",
        hint: "The column's type would round or shorten it. Give the value as the table has it.")
    }
    return value
  }

  private func isolate(_ value: Datum, written text: String, in share: Share) throws {
    let source = share.rest
    try design.checkHasNothingOfItsOwn(source)
    // At the first isolation, the rows stay below the source.
    if share.table.isPartitioned { try design.checkHasNoAttachedRows(leaving: [source]) }
    let key = try Self.key(.list, of: share, for: source)
    let bound = try key.encode(.list(values: [value]))
    let column = source.column(key.columns[0].id).name
    let label = String(text.prefix(24).map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" }).asciiLowercased
    design.addStep(
      "Move the rows of \(design.sqlName(of: share.root)) with \(Quoting.identifier(column)) = \(text) to a group of their own."
    )
    try design.replace(source, copying: [source]) { builder in
      let name = builder.chooseName(share.root.name, [column], label, beside: source)
      var successors: [TableDescriptor] = []
      var parent = share.table
      var rest = source
      var leaf: TableDescriptor
      if parent.isPartitioned {
        leaf = try builder.sibling(of: source, named: name)
      } else {
        parent = try builder.partitioning(source, by: key)
        successors.append(parent)
        leaf = try builder.partition(of: source, named: name)
        rest = try builder.partition(of: source, named: builder.chooseName(source.name, [], "rest", beside: source))
        rest.partitionOf = PartitionLink(parent: parent.oid, bound: .default)
      }
      try builder.placeInOwnGroup(&leaf, below: parent, bound)
      try builder.createStorage(for: &leaf)
      try builder.createStorage(for: &rest)
      let destinations: [RewriteTarget.Destination] = [
        .init(storing: leaf, bound: bound), .init(storing: rest, bound: .default),
      ]
      return (
        successors + [leaf, rest], RewriteTarget(key: key, destinations: destinations, conversions: [], sources: nil)
      )
    }
  }
}
