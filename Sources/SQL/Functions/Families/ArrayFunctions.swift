import FSSQLTypes

// Operators and functions on arrays, and series.

extension FunctionTable {
  mutating func addArrayFunctions() {
    addDimensions()
    addArrayEditing()
    addArraySearching()
    addArrayText()
    addSeries()
    addRows("unnest", [.anyArray], .anyElement) { $0[0].array.elements.map { [$0] } }
    addRows("generate_subscripts", [.anyArray, .int4, .bool], .int4, optional: 1) { call in
      guard let dimension = Self.dimension(call) else { return [] }
      let rows = (dimension.lowerBound...dimension.upperBound).map { [Datum.integer($0)] }
      return call.optional(2)?.isTrue == true ? rows.reversed() : rows
    }
  }

  /// Returns the dimension of the first argument that the second one numbers.
  private static func dimension(_ call: Call) -> SQLArray.Dimension? {
    call[1].int < 1 ? nil : call[0].array.dimensions.element(wrapping: call[1].index - 1)
  }

  /// Throws unless the array has at most one dimension.
  private static func flat(_ array: SQLArray, _ state: SQLState) throws -> SQLArray {
    guard array.inner.isEmpty else { throw SQLError(state, "argument must be empty or one-dimensional array") }
    return array
  }

  private mutating func addDimensions() {
    add("array_length", [.anyArray, .int4], .int4) { Self.dimension($0).map { Datum.integer($0.count) } ?? .null }
    add("array_lower", [.anyArray, .int4], .int4) { Self.dimension($0).map { Datum.integer($0.lowerBound) } ?? .null }
    add("array_upper", [.anyArray, .int4], .int4) { Self.dimension($0).map { Datum.integer($0.upperBound) } ?? .null }
    add("array_ndims", [.anyArray], .int4) {
      $0[0].array.elements.isEmpty ? .null : .integer($0[0].array.dimensions.count)
    }
    add("array_dims", [.anyArray], .text) { call in
      let dimensions = call[0].array.dimensions
      return dimensions.isEmpty ? .null : .text(dimensions.map { $0.text }.joined())
    }
    add("cardinality", [.anyArray], .int4) { .integer($0[0].array.elements.count) }
  }

  private mutating func addArrayEditing() {
    let array = SQLType.anyCompatibleArray
    let element = SQLType.anyCompatible
    @Sendable func existing(_ call: Call, _ position: Int) -> SQLArray {
      call[position].isNull ? SQLArray([], of: call.resultType.element ?? .text) : call[position].array
    }
    add("|| array_append", [array, element], array, .acceptsNull) {
      try Self.flat(existing($0, 0), SQLState("22000")).with(existing($0, 0).elements + [$0[1]])
    }
    add("|| array_prepend", [element, array], array, .acceptsNull) {
      try Self.flat(existing($0, 1), SQLState("22000")).with([$0[0]] + existing($0, 1).elements)
    }
    add("|| array_cat", [array, array], array, .acceptsNull) { call in
      call[0].isNull && call[1].isNull ? .null : try existing(call, 0).concatenated(with: existing(call, 1))
    }
    add("array_remove", [array, element], array, .acceptsNull) { call in
      guard !call[0].isNull else { return .null }
      let array = try Self.flat(call[0].array, .featureNotSupported)
      return try array.with(zip(array.elements, Self.matches(call)).filter { !$0.1 }.map(\.0))
    }
    add("array_replace", [array, element, element], array, .acceptsNull) { call in
      guard !call[0].isNull else { return .null }
      let matches = try Self.matches(call)
      try Self.checkSize(of: call[2], repeated: matches.count(where: \.self))
      return try call[0].array.with(zip(call[0].array.elements, matches).map { $1 ? call[2] : $0 })
    }
    add("trim_array", [.anyArray, .int4], .anyArray) { call in
      let array = call[0].array
      let count = array.dimensions.first?.count ?? 0
      guard (0...count).contains(call[1].index) else {
        throw SQLError(.arraySubscriptError, "number of elements to trim must be between 0 and \(count)")
      }
      return .array(try array.slice([(lower: nil, upper: array.upperBound - call[1].index)]))
    }
    let integers = SQLType.int4.array ?? .anyArray
    add("array_fill", [.anyElement, integers, integers], .anyArray, .acceptsNull, optional: 1) { try Self.fill($0) }
  }

