import FSSQLSession
import FSSQLTypes

/// Assigns values to variables and their parts. An assignment that fails leaves its variable unchanged.
struct Assigner {
  typealias Target = ProceduralStatement.Target

  let body: ProceduralBody
  let frame: VariableFrame

  func setFound(_ isFound: Bool) throws { try frame.store(.bool(isFound), in: body.found) }

  @inline(__always) func assign(_ sql: EmbeddedSQL, to target: Target) throws {
    guard target.isScalarVariable, let program = try sql.program(frame), target.variable.declared.accepts(program.type)
    else { return try assignConverting(sql, to: target) }
    if let (slot, call) = program.appending, slot == target.variable.slot {
      try program.countWork(frame)
      return try append(call, to: target.variable)
    }
    try frame.store(program.value(frame), in: target.variable)
  }

  @inline(never) private func assignConverting(_ sql: EmbeddedSQL, to target: Target) throws {
    try assign(sql.evaluate(frame), to: target)
  }

  @inline(never) private func append(_ call: ScalarCall, to variable: LocalVariable) throws {
    let element = try call.operands[1].value(frame)
    if try frame.replaceElement(of: variable, at: nil, with: element) { return }
    try frame.store(call.apply(to: [frame[variable.slot], element], frame), in: variable)
  }

  func assign(_ source: TypedDatum, to variable: LocalVariable) throws {
    guard variable.isRecord else {
      return try frame.store(variable.declared.convert(source, frame.context), in: variable)
    }
    guard !source.value.isNull else { return try frame.store(.null, shape: nil, in: variable) }
    guard case .record(let record) = source.value else {
      throw SQLError(.datatypeMismatch, "cannot assign non-composite value to a record variable")
    }
    // A literal in a row constructor has no type yet.
    let fields = record.fields.map { $0.type == .unknown ? Field($0.name, .text) : $0 }
    let shape = RowShape(fields, type: source.type.fields == fields ? source.type.base : .record)
    try frame.store(.record(Record(fields, record.values)), shape: shape, in: variable)
  }

  /// Assigns a row to one row variable, or its columns to a list of targets. Nil stands for a row of nulls.
  func assign(row: [Datum]?, _ shape: RowShape, to targets: [Target]) throws {
    let values = row ?? shape.nulls
    let first = targets[0].variable
    try frame.count(work: values.count + targets.count)
    if targets[0].isRow, first.isRecord {
      return try frame.store(.record(Record(shape.fields, values)), shape: shape, in: first)
    }
    if values.count != (targets[0].isRow ? first.shape?.fields.count : targets.count), row != nil {
      let finding = SQLError(.datatypeMismatch, "number of source and target fields in assignment does not match")
      try body.options(in: frame.nested.session.settings.current).report(
        finding, of: .strictMultiAssignment, frame.nested)
    }
    // As in PostgreSQL, the domains of the fields are not checked if there is no row.
    if targets[0].isRow, row == nil, !first.declared.type.isDomain, let own = first.shape {
      return try frame.store(.record(Record(own.fields, own.nulls)), in: first)
    }
    if targets[0].isRow { return try assign(TypedDatum(.record(Record(shape.fields, values)), .record), to: first) }
    for (position, target) in targets.enumerated() {
      let source = position < values.count ? TypedDatum(values[position], shape.fields[position].type) : nil
      try assign(source ?? TypedDatum(.null, .unknown), to: target)
    }
  }

  // MARK: - Fields and elements

  func assign(_ source: TypedDatum, to target: Target) throws {
    let variable = target.variable
    guard !target.path.isEmpty else { return try assign(source, to: variable) }
    if try assignElementInPlace(source, to: target) { return }
    let shape = variable.hasFields ? try frame.requireShape(of: variable) : nil
    let change = PartialAssignment(source: source, variable: variable, frame: frame)
    try frame.store(change.apply(target.path[...], to: frame[variable.slot], variable.declared, shape), in: variable)
  }

  /// Returns false unless the target is one element of an array that has no constraints as a whole.
  private func assignElementInPlace(_ source: TypedDatum, to target: Target) throws -> Bool {
    let variable = target.variable
    guard let place = target.element else { return false }
    let index = try place.index.integer(PartialAssignment.subscriptRole, frame)
    let element = try place.declared.convert(source, frame.context)
    if try frame.replaceElement(of: variable, at: index, with: element) { return true }
    var array = frame[variable.slot].isNull ? SQLArray([], of: place.declared.type) : frame[variable.slot].array
    try frame.count(work: array.elements.isEmpty ? 1 : min(abs(index - array.lowerBound), 1 << 20))
    try array.setElement(at: [index], to: element)
    try frame.store(.array(array), in: variable)
    return true
  }
}
