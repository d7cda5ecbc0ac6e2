import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// Finds what the columns and checks of a partition have that they would not get from its parent. It takes no lock.
struct PartitionDifferences {
  private let editor: SchemaEditor
  private let partition: TableDescriptor
  private let parent: TableDescriptor
  private let copier: DefinitionCopier

  init(of partition: TableDescriptor, from parent: TableDescriptor, _ editor: SchemaEditor) throws {
    self.editor = editor
    self.partition = partition
    self.parent = parent
    copier = try DefinitionCopier(fromParent: parent, to: partition, editor)
  }

  /// Returns phrases such as `default for column "a"`.
  func ownParts() throws -> [String] {
    var parts: [String] = []
    for (original, position) in zip(parent.columns, copier.positions) {
      let properties = try ownProperties(of: partition.columns[position], inheriting: original)
      parts += properties.map { "\($0) column \"\(original.name)\"" }
    }
    for check in partition.checks {
      // A check with the name of an inherited one has its text.
      let original = parent.inheritableCheck(check.name)
      if let original, try hasSamePatternVersion(check.expression, as: original.expression) { continue }
      parts.append("constraint \"\(check.name)\"")
    }
    return parts
  }

  func hasOwnGenerationExpression() throws -> Bool {
    try zip(parent.columns, copier.positions).contains { original, position in
      try !hasSameResults(partition.columns[position].generation, as: original.generation)
    }
  }

  /// Any property that is not named here must be equal, so one that is added to `ColumnDescriptor` counts as a difference.
  private func ownProperties(of column: ColumnDescriptor, inheriting original: ColumnDescriptor) throws -> [String] {
    var expected = original.inherited(id: column.id)
    var properties: [String] = []
    if column.isNotNull, !expected.isNotNull { properties.append("NOT NULL on") }
    // An attached table can lack its parent's default.
    if let value = column.defaultValue, try !copier.isSame(expected.defaultValue, as: value) {
      properties.append("default for")
    }
    if try !hasSameResults(column.generation, as: original.generation) {
      properties.append("generation expression for")
    }
    expected.isNotNull = column.isNotNull
    expected.defaultValue = column.defaultValue
    expected.generation = column.generation
    // These affect neither the values that a row has nor those that it may have.
    expected.missingValue = column.missingValue
    expected.copiedMissingValue = column.copiedMissingValue
    expected.hints = column.hints
    expected.isOnlyInherited = column.isOnlyInherited
    expected.comment = column.comment
    if expected.json != column.json { properties.append("definition of") }
    return properties
  }

  private func hasSameResults(_ own: StoredExpression?, as original: StoredExpression?) throws -> Bool {
    guard let own, let original else { return own == nil && original == nil }
    return try copier.isSame(original, as: own) && hasSamePatternVersion(own, as: original)
  }

  /// The same text can have other results under another version of regular expressions.
  private func hasSamePatternVersion(_ own: StoredExpression, as original: StoredExpression) throws -> Bool {
    guard own.patternVersion != original.patternVersion else { return true }
    let binder = Binder(editor.statement, names: editor.names)
    return try binder.usesPCRE2(own, in: partition) == binder.usesPCRE2(original, in: parent)
  }
}
