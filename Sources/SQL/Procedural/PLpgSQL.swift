import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// The entry point of the language.
package struct PLpgSQL: ProceduralLanguage {
  package init() {}

  /// Checks the syntax, also that of the SQL, and the declared types.
  package func validate(_ routine: RoutineDescriptor, _ statements: NestedStatements) throws {
    _ = try ProceduralBody(routine.source, Self.exampleSignature(of: routine), isValidating: true, statements)
  }

  package func check(_ routine: RoutineDescriptor, at site: TriggerCall.Site?, _ statements: NestedStatements) throws
    -> [RoutineFinding]
  {
    let body = try ProceduralBody(routine.source, Self.exampleSignature(of: routine), statements)
    return try BodyChecker(body, triggerRow: site.map { Self.rowShape(of: $0, statements) }, statements).run()
  }

  /// Returns the shape of NEW and OLD.
  fileprivate static func rowShape(of site: TriggerCall.Site, _ statements: NestedStatements) -> RowShape {
    let catalog = statements.session.cachedNames.catalog
    let type = catalog.relation(site.relation).map { catalog.rowType(of: $0) } ?? .record
    let fields = site.columns.map { $0.field }
    return RowShape(fields, type: type.fields == fields ? type : .record)
  }

  /// Any polymorphic type counts as `integer`.
  private static func exampleSignature(of routine: RoutineDescriptor) throws -> BodySignature {
    let example = try routine.mappingTypes { type in
      guard type.isPolymorphic, type != .any else { return type }
      if type.isPolymorphicMultirange { return BuiltInRange.integers.multirange }
      if type.isPolymorphicRange { return BuiltInRange.integers.range }
      return type == .anyArray || type == .anyCompatibleArray ? try SQLType.int4.arrayType() : .int4
    }
    return try signature(of: BoundRoutine(example, declared: routine, chosenBy: []))
  }

  package func compile(_ routine: BoundRoutine, _ statements: NestedStatements) throws -> any CompiledRoutine {
    ProceduralRoutine(try ProceduralBody(routine.descriptor.source, Self.signature(of: routine), statements))
  }

  package func run(block code: String, _ statements: NestedStatements) throws {
    try Activation(ProceduralBody(code, BodySignature(), statements), statements).run([]) { _ in }
  }

  private static func signature(of routine: BoundRoutine) throws -> BodySignature {
    let actual = routine.descriptor
    guard actual.result != .trigger || actual.parameters.isEmpty else {
      throw SQLError(
        .invalidFunctionDefinition, "trigger functions cannot have declared arguments",
        hint: "Read the arguments of the trigger from TG_NARGS and TG_ARGV.")
    }
    guard !actual.result.isPolymorphic, actual.result != .unknown, actual.result.element != .record else {
      throw SQLError(.featureNotSupported, "PL/pgSQL functions cannot return type \(actual.result.displayName)")
    }
    return BodySignature(
      name: actual.name, title: routine.declared.signature,
      kind: actual.result == .trigger ? .trigger : actual.kind == .procedure ? .procedure : .function,
      oid: routine.declared.oid, parameters: actual.parameters, result: DeclaredType(actual.result),
      resultShape: routine.fields.isEmpty ? nil : RowShape(routine.fields), returnsSet: actual.returnsSet,
      hasPolymorphicResult: routine.declared.result.isPolymorphic)
  }
}

private final class ProceduralRoutine: CompiledRoutine {
  private let body: ProceduralBody
  /// The most recent site of a trigger, and the shape of its rows.
  private var latest: (site: TriggerCall.Site, shape: RowShape)?

  init(_ body: ProceduralBody) { self.body = body }

  func call(_ arguments: [Datum], _ statements: NestedStatements) throws -> Datum {
    let activation = try activation(rows: nil, statements)
    return try activation.run(arguments) { try ResultConverter(activation.assigner).value($0) }
  }

  func call(_ arguments: [Datum], into rows: RowSpool, _ statements: NestedStatements) throws {
    guard body.signature.result.type != .record || body.signature.resultShape != nil else {
      throw SQLError.unsupported(
        "returning a set of records with unknown fields",
        hint: "Call the function in FROM, with a column definition list.")
    }
    try activation(rows: rows, statements).run(arguments) { _ in }
  }

  private func activation(rows: RowSpool?, _ statements: NestedStatements) throws -> Activation {
    guard body.signature.kind != .trigger else {
      throw SQLError(.featureNotSupported, "trigger functions can only be called as triggers")
    }
    return try Activation(body, rows: rows, statements)
  }

  // MARK: - Triggers

  func fire(_ trigger: TriggerCall, _ statements: NestedStatements) throws -> [Datum]? {
    guard !body.signature.returnsSet else { throw SQLError(.datatypeMismatch, "trigger procedure cannot return a set") }
    let shape = try shape(of: trigger.site, statements)
    let activation = try Activation(body, statements)
    for (meaning, variable) in body.header.triggerVariables {
      let value = try Self.value(of: meaning, trigger, shape)
      try activation.frame.store(value, shape: variable.isRecord ? shape : nil, in: variable)
    }
    return try activation.run([]) { returned -> [Datum]? in
      guard let value = returned?.value, !value.isNull else { return nil }
      let isForEachRow = trigger.site.trigger.isForEachRow
      let row = try ResultConverter.row(value, like: isForEachRow ? shape : nil, activation.frame)
      return isForEachRow ? row.record.values : nil
    }
  }

  private func shape(of site: TriggerCall.Site, _ statements: NestedStatements) throws -> RowShape {
    if let latest, latest.site === site { return latest.shape }
    let shape = PLpgSQL.rowShape(of: site, statements)
    latest = (site, shape)
    return shape
  }

  private static func value(of variable: TriggerVariable, _ call: TriggerCall, _ shape: RowShape) throws -> Datum {
    let site = call.site
    switch variable {
    case .new: return try call.new.map { .record(try Record(shape.fields, $0)) } ?? .null
    case .old: return try call.old.map { .record(try Record(shape.fields, $0)) } ?? .null
    case .name: return .text(site.trigger.name)
    case .timing: return .text(site.trigger.timing.rawValue)
    case .level: return .text(site.trigger.isForEachRow ? "ROW" : "STATEMENT")
    case .operation: return .text(site.event.rawValue)
    case .relation: return .integer(site.relation)
    case .relationName, .table: return .text(site.relationName)
    case .schema: return .text(site.schemaName)
    case .argumentCount: return .integer(site.trigger.arguments.count)
    case .arguments:
      let arguments = site.trigger.arguments.map(Datum.text)
      return arguments.isEmpty ? .null : .array(SQLArray(arguments, of: .text, lowerBound: 0))
    }
  }
}
