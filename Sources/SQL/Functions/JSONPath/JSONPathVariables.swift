import FSSQLTypes

/// The values of a path's variables.
enum JSONPathVariables {
  /// For the operators, all of whose variables are null.
  case null
  case members(of: JSONB)
  /// The clause PASSING. A value is converted only if the path uses it. Of several with one name, the first counts.
  case passed(names: [[UInt8]], values: ArraySlice<Datum>, types: ArraySlice<SQLType>)

  /// Returns a variable and its number, or nil if there is none. Throws 22023 for a type that JSON does not have.
  func find(_ name: [UInt8], _ context: any FunctionContext) throws -> (position: Int, item: JSONPathItem)? {
    switch self {
    case .null: return (0, JSONPathItem(.null))
    case .members(let object):
      let members = JSONBSlice(object)
      return members.position(ofKey: name).map { ($0, JSONPathItem(part: members[$0])) }
    case .passed(let names, let values, let types):
      return try names.firstIndex(of: name).map {
        ($0, try Self.item(for: values[values.startIndex + $0], of: types[types.startIndex + $0], context))
      }
    }
  }

  /// Returns an object that has these variables. Returns nil if one is missing, cannot be converted, or is a date or a time.
  func object(with names: [[UInt8]], _ context: any FunctionContext) -> JSONB? {
    if case .members(let object) = self {
      return object.withView { view in names.allSatisfy { view[key: $0] != nil } } ? object : nil
    }
    let items = names.compactMap { try? find($0, context)?.item }
    guard items.count == names.count, items.allSatisfy({ $0.dateTime == nil }) else { return nil }
    return try? JSONB.build(capacity: 32) { builder in
      let object = builder.begin(.object)
      for (name, item) in zip(names, items) {
        builder.append(key: name)
        item.withView { builder.append($0) }
      }
      try builder.end(object)
    }
  }

  private static func item(for value: Datum, of type: SQLType, _ context: any FunctionContext) throws -> JSONPathItem {
    guard !value.isNull else { return JSONPathItem(.null) }
    switch type {
    case .jsonb: return JSONPathItem(value.jsonb)
    case .json: return JSONPathItem(try JSONB(text: value.bytes))
    case .bool: return JSONPathItem(.bool(value.isTrue))
    case .text, .varchar: return JSONPathItem(.string(value.bytes))
    case _ where type.category == .dateTime: return try JSONPathItem(JSONPathDateTime(value, of: type), context)
    case _ where type.isNumber:
      guard case .numeric(let number) = try Cast.convert(value, from: type, to: .numeric, context), number.isFinite
      else {
        throw SQLError.unsupported("infinity or NaN as the value of a jsonpath variable")
      }
      return JSONPathItem(.number(number))
    default: throw SQLError.invalidParameter("could not convert value of type \(type.displayName) to jsonpath")
    }
  }
}
