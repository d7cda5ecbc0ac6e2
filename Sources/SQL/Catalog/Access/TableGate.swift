import FSSQLSyntax
import FSSQLTypes

/// Decides who may use a table outside the plans of SQL: in the row API, in feeds, bookmarks and watches, and under a lease
/// (Docs/Decisions/0262).
///
///     CONNECT on the table's database ─► USAGE on its schema ─► the privilege on the table ─► its policies
///
/// The database is always the table's own, whichever one the request has named. `requirements` is the rule. A fast path asks
/// `unauditedPrivileges`, and leaves the call to a session if that is not enough.
package struct TableGate {
  /// How much of a table a caller gives to the role.
  package enum Extent {
    /// All rows and columns, so no policy may restrict the role.
    case whole
    /// All columns. The caller applies the policies.
    case visibleRows
    /// At least one column. The caller applies the policies, and checks the columns that it uses.
    case visiblePart
  }

  /// CONNECT and USAGE.
  private let entrance: [Requirement]
  private let table: Securable
  /// Nil if only the name of the storage is known.
  private let descriptor: TableDescriptor?
  /// Set for a generated partition. It has no policies that a caller could apply, so a role needs the whole table that stands for it.
  private let needsWhole: Bool

  /// `catalog` must be that of `database`. A dropped table may have outlasted its schema.
  package init(_ named: TableDescriptor, in database: DatabaseDescriptor, _ catalog: CatalogSnapshot) {
    let descriptor = catalog.stored.logicalTable(of: named)
    needsWhole = named.isGeneratedPartition
    let schema = catalog.schema(descriptor.schema).flatMap { $0.isBuiltIn ? nil : $0 }
    entrance = Self.entrance(to: schema, in: database)
    table = Securable(.table(descriptor), in: database)
    self.descriptor = descriptor
  }

  /// Creates the gate of typed storage without a catalog. Such storage is in the schema `public` of the default database. If its table
  /// is elsewhere or has policies, a fence keeps the node from serving it.
  package init(typedStorage name: String) {
    entrance = Self.entrance(to: .standard, in: .standard)
    table = Securable(typedStorage: name)
    descriptor = nil
    needsWhole = false
  }

  private static func entrance(to schema: SchemaDescriptor?, in database: DatabaseDescriptor) -> [Requirement] {
    let usage = schema.map { [Requirement(object: Securable($0, in: database), privileges: .usage)] } ?? []
    return [connection(to: database)] + usage
  }

  /// Returns what a role needs for anything in a database.
  package static func connection(to database: DatabaseDescriptor) -> Requirement {
    Requirement(object: Securable(database), privileges: .connect)
  }

  /// Returns what a role needs in order to use the table, in the order in which a denial is reported.
  package func requirements(_ privileges: Privileges, on wanted: Extent) -> [Requirement] {
    let extent = needsWhole ? Extent.whole : wanted
    var own = Requirement(object: table, privileges: privileges, columns: extent == .visiblePart ? UsedColumns() : nil)
    if extent == .whole { own.unfilteredTable = descriptor }
    return entrance + [own]
  }

  /// Returns the privileges with which a role meets the `requirements` for the whole table, and causes no audit record.
  package func unauditedPrivileges(of principal: Principal) -> Privileges {
    let policy = principal.policy
    guard entrance.allSatisfy({ principal.meets($0) && policy.audited(on: $0.object).isDisjoint(with: $0.privileges) }),
      descriptor.flatMap({ principal.policies(of: $0, in: table.database) }) == nil
    else { return [] }
    return principal.privileges(on: table).subtracting(policy.audited(on: table))
  }
}
