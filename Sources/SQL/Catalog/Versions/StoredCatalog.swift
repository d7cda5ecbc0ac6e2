import FSSQLTypes
import FSSchema
import FSTables

/// The decoded objects of one version of a database's catalog. It is immutable, and shared by the sessions of a lane.
///
/// A version is derived from another one by `applying` the rows that may differ. The two share everything else, so the cost
/// follows the change. A lookup takes O(log n) for each object that it returns.
package final class StoredCatalog: Sendable {
  /// The stored row of an object or of statistics. A nil row does not exist.
  package typealias RowUpdate = (key: CatalogKey, row: [UInt8]?)

  /// The row `CatalogKey.version`.
  package let version: [UInt8]?
  /// Whether it was read during a restore, which writes rows in any order. Its objects may then not be those of `version`.
  package let isProvisional: Bool
  /// Set if the catalog also has a session's temporary objects or adopted definitions: the same version without them.
  package let shared: StoredCatalog?
  package let size: CatalogSize
  /// Whether any table takes part in an online rewrite.
  package let hasMarkedTables: Bool
  /// Nil unless the extension `pg_hint_plan` is installed.
  package let storedHints: [StoredHint]?
  let index: CatalogIndex
  /// The answers of `PatternSearch`, by routine. Never iterated.
  package let matchingRoutines = SessionMutex<[OID: Bool]>([:])
  private let statisticsByTable: SortedMap<OID, CatalogObject>

  package static let empty: StoredCatalog = {
    var index = CatalogIndex()
    for entry in CatalogObject.builtIn { index.set(CatalogObject(row: nil, entry, among: index), for: entry.oid) }
    return StoredCatalog(version: nil, isProvisional: false, index, SortedMap(), size: CatalogSize())
  }()

  private init(
    version: [UInt8]?, isProvisional: Bool, _ index: CatalogIndex, _ statistics: SortedMap<OID, CatalogObject>,
    size: CatalogSize, shared: StoredCatalog? = nil
  ) {
    hasMarkedTables = index.hasMembers(.markedTables)
    storedHints = index.storedHints
    self.size = size
    self.shared = shared
    self.version = version
    self.isProvisional = isProvisional
    self.index = index
    statisticsByTable = statistics
  }

  // MARK: - Deriving a version

  /// Collects the rows in which a new version differs. They are decoded one by one, so that they need not all be in memory.
  package struct Revision {
    private var index: CatalogIndex
    private var statistics: SortedMap<OID, CatalogObject>
    package private(set) var size: CatalogSize
    private var renamedSchemas: [OID] = []
    private var changed: [OID] = []

    package init(of base: StoredCatalog) {
      index = base.index
      statistics = base.statisticsByTable
      size = base.size
    }

    /// Calls `decode` only if the row is new or has changed. The order of the rows does not matter.
    package mutating func apply(_ update: RowUpdate, decode: ([UInt8]) throws -> CatalogRow) rethrows {
      let old: CatalogObject?
      switch update.key {
      case .statistics(let oid): old = statistics[oid]
      case .object(let oid): old = index[oid]
      default: return
      }
      let isUnchanged = update.row.map { old?.row?.matches($0) == true } ?? (old?.row == nil)
      guard !isUnchanged else { return }
      replace(old, at: update.key, with: try update.row.map(decode))
    }

    /// Takes an object of another version, or its absence. The two versions then share its row, which is counted once.
    mutating func share(_ object: CatalogObject?, as oid: OID) {
      replace(index[oid], at: .object(oid), with: object?.row)
    }

    private mutating func replace(_ old: CatalogObject?, at key: CatalogKey, with row: CatalogRow?) {
      size.add((row?.byteCount ?? 0) - (old?.row?.byteCount ?? 0), for: key)
      let decoded = row.map { CatalogObject(row: $0, $0.entry, among: index) }
      if case .statistics(let oid) = key { statistics[oid] = decoded }
      guard case .object(let oid) = key else { return }
      let new = decoded ?? StoredCatalog.empty.index[oid]
      index.set(new, for: oid)
      if old?.schema?.name !== new?.schema?.name { renamedSchemas.append(oid) }
      changed.append(oid)
    }

    package mutating func finish(version: [UInt8]?, isProvisional: Bool) -> StoredCatalog {
      // A type includes the name of its schema, and a column includes its type. These copies are renewed in that order.
      for schema in renamedSchemas {
        let types = index.members(of: .types(in: schema))
        renew(types)
        changed += (types + index.members(of: .relations(in: schema))).map(\.oid)
      }
      renew(index.containers(of: changed).compactMap { index[$0] })
      return StoredCatalog(version: version, isProvisional: isProvisional, index, statistics, size: size)
    }

    private mutating func renew(_ objects: [CatalogObject]) {
      for old in objects { index.set(CatalogObject(row: old.row, old.entry, among: index), for: old.oid) }
    }
  }

  /// Returns the catalog that has these rows, and is otherwise the same. No meter counts them. Throws XX001.
  package func applying(_ updates: [RowUpdate], version: [UInt8]?, isProvisional: Bool = false) throws -> StoredCatalog
  {
    var revision = Revision(of: self)
    for update in updates { try revision.apply(update) { try CatalogRow($0, at: update.key) } }
    return revision.finish(version: version, isProvisional: isProvisional)
  }

  /// The same version without any layer of a session's own.
  package var withoutLayers: StoredCatalog { shared?.withoutLayers ?? self }

  /// Returns the catalog with other entries for some of its objects, whose rows stay the same.
  func replacing(_ entries: [CatalogEntry]) -> StoredCatalog {
    var index = self.index
    for entry in entries { index.set(CatalogObject(row: index[entry.oid]?.row, entry, among: index), for: entry.oid) }
    return StoredCatalog(version: version, isProvisional: isProvisional, index, statisticsByTable, size: size)
  }

  /// Marks a catalog that was derived from `shared` by adding temporary objects or adopted definitions.
  func layered(on shared: StoredCatalog) -> StoredCatalog {
    StoredCatalog(version: version, isProvisional: isProvisional, index, statisticsByTable, size: size, shared: shared)
  }

  /// Decodes an object's row of any version, unless this catalog has the same row. Throws XX001.
  package func decode(_ row: [UInt8], of oid: OID) throws -> CatalogEntry {
    if let known = index[oid], known.row?.matches(row) == true { return known.entry }
    return try CatalogRow(row, at: .object(oid)).entry
  }

  // MARK: - Lists, which are sorted by OID and built for each call

  /// The keys of all objects, and then of all statistics.
  package var keys: [CatalogKey] { (index.all + statisticsByTable.values).map(\.entry.key) }
  package var databases: [DatabaseDescriptor] { index.members(of: .databases).compactMap(\.database) }
  package var addOns: [AddOnDescriptor] { index.members(of: .addOns).compactMap { $0.addOn } }
  package var schemas: [SchemaDescriptor] { index.members(of: .schemas).compactMap(\.schema) }
  /// A table is followed by its indexes.
  package var relations: [Relation] { index.all.flatMap(\.relations) }
  /// The enum types, composite types and domains.
  package var types: [UserType] { index.members(of: .types).compactMap(\.type) }
  package var enums: [EnumType] { index.members(of: .types).compactMap(\.enumeration) }
  package var routines: [RoutineDescriptor] { index.members(of: .routines).compactMap { $0.routine } }
  /// The tables that have ever had a policy or a setting of row-level security.
  package var securedTables: [TableDescriptor] { index.members(of: .securedTables).compactMap { $0.table } }
  /// The tables that name an expiry column, or whose expiry is paused.
  package var tablesWithExpiry: [TableDescriptor] { index.members(of: .tablesWithExpiry).compactMap { $0.table } }
  /// The tables whose named storage has been replaced.
  package var convertedTables: [TableDescriptor] { index.members(of: .convertedTables).compactMap(\.table) }

  /// Sorted by OID.
  package var publications: [Publication] { index.members(of: .publications).compactMap { $0.publication } }
  /// Whether any publication includes the table.
  package func publishes(_ table: TableDescriptor) -> Bool {
    publications.contains { $0.route(of: table, in: self) != nil }
  }

  package func publication(_ oid: OID) -> Publication? { index[oid]?.publication }

  package func publication(named name: String) -> Publication? {
    index.members(of: .named(name)).compactMap { $0.publication }.first { $0.name === name }
  }

  /// Returns the OID of the table or the publication that stores the membership with this OID.
  package func holder(ofMembership oid: OID) -> OID? {
    if let table = index.table(withPart: oid)?.table {
      return table.publications.contains { $0.oid == oid } ? table.oid : nil
    }
    return publications.first { $0.schemas.contains { $0.oid == oid } }?.oid
  }

  package func types(in schema: OID) -> [UserType] { index.members(of: .types(in: schema)).compactMap(\.type) }

  // MARK: - Lookups

  /// The stored row of an object.
  package func row(of oid: OID) -> [UInt8]? { index[oid]?.row?.bytes() }

  package func routine(_ oid: OID) -> RoutineDescriptor? { index[oid]?.routine }

  /// Returns an object as it is stored, with the types of the catalog only as OIDs.
  package func entry(_ oid: OID) -> CatalogEntry? { index[oid]?.entry }

  package func hasObject(_ oid: OID) -> Bool { index[oid] != nil }

  /// Whether any object depends on this one, which can also be an index or a constraint.
  package func hasDependents(_ oid: OID) -> Bool { index.hasMembers(.dependents(of: oid)) }

  /// What an object or the statistics of a table contribute to `size`. It is zero without a stored row.
  package func byteCount(of key: CatalogKey) -> Int {
    switch key {
    case .object(let oid): index[oid]?.row?.byteCount ?? 0
    case .statistics(let oid): statisticsByTable[oid]?.row?.byteCount ?? 0
    default: 0
    }
  }

  /// Whether changing an entry takes bounded work: it is new or small, and concerns few other objects.
  package func isCheapToChange(_ key: CatalogKey) -> Bool {
    guard case .object(let oid) = key, let object = index[oid] else { return true }
    guard object.table != nil || object.sequence != nil || object.routine != nil, isSmall(key) else { return false }
    return !index.hasMembers(.users(ofType: oid)) && !index.hasMembers(.dependents(of: oid), atLeast: 256)
      && (object.table?.isPartitioned != true || hasFewSmallPartitions(oid))
  }

  private func hasFewSmallPartitions(_ oid: OID) -> Bool {
    guard !index.hasMembers(.partitions(of: oid), atLeast: 64) else { return false }
    let partitions = index.members(of: .partitions(of: oid))
    return partitions.allSatisfy { $0.table?.isPartitioned == false }
      && partitions.reduce(0) { $0 + ($1.row?.byteCount ?? 0) } <= 1 << 20
  }

  /// Whether an entry can be encoded in about a millisecond.
  package func isSmall(_ key: CatalogKey) -> Bool { byteCount(of: key) <= 48 << 10 }

  package func statistics(of table: OID) -> TableStatistics? {
    if case .statistics(let statistics)? = statisticsByTable[table]?.entry { statistics } else { nil }
  }

  package func relation(_ oid: OID) -> Relation? {
    if let object = index[oid] { return object.relations.first }
    return index.table(withPart: oid)?.relations.first { $0.identity.oid == oid }
  }

  func relation(named name: String, in schema: OID) -> Relation? {
    for object in index.candidates(for: ObjectName(name, in: schema)) {
      for relation in object.relations {
        let identity = relation.identity
        if identity.schema == schema, Name(identity.name) == Name(name) { return relation }
      }
    }
    return nil
  }

  package func schema(_ oid: OID) -> SchemaDescriptor? { index[oid]?.schema }

  package func relation(named name: String, inSchema schemaName: String) -> Relation? {
    schema(named: schemaName).flatMap { relation(named: name, in: $0.oid) }
  }

  func schema(named name: String) -> SchemaDescriptor? {
    for object in index.candidates(for: ObjectName(schema: name)) {
      if let schema = object.schema, schema.name === name { return schema }
    }
    return nil
  }

  /// Returns the type that an object defines, which for a table or a view is its row type.
  package func userType(_ oid: OID) -> UserType? { index.userType(oid) }

  package func typeDescriptor(_ oid: OID) -> TypeDescriptor? { index[oid]?.typeDescriptor }

  package func database(named name: String) -> DatabaseDescriptor? {
    index.candidates(for: ObjectName(database: name)).lazy.compactMap(\.database).first { $0.name === name }
  }

  package func schemaName(_ oid: OID) -> String? { index[oid]?.schema?.name }

  /// Returns the name of the stored table that has the rows of a table, or the entries of an index.
  package func storage(of name: String, inSchema schemaName: String) -> String? {
    guard let schema = schema(named: schemaName), let oid = relation(named: name, in: schema.oid)?.identity.oid,
      let table = (index[oid] ?? index.table(withPart: oid))?.table
    else { return nil }
    return table.indexes.first { $0.oid == oid }?.storage ?? table.storage
  }

  /// Returns the table whose rows, or one of whose indexes, are in the stored table with this name.
  package func table(owning storage: String) -> TableDescriptor? {
    index.members(of: .named(storage)).lazy.compactMap(\.table).first { table in
      table.storage === storage || table.indexes.contains { $0.storage === storage }
    }
  }

  /// Returns the tables whose `RewriteTarget` uses the stored table with this name, in ascending order of their OIDs.
  package func tables(rewrittenInto storage: String) -> [TableDescriptor] {
    let tables: [TableDescriptor] = index.members(of: .named(storage)).compactMap { $0.table }
    return tables.filter { $0.rewrite?.target?.storage.contains(storage) == true }.sorted { $0.oid < $1.oid }
  }

  /// Returns the table whose rows are in the stored table with this name.
  package func table(storedIn storage: String) -> TableDescriptor? {
    index.members(of: .named(storage)).lazy.compactMap(\.table).first { Name($0.storage) == Name(storage) }
  }

  package func table(_ oid: OID) -> TableDescriptor? { index[oid]?.table }
}
