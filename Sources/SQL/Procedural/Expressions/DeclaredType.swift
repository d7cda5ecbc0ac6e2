import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// A value with its type.
struct TypedDatum {
  let value: Datum
  let type: SQLType

  init(_ value: Datum, _ type: SQLType) {
    self.value = value
    self.type = type
  }

  /// Returns nil for null.
  func text(_ context: any TypeContext) throws -> [UInt8]? {
    value.isNull ? nil : try TextFormat.format(value, as: type, context)
  }
}

/// The type of a variable, a field or a result.
struct DeclaredType {
  let type: SQLType
  let modifier: Int32
  /// Whether every value of the type can be assigned without a check.
  private let isUnconstrained: Bool

  init(_ type: SQLType, modifier: Int32 = -1) {
    self.type = type
    self.modifier = modifier
    isUnconstrained = modifier < 0 && type.definition == nil
  }

  init(_ field: Field) { self.init(field.type, modifier: field.modifier) }

  @inline(__always) func accepts(_ source: SQLType) -> Bool { isUnconstrained && source == type }

  /// Converts a value by its assignment cast, or through its text if there is none, and checks the modifier and any domains.
  func convert(_ source: TypedDatum, _ context: any FunctionContext) throws -> Datum {
    if accepts(source.type) { return source.value }
    var value = try cast(source, context)
    if modifier >= 0 {
      // Padding can make each value as long as the modifier says.
      if modifier > SQLLimits.smallValueBytes, (type.element ?? type) == .bpchar { context.leaveLane() }
      value = try TypeModifier.apply(modifier, to: value, of: type, isExplicit: false)
    }
    return isUnconstrained ? value : try context.conform(value, to: type)
  }

  private func cast(_ source: TypedDatum, _ context: any FunctionContext) throws -> Datum {
    switch source.value {
    case .null: return .null
    case .int(let integer) where source.type.isInteger && type.isInteger: return try .checked(integer, as: type)
    case .record(let record) where type.isRow:
      guard let fields = type.fields, fields != record.fields else { return source.value }
      return try RowShape(fields).row(from: record.values, of: record.fields, context)
    case _ where source.type == type: return source.value
    case _ where Cast.isAllowed(from: source.type, to: type, in: .assignment):
      return try Cast.convert(source.value, from: source.type, to: type, context)
    default: return try TextFormat.parse(source.text(context) ?? [], as: type, modifier: modifier, context)
    }
  }
}

/// The fields of a row, and its composite type if it has one.
final class RowShape {
  let type: SQLType
  let fields: [Field]

  init(_ fields: [Field], type: SQLType = .record) {
    self.type = type
    self.fields = fields
  }

  /// Returns nil unless the type is composite.
  convenience init?(of type: SQLType) {
    guard let fields = type.fields else { return nil }
    self.init(fields, type: type)
  }

  convenience init(columns: [ResultColumn]) {
    self.init(columns.map { Field($0.name, $0.type, modifier: $0.modifier) })
  }

  var nulls: [Datum] { Array(repeating: .null, count: fields.count) }

  /// Throws 42703 or 0A000.
  func position(of field: String, in variable: LocalVariable) throws -> Int {
    guard let position = fields.firstIndex(where: { $0.name === field }) else {
      try SystemColumnNames.reject(asField: field)
      throw SQLError(.undefinedColumn, "record \"\(variable.name)\" has no field \"\(field)\"")
    }
    return position
  }

  /// Converts values by position. Missing ones are null, and surplus ones are ignored.
  func row(from values: [Datum], of sources: [Field], _ context: any FunctionContext) throws -> Datum {
    try StackGuard.check()
    context.charge(work: fields.count)
    let converted = try fields.indices.map { position -> Datum in
      let source = position < values.count ? TypedDatum(values[position], sources[position].type) : nil
      return try DeclaredType(fields[position]).convert(source ?? TypedDatum(.null, .unknown), context)
    }
    return .record(try Record(fields, converted))
  }

  /// Unlike a variable, a result accepts only rows with exactly its types. Throws 42804 with the given message.
  func checkMatches(_ given: [Field], _ message: String) throws {
    guard given.count == fields.count else {
      throw SQLError(.datatypeMismatch, message, detail: "It has \(given.count) columns instead of \(fields.count).")
    }
    guard let position = fields.indices.first(where: { fields[$0].type != given[$0].type }) else { return }
    let actual = given[position].type.displayName
    let expected = fields[position].type.displayName
    throw SQLError(.datatypeMismatch, message, detail: "Column \(position + 1) is \(actual) instead of \(expected).")
  }
}
