import FSSQLTypes

/// The functions that reorder an array along its first dimension. An *item* is an element, or a subarray if there are more dimensions.
package enum ArrayOrder {
  static func add(to table: inout FunctionTable) {
    table.add("array_reverse", [.anyArray], .anyArray) { call in
      try items(Array((0..<itemCount(of: call[0].array)).reversed()), of: call[0].array)
    }
    table.add("array_sort", [.anyArray, .bool, .bool], .anyArray, optional: 2) { try sort($0, by: $0[0].array) }
  }

  /// Returns the variant of `array_sort` that follows a collator's order.
  package static func sorting(like function: Function, by collator: Collator) -> Function {
    let body: Function.Scalar = { try sort($0, by: CollatedFunctions.key(of: $0[0], collator, $0).array) }
    return Function(
      function.name, function.parameters, function.result, function.traits, .scalar(body), collator: collator,
      isNew: function.isNew)
  }

  package static func itemCount(of array: SQLArray) -> Int { array.elements.count / array.stride }

  /// Returns an array with the items at these positions, which start at 0. By default, it keeps the lower bound.
  package static func items(_ positions: [Int], of array: SQLArray, lowerBound: Int? = nil) throws -> Datum {
    let stride = array.stride
    let elements: [Datum] = positions.flatMap { array.elements[($0 * stride)..<(($0 + 1) * stride)] }
    guard !elements.isEmpty else { return .array(SQLArray([], of: array.elementType)) }
    let first = SQLArray.Dimension(count: positions.count, lowerBound: lowerBound ?? array.lowerBound)
    return .array(try SQLArray(elements, of: array.elementType, dimensions: [first] + array.inner))
  }

  /// `keys` has the shape of the first argument. The others are DESC and NULLS FIRST. Throws 0A000, as PostgreSQL does.
  private static func sort(_ call: Call, by keys: SQLArray) throws -> Datum {
    let count = itemCount(of: keys)
    guard count > 1 else { return call[0] }
    guard call.types[0].isComparable else {
      throw SQLError.unsupported(
        "sorting values of type \(call[0].array.elementType.displayName), which have no order,")
    }
    let isDescending = call.optional(1)?.isTrue ?? false
    let nullsFirst = call.optional(2)?.isTrue ?? isDescending
    let values: [Datum] = try keys.inner.isEmpty ? keys.elements : (0..<count).map { try items([$0], of: keys) }
    let order = try (0..<count).sorted { (a: Int, b: Int) -> Bool in
      try call.context.checkInterruptOccasionally()
      guard !values[a].isNull, !values[b].isNull else {
        return values[a].isNull != values[b].isNull && values[a].isNull == nullsFirst
      }
      return isDescending ? values[b] < values[a] : values[a] < values[b]
    }
    return try items(order, of: call[0].array)
  }
}
