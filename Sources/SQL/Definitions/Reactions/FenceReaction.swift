import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Makes the commit give each changed table with named storage the fence that its descriptor requires (Docs/Internals/Leases.md).
struct FenceReaction: CatalogReaction {
  let editor: SchemaEditor

  func react(to change: CatalogChange) throws {
    for table in change.tables {
      guard let new = table.new, new.hasNamedStorage else { continue }
      try DefinitionWriter(editor.transaction).noteFence(of: new, isNew: table.old == nil)
    }
  }
}