  private static func fill(_ call: Call) throws -> Datum {
    let lists = try call.values.dropFirst().map { (list: Datum) -> [Int] in
      guard !list.isNull, try !flat(list.array, .arraySubscriptError).elements.contains(where: { $0.isNull }) else {
        throw SQLError(.nullValueNotAllowed, "dimension values cannot be null")
      }
      return list.array.elements.map { $0.index }
    }
    let lowerBounds = lists.count > 1 ? lists[1] : lists[0].map { _ in 1 }
    guard lowerBounds.count == lists[0].count else {
      throw SQLError(.arraySubscriptError, "wrong number of array subscripts")
    }
    let dimensions = zip(lists[0], lowerBounds).map { SQLArray.Dimension(count: $0, lowerBound: $1) }
    let count = try SQLArray.elementCount(dimensions)
    try checkSize(of: call[0], repeated: count)
    return .array(try SQLArray(Array(repeating: call[0], count: count), of: call.types[0], dimensions: dimensions))
  }

  /// Throws 54000 if an array with these copies is too large. They share their storage, so even measuring the array would take
  /// much longer than building it.
  private static func checkSize(of element: Datum, repeated count: Int) throws {
    try SQLLimits.checkMemory(element.byteCount * count)
  }

  /// Returns whether each element of the first argument equals the second argument.
  private static func matches(_ call: Call) throws -> [Bool] {
    try comparable(call[0]).map { element in
      try call.context.checkInterruptOccasionally()
      return element == call[1]
    }
  }

  private static func comparable(_ array: Datum) throws -> [Datum] {
    guard array.array.elementType.isComparable else {
      throw SQLError.noOperator("an equality", for: array.array.elementType)
    }
    return array.array.elements
  }

  private mutating func addArraySearching() {
    /// Returns whether any of the items is in the array or, unless `isPresent`, whether any is missing. Null is always missing.
    @Sendable func hasAny(of items: Datum, in array: Datum, isPresent: Bool) throws -> Bool {
      let elements = try Self.comparable(array)
      let wanted = items.array.elements
      let set = min(elements.count, wanted.count) > 8 ? Set(elements) : nil
      return wanted.contains { (!$0.isNull && (set?.contains($0) ?? elements.contains($0))) == isPresent }
    }
    @Sendable func positions(_ call: Call) throws -> [Int] {
      let first = try Self.flat(call[0].array, .featureNotSupported).lowerBound
      return zip(first..., try Self.matches(call)).filter(\.1).map(\.0)
    }
    add("@>", [.anyArray, .anyArray], .bool) { .bool(try !hasAny(of: $0[1], in: $0[0], isPresent: false)) }
    add("<@", [.anyArray, .anyArray], .bool) { .bool(try !hasAny(of: $0[0], in: $0[1], isPresent: false)) }
    add("&&", [.anyArray, .anyArray], .bool) { .bool(try hasAny(of: $0[1], in: $0[0], isPresent: true)) }
    add("array_position", [.anyCompatibleArray, .anyCompatible, .int4], .int4, .acceptsNull, optional: 1) { call in
      guard !call[0].isNull else { return .null }
      guard call.optional(2)?.isNull != true else {
        throw SQLError(.nullValueNotAllowed, "initial position must not be null")
      }
      return try positions(call).first { $0 >= call.optional(2)?.index ?? .min }.map(Datum.integer) ?? .null
    }
    add("width_bucket", [.anyCompatible, .anyCompatibleArray], .int4) { call in
      _ = try Self.flat(call[1].array, .arraySubscriptError)
      let thresholds = try Self.comparable(call[1])
      guard !thresholds.contains(where: \.isNull) else {
        throw SQLError(.nullValueNotAllowed, "thresholds array must not contain NULLs")
      }
      // A binary search for the number of thresholds that do not exceed the operand.
      var range = thresholds.indices
      while !range.isEmpty {
        let middle = (range.lowerBound + range.upperBound) / 2
        range = call[0] < thresholds[middle] ? range.lowerBound..<middle : (middle + 1)..<range.upperBound
      }
      return .integer(range.lowerBound)
    }
    add("array_positions", [.anyCompatibleArray, .anyCompatible], SQLType.int4.array ?? .anyArray, .acceptsNull) {
      $0[0].isNull ? .null : .list(try positions($0).map(Datum.integer), of: .int4)
    }
  }

