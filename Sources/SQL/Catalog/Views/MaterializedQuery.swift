import FSSQLTypes

/// What makes a table a materialized view (Docs/Decisions/0142).
package struct MaterializedQuery: Codable, Sendable {
  /// These four are like those of `ViewDescriptor`.
  fileprivate let text: String
  fileprivate let references: [ViewDescriptor.Reference]
  fileprivate let resolution: Resolution?
  fileprivate let primaryKeys: [OID]
  /// False after WITH NO DATA. The table cannot be read then.
  package var isPopulated: Bool
}

extension TableDescriptor {
  /// For a materialized view: an ordinary view with the same identity, columns and query.
  package var definingView: ViewDescriptor? {
    guard let query = materialized else { return nil }
    return ViewDescriptor(
      oid: oid, schema: schema, name: name, owner: owner, columns: columns, text: query.text,
      references: query.references, resolution: query.resolution, primaryKeys: query.primaryKeys)
  }

  /// Makes the table a materialized view with this view's query.
  package mutating func setQuery(from view: ViewDescriptor) {
    materialized = MaterializedQuery(
      text: view.text, references: view.references, resolution: view.resolution, primaryKeys: view.primaryKeys,
      isPopulated: materialized?.isPopulated ?? false)
  }

  /// Throws 55000 for a materialized view without data.
  package func checkIsPopulated() throws {
    guard materialized?.isPopulated == false else { return }
    throw SQLError(
      .objectNotInPrerequisiteState, "materialized view \"\(name)\" has not been populated",
      hint: "Run REFRESH MATERIALIZED VIEW.")
  }

  /// Throws 42809 for a materialized view. The action is a verb such as "change".
  package func checkIsNotMaterialized(to action: String) throws {
    guard materialized != nil else { return }
    throw SQLError(.wrongObjectType, "cannot \(action) materialized view \"\(name)\"")
  }
}

extension Relation {
  /// The definition of a view or a materialized view.
  package var definingView: ViewDescriptor? {
    switch self {
    case .view(let view): view
    case .table(let table): table.definingView
    default: nil
    }
  }
}
