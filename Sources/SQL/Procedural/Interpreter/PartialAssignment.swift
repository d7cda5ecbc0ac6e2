import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

/// Computes the new value of a variable for an assignment such as `a.b[1].c := x`.
///
/// It descends along the path, converts the source to the type at its end, and rebuilds each container on the way back. A null
/// container counts as an empty one.
struct PartialAssignment {
  typealias Target = ProceduralStatement.Target

  let source: TypedDatum
  let variable: LocalVariable
  let frame: VariableFrame

  static let subscriptRole = "subscript in assignment"

  /// `shape` has the fields of a record variable, which its type lacks.
  func apply(_ path: ArraySlice<Target.Step>, to old: Datum, _ declared: DeclaredType, _ shape: RowShape? = nil) throws
    -> Datum
  {
    guard let step = path.first else { return try declared.convert(source, frame.context) }
    try StackGuard.check()
    let rest = path.dropFirst()
    let new: Datum =
      switch step {
      case .field(let name): try replace(field: name, rest, in: old, shape ?? RowShape(of: declared.type))
      case .subscripts(let keys) where declared.type == .jsonb: try replace(member: keys, rest, in: old)
      case .subscripts(let keys) where declared.type == .hstore: try replace(pair: keys, rest, in: old)
      case .subscripts(let keys) where declared.type == .point: try replace(coordinate: keys, rest, in: old)
      case .subscripts(let subscripts): try replace(subscripts, rest, in: old, declared)
      }
    return try frame.context.conform(new, to: declared.type)
  }

  private func replace(field name: String, _ rest: ArraySlice<Target.Step>, in old: Datum, _ shape: RowShape?) throws
    -> Datum
  {
    guard let shape else {
      throw SQLError(.datatypeMismatch, "cannot assign to field \"\(name)\" of a value whose type is not composite")
    }
    try frame.count(work: shape.fields.count)
    let position = try shape.position(of: name, in: variable)
    var values = old.isNull ? shape.nulls : try old.record.values(for: shape.fields)
    values[position] = try apply(rest, to: values[position], DeclaredType(shape.fields[position]))
    return .record(try Record(shape.fields, values))
  }

  private func replace(
    _ subscripts: [Target.Subscript], _ rest: ArraySlice<Target.Step>, in old: Datum, _ declared: DeclaredType
  )
    throws -> Datum
  {
    guard let element = declared.type.element, declared.type == element.array else {
      throw SQLError(.datatypeMismatch, "cannot assign to an element of type \(declared.type.displayName)")
    }
    try SQLArray.check(dimensionCount: subscripts.count)
    var array = old.isNull ? SQLArray([], of: element) : old.array
    let bounds = try subscripts.map { written -> SQLArray.Bounds in
      let lower = written.isSlice ? try written.lower?.integer(Self.subscriptRole, frame) : 1
      return (lower, try written.upper?.integer(Self.subscriptRole, frame))
    }
    // A distant subscript fills the gap with nulls.
    let distance = abs((bounds[0].upper ?? array.lowerBound) - array.lowerBound)
    try frame.count(work: min(distance, 1 << 20))
    if subscripts.contains(where: { $0.isSlice }) {
      let values = try apply(rest, to: .null, DeclaredType(declared.type.base, modifier: declared.modifier))
      guard !values.isNull else { return old }
      try array.setSlice(bounds, to: values.array.elements)
    } else {
      let indexes = bounds.compactMap { $0.upper }
      let type = DeclaredType(element, modifier: declared.modifier)
      try array.setElement(at: indexes, to: apply(rest, to: array.element(at: indexes), type))
    }
    return .array(array)
  }

  private func replace(coordinate keys: [Target.Subscript], _ rest: ArraySlice<Target.Step>, in old: Datum) throws
    -> Datum
  {
    guard !keys.contains(where: { $0.isSlice }) else { throw SQLError.unsupported("a slice of a point") }
    let subscripts: [Int] = try keys.compactMap { try $0.upper?.integer(Self.subscriptRole, frame) }
    return try PlanePoint.assigning(apply(rest, to: .null, DeclaredType(.float8)), at: subscripts, in: old)
  }

  private func replace(pair keys: [Target.Subscript], _ rest: ArraySlice<Target.Step>, in old: Datum) throws -> Datum {
    guard keys.count == 1, !keys[0].isSlice, let key = try keys[0].upper?.evaluate(frame) else {
      throw SQLError(.featureNotSupported, "hstore allows only one subscript")
    }
    guard !key.value.isNull else { throw SQLError(.nullValueNotAllowed, "\(Self.subscriptRole) cannot be null") }
    let text = DeclaredType(.text)
    frame.context.leaveLane()
    return try HStore.assigning(apply(rest, to: .null, text), at: text.convert(key, frame.context), in: old)
  }

  private func replace(member keys: [Target.Subscript], _ rest: ArraySlice<Target.Step>, in old: Datum) throws -> Datum
  {
    let path = try keys.map { key -> Datum in
      guard !key.isSlice, let key = try key.upper?.evaluate(frame), key.type.isInteger || key.type.category == .string
      else { throw SQLError(.datatypeMismatch, "a jsonb subscript must be one integer or text") }
      guard !key.value.isNull else { throw SQLError(.nullValueNotAllowed, "\(Self.subscriptRole) cannot be null") }
      return try DeclaredType(key.type.isInteger ? .int4 : .text).convert(key, frame.context)
    }
    let member = try apply(rest, to: .null, DeclaredType(.jsonb))
    frame.context.leaveLane()
    return try JSONB.assigning(member.isNull ? .null : member.jsonb, at: path[...], in: old.isNull ? nil : old.jsonb)
  }
}
