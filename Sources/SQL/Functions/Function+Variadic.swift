import FSSQLTypes

extension Function {
  /// Returns the variant of a variadic function for the keyword VARIADIC. Its last argument is an array, whose elements take the
  /// place of the repeated arguments. Returns nil unless this is a scalar variadic function.
  package func takingArray() -> Function? {
    guard traits.contains(.variadic), case .scalar(let scalar) = body else { return nil }
    let isStrict = !traits.contains(.acceptsNull)
    let treatsNullAsEmpty = name == "format"
    let spread: Scalar = { call in
      let last = call.values.count - 1
      guard !call[last].isNull || treatsNullAsEmpty else { return .null }
      let elements = call[last].isNull ? [] : call[last].array.elements
      if isStrict, elements.contains(where: { $0.isNull }) { return .null }
      let types = [SQLType](repeating: call.types[last].element ?? .text, count: elements.count)
      return try scalar(
        Call(
          values: Array(call.values[..<last]) + elements, types: Array(call.types[..<last]) + types,
          resultType: call.resultType, context: call.context))
    }
    return Function(name, parameters, result, traits.union(.takesArray), .scalar(spread))
  }
}
