import FSAPI
import FSSQLSyntax
import FSTables

extension Operation {
  /// Calls `allows` with each table whose rows the operation reads or writes, and the privileges that this needs. Returns
  /// false as soon as it does, and if the operation does not access rows or its body is malformed.
  package func allSatisfyTables(_ allows: (_ table: String, Privileges) throws -> Bool) rethrows -> Bool {
    switch self {
    case .get(let path, _): return try allows(path.table, .select)
    case .put(let path, _, let condition): return try allows(path.table, Privileges(.put, condition))
    case .patch(let path, _, _): return try allows(path.table, .update)
    case .delete(let path, _): return try allows(path.table, .delete)
    case .scan(let query): return try allows(query.table, .select)
    case .read(let read): return try allows(read.table.name, .select)
    case .write(let write):
      return try write.changes.allSatisfy { try allows($0.table.name, Privileges($0.kind, $0.condition)) }
    case .compute(let write): return try write.steps.allSatisfy { try allows($0.table, Privileges($0)) }
    case .snapshot(_, let inner), .follower(let inner), .idempotent(_, let inner):
      return try inner.allSatisfyTables(allows)
    case .lookups(let lookups): return try lookups.allSatisfy { try $0.allSatisfyTables(allows) }
    case .lookup(let body):
      guard let table = try? body.withBytes({ try LookupRequest($0).table }) else { return false }
      return try allows(table, .select)
    case .batch(let body):
      guard let operations = try? body.withBytes(BatchReader.operations) else { return false }
      return try operations.allSatisfy { try allows($0.table, Privileges($0.kind, $0.condition)) }
    case .transaction(let call):
      guard let statement = call.statement else { return false }
      let lock = call.lock
      return try statement.allSatisfyTables { try allows($0, lock == nil ? $1 : $1.union(.update)) }
    default: return false
    }
  }
}

extension Privileges {
  /// An increment returns values, and the count of a deleted range reveals keys, so both need SELECT.
  init(_ step: ComputedWrite.Step) {
    switch step.action {
    case .plain(let kind, _): self.init(kind, step.condition)
    case .increment(_, creates: false): self = Privileges.select.union(.update)
    case .increment(_, creates: true): self = Privileges.select.union(.update).union(.insert)
    case .insert: self = .insert
    case .deleteRange: self = Privileges.select.union(.delete)
    }
  }

  /// A put without a condition may insert or update.
  package init(_ kind: OperationKind, _ condition: Condition) {
    switch (kind, condition) {
    case (.put, .none), (.put, .ifInline): self = Privileges.insert.union(.update)
    case (.put, .ifNoneMatch): self = .insert
    case (.put, .ifMatch), (.patch, _): self = .update
    case (.delete, _): self = .delete
    case (.check, _): self = .select
    }
  }
}
