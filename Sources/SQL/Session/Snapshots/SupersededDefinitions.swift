import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes

/// Compares the catalog at a transaction's snapshot with the latest one (Docs/Decisions/0264).
///
/// Privileges are always the latest, and were granted for the latest definitions. After this, an older snapshot must not show `pay`:
///
///     ALTER TABLE staff DROP pay;  GRANT SELECT ON staff TO PUBLIC;
///
/// The same holds if a table has been dropped, moved or given away, if it has lost a partition, a child or an attribute of a column's
/// type, or if a view has been replaced. `SessionAccess.authorize(callOf:)` applies the rule to SECURITY DEFINER functions.
///
/// Only a role that owns both versions of a relation may use the old one. The owner of a view or of a function does not lend
/// that exemption to its callers, whose grants were made for the latest definitions too. A read of the past exempts only superusers.
///
/// Invariant: the latest catalog is read after the policy, so it has every change that has preceded a grant.
package final class SupersededDefinitions {
  private let transaction: SQLTransaction
  private let policy: AccessPolicy
  private let principal: Principal
  /// The role that gets the results. It differs from `principal` while the session acts as an owner.
  private let recipient: Principal
  let latest: StoredCatalog

  /// Returns nil if the transaction's catalog is the latest.
  init?(of transaction: SQLTransaction, for principal: Principal, recipient: String) throws {
    guard try !transaction.isCatalogKnownToBeLatest(), let location = try transaction.catalogLocation() else {
      return nil
    }
    let node = transaction.node
    let version = try node.perform(.getLatest([location.versionKey])).rows[0]
    guard version != transaction.stored.version else { return nil }
    let cached = node.catalog(of: transaction.database)
    latest =
      try cached.version == version
      ? cached
      : node.autonomously { try CatalogReader(location.table, in: $0, node).loadCommitted(transaction.database) }
    self.transaction = transaction
    self.principal = principal
    self.recipient = recipient == principal.name ? principal : Principal(recipient, in: principal.policy)
    policy = principal.policy
  }

  /// Throws unless requirements that are met also allow the definitions at the snapshot. The error is 40001, or 42501 if the client
  /// has chosen the snapshot.
  package func check(_ requirements: [Requirement]) throws {
    for requirement in requirements where isSuperseded(requirement) {
      throw Self.error(about: requirement.object, in: transaction)
    }
  }

  static func error(about object: Securable, in transaction: SQLTransaction) -> SQLError {
    SQLError(
      transaction.storage.fixedSnapshot == nil ? .serializationFailure : .insufficientPrivilege,
      "\(object.description) has been changed or dropped since the snapshot", hint: hint(in: transaction))
  }

  /// Returns the remedy for a definition that has changed since the transaction's snapshot.
  static func hint(in transaction: SQLTransaction?) -> String {
    transaction?.readsPast == true
      ? "Set filestore.as_of to a time after that change, or ask a superuser." : "Use a new snapshot."
  }

  /// Returns the latest definition of a routine, or nil if the routine has been dropped.
  func latestRoutine(_ oid: OID) -> RoutineDescriptor? {
    isShared(oid) ? latest.routine(oid) : transaction.catalog.routine(oid)
  }

  /// Returns the ids of the columns of a table that have been dropped since the snapshot, and that the role must not see.
  ///
  /// The table must have passed `check`, which rejects a generated partition if its table has lost any column.
  package func hiddenColumns(of table: TableDescriptor) -> Set<UInt16> {
    guard let (old, new) = versions(of: table.oid, for: principal), let new else { return [] }
    return Self.droppedColumns(of: old, in: new)
  }

  private func isSuperseded(_ requirement: Requirement) -> Bool {
    let user = requirement.role.map { Principal($0, in: policy) } ?? principal
    guard let oid = requirement.object.oid else { return false }
    guard requirement.object.kind != .schema else {
      // Until the first grant, the privileges on a schema follow from the owner in its descriptor.
      guard !user.isSuperuser, isShared(oid), let schema = latest.schema(oid) else { return false }
      return !user.meets(
        Requirement(object: Securable(schema, in: transaction.database), privileges: requirement.privileges))
    }
    guard let (old, found) = versions(of: oid, for: user) else { return false }
    guard let new = found, new.owner == old.owner, new.identity.schema == old.identity.schema else { return true }
    if case .view = old { return latest.row(of: oid) != transaction.stored.row(of: oid) }
    if requirement.privileges.contains(.select), hasLostTableBelow(old, new) || hasLostAttribute(old) { return true }
    let dropped = Self.droppedColumns(of: old, in: new)
    // A read that needs the privilege on the whole table uses all columns: it names a generated partition, or a system column, whose
    // id is 0. Even the partition of a row reveals the value of a column.
    guard let selected = requirement.columns?.selected, !selected.contains(0) else {
      return requirement.privileges.contains(.select) && !dropped.isEmpty
    }
    return !selected.isDisjoint(with: dropped)
  }

  /// Whether the old version has the rows of a partition or a child that is now outside it. Dropping one only deletes rows,
  /// except for a read of the past. The rows of a generated partition never leave their table.
  private func hasLostTableBelow(_ old: Relation, _ new: Relation) -> Bool {
    guard case .table(let before) = old, case .table(let after) = new else { return false }
    let remaining = Set(latest.tables(below: after).map(\.oid))
    return transaction.stored.tables(below: before).contains {
      !remaining.contains($0.oid) && !$0.isGeneratedPartition && isShared($0.oid)
        && (latest.relation($0.oid) != nil || transaction.readsPast)
    }
  }

  /// Whether the type of a column contains a composite type that has lost an attribute. The stored values still have that attribute.
  private func hasLostAttribute(_ old: Relation) -> Bool {
    var pending = old.columns.map(\.type)
    var visited: Set<OID> = []
    while let type = pending.popLast() {
      guard let oid = type.definition?.object, visited.insert(oid).inserted,
        let before = transaction.stored.userType(oid)
      else { continue }
      switch before.kind {
      case .composite(let fields):
        if isShared(oid), case .composite(let remaining)? = latest.userType(oid)?.kind,
          !Set(fields.map(\.id)).isSubset(of: remaining.map(\.id))
        {
          return true
        }
        pending += fields.map(\.type)
      case .domain(let part), .range(let part, _), .multirange(let part): pending.append(part.type)
      case .enumeration, .unresolved: break
      }
    }
    return false
  }

  /// Returns a relation at the snapshot and now. Returns nil if the role and the recipient may use the old version in any case.
  private func versions(of oid: OID, for user: Principal) -> (old: Relation, new: Relation?)? {
    guard isShared(oid), let old = transaction.stored.relation(oid) else { return nil }
    let new = latest.relation(oid)
    let isExempt = [user, recipient].allSatisfy { role in
      guard !transaction.readsPast else { return role.isSuperuser }
      return role.isSuperuser || [old, new ?? old].allSatisfy { role.inherits($0.owner, in: transaction.database.oid) }
    }
    return isExempt ? nil : (old, new)
  }

  /// Whether the latest catalog knows an object better than the transaction does.
  private func isShared(_ oid: OID) -> Bool {
    !oid.isTemporary && transaction.definitions.changes?.writes.keys.contains(.object(oid)) != true
  }

  private static func droppedColumns(of old: Relation, in new: Relation) -> Set<UInt16> {
    Set(old.columns.map(\.id)).subtracting(new.columns.map(\.id))
  }
}
