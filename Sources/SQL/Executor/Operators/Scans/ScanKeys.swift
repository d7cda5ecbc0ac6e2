import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Computes the keys or the ranges of keys that one run of a scan reads.
///
/// The conditions fix the values of the index's leading columns, and may bound the next column:
///
///     a = 1 AND b IN (2, 3) AND c > 4       (1, 2, 4) < key < end of (1, 2)       (1, 3, 4) < key < end of (1, 3)
///
/// The lists of one group are read side by side: `a` in [1, 2] and `b` in [7, 8] select (1, 7) and (2, 8). Different groups are
/// multiplied. The ranges of an access's alternatives are sorted and merged, so that no key is read twice.
///
/// If the values are a whole unique key, each combination is a point instead of a range. A value that no key can have selects
/// nothing, and neither does a null unless the condition asks for it.
/// Keys are encoded in buffers that are reused, so a single point or range needs no allocation.
final class ScanKeys {
  private struct Bound {
    let value: ScalarExpression
    let isInclusive: Bool
  }

  private enum End { case first, last }

  /// In scan order. A run has either points or ranges.
  var points: [[UInt8]] = []
  var ranges: [KeyRange] = []

  private let prefix: [ScalarExpression]
  /// The positions in `prefix` of the lists, by their groups, and those at which a null is a value like any other.
  private let listGroups: [[Int]]
  private let nullablePositions: [Int]
  private let alternatives: [ScanKeys]
  private let lower: Bound?
  private let upper: Bound?
  /// Whether the bounded column is stored in descending order, so that its upper bound comes first.
  private let areBoundsReversed: Bool
  /// Set if the nulls of the bounded column are left out: where the index has them.
  private let excludedNulls: End?
  private let isPoint: Bool
  /// Whether the only value of `prefix` is an encoded key, or an array of them.
  private let isEncoded: Bool
  private let isBackward: Bool

  /// The values of the prefix and the bounds in this run.
  var values: [Datum] = []
  private var low = Datum.null
  private var high = Datum.null
  private var startKey: [UInt8] = []
  private var endKey: [UInt8] = []

  private static let retainedKeyBytesMax = 256
  /// Lists are multiplied only up to this many keys, or up to a few times the longest list.
  private static let productMax = 1 << 15

  init(_ access: Access, of table: TableDescriptor, _ compiler: ExpressionCompiler) throws {
    func compile(_ bound: Access.Bound) throws -> Bound {
      Bound(value: try ScalarExpression(bound.value, compiler), isInclusive: bound.isInclusive)
    }
    let fixed = access.storedKey.map { [$0] } ?? access.prefix.map { $0.value }
    prefix = try fixed.map { try ScalarExpression($0, compiler) }
    isEncoded = access.storedKey != nil
    listGroups = access.listGroups
    nullablePositions = access.prefix.indices.filter { access.prefix[$0].mayBeNull }
    alternatives = try access.alternatives.map { try ScanKeys($0, of: table, compiler) }
    lower = try access.lower.map(compile)
    upper = try access.upper.map(compile)
    let bounded = (access.index ?? table.primaryKey)?.columns.element(wrapping: access.prefix.count)
    areBoundsReversed = bounded?.isDescending == true
    excludedNulls = !access.excludesNulls ? nil : bounded?.nullsFirst == true ? .first : .last
    isPoint = access.isPoint
    isBackward = access.isBackward
  }

  func reset() {
    points.recycle()
    ranges.recycle()
    values.recycle()
    if !isPoint {
      low = .null
      high = .null
    }
    if startKey.capacity > Self.retainedKeyBytesMax { startKey = [] }
    if endKey.capacity > Self.retainedKeyBytesMax { endKey = [] }
  }

  /// Evaluates the conditions' values, and fills `points` or `ranges`.
  func compute(for layout: TableLayout, _ environment: any ExecutionEnvironment) throws {
    guard alternatives.isEmpty else { return try mergeAlternatives(layout, environment) }
    if try evaluate() { encode(for: layout, environment) }
  }

  /// The first half of `compute`. Returns false if no row can match.
  @inline(__always) func evaluate() throws -> Bool {
    var hasNull = false
    for expression in prefix {
      let value = try expression.value()
      if value.isNull, !nullablePositions.contains(values.count) { hasNull = true }
      values.append(value)
    }
    if let lower {
      low = try lower.value.value()
      hasNull = hasNull || low.isNull
    }
    if let upper {
      high = try upper.value.value()
      hasNull = hasNull || high.isNull
    }
    return !hasNull
  }