  private mutating func addArrayText() {
    add("array_to_string", [.anyArray, .text, .text], .text, [.stable, .acceptsNull], optional: 1) { call in
      guard !call[0].isNull, !call[1].isNull else { return .null }
      let array = call[0].array
      let null = call.optional(2).flatMap { $0.isNull ? nil : $0.bytes }
      let texts = try TextFormat.formatElements(of: array, call.context)
      return try .joining(texts.compactMap { $0 ?? null }, separator: call[1].bytes)
    }
    @Sendable func split(_ call: Call) throws -> [Datum] {
      guard !call[0].isNull, !call[0].bytes.isEmpty else { return [] }
      if call[1].isNull { try SQLLimits.checkArrayLength(call[0].bytes.characterCount) }
      let parts =
        call[1].isNull
        ? call[0].bytes.scalars.map { [UInt8](scalars: [$0]) }
        : try call[0].bytes.components(separatedBy: call[1].bytes)
      return parts.map { .bytes($0) == call.optional(2) ? .null : .bytes($0) }
    }
    add("string_to_array", [.text, .text, .text], .textArray, .acceptsNull, optional: 1) {
      $0[0].isNull ? .null : .list(try split($0), of: .text)
    }
    let table = Function.Body.rows(fields: []) { call in
      var parts = try split(call).makeIterator()
      return { parts.next().map { [$0] } }
    }
    add("string_to_table", [.text, .text, .text], .text, .acceptsNull, optional: 1, body: table)
  }

  private mutating func addSeries() {
    let integers = Function.Body.rows(fields: []) { call in
      let step = call.optional(2)?.int ?? 1
      return try Self.series(call[0], through: call[1], direction: Int(step.signum())) { value in
        let (next, overflow) = value.int.addingReportingOverflow(step)
        return overflow ? nil : .int(next)
      }
    }
    for type in [SQLType.int4, .int8] { add("generate_series", [type, type, type], type, optional: 1, body: integers) }
    let numbers = Function.Body.rows(fields: []) { call in
      guard call.values.allSatisfy(\.numeric.isFinite) else {
        throw SQLError.invalidParameter("the bounds and the step of a series must be finite")
      }
      let step = call.optional(2)?.numeric ?? .one
      return try Self.series(call[0], through: call[1], direction: step.sign) { .numeric($0.numeric + step) }
    }
    add("generate_series", [.numeric, .numeric, .numeric], .numeric, optional: 1, body: numbers)
  }

  static func series(_ start: Datum, through end: Datum, direction: Int, step: @escaping (Datum) throws -> Datum?)
    throws
    -> Function.RowIterator
  {
    guard direction != 0 else { throw SQLError.invalidParameter("step size cannot equal zero") }
    var next: Datum? = start
    return {
      guard let value = next, value.compare(end) * direction <= 0 else { return nil }
      next = try step(value)
      return [value]
    }
  }
}

extension SQLError {
  /// `kind` is "an equality" or "an ordering".
  package static func noOperator(_ kind: String, for type: SQLType, at location: Int? = nil) -> SQLError {
    SQLError(
      .undefinedFunction, "could not identify \(kind) operator for type \(type.displayName)", at: location)
  }
}
