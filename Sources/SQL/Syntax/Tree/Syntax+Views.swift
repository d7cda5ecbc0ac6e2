// Views, materialized views, and the elements of CREATE SCHEMA.

extension Syntax {
  package struct View: Sendable {
    package var name: Name
    package var columns: [String]
    /// The query as it was written.
    package var text: String
    /// WITH CHECK OPTION is the parameter `check_option`.
    package var parameters: [StorageParameter]
  }

  package enum ViewCommand: Sendable {
    case create(View, replaces: Bool)
    /// ALTER VIEW or ALTER MATERIALIZED VIEW, with the actions of ALTER TABLE.
    case alter(Object, [TableChange])
    case createMaterialized(View, hasData: Bool, ifNotExists: Bool)
    case refresh(Name, hasData: Bool, isConcurrent: Bool)

    package var tag: String {
      switch self {
      case .create: "CREATE VIEW"
      case .alter(let object, _): "ALTER " + object.kind.rawValue.uppercased()
      case .createMaterialized: "CREATE MATERIALIZED VIEW"
      case .refresh: "REFRESH MATERIALIZED VIEW"
      }
    }
  }

  /// A statement within CREATE SCHEMA.
  package struct SchemaElement: Sendable {
    /// In the order of execution, which lets most elements refer to later ones.
    package enum Kind: Comparable, Sendable { case sequence, table, view, index, trigger, grant }

    package var kind: Kind
    /// The relation that is created, or that gets the index or the trigger.
    package var relation: Name?
    package var statement: Statement
  }
}
