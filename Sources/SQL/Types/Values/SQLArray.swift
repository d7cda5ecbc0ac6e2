/// An array with up to six dimensions, or none if it is empty (Docs/Decisions/0130).
///
/// Invariant: the number of elements is a multiple of `stride`. The length of the first dimension follows from it, so an array with
/// one dimension needs no list of dimensions.
@usableFromInline package struct SQLArray: Sendable {
  package struct Dimension: Equatable, Sendable {
    package var count: Int
    package var lowerBound: Int

    package init(count: Int, lowerBound: Int = 1) {
      self.count = count
      self.lowerBound = lowerBound
    }

    package var upperBound: Int { lowerBound + count - 1 }
    package var text: String { "[\(lowerBound):\(upperBound)]" }
  }

  package var elementType: SQLType
  /// The last subscript varies fastest.
  package var elements: [Datum]
  /// The lowest subscript of the first dimension.
  package var lowerBound: Int
  /// The dimensions after the first. None is empty.
  package private(set) var inner: [Dimension] = []

  package static let dimensionsMax = 6

  package init(_ elements: [Datum], of elementType: SQLType, lowerBound: Int = 1) {
    self.elements = elements
    self.elementType = elementType
    self.lowerBound = elements.isEmpty ? 1 : lowerBound
  }

  /// Throws 54000 if the dimensions exceed the limits, or 2202E if they do not match the number of elements.
  package init(_ elements: [Datum], of elementType: SQLType, dimensions: [Dimension]) throws {
    guard try Self.elementCount(dimensions) == elements.count else {
      throw SQLError(.arraySubscriptError, "the dimensions of an array do not match its elements")
    }
    self.init(elements, of: elementType, lowerBound: dimensions.first?.lowerBound ?? 1)
    if !elements.isEmpty { inner = Array(dimensions.dropFirst()) }
  }

  /// Returns the number of elements of an array with these dimensions. Throws 54000.
  package static func elementCount(_ dimensions: [Dimension]) throws -> Int {
    try check(dimensionCount: dimensions.count)
    var count = dimensions.isEmpty ? 0 : 1
    for dimension in dimensions {
      try SQLLimits.checkArrayLength(dimension.count < 0 ? .max : dimension.count)
      count *= dimension.count
      try SQLLimits.checkArrayLength(count)
      guard dimension.lowerBound >= Int32.min, dimension.lowerBound <= Int(Int32.max) - dimension.count else {
        throw SQLError(.programLimitExceeded, "array lower bound is too large: \(dimension.lowerBound)")
      }
    }
    return count
  }

  package static func check(dimensionCount count: Int) throws {
    guard count > dimensionsMax else { return }
    throw SQLError(
      .programLimitExceeded, "number of array dimensions (\(count)) exceeds the maximum allowed (\(dimensionsMax))")
  }

  /// The number of elements for each subscript of the first dimension.
  package var stride: Int { inner.reduce(1) { $0 * $1.count } }
  /// The highest subscript of the first dimension.
  package var upperBound: Int { lowerBound + elements.count / stride - 1 }
  package var dimensions: [Dimension] {
    elements.isEmpty ? [] : [Dimension(count: elements.count / stride, lowerBound: lowerBound)] + inner
  }

  /// The numbers that order arrays with equal elements: the number of dimensions, their lengths, and their lower bounds.
  package var shape: [Int] { [dimensions.count] + dimensions.map { $0.count } + dimensions.map { $0.lowerBound } }

  func compareDimensions(_ other: SQLArray) -> Int {
    guard !inner.isEmpty || !other.inner.isEmpty else { return lowerBound - other.lowerBound }
    return shape == other.shape ? 0 : shape.lexicographicallyPrecedes(other.shape) ? -1 : 1
  }

  /// Converts each element that is not null. Throws 54000 as soon as the results are too large.
  mutating func convertElements(_ convert: (Datum) throws -> Datum) throws {
    var bytes = 0
    elements = try elements.map { element in
      let converted = element.isNull ? element : try convert(element)
      bytes += converted.byteCount
      try SQLLimits.checkMemory(bytes)
      return converted
    }
  }

  /// Returns an array that differs only in its elements, and in the length of its first dimension. Throws 54000.
  package func with(_ elements: [Datum]) throws -> Datum {
    try SQLLimits.checkArrayLength(elements.count)
    let count = elements.count / stride
    guard lowerBound + count <= Int32.max else { throw SQLError.outOfRange(.int4) }
    guard !inner.isEmpty else { return .array(SQLArray(elements, of: elementType, lowerBound: lowerBound)) }
    let first = Dimension(count: count, lowerBound: lowerBound)
    return .array(try SQLArray(elements, of: elementType, dimensions: [first] + inner))
  }

  // MARK: - Combining arrays

  /// Makes arrays with equal dimensions the items of a new first dimension. A null counts as an empty array. Throws 2202E.
  package init(stacking items: [Datum], of elementType: SQLType) throws {
    let parts = items.map { $0.isNull ? SQLArray([], of: elementType) : $0.array }
    let inner = parts.first?.dimensions ?? []
    guard parts.allSatisfy({ $0.dimensions == inner }) else {
      throw SQLError(
        .arraySubscriptError, "multidimensional arrays must have array expressions with matching dimensions")
    }
    let dimensions = inner.isEmpty ? [] : [Dimension(count: parts.count)] + inner
    _ = try Self.elementCount(dimensions)
    try self.init(parts.flatMap { $0.elements }, of: elementType, dimensions: dimensions)
  }

  /// Returns the result of `array_agg` or `ARRAY(SELECT …)` for values of a type. Throws 22004 or 2202E.
  package static func collecting(_ items: [Datum], of type: SQLType) throws -> Datum {
    guard type.isPlainArray, let element = type.element else { return try SQLArray([], of: type).with(items) }
    for item in items {
      guard !item.isNull else { throw SQLError(.nullValueNotAllowed, "cannot accumulate null arrays") }
      guard item.array.dimensions == items[0].array.dimensions else {
        throw SQLError(.arraySubscriptError, "cannot accumulate arrays of different dimensionality")
      }
      guard !item.array.elements.isEmpty else { throw SQLError(.arraySubscriptError, "cannot accumulate empty arrays") }
    }
    return .array(try SQLArray(stacking: items, of: element))
  }

  /// Joins two arrays along the first dimension. One may have a dimension less, and is then a single item. Throws 2202E.
  package func concatenated(with other: SQLArray) throws -> Datum {
    if elements.isEmpty || other.elements.isEmpty { return .array(elements.isEmpty ? other : self) }
    if inner == other.inner || inner == other.dimensions { return try with(elements + other.elements) }
    guard dimensions == other.inner else {
      throw SQLError(.arraySubscriptError, "cannot concatenate incompatible arrays")
    }
    return try other.with(elements + other.elements)
  }

  // MARK: - Subscripts

  /// The bounds of a slice in one dimension. Nil stands for the array's own bound.
  package typealias Bounds = (lower: Int?, upper: Int?)

  private static let outOfRange = SQLError(.arraySubscriptError, "array subscript out of range")
  private static let wrongSubscriptCount = SQLError(.arraySubscriptError, "wrong number of array subscripts")

  private func offset(of subscripts: [Int]) -> Int? {
    guard subscripts.count == inner.count + 1, subscripts[0] >= lowerBound, subscripts[0] <= upperBound else {
      return nil
    }
    var offset = subscripts[0] - lowerBound
    for (index, dimension) in zip(subscripts.dropFirst(), inner) {
      guard index >= dimension.lowerBound, index <= dimension.upperBound else { return nil }
      offset = offset * dimension.count + index - dimension.lowerBound
    }
    return offset
  }

  /// Returns the positions in `elements` of a block that lies within the array. Each dimension multiplies the list.
  private func offsets(of block: [Dimension]) -> [Int] {
    var offsets = [0]
    for (part, whole) in zip(block, dimensions) {
      offsets = offsets.flatMap { (outer: Int) -> Range<Int> in
        let start = outer * whole.count + part.lowerBound - whole.lowerBound
        return start..<start + part.count
      }
    }
    return offsets
  }

  /// Returns null unless there is one subscript within each dimension.
  package func element(at subscripts: [Int]) -> Datum { offset(of: subscripts).map { elements[$0] } ?? .null }

  /// Like `element(at: [index])`.
  package func element(at index: Int) -> Datum {
    inner.isEmpty && index >= lowerBound && index - lowerBound < elements.count ? elements[index - lowerBound] : .null
  }

  /// Returns the elements within the bounds, with subscripts that start at 1. Dimensions without bounds are taken whole.
  package func slice(_ bounds: [Bounds]) throws -> SQLArray {
    var block = dimensions
    guard bounds.count <= block.count else { return SQLArray([], of: elementType) }
    for (position, bound) in bounds.enumerated() {
      let lower = max(bound.lower ?? .min, block[position].lowerBound)
      let upper = min(bound.upper ?? .max, block[position].upperBound)
      guard lower <= upper else { return SQLArray([], of: elementType) }
      block[position] = Dimension(count: upper - lower + 1, lowerBound: lower)
    }
    let dimensions = block.map { Dimension(count: $0.count) }
    return try SQLArray(offsets(of: block).map { elements[$0] }, of: elementType, dimensions: dimensions)
  }

  /// Throws 2202E if the element lies outside an array with several dimensions. Any other array grows.
  package mutating func setElement(at subscripts: [Int], to value: Datum) throws {
    if let offset = offset(of: subscripts) {
      elements[offset] = value
      return
    }
    guard elements.isEmpty || subscripts.count == inner.count + 1 else { throw Self.wrongSubscriptCount }
    try setSlice(subscripts.map { (lower: $0, upper: $0) }, to: [value])
  }

  /// Like `setElement`, after the last element of an array with one dimension.
  package mutating func append(_ value: Datum) throws {
    let index = lowerBound + elements.count
    guard inner.isEmpty, index < Int(Int32.max) - 1 else { return try setElement(at: [index], to: value) }
    try SQLLimits.checkArrayLength(elements.count + 1)
    elements.append(value)
  }

  /// Like `setElement`. Values beyond the size of the slice are ignored.
  package mutating func setSlice(_ bounds: [Bounds], to values: [Datum]) throws {
    let own = dimensions
    guard own.isEmpty || bounds.count <= own.count else { throw Self.wrongSubscriptCount }
    var block: [Dimension] = []
    for (position, bound) in bounds.enumerated() {
      let whole = own.element(wrapping: position)
      guard let lower = bound.lower ?? whole?.lowerBound, let upper = bound.upper ?? whole?.upperBound else {
        throw SQLError(.arraySubscriptError, "array slice subscript must provide both boundaries")
      }
      // The bounds become the dimensions of an empty array, and `elementCount` checks those.
      guard lower <= upper || own.isEmpty else {
        throw SQLError(.arraySubscriptError, "upper bound cannot be less than lower bound")
      }
      if let whole, own.count > 1, lower < whole.lowerBound || upper > whole.upperBound { throw Self.outOfRange }
      block.append(Dimension(count: upper - lower + 1, lowerBound: lower))
    }
    block += own.dropFirst(block.count)
    let count = try Self.elementCount(block)
    guard values.count >= count else { throw SQLError(.arraySubscriptError, "source array too small") }
    guard !own.isEmpty else {
      self = try SQLArray(Array(values.prefix(count)), of: elementType, dimensions: block)
      return
    }
    let before = max(lowerBound - block[0].lowerBound, 0)
    let after = max(block[0].upperBound - upperBound, 0)
    try SQLLimits.checkArrayLength(before + elements.count + after)
    if before > 0 { elements.insert(contentsOf: repeatElement(.null, count: before), at: 0) }
    elements.append(contentsOf: repeatElement(.null, count: after))
    lowerBound -= before
    for (offset, value) in zip(offsets(of: block), values) { elements[offset] = value }
  }
}