  /// The second half of `compute`. It can be repeated with other `values`.
  @inline(__always) func encode(for layout: TableLayout, _ environment: any ExecutionEnvironment) {
    guard !isEncoded else { return addStoredKeys(layout, environment) }
    if listGroups.isEmpty { add(layout) } else { addLists(layout, environment) }
  }

  /// A key may belong to another table or partition, or a schema change may have moved the rows to another stored table.
  @inline(never) private func addStoredKeys(_ layout: TableLayout, _ environment: any ExecutionEnvironment) {
    var keys = [values[0]]
    if case .array(let list) = values[0] { keys = list.elements }
    environment.charge(work: 8 * keys.count)
    points += keys.map { $0.bytes }.filter { StateKey.table(of: $0) == layout.stored.id }
    order(&points) { $0.compare($1) }
  }

  /// Returns the range of the keys that start with the first `values`, or nil if there can be none.
  func range(ofFirst count: Int, _ layout: TableLayout) -> KeyRange? {
    guard let start = layout.keyPrefix(Array(values[..<count])) else { return nil }
    var end = start
    layout.moveToEnd(ofPrefix: &end)
    return KeyRange(lower: start, upper: end, isDescending: isBackward)
  }

  // MARK: - Alternatives

  @inline(never) private func mergeAlternatives(_ layout: TableLayout, _ environment: any ExecutionEnvironment) throws {
    var parts: [KeyRange] = []
    for alternative in alternatives {
      defer { alternative.reset() }
      environment.charge(work: 32)
      try alternative.compute(for: layout, environment)
      points += alternative.points
      parts += alternative.ranges
    }
    guard !parts.isEmpty else { return order(&points) { $0.compare($1) } }
    parts += points.map { KeyRange(only: $0) }
    points = []
    for part in parts.sorted(by: { $0.lower.compare($1.lower) < 0 }) {
      if let last = ranges.last, part.lower.compare(last.upper) <= 0 {
        if part.upper.compare(last.upper) > 0 { ranges[ranges.count - 1].upper = part.upper }
      } else {
        ranges.append(KeyRange(lower: part.lower, upper: part.upper, isDescending: isBackward))
      }
    }
    if isBackward { ranges.reverse() }
  }

  // MARK: - Lists

  /// The lists of one group, and the positions of their elements that can match.
  private struct Choices {
    let positions: [Int]
    let lists: [[Datum]]
    let rows: [Int]
  }

  @inline(never) private func addLists(_ layout: TableLayout, _ environment: any ExecutionEnvironment) {
    let original = values
    defer { values = original }
    var groups: [Choices] = []
    var product = 1
    for positions in listGroups {
      let group = choices(at: positions, environment)
      guard product * group.rows.count <= max(Self.productMax, 4 * max(product, group.rows.count)) else {
        // The keys end before this list. The filter above the scan applies the other conditions.
        values.removeSubrange(positions[0]...)
        break
      }
      product *= group.rows.count
      groups.append(group)
    }
    environment.charge(work: 24 * product)
    addProduct(of: groups[...], layout)
    if points.count > 1 { order(&points) { $0.compare($1) } }
    if ranges.count > 1 { order(&ranges) { $0.lower.compare($1.lower) } }
  }

  private func choices(at positions: [Int], _ environment: any ExecutionEnvironment) -> Choices {
    let lists = positions.map { values[$0].array.elements }
    let count = lists[0].count
    precondition(lists.allSatisfy { $0.count == count }, "the lists of a group have the same length")
    environment.charge(work: 8 * count)
    var rows = Array(0..<count)
    for list in lists { rows.removeAll { list[$0].isNull } }
    if rows.count > 1, let sorted = Self.distinctIntegers(at: rows, in: lists) { rows = sorted }
    return Choices(positions: positions, lists: lists, rows: rows)
  }

  private func addProduct(of groups: ArraySlice<Choices>, _ layout: TableLayout) {
    guard let group = groups.first else { preconditionFailure("the first list is always used") }
    let width = group.positions.count { $0 < values.count }
    let isShortened = values.count < prefix.count
    for row in group.rows {
      for index in 0..<width { values[group.positions[index]] = group.lists[index][row] }
      if groups.count > 1 {
        addProduct(of: groups.dropFirst(), layout)
      } else if isShortened {
        addWholePrefix(layout)
      } else {
        add(layout)
      }
    }
  }

