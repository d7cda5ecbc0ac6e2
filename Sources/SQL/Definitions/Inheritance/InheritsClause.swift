import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// The INHERITS of CREATE TABLE. It merges the columns before the table exists, and adds their other properties afterwards.
///
/// The parents' columns come first, in their order. Columns with the same name become one, which is NOT NULL if any of them is.
struct InheritsClause {
  private let editor: SchemaEditor
  private let parents: [TableDescriptor]

  /// Locks the parents.
  init(_ names: [Syntax.Name], _ editor: SchemaEditor) throws {
    self.editor = editor
    parents = try InheritanceEditor(editor).lockParents(names)
  }

  /// Returns all columns of the new table, without defaults. Throws 42804 or 42P21 if two of the same name differ.
  func columns(mergedWith own: [ColumnDescriptor]) throws -> [ColumnDescriptor] {
    guard !parents.isEmpty else { return own }
    try ColumnEditor(editor).check(own)
    var merged: [ColumnDescriptor] = []
    var positions: [Name: Int] = [:]
    func add(_ given: ColumnDescriptor, isInherited: Bool) throws {
      guard let position = positions[Name(given.name)] else {
        var column = given
        column.id = UInt16(clamping: merged.count + 1)
        column.isOnlyInherited = isInherited ? true : nil
        positions[Name(given.name)] = merged.count
        return merged.append(column)
      }
      editor.notices.add(
        isInherited
          ? "merging multiple inherited definitions of column \"\(given.name)\""
          : "merging column \"\(given.name)\" with inherited definition")
      try merged[position].merge(given)
      if !isInherited { merged[position].isOnlyInherited = nil }
    }
    for parent in parents {
      editor.node.charge(work: 16 * parent.columns.count)
      for original in parent.columns {
        var column = original.inherited(id: 0)
        column.defaultValue = nil
        try add(column, isInherited: true)
      }
    }
    for column in own { try add(column, isInherited: false) }
    return merged
  }

  /// Adds the parents' defaults and generation expressions, except where the table's `own` columns replace them. Throws 42611 if
  /// two parents disagree, or if an own column contradicts an inherited generation expression.
  func addDefaults(to table: inout TableDescriptor, besides own: [Syntax.Column]) throws {
    for parent in parents {
      let copier = try DefinitionCopier(fromParent: parent, to: table, editor)
      for (original, position) in zip(parent.columns, copier.positions) {
        let name = original.name
        let isReplaced = own.contains { $0.name.name === name && $0.hasSourceOfValues }
        let earlier = parents.prefix { $0.oid != parent.oid }.lazy.flatMap { $0.columns }.first { $0.name === name }
        if let earlier, (earlier.generation == nil) != (original.generation == nil) {
          throw SQLError(.datatypeMismatch, "inherited column \"\(name)\" has a generation conflict")
        }
        if let generation = original.generation {
          guard !isReplaced else {
            throw SQLError(
              .invalidColumnDefinition,
              "column \"\(name)\" inherits a generation expression, and cannot have another value")
          }
          try inherit(generation, as: &table.columns[position].generation, of: name, copier)
        } else if let value = original.defaultValue, original.identity == nil, !isReplaced {
          try inherit(value, as: &table.columns[position].defaultValue, of: name, copier)
        }
      }
    }
  }

  private func inherit(
    _ value: StoredExpression, as own: inout StoredExpression?, of column: String, _ copier: DefinitionCopier
  ) throws {
    guard try own == nil || copier.isSame(value, as: own) else {
      throw SQLError(
        .invalidColumnDefinition, "column \"\(column)\" inherits conflicting default values or generation expressions",
        hint: "To resolve a conflict of defaults, specify a default explicitly.")
    }
    own = try copier.copy(value)
  }

  /// Makes the new table a child, with its parents' checks. Throws 42710 if two of those differ only in their expressions.
  func link(_ oid: OID) throws {
    for parent in parents {
      try InheritanceEditor(editor).link(oid, to: parent)
      try InheritedParts(editor, isEmpty: true).inheritChecks(of: parent, by: oid)
    }
  }
}

extension ColumnDescriptor {
  /// Takes in another definition of the column.
  fileprivate mutating func merge(_ other: ColumnDescriptor) throws {
    try checkHasType(of: other)
    isNotNull = isNotNull || other.isNotNull
    comment = other.comment ?? comment
    for property in [StorageHints.Property.storage, .compression] {
      guard let value = other.hints?[property] else { continue }
      guard hints?[property] ?? value == value else {
        throw SQLError(
          .datatypeMismatch, "column \"\(name)\" has a conflict of storage parameters or compression methods")
      }
      StorageHints.set(property, to: value, in: &hints)
    }
  }

  /// Throws 42804 or 42P21 unless two definitions of a column can be merged.
  func checkHasType(of other: ColumnDescriptor) throws {
    guard type.oid == other.type.oid, modifier == other.modifier else {
      throw SQLError(
        .datatypeMismatch, "column \"\(name)\" has a type conflict",
        detail: "\(type.displayName(modifier: modifier)) versus \(other.type.displayName(modifier: other.modifier))")
    }
    guard collation == other.collation else {
      throw SQLError(SQLState("42P21"), "column \"\(name)\" has a collation conflict")
    }
  }
}

extension Syntax.Column {
  fileprivate var hasSourceOfValues: Bool {
    defaultValue != nil || identity != nil || generation != nil || ColumnEditor.serialType(type) != nil
  }
}
