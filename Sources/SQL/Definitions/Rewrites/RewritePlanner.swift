import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Examines a request for an online rewrite, within the session's transaction. It changes nothing.
package struct RewritePlanner {
  let editor: SchemaEditor

  /// Throws 55000 below cluster version 4, 42501 unless the current role owns the tables, 55006 if another job has one of them, and
  /// the usual errors for a missing table or column, for invalid syntax, and for an invalid value.
  package func plan(_ request: RewriteRequest) throws -> RewritePlan { try design(request, job: nil).plan }

  /// The marks of `job` itself are ignored.
  func design(_ request: RewriteRequest, job: OID?) throws -> RewriteDesign {
    try editor.node.require(.fourth, for: "an online rewrite")
    try editor.transaction.confirmCatalog()
    let design = RewriteDesign(editor, job: job)
    switch request {
    case .alter(let table, let actions):
      try AlterationDesigner(design).alter(design.ownedTable(table), actions: actions)
    case .distribute(let tables, let groups):
      try DistributionDesigner(design).distribute(tables, groups: groups)
    case .undistribute(let tables):
      for table in tables { try DistributionDesigner(design).undistribute(design.ownedTable(table)) }
    case .splitGroup(let table, let modulus, let remainder):
      try GroupDesigner(design).split(design.ownedTable(table), modulus: modulus, remainder: remainder)
    case .isolate(let table, let value):
      try GroupDesigner(design).isolate(value, of: design.ownedTable(table))
    }
    try design.complete()
    return design
  }
}

extension RewriteRequest {
  /// The tables that the user has named.
  var namedTables: [OID] {
    switch self {
    case .alter(let table, _), .splitGroup(let table, _, _), .isolate(let table, _): [table]
    case .distribute(let tables, _): tables.map { $0.table }
    case .undistribute(let tables): tables
    }
  }
}
