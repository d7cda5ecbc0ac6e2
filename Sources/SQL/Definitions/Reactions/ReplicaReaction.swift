import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Forgets the number of replicas that was chosen for retired storage.
struct ReplicaReaction: CatalogReaction {
  let editor: SchemaEditor

  func react(to change: CatalogChange) throws {
    for retirement in change.storage.retirements {
      let choices = ReplicaChoiceEditor(editor.access, editor.transaction, for: editor.transaction.database)
      try choices.forgetStorage(of: retirement.table)
    }
  }
}
