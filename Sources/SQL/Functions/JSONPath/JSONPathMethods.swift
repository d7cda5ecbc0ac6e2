import FSSQLTypes

/// The methods of `jsonpath` that turn one scalar into another. Each throws `JSONPathFailure` for an item that it cannot convert.
enum JSONPathMethods {
  static func apply(_ method: JSONPath.Method, to item: JSONPathItem) throws -> JSONB {
    let result: JSONB? =
      switch method {
      case .abs: try item.number.map { .number(try $0.absolute.checked()) }
      case .floor: try item.number.map { .number(try $0.floor.checked()) }
      case .ceiling: try item.number.map { .number(try $0.ceiling.checked()) }
      case .double: try double(item).map(JSONB.number)
      case .number: number(item).map(JSONB.number)
      case .integer: integer(item, as: .int4).map(JSONB.number)
      case .bigint: integer(item, as: .int8).map(JSONB.number)
      case .boolean: boolean(item).map(JSONB.bool)
      case .string: string(item)
      case .type, .size, .keyvalue: preconditionFailure("the evaluator applies the methods of containers")
      }
    guard let result else { throw failure(of: method.rawValue, for: item) }
    return result
  }

  /// Applies `.decimal()`. Also throws 22023 for a precision or a scale that `numeric` does not have.
  static func decimal(_ item: JSONPathItem, _ arguments: [Numeric]) throws -> JSONB {
    guard let number = number(item) else { throw failure(of: "decimal", for: item) }
    let integers = try arguments.map { (argument: Numeric) -> Int in
      guard let integer = argument.int64.flatMap({ Int32(exactly: $0) }) else {
        throw JSONPathFailure(
          .nonNumericItem, "an argument of jsonpath item method .decimal() is out of range for type integer")
      }
      return Int(integer)
    }
    let modifier = try TypeModifier.encode(integers, for: .numeric)
    guard
      case .numeric(let fitted)? = try? TypeModifier.apply(
        modifier, to: .numeric(number), of: .numeric, isExplicit: true)
    else { throw failure(of: "decimal", for: item) }
    return .number(fitted)
  }

  private static func failure(of method: String, for item: JSONPathItem) -> JSONPathFailure {
    let isShown = item.json.kind.isScalar && item.json.byteCount <= 100
    let subject = isShown ? String(utf8: item.json.copy.text) : "this JSON \(item.json.kind.name)"
    return JSONPathFailure(.nonNumericItem, "jsonpath item method .\(method)() cannot be applied to \(subject)")
  }

  private static func double(_ item: JSONPathItem) throws -> Numeric? {
    guard let text = item.number?.text ?? item.string, let double = try? FloatText.parse(text, as: .float8),
      double.isFinite
    else { return nil }
    return try item.number ?? Numeric(text: FloatText.format(double, as: .float8, extraDigits: 0))
  }

  private static func number(_ item: JSONPathItem) -> Numeric? {
    let number = item.number ?? item.string.flatMap { try? Numeric(text: $0) }
    return number?.isFinite == true ? number : nil
  }

  /// A number is rounded, but a string must be an integer.
  private static func integer(_ item: JSONPathItem, as type: SQLType) -> Numeric? {
    if let number = item.number { return (try? Cast.convert(number, to: type)).map { Numeric($0.int) } }
    return item.string.flatMap { try? TextFormat.integer($0, as: type) }.map { Numeric($0) }
  }

  private static func boolean(_ item: JSONPathItem) -> Bool? {
    if let number = item.number { return (try? TextFormat.integer(number.text, as: .int4)).map { $0 != 0 } }
    if let text = item.string { return TextFormat.boolean(String(utf8: text)) }
    return item.json.kind == .boolean ? item.json.copy.bool : nil
  }

  private static func string(_ item: JSONPathItem) -> JSONB? {
    switch item.json.kind {
    case .string: item.json.copy
    case .number, .boolean: .string(item.json.copy.text)
    case .null, .array, .object: nil
    }
  }
}
