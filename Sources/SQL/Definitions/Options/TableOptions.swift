import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// The editor of some storage parameters that have an effect, unlike a hint.
protocol TableOptionEditor {
  init(_ editor: SchemaEditor)
  static func owns(parameter name: String) -> Bool
  /// Applies the SET and RESET clauses of a statement, if they mention the editor's parameters. The table is locked exclusively then.
  func alter(_ name: Syntax.Name, _ changes: [Syntax.HintChange]) throws
  /// Like `alter`, for a table that the statement has created without rows.
  func define(empty name: Syntax.Name, _ changes: [Syntax.HintChange]) throws
  /// Resets the parameter that names a column of this table, because a cascade drops that column.
  func columnIsDropped(from oid: OID) throws
}

extension TableOptionEditor {
  func define(empty name: Syntax.Name, _ changes: [Syntax.HintChange]) throws { try alter(name, changes) }
}

/// All storage parameters of a table that have an effect.
enum TableOptions {
  private static var editors: [any TableOptionEditor.Type] { [ShardingEditor.self, ExpiryEditor.self] }

  static func include(_ parameter: Syntax.StorageParameter) -> Bool {
    editors.contains { $0.owns(parameter: parameter.name) }
  }

  static func areMentioned(in changes: [Syntax.HintChange]) -> Bool {
    changes.contains { if case .parameters(let list) = $0 { list.contains(where: include) } else { false } }
  }

  static func apply(_ changes: [Syntax.HintChange], to name: Syntax.Name, _ editor: SchemaEditor) throws {
    for type in editors { try type.init(editor).alter(name, changes) }
  }

  /// Like `apply`, for a table that has just been created. That table already has its sharding.
  static func apply(_ changes: [Syntax.HintChange], toNew name: Syntax.Name, isEmpty: Bool, _ editor: SchemaEditor)
    throws
  {
    for type in editors where type != ShardingEditor.self {
      let options = type.init(editor)
      try isEmpty ? options.define(empty: name, changes) : options.alter(name, changes)
    }
  }

  static func reset(_ parameter: String, of oid: OID, _ editor: SchemaEditor) throws {
    for type in editors where type.owns(parameter: parameter) { try type.init(editor).columnIsDropped(from: oid) }
  }
}
