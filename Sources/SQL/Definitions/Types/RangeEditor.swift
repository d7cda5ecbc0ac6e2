import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// CREATE TYPE … AS RANGE. As in PostgreSQL, it makes a range type, a multirange type, and five functions that construct their values.
struct RangeEditor {
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor) { self.editor = editor }

  func create(_ syntax: Syntax.RangeType) throws {
    let types = TypeEditor(editor)
    var range = try types.makeDescriptor(syntax.name, .range)
    range.columns = [try subtypeColumn(syntax.subtype)]
    let subtype = range.columns[0].type
    let defaultName = Syntax.Name(
      schema: catalog.schema(range.schema)?.name, name: SQLType.multirangeName(for: range.name))
    var multirange = try types.makeDescriptor(syntax.multirange ?? defaultName, .multirange)
    guard multirange.schema != range.schema || multirange.name !== range.name else {
      throw SQLError(.duplicateObject, "type \"\(range.name)\" already exists")
    }
    guard multirange.oid.isTemporary == range.oid.isTemporary else {
      throw SQLError.unsupported("a range type and a multirange type of which only one is temporary")
    }
    var options = TypeDescriptor.RangeOptions(multirange: multirange.oid)
    options.difference = try syntax.difference.map { try differenceFunction($0, subtype) }
    if let name = syntax.operatorClass {
      let named = try OperatorClass.named(name.name, .btree)
      try named.check(accepts: subtype)
      options.operatorClass = named.storedName
    }
    range.range = options
    try editor.depend(on: range.usedFunctions)

    let rangeType = try add(range)
    multirange.columns = [ColumnDescriptor(id: 1, name: "range", type: rangeType)]
    let multirangeType = try add(multirange)
    try addConstructor("range_constructor2", [subtype, subtype], of: range, rangeType)
    try addConstructor("range_constructor3", [subtype, subtype, .text], of: range, rangeType)
    try addConstructor("multirange_constructor0", [], of: multirange, multirangeType)
    try addConstructor("multirange_constructor1", [rangeType], of: multirange, multirangeType)
    try addConstructor("multirange_constructor2", [rangeType.arrayType()], .variadic, of: multirange, multirangeType)
  }

  private func subtypeColumn(_ name: Syntax.TypeName) throws -> ColumnDescriptor {
    let binder = Binder(editor.statement, names: editor.names)
    let type = try binder.resolve(name).type
    guard !type.isPseudoType else { throw SQLError(.datatypeMismatch, "range subtype cannot be \(type.displayName)") }
    guard type.isComparable else { throw OperatorClass.missingDefault(for: type, .btree) }
    guard name.collation == nil || Collation(of: type) != nil else {
      throw SQLError(.wrongObjectType, "range collation specified but subtype does not support collation")
    }
    var column = try ColumnEditor(editor).descriptor(named: "subtype", name, id: 1)
    column.modifier = -1
    guard try CollationBinder(binder).collator(column.collation, for: type) == nil else {
      throw SQLError.unsupported("a range type with an ICU collation", hint: "Add COLLATION = \"C\".")
    }
    try TypeEditor(editor).check([column])
    return column
  }

  private func differenceFunction(_ name: Syntax.Name, _ subtype: SQLType) throws -> OID {
    let inputs = [subtype.oid, subtype.oid]
    let signature = "\(name.description)(\(subtype.displayName), \(subtype.displayName))"
    let invalid = SQLError(
      .invalidObjectDefinition, "range subtype diff function \(signature) must be immutable and return double precision"
    )
    if name.schema ?? "pg_catalog" == "pg_catalog",
      let builtIn = PostgresBuiltins.functions(named: name.name).first(where: { $0.signature.inputs == inputs })
    {
      guard builtIn.result == SQLType.float8.oid, builtIn.volatility == "i" else { throw invalid }
      return builtIn.oid
    }
    guard let routine = try editor.names.routines(named: name).first(where: { $0.inputOIDs == inputs }) else {
      throw SQLError(.undefinedFunction, "function \(signature) does not exist")
    }
    guard routine.result == .float8, routine.volatility == .immutable else { throw invalid }
    try editor.access.authorize(editor.names.requirements(toCall: routine, in: editor.transaction.database))
    return routine.oid
  }

  private func add(_ descriptor: TypeDescriptor) throws -> SQLType {
    var complete = descriptor
    complete.lastColumn = 1
    try TypeEditor(editor).add(.type(complete), oid: complete.oid)
    guard let type = catalog.type(complete.oid) else { throw SQLError.droppedConcurrently }
    return type
  }

  /// A constructor belongs to the administrator, so that the type's owner cannot replace it.
  private func addConstructor(
    _ source: String, _ parameters: [SQLType], _ mode: ParameterMode = .input, of type: TypeDescriptor,
    _ result: SQLType
  ) throws {
    var routine = RoutineDescriptor(
      oid: try editor.allocateOID(in: type.schema), schema: type.schema, name: type.name, owner: Role.administratorName,
      kind: .function, language: .c, source: source)
    routine.parameters = parameters.map { RoutineDescriptor.Parameter(name: nil, mode: mode, type: $0) }
    routine.result = result
    routine.volatility = .immutable
    routine.isStrict = type.kind == .multirange
    routine.parallelSafety = .safe
    routine.cost = 1
    try RoutineEditor(editor).claimName(of: routine)
    try editor.save(.routine(routine))
  }
}
