import FSSQLCatalog
import FSSQLTypes

/// The implicit casts between row types: from a typed table to its type, and from a partition or an inheritor to each table above it.
struct RowTypeConversion {
  private let binder: Binder

  init(_ binder: Binder) { self.binder = binder }

  /// The types to which a value of `source` can be converted.
  func targets(of source: SQLType) -> [SQLType] {
    guard source.isComposite, let oid = source.base.dependency else { return [] }
    let catalog = binder.names.catalog
    guard let table = catalog.table(oid) else { return [] }
    let above = catalog.stored.tables(above: table)
    let definitions: [OID] = table.ofType.map { [$0] } ?? above.map { $0.oid }
    return definitions.compactMap { catalog.type(definedBy: $0) }
  }

  /// The source and the target of each cast that applies to one of some arguments, as `Overloads.userCasts` needs them.
  func casts(from arguments: [SQLType]) -> [[OID]] {
    arguments.flatMap { source in targets(of: source).map { [source.base.oid, $0.oid] } }
  }

  /// Like `casts(from:)`, for the call of a definition. It keeps its routine even if the table has lost its type, or has been detached.
  func casts(from arguments: [SQLType], toParametersOf routine: RoutineDescriptor) -> [[OID]] {
    let parameters: [SQLType] = routine.inputTypes.filter { $0.isComposite }
    return arguments.filter { $0.isComposite }.flatMap { source in parameters.map { [source.base.oid, $0.base.oid] } }
  }

  /// Returns the most general type among `candidates` to which `type` can be converted, or else `type`.
  func widest(_ type: SQLType, among candidates: [Expression]) -> SQLType {
    targets(of: type).last { target in candidates.contains { $0.type == target } } ?? type
  }

  /// Returns nil if there is no such cast. Throws 0A000 for a volatile row whose columns have another order.
  func convert(_ value: Expression, to type: SQLType) throws -> Expression? {
    guard value.type != type, let fields = value.type.fields, let wanted = type.fields else { return nil }
    // A definition must remain readable after the table has lost its type, or has been detached.
    guard binder.isInDefinition || targets(of: value.type).contains(type) else { return nil }
    let positions: [Int] = wanted.compactMap { field in
      fields.firstIndex { $0.name === field.name && $0.type == field.type }
    }
    guard positions.count == wanted.count else { return nil }
    if positions.elementsEqual(fields.indices) { return Expression(.cast(isExplicit: false), [value], type: type) }

    guard !value.isVolatile else {
      throw SQLError.unsupported("reordering the columns of a volatile row", hint: "Compute it in a subquery in FROM.")
    }
    var row = Expression(.row, positions.map { binder.field(at: $0, of: value) }, type: type)
    row.fields = wanted
    return Expression(.conditional, [value.distinctFromNull, row, Expression(.null, type: type)], type: type)
  }
}
