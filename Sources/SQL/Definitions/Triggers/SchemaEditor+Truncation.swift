import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

extension SchemaEditor {
  /// Calls `truncate` between the BEFORE and the AFTER triggers of some locked tables.
  func firingTruncateTriggers(of oids: [OID], _ truncate: () throws -> Void) throws {
    try transaction.confirmCatalogAtSnapshot()
    let context = ExecutionContext(statement, parameters: [])
    defer { context.end() }
    var seen: Set<OID> = []
    var runners: [TriggerRunner] = []
    for oid in oids where seen.insert(oid).inserted {
      guard let table = names.catalog.table(oid) else { continue }
      try transaction.triggers.checkHasNoEvents(.table(table), command: "TRUNCATE")
      guard let rules = try Binder(statement, names: names).triggers(of: table, for: [.truncate]) else {
        continue
      }
      runners.append(try TriggerRunner(rules, context))
    }
    for runner in runners { try runner.beginStatement(.truncate) }
    try truncate()
    try refresh()
    for runner in runners { try runner.endStatement(.truncate) }
    try context.finishWrites()
  }
}
