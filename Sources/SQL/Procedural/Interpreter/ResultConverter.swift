import FSSQLExecutor
import FSSQLSession
import FSSQLTypes

/// Gives the results of a call the type that its caller expects. A scalar is cast, but a row must have the right fields already.
struct ResultConverter {
  private let assigner: Assigner
  private var body: ProceduralBody { assigner.body }
  private var frame: VariableFrame { assigner.frame }

  init(_ assigner: Assigner) { self.assigner = assigner }

  /// Converts the value of RETURN. Nil stands for the output parameters.
  func value(_ returned: TypedDatum?) throws -> Datum {
    guard let source = try returned ?? outputs() else { return .bytes([]) }
    guard body.signature.result.type.isRow, !source.value.isNull else {
      return try body.signature.result.convert(source, frame.context)
    }
    let row = try Self.row(source.value, like: body.signature.resultShape, frame)
    return try frame.context.conform(row, to: body.signature.result.type)
  }

  /// Checks a returned value that is not null. Without a shape, it can be any row. Throws 42804.
  static func row(_ value: Datum, like shape: RowShape?, _ frame: VariableFrame) throws -> Datum {
    guard case .record(let record) = value else {
      throw SQLError(.datatypeMismatch, "cannot return non-composite value from function returning composite type")
    }
    guard let shape, shape.fields != record.fields else { return value }
    try shape.checkMatches(record.fields, "returned record type does not match expected record type")
    return try shape.row(from: record.values, of: record.fields, frame.context)
  }

  private func outputs() throws -> TypedDatum? {
    let outputs = body.header.outputs
    guard outputs.count > 1 || body.signature.kind == .procedure, let shape = body.signature.resultShape else {
      return outputs.first.map(frame.read)
    }
    return TypedDatum(.record(try Record(shape.fields, outputs.map { frame[$0.slot] })), .record)
  }

  // MARK: - Sets

  /// Converts the value of RETURN NEXT to the columns of the set.
  func row(_ returned: TypedDatum?) throws -> [Datum] {
    // A set of scalars also takes a record whose only field has the right type.
    if body.signature.resultShape == nil, case .record(let record)? = returned?.value, record.fields.count == 1,
      record.fields[0].type == body.signature.result.type
    {
      return [try value(TypedDatum(record.values[0], record.fields[0].type))]
    }
    let value = try value(returned)
    guard let shape = body.signature.resultShape else { return [value] }
    return value.isNull ? shape.nulls : value.record.values
  }

  /// Runs RETURN QUERY, and returns the number of rows.
  func append(_ query: ProceduralStatement.Command, to rows: RowSpool?) throws -> Int {
    let result = body.signature.result.type
    let expected = body.signature.resultShape ?? RowShape([Field("", result)])
    let mismatch = "structure of query does not match function result type"
    let needsChecks = result.hasDomains || expected.fields.contains { $0.modifier >= 0 || $0.type.hasDomains }
    var isFirst = true
    let (count, shape) = try CommandRunner(assigner).forEachRow(of: query, withoutResult: .syntaxError) {
      values, shape in
      if isFirst { try expected.checkMatches(shape.fields, mismatch) }
      isFirst = false
      try rows?.append(needsChecks ? checked(values, shape) : values)
      return true
    }
    if isFirst { try expected.checkMatches(shape.fields, mismatch) }
    return count
  }

  private func checked(_ values: [Datum], _ shape: RowShape) throws -> [Datum] {
    guard body.signature.resultShape != nil else { return try row(TypedDatum(values[0], shape.fields[0].type)) }
    return try row(TypedDatum(.record(Record(shape.fields, values)), .record))
  }
}
