import FSEncoding
import FSSQLSyntax
import FSSQLTypes

/// An object on which privileges can be granted.
package struct Securable: Sendable {
  package let kind: SecurableKind
  /// The key of its access list in the policy.
  package let key: String
  package let database: OID
  /// Set for a schema, and for a relation that is known by its descriptor.
  package private(set) var oid: OID?
  package let name: String
  /// Nil for a database and for a table with named storage, whose owners are in their access lists.
  package var owner: String?
  /// The privileges that everyone has until the first GRANT or REVOKE.
  package private(set) var publicPrivileges: Privileges = []
  /// For a table: `RowSecurity.revision` of the definition that is being used.
  package private(set) var securityRevision = 0
  /// The access list of a temporary relation after a GRANT or a REVOKE. It is part of the relation's descriptor, because each session
  /// uses the same OIDs, and the policy is shared.
  package var temporaryGrants: AccessList? { grants?.list }
  /// Boxed, because plans copy this type.
  private var grants: Grants?

  private final class Grants: Sendable {
    let list: AccessList

    init(_ list: AccessList) { self.list = list }
  }

  package init(database oid: OID, name: String) {
    kind = .database
    key = Self.key(oid, in: oid)
    database = oid
    self.name = name
    publicPrivileges = [.temporary, .connect]
  }

  package init(_ database: DatabaseDescriptor) { self.init(database: database.oid, name: database.name) }

  package init(_ schema: SchemaDescriptor, in database: DatabaseDescriptor) {
    kind = .schema
    key = Self.key(schema.oid, in: database.oid, suffix: "/schema")
    self.database = database.oid
    name = schema.name
    owner = schema.owner
    oid = schema.oid
    if schema.isBuiltIn || schema.oid == SchemaDescriptor.standard.oid { publicPrivileges = .usage }
    if schema.oid.isTemporary { publicPrivileges = [.usage, .create] }
  }

  package init(_ routine: RoutineDescriptor, in database: DatabaseDescriptor) {
    kind = .function
    key = Self.key(routine.oid, in: database.oid, suffix: "/function")
    self.database = database.oid
    name = routine.name
    owner = routine.owner
    publicPrivileges = .execute
  }

  /// A table with named storage is identified by the storage's name, which the server knows without the catalog.
  package init(typedStorage name: String) { self.init(storage: name, name: name) }

  private init(storage: String, name: String) {
    kind = .table
    key = "acl/native/" + storage
    database = DatabaseDescriptor.standard.oid
    self.name = name
  }

  package init(_ type: UserType, in database: DatabaseDescriptor) { self.init(SQLType(type), in: database) }

  /// An array type stands for its element type.
  package init(_ type: SQLType, in database: DatabaseDescriptor) {
    kind = .type
    key = Self.key(type.dependency ?? type.oid, in: database.oid, suffix: "/type")
    self.database = database.oid
    name = type.name
    owner = type.definition?.owner ?? Role.administratorName
    publicPrivileges = .usage
  }

  /// An index stands for its table.
  package init(_ relation: Relation, in database: DatabaseDescriptor) {
    switch relation {
    case .table(let table) where table.hasNamedStorage:
      self.init(storage: table.storage, name: table.name)
      oid = table.oid
      securityRevision = table.rowSecurity.revision
    case .index(_, let table): self.init(.table(table), in: database)
    case .table(let table):
      self.init(.table, table.oid, table.name, owner: table.owner, in: database)
      securityRevision = table.rowSecurity.revision
    case .view(let view):
      self.init(.view, view.oid, view.name, owner: view.owner, in: database)
      if view.extensionOID != nil { publicPrivileges = .select }
    case .sequence(let it): self.init(.sequence, it.oid, it.name, owner: it.owner, in: database)
    case .system(let table):
      self.init(.table, table.oid, table.name, owner: Role.administratorName, in: database)
      if !table.isRestricted { publicPrivileges = .select }
    }
    if let list = relation.temporaryGrants { grants = Grants(list) }
  }

  private init(_ kind: SecurableKind, _ oid: OID, _ name: String, owner: String, in database: DatabaseDescriptor) {
    self.kind = kind
    key = Self.key(oid, in: database.oid, suffix: "/relation")
    self.database = database.oid
    self.oid = oid
    self.name = name
    self.owner = owner
  }

  /// Stands for the future objects of a role, in one schema or in all, as in ALTER DEFAULT PRIVILEGES.
  package init(defaultsOf owner: String, _ kind: SecurableKind, schema: OID?, in database: DatabaseDescriptor) {
    self.kind = kind == .view ? .table : kind
    key = "acl/default/\(database.oid)/\(schema ?? 0)/\(self.kind.rawValue)/\(owner)"
    self.database = database.oid
    name = "default privileges of \(owner)"
    self.owner = owner
    defaultsSchema = schema ?? 0
    if kind == .type, schema == nil { publicPrivileges = .usage }
    if kind == .function, schema == nil { publicPrivileges = .execute }
  }

  /// Set only for default privileges. Zero means all schemas.
  package private(set) var defaultsSchema: OID?

  /// Returns a key such as `acl/16384/2200/schema`. Each new statement needs several, so this avoids string interpolation.
  private static func key(_ oid: OID, in database: OID, suffix: StaticString = "") -> String {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(40)
    bytes += "acl/".utf8
    appendDecimalDigits(UInt64(database), to: &bytes)
    bytes.append(UInt8(ascii: "/"))
    appendDecimalDigits(UInt64(oid), to: &bytes)
    suffix.withUTF8Buffer { bytes += $0 }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Whether the key has the OID of a temporary object, which each session uses for another one.
  package var isTemporary: Bool {
    let parts = key.split(separator: "/").dropFirst().prefix(2).compactMap { OID($0) }
    return (defaultsSchema ?? parts.dropFirst().first)?.isTemporary == true
  }

  /// The OID of a function or a procedure.
  package var routine: OID? {
    kind == .function ? key.split(separator: "/").dropFirst(2).first.flatMap { OID($0) } : nil
  }

  package var description: String { "\(kind.rawValue) \(name)" }
}

/// The privileges that have been granted on one object.
package struct AccessList: Codable, Equatable, Sendable {
  package struct Item: Codable, Equatable, Sendable {
    /// The grantee that stands for all roles. No role can have this name.
    package static let everyone = Syntax.RoleName.everyone

    package var grantee: String
    package var grantor: String
    package var privileges: Privileges
    /// Those that the grantee may grant to others.
    package var grantable: Privileges = []
    /// The id of the only column to which the item applies.
    package var column: UInt16?

    package init(grantee: String, grantor: String, privileges: Privileges, grantable: Privileges = []) {
      self.grantee = grantee
      self.grantor = grantor
      self.privileges = privileges
      self.grantable = grantable
    }

    /// The form of PostgreSQL's type `aclitem`, such as `alice=r*w/admin`.
    package var text: String {
      var item = AccessItem(grantee: grantee == Self.everyone ? "" : grantee, grantor: grantor)
      item.privileges = Set(Privileges.all.filter { privileges.contains($0.privilege) }.map { $0.letter })
      item.grantable = Set(Privileges.all.filter { grantable.contains($0.privilege) }.map { $0.letter })
      return item.text
    }
  }

  package var kind: SecurableKind
  package var database: OID
  package var owner: String
  /// The grants on the object and on its columns.
  package var items: [Item]
  /// See `Securable.defaultsSchema`.
  package var defaultsSchema: OID?
  /// The latest `RowSecurity.revision` of a table. The grants do not apply to an older definition, because a snapshot could
  /// otherwise combine a new grant with the policies from before it.
  package var securityRevision: Int?

  /// Returns the privileges of an object on which none have been granted or revoked.
  package init(initialFor object: Securable, owner: String) {
    kind = object.kind
    database = object.database
    self.owner = owner
    defaultsSchema = object.defaultsSchema
    // The default privileges of one schema are only additions to those of all schemas.
    let own = Item(grantee: owner, grantor: owner, privileges: defaultsSchema ?? 0 == 0 ? kind.privileges : [])
    let everyone = Item(grantee: Item.everyone, grantor: owner, privileges: object.publicPrivileges)
    items = (kind == .database || kind == .type || kind == .function ? [everyone, own] : [own, everyone]).filter {
      !$0.privileges.isEmpty
    }
  }

  /// Returns the grants on one column, or for nil those on the whole object.
  package func items(on column: UInt16?) -> [Item] { items.filter { $0.column == column } }

  /// Like `items(on:)`, as a version shows them. Only 17 has MAINTAIN, which an owner has without a grant.
  package func shownItems(on column: UInt16?, in version: PostgresVersion) -> [Item] {
    items(on: column).compactMap { stored in
      var item = stored
      if version < .v17 {
        item.privileges.remove(.maintain)
      } else if item.grantee == owner, item.privileges == kind.privileges {
        item.privileges = kind.laterPrivileges
      }
      return item.privileges.isEmpty ? nil : item
    }
  }

  private func position(like item: Item) -> Int? {
    items.firstIndex { $0.column == item.column && $0.grantee == item.grantee && $0.grantor == item.grantor }
  }

  package mutating func add(_ item: Item) {
    guard let position = position(like: item) else { return items.append(item) }
    items[position].privileges.formUnion(item.privileges)
    items[position].grantable.formUnion(item.grantable)
  }

  /// With `onlyOption`, the grantee keeps the privileges, but can no longer grant them.
  package mutating func remove(_ item: Item, onlyOption: Bool) {
    guard let position = position(like: item) else { return }
    items[position].grantable.subtract(item.privileges)
    if !onlyOption { items[position].privileges.subtract(item.privileges) }
    if items[position].privileges.isEmpty { items.remove(at: position) }
  }

  /// Removes the grants that no chain of grant options connects with the owner. Returns whether there were any.
  @discardableResult package mutating func removeAbandoned() -> Bool {
    let before = items
    let columns: [UInt16?] = Set(items.compactMap { $0.column }).sorted()
    for column in [nil] + columns {
      let options = grantOptions(on: column)
      for var item in items(on: column) {
        item.privileges.subtract(options[item.grantor] ?? [])
        if !item.privileges.isEmpty { remove(item, onlyOption: false) }
      }
    }
    return items != before
  }

  /// Whether `grantor` would lose a grant option of the item if the item's grantee lost its own. As in PostgreSQL, only the grants on
  /// the item's column count, and not those on the whole table.
  package func isCircular(_ item: Item, grantor: Principal) -> Bool {
    var others = self
    others.items.removeAll { $0.column != item.column || $0.grantee == item.grantee }
    others.removeAbandoned()
    let options = Privileges(others.items.filter { grantor.inherits($0.grantee) }.map(\.grantable))
    return !options.isSuperset(of: item.grantable)
  }

  /// Returns what each role can grant. An option on the whole object includes its columns.
  private func grantOptions(on column: UInt16?) -> [String: Privileges] {
    var options = [owner: kind.laterPrivileges]
    var hasGrown = true
    while exchange(&hasGrown, with: false) {
      for item in items where item.column == nil || item.column == column {
        let passed = item.grantable.intersection(options[item.grantor] ?? [])
        guard !options[item.grantee, default: []].isSuperset(of: passed) else { continue }
        options[item.grantee, default: []].formUnion(passed)
        hasGrown = true
      }
    }
    return options
  }

  /// Gives the owner's privileges, and the grants that it has made, to a new owner.
  package mutating func transfer(to newOwner: String) {
    let old = exchange(&owner, with: newOwner)
    for var item in exchange(&items, with: []) {
      if item.grantee == old { item.grantee = newOwner }
      if item.grantor == old { item.grantor = newOwner }
      add(item)
    }
  }

  package func transferred(to newOwner: String) -> AccessList {
    var list = self
    list.transfer(to: newOwner)
    return list
  }

  package func mentions(_ role: String) -> Bool {
    owner == role || items.contains { $0.grantee == role || $0.grantor == role }
  }
}

/// The columns of a relation that a statement uses, by their ids. It does not change once the statement has been bound.
package final class UsedColumns: @unchecked Sendable {
  /// These are iterated only where the order does not matter.
  package var selected: Set<UInt16> = []
  package var inserted: Set<UInt16> = []
  package var updated: Set<UInt16> = []
  package var referenced: Set<UInt16> = []

  package init() {}

  /// Returns the columns on which one privilege is needed. Without any, the privilege on some column suffices.
  package subscript(privilege: Privileges) -> Set<UInt16> {
    switch privilege {
    case .select: selected
    case .insert: inserted
    case .update: updated
    default: referenced
    }
  }
}

/// A privilege that a statement needs.
package struct Requirement: Sendable {
  package var object: Securable
  package var privileges: Privileges
  /// The owner of the view through which the object is used. Nil stands for the current role.
  package var role: String?
  /// If set, privileges on these columns can replace those on the whole relation.
  package var columns: UsedColumns?
  /// If set, the role must also be exempt from the policies of this table.
  package var unfilteredTable: TableDescriptor?

  package init(object: Securable, privileges: Privileges, role: String? = nil, columns: UsedColumns? = nil) {
    self.columns = columns
    self.object = object
    self.privileges = privileges
    self.role = role
  }
}

extension Relation {
  /// The stored list still has the grants on dropped columns, so they are removed here.
  fileprivate var temporaryGrants: AccessList? {
    let stored: AccessList? =
      switch self {
      case .table(let table): table.oid.isTemporary ? table.temporaryGrants : nil
      case .view(let view): view.temporaryGrants
      case .sequence(let sequence): sequence.temporaryGrants
      case .index, .system: nil
      }
    guard var list = stored else { return nil }
    let ids: [UInt16] = columns.map(\.id)
    list.items.removeAll { item in item.column.map { !ids.contains($0) } ?? false }
    return list
  }
}