  /// Returns one row for each combination of values, in ascending order, or nil unless all values are integers. Sorting them costs
  /// a fraction of sorting their keys, and duplicates are not encoded.
  private static func distinctIntegers(at rows: [Int], in lists: [[Datum]]) -> [Int]? {
    let width = lists.count
    var words = [Int64](repeating: 0, count: lists[0].count * width)
    for (column, list) in lists.enumerated() {
      for row in rows {
        guard case .int(let word) = list[row] else { return nil }
        words[row * width + column] = word
      }
    }
    return words.withUnsafeBufferPointer { words in
      func precedes(_ a: Int, _ b: Int) -> Bool {
        for column in 0..<width where words[a * width + column] != words[b * width + column] {
          return words[a * width + column] < words[b * width + column]
        }
        return false
      }
      var distinct: [Int] = []
      distinct.reserveCapacity(rows.count)
      for row in rows.sorted(by: precedes) {
        if let last = distinct.last, !precedes(last, row) { continue }
        distinct.append(row)
      }
      return distinct
    }
  }

  /// Sorts in scan order, and removes duplicates.
  private func order<Element>(_ elements: inout [Element], by compare: (Element, Element) -> Int) {
    if !elements.indices.dropFirst().allSatisfy({ compare(elements[$0 - 1], elements[$0]) < 0 }) {
      var distinct: [Element] = []
      for element in elements.sorted(by: { compare($0, $1) < 0 }) {
        if distinct.last.map({ compare($0, element) }) != 0 { distinct.append(element) }
      }
      elements = distinct
    }
    if isBackward { elements.reverse() }
  }

  // MARK: - One key

  /// Adds the point or the range for `values`.
  private func add(_ layout: TableLayout) {
    guard !isPoint else {
      if layout.encodeUniqueKey(values, in: &startKey) { points.append(startKey) }
      return
    }
    guard !low.isNull || !high.isNull || excludedNulls != nil else { return addWholePrefix(layout) }
    let first = areBoundsReversed ? high : low
    let last = areBoundsReversed ? low : high
    // A bound that cannot be encoded is left out. The filter above the scan applies it.
    if !first.isNull, encode(bound: first, in: &startKey, layout) {
      if (areBoundsReversed ? upper : lower)?.isInclusive == false { layout.moveToEnd(ofPrefix: &startKey) }
    } else if excludedNulls == .first, encode(bound: .null, in: &startKey, layout) {
      layout.moveToEnd(ofPrefix: &startKey)
    } else if !layout.encodeKeyPrefix(values, in: &startKey) {
      return
    }
    if !last.isNull, encode(bound: last, in: &endKey, layout) {
      if (areBoundsReversed ? lower : upper)?.isInclusive == true { layout.moveToEnd(ofPrefix: &endKey) }
    } else if excludedNulls != .last || !encode(bound: .null, in: &endKey, layout) {
      guard layout.encodeKeyPrefix(values, in: &endKey) else { return }
      layout.moveToEnd(ofPrefix: &endKey)
    }
    if startKey.compare(endKey) < 0 {
      ranges.append(KeyRange(lower: startKey, upper: endKey, isDescending: isBackward))
    }
  }

  /// Adds the range of all keys that start with `values`. Copying its start costs less than encoding them again for its end.
  private func addWholePrefix(_ layout: TableLayout) {
    guard layout.encodeKeyPrefix(values, in: &startKey) else { return }
    let start = startKey
    if endKey.count == start.count {
      endKey.withUnsafeMutableBytes { end in start.withUnsafeBytes { end.copyMemory(from: $0) } }
    } else {
      endKey = start
    }
    layout.moveToEnd(ofPrefix: &endKey)
    ranges.append(KeyRange(lower: start, upper: endKey, isDescending: isBackward))
  }

  /// Encodes `values` followed by a bound. Returns false if no key can have it.
  private func encode(bound: Datum, in key: inout [UInt8], _ layout: TableLayout) -> Bool {
    values.append(bound)
    defer { values.removeLast() }
    return layout.encodeKeyPrefix(values, in: &key)
  }
}
