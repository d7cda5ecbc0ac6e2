import FSSQLTypes
import FSSchema
import FSTables

extension TableDescriptor {
  /// Returns the calls of the row API that the node would serve wrongly from the table's storage alone (Docs/Decisions/0173). Storage with
  /// a hidden name needs no fence, because no call names it.
  ///
  /// Whatever is added to a descriptor, and that a reader or a writer must obey, has to be listed here.
  package func requiredFence(_ context: any TypeContext) -> FenceLevel {
    guard let typedStorage, hasNamedStorage, !isImplicit else { return .open }
    let plain = TableDescriptor(implicit: typedStorage, context)
    let readsAlike = columns.elementsEqual(plain.columns) { Name($0.name) == Name($1.name) && $0.type == $1.type }
    guard readsAlike, Name(name) == Name(storage), schema == plain.schema, !rowSecurity.isEnabled else { return .all }
    let writesAlike = columns.elementsEqual(plain.columns) { own, stored in
      own.isNotNull == stored.isNotNull && own.defaultValue?.text === stored.defaultValue?.text
        && own.modifier == stored.modifier && !own.type.hasDomains && own.identity == nil && own.generation == nil
    }
    let hasConstraints = !checks.isEmpty || !foreignKeys.isEmpty || !referencedBy.isEmpty || partitionOf != nil
    // See `UnpublishableChanges`.
    let mayRejectChanges = hints?[.replicaIdentity] != nil || publications.contains { !$0.isWholeTable }
    let writesOnlyRows = indexes.isEmpty && triggers.isEmpty && rewrite == nil
    return writesAlike && writesOnlyRows && !hasConstraints && !mayRejectChanges ? .open : .writes
  }
}
