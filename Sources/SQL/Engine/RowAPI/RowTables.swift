import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// What one session has derived from the tables that calls have named. It is valid for one database, catalog and directory.
final class RowTables {
  /// A table that a name has been resolved to.
  final class Entry {
    let descriptor: TableDescriptor
    /// Whether the table has key-value storage, and its values can be converted without the catalog.
    let isSelfContained: Bool
    private let privileges = UserCache<Privileges>()
    fileprivate private(set) var table: RowTable?
    fileprivate var partitionCache: RowPartitionCache?

    /// The work of describing one column of a table (`WorkCounter`).
    private static let columnWork = 128

    init(_ descriptor: TableDescriptor) {
      self.descriptor = descriptor
      let types: [SQLType] = descriptor.columns.map { $0.type.element ?? $0.type }
      isSelfContained = descriptor.typedStorage == nil && !types.contains { $0.isOID || $0 == .aclitem }
    }

    func table(for statements: StatementStack) throws -> RowTable {
      if let table { return table }
      statements.current.charge(work: Self.columnWork * descriptor.columns.count)
      let described = try RowTable(descriptor, statements.current)
      described.partitionCache = partitionCache
      table = described
      return described
    }

    /// Returns what the session's user may do with all rows without an audit record.
    /// `version` is that of the policy, which is evaluated only if the result is not known.
    func unauditedPrivileges(
      of access: SessionAccess, _ transaction: SQLTransaction, at version: [UInt8]?,
      in currentPolicy: @autoclosure () -> AccessPolicy
    ) -> Privileges {
      if let known = privileges.value(for: access.identity.loginUser, at: version) { return known }
      let policy = currentPolicy()
      let gate = TableGate(descriptor, in: transaction.database, transaction.catalog)
      let held = gate.unauditedPrivileges(of: access.principal(in: policy))
      privileges.set(held, for: access.identity.loginUser, in: policy)
      return held
    }
  }

  private struct Key: Hashable {
    let schema: Name
    let table: Name
  }

  private var database = DatabaseDescriptor.standard
  private var catalog: StoredCatalog?
  private var directory: TableDirectory?
  /// Never iterated.
  private var entries: [Key: Entry] = [:]
  /// A call looks up its table several times.
  private var last: (key: Key, entry: Entry)?
  /// The columns of all entries, to which their memory is about proportional.
  private var columnCount = 0
  /// Shared by the partitioned tables among the entries.
  private var partitionCache: RowPartitionCache?

  private static let columnsMax = 2_048

  /// Looks up a table in the catalog of the session's transaction. Returns nil if there is none.
  func find(_ name: String, in schemaName: String, _ transaction: SQLTransaction) -> Entry? {
    guard !transaction.hasPrivateCatalog else { return Self.resolve(name, in: schemaName, transaction.catalog) }
    if catalog !== transaction.stored || directory !== transaction.node.directory || database != transaction.database {
      removeAll()
      database = transaction.database
      catalog = transaction.stored
      directory = transaction.node.directory
    }
    let key = Key(schema: Name(schemaName), table: Name(name))
    if let last, last.key == key { return last.entry }
    guard let entry = entries[key] ?? Self.resolve(name, in: schemaName, transaction.catalog).map({ add($0, as: key) })
    else { return nil }
    last = (key, entry)
    return entry
  }

  func compiled(_ name: String, in schemaName: String) -> RowTable? {
    entries[Key(schema: Name(schemaName), table: Name(name))]?.table
  }

  private func add(_ entry: Entry, as key: Key) -> Entry {
    if columnCount > Self.columnsMax { removeAll() }
    if entry.descriptor.isPartitioned {
      partitionCache = partitionCache ?? RowPartitionCache()
      entry.partitionCache = partitionCache
    }
    entries[key] = entry
    columnCount += 1 + entry.descriptor.columns.count
    return entry
  }

  private static func resolve(_ name: String, in schemaName: String, _ catalog: CatalogSnapshot) -> Entry? {
    guard let schema = catalog.schema(named: schemaName),
      case .table(let table)? = catalog.relation(named: name, in: schema.oid), table.materialized == nil
    else { return nil }
    return Entry(table)
  }

  func removeAll() {
    entries = [:]
    last = nil
    partitionCache = nil
    columnCount = 0
  }
}

/// Holds one value for each user, for as long as the access policy stays the same. It is a class because every call of
/// the row API reads it, and would copy a struct.
final class UserCache<Value> {
  private var policyVersion: [UInt8]?
  /// Never iterated.
  private var values: [Name: Value] = [:]
  /// The entry that was set last. Most sessions serve one user, whose name then needs no hashing.
  private var latest: (user: Name, value: Value)?

  private static var usersMax: Int { 64 }

  /// Takes only the policy's version, because copying a policy costs more than the lookup.
  func value(for user: String, at version: [UInt8]?) -> Value? {
    guard version == policyVersion else { return nil }
    if let latest, latest.user == Name(user) { return latest.value }
    return values[Name(user)]
  }

  func set(_ value: Value, for user: String, in policy: AccessPolicy) {
    if policy.version != policyVersion || values.count == Self.usersMax { values = [:] }
    policyVersion = policy.version
    values[Name(user)] = value
    latest = (Name(user), value)
  }
}
