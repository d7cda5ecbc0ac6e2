import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// What one feature does when the catalog has changed. The rule is written once, and holds for every statement.
///
/// A reaction runs within the statement, so an error fails that. If it writes descriptors, all reactions then run for those writes. It can
/// see a change twice if a statement runs inside another one, and must do nothing more then. `StorageEvents` are seen once.
protocol CatalogReaction {
  func react(to change: CatalogChange) throws
  /// Returns those of some locked tables whose truncation the feature notices only if they get new storage.
  func tablesNeedingNewStorage(toTruncate tables: [TableDescriptor]) throws -> [OID]
}

extension CatalogReaction {
  func tablesNeedingNewStorage(toTruncate tables: [TableDescriptor]) -> [OID] { [] }
}

extension SchemaEditor {
  /// The consent to expiry follows the foreign keys, so those come before it.
  var reactions: [any CatalogReaction] {
    [
      DistributionReaction(editor: self), FormerStorageReaction(editor: self),
      SlotReaction(editor: self), FeedReaction(editor: self), ReplicaReaction(editor: self),
      FenceReaction(editor: self), ForeignKeyReaction(editor: self), ExpiryReaction(editor: self),
      RewriteReaction(editor: self),
    ]
  }

  /// Runs `body` as one schema change: the other features then react to it, and the result is validated. A descriptor can only be written
  /// within such a call.
  func changingCatalog<Result>(onProblem response: EditValidator.Response = .error, _ body: () throws -> Result) throws
    -> Result
  {
    let changes = transaction.changes
    return try EditValidator(transaction).validating(response) {
      let outer = exchange(&changes.pendingEdit, with: CatalogEdit())
      defer { changes.pendingEdit = outer }
      let result = try body()
      try runReactions()
      return result
    }
  }

  /// Lets the other features react to what the statement has done so far. An editor calls this before it runs a user's code that must see
  /// the complete effect of an earlier step.
  func runReactions() throws {
    let changes = transaction.changes
    while let edit = changes.pendingEdit, !edit.isEmpty {
      changes.pendingEdit = CatalogEdit()
      let change = edit.change(in: try DefinitionWriter(transaction).catalogWithWrites())
      for reaction in reactions { try reaction.react(to: change) }
    }
  }

  /// Adds to the statement's `CatalogChange`.
  func note(_ event: (inout StorageEvents) -> Void) {
    guard var edit = transaction.changes.pendingEdit.take() else {
      preconditionFailure("storage changes within `changingCatalog`")
    }
    event(&edit.storage)
    transaction.changes.pendingEdit = edit
  }
}
