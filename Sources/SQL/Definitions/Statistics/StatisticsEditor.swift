import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Creates statistics objects. They are add-ons, so `AddOnEditor` renames and drops them.
struct StatisticsEditor {
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  /// Limits the size of a table's statistics.
  private static let objectsPerTableMax = 32
  private static let targetMax = 10_000

  init(_ editor: SchemaEditor) { self.editor = editor }

  func create(_ syntax: Syntax.Statistics) throws {
    let place = try syntax.name ?? editor.qualifiedName(editor.names.relation(syntax.table))
    let schema = try editor.creationSchema(for: place)
    guard let table = try editor.locking(.besideWriters(removesStorage: false)).lockIndexableTable(syntax.table) else {
      preconditionFailure("a missing table is an error")
    }
    guard !table.oid.isTemporary, !schema.oid.isTemporary else {
      throw SQLError.unsupported("a temporary statistics object")
    }
    if let name = syntax.name?.name, catalog.addOn(.statistics, named: name, in: schema.oid) != nil {
      let error = SQLError(.duplicateObject, "statistics object \"\(name)\" already exists")
      return try editor.skip(error, if: syntax.ifNotExists)
    }
    guard catalog.statisticsObjects(of: table.oid).count < Self.objectsPerTableMax else {
      throw SQLError(.programLimitExceeded, "a table can have \(Self.objectsPerTableMax) statistics objects")
    }
    var definition = try definition(of: syntax.keys, on: table)
    definition.kinds = try Self.kinds(named: syntax.kinds, for: definition)
    let parts: [String] = syntax.keys.map { key in
      if case .column(let names) = key.kind { names[names.count - 1] } else { "expr" }
    }
    try add(definition, named: syntax.name?.name ?? generatedName(parts, on: table), in: schema.oid, comment: nil)
  }

  private func generatedName(_ parts: [String], on table: TableDescriptor) -> String {
    editor.chooseName(table.name, parts, "stat") { catalog.addOn(.statistics, named: $0, in: table.schema) != nil }
  }

  /// Implements LIKE … INCLUDING STATISTICS. The source's columns are at `positions` in the target.
  func copy(from source: TableDescriptor, to target: TableDescriptor, positions: [Int], withComments: Bool) throws {
    guard !target.oid.isTemporary else { return }
    let copier = DefinitionCopier(from: source, to: target, positions: positions, editor)
    for (object, original) in catalog.statisticsObjects(of: source.oid) {
      var definition = StatisticsDefinition(table: target.oid)
      definition.columns = original.columns.map { target.columns[positions[source.position(ofColumn: $0)]].id }
      definition.expressions = try original.expressions.map { try copier.copy($0) }
      definition.kinds = original.kinds
      let parts = definition.columns.map { target.column($0).name } + definition.expressions.map { _ in "expr" }
      let name = generatedName(parts, on: target)
      try add(definition, named: name, in: target.schema, comment: withComments ? object.comment : nil)
    }
  }

  /// Implements ALTER STATISTICS … SET STATISTICS. Throws 22023.
  func setTarget(_ target: Int, of object: inout AddOnDescriptor) throws {
    guard target >= -1 else { throw SQLError.invalidParameter("statistics target \(target) is too low") }
    if target > Self.targetMax {
      editor.notices.add("lowering statistics target to \(Self.targetMax)", .invalidParameterValue, severity: .warning)
    }
    object.statistics?.target = min(target, Self.targetMax)
  }

  private func add(_ definition: StatisticsDefinition, named name: String, in schema: OID, comment: String?) throws {
    try editor.depend(on: definition.usedObjects)
    var object = AddOnDescriptor(oid: try editor.allocateOID(), schema: schema, name: name, owner: editor.identity.user)
    object.statistics = definition
    object.comment = comment
    try AddOnEditor(editor).claimName(of: object)
    try editor.save(.addOn(object))
    try editor.refresh()
  }

  private func definition(of keys: [Syntax.Expression], on table: TableDescriptor) throws -> StatisticsDefinition {
    guard keys.count <= StatisticsDefinition.keysMax else {
      throw SQLError(SQLState("54011"), "cannot have more than \(StatisticsDefinition.keysMax) columns in statistics")
    }
    let binder = Binder(editor.statement, names: editor.names)
    let (scope, ids) = binder.scope(for: table)
    var definition = StatisticsDefinition(table: table.oid)
    var values: [Expression] = []
    for key in keys {
      let value = try binder.resolvingUnknown(binder.bind(key, in: scope, clause: .index))
      guard !values.contains(value) else {
        throw SQLError(.duplicateColumn, "duplicate column or expression in statistics definition")
      }
      guard value.type.isComparable || keys.count == 1 else {
        throw SQLError.unsupported("a statistics object on the type \(value.type.displayName), which has no order,")
      }
      values.append(value)
      if let position = value.column.flatMap(ids.firstIndex) {
        definition.columns.append(table.columns[position].id)
      } else if value.isMeasurable {
        definition.expressions.append(try binder.stored(value))
      } else {
        throw SQLError.unsupported(
          "this expression in a statistics object",
          hint: "Use only immutable built-in functions, and no composite values.")
      }
    }
    definition.columns.sort()
    return definition
  }

  private static func kinds(named names: [String], for definition: StatisticsDefinition) throws -> [StatisticsDefinition
    .Kind]
  {
    for name in names where StatisticsDefinition.Kind(rawValue: name) == nil {
      throw SQLError(.syntaxError, "unrecognized statistics kind \"\(name)\"")
    }
    guard definition.columns.count + definition.expressions.count == 1 else {
      return StatisticsDefinition.Kind.allCases.filter { names.isEmpty || names.contains($0.rawValue) }
    }
    guard definition.columns.isEmpty else {
      throw SQLError(.invalidObjectDefinition, "extended statistics require at least 2 columns")
    }
    guard names.isEmpty else { throw SQLError.unsupported("a kind of statistics for a single expression") }
    return []
  }
}
