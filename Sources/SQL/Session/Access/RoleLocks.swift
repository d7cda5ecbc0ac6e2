import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Keeps a role from being dropped while another transaction gives it an object (Docs/Decisions/0165).
///
/// The two transactions write no common row: the owner is in a database's catalog, and the role is in the policy. They therefore
/// meet at a key of the policy's table that is only ever locked. A transaction that gives an object locks it for share, and then
/// checks that the role exists. DROP ROLE locks it exclusively, and then searches for the role's objects. Both locks last until the
/// commit, so the later transaction sees what the earlier one has done.
///
/// No other change of a role uses the key, so an open transaction delays no revocation.
package struct RoleLocks {
  private let access: SessionAccess
  private let transaction: SQLTransaction

  package init(_ access: SessionAccess, _ transaction: SQLTransaction) {
    self.access = access
    self.transaction = transaction
  }

  /// Called for the new owner of an object. Waits for a transaction that is dropping the role, and throws 42704 if that commits.
  package func lock(owner name: String) throws {
    guard name != Role.administratorName, PredefinedRole(rawValue: name) == nil else { return }
    let known = try access.currentPolicy().role(named: name)
    try lock(name, .share)
    _ = try access.read()
    // The statement's privileges were not checked for a new role of the same name.
    guard let known, try access.policy().role(named: name)?.incarnation == known.incarnation else {
      throw SQLError(.undefinedObject, "role \"\(name)\" was concurrently dropped")
    }
  }

  /// Waits for the transactions that have given the role an object, and makes later ones wait.
  package func lock(toDrop name: String) throws { try lock(name, .update) }

  private func lock(_ name: String, _ mode: LockMode) throws {
    // Without the table, no role has been committed yet, and so no other transaction knows this one.
    guard let table = ServiceTable(AccessPolicy.tableName, transaction.node) else { return }
    _ = try transaction.storage.lock(key: table.key("owner/" + name), SessionLock(mode, ignoresSnapshot: true))
  }
}
