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
/// The lists of an index join are read side by side: `a` in [1, 2] and `b` in [7, 8] select (1, 7) and (2, 8).
///
/// If the values are a whole unique key, each combination is a point instead of a range. A null, or a value that no key can have,
/// selects nothing. Keys are encoded in buffers that are reused, so a single point or range needs no allocation.
final class ScanKeys {
  private struct Bound {
    let value: ScalarExpression
    let isInclusive: Bool
  }

  /// In scan order. A run has either points or ranges.
  var points: [[UInt8]] = []
  var ranges: [KeyRange] = []

  private let prefix: [ScalarExpression]
  /// The positions in `prefix` of the arrays of alternatives.
  private let listPositions: [Int]
  private let lower: Bound?
  private let upper: Bound?
  /// Whether the bounded column is stored in descending order, so that its upper bound comes first.
  private let areBoundsReversed: Bool
  private let isPoint: Bool
  /// Whether the only value of `prefix` is an encoded key.
  private let isEncoded: Bool
  private let isBackward: Bool

  private var values: [Datum] = []
  private var startKey: [UInt8] = []
  private var endKey: [UInt8] = []

  private static let retainedKeyBytesMax = 256

  init(_ scan: Scan, _ compiler: ExpressionCompiler) throws {
    let access = scan.access
    func compile(_ bound: Access.Bound) throws -> Bound {
      Bound(value: try ScalarExpression(bound.value, compiler), isInclusive: bound.isInclusive)
    }
    let fixed = access.storedKey.map { [$0] } ?? access.prefix.map { $0.value }
    prefix = try fixed.map { try ScalarExpression($0, compiler) }
    isEncoded = access.storedKey != nil
    listPositions = access.prefix.indices.filter { access.prefix[$0].isList }
    lower = try access.lower.map(compile)
    upper = try access.upper.map(compile)
    let index = access.index ?? scan.table.primaryKey
    areBoundsReversed = index?.columns.element(wrapping: access.prefix.count)?.isDescending == true
    isPoint = access.isPoint
    isBackward = access.isBackward
  }

  func reset() {
    points.recycle()
    ranges.recycle()
    values.recycle()
    if startKey.capacity > Self.retainedKeyBytesMax { startKey = [] }
    if endKey.capacity > Self.retainedKeyBytesMax { endKey = [] }
  }

  /// Evaluates the conditions' values, and fills `points` or `ranges`.
  func compute(for layout: TableLayout, _ environment: any ExecutionEnvironment) throws {
    var hasNull = false
    for expression in prefix {
      let value = try expression.value()
      hasNull = hasNull || value.isNull
      values.append(value)
    }
    let low = try lower?.value.value()
    let high = try upper?.value.value()
    guard !hasNull, low?.isNull != true, high?.isNull != true else { return }
    guard !isEncoded else {
      // A schema change may have moved the rows to another stored table.
      if StateKey.table(of: values[0].bytes) == layout.stored.id { points.append(values[0].bytes) }
      return
    }
    guard !listPositions.isEmpty else { return add(low: low, high: high, layout) }
    addAlternatives(low: low, high: high, layout, environment)
  }

  @inline(never) private func addAlternatives(
    low: Datum?, high: Datum?, _ layout: TableLayout, _ environment: any ExecutionEnvironment
  ) {
    let lists = listPositions.map { values[$0].array.elements }
    let count = lists[0].count
    precondition(lists.allSatisfy { $0.count == count }, "the lists of an access come from the same rows")
    environment.charge(work: 32 * count)
    var rows = Array(0..<count)
    for list in lists { rows.removeAll { list[$0].isNull } }
    if rows.count > 1, let sorted = Self.distinctIntegers(at: rows, in: lists) { rows = sorted }
    for row in rows {
      for index in lists.indices { values[listPositions[index]] = lists[index][row] }
      add(low: low, high: high, layout)
    }
    if points.count > 1 { order(&points) { $0.compare($1) } }
    if ranges.count > 1 { order(&ranges) { $0.lower.compare($1.lower) } }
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

  /// Adds the point or the range for `values`.
  private func add(low: Datum?, high: Datum?, _ layout: TableLayout) {
    guard !isPoint else {
      if layout.encodeUniqueKey(values, in: &startKey) { points.append(startKey) }
      return
    }
    guard low != nil || high != nil else { return addWholePrefix(layout) }
    let first = areBoundsReversed ? high : low
    let last = areBoundsReversed ? low : high
    // A bound that cannot be encoded is left out. The filter above the scan applies it.
    if encode(bound: first, in: &startKey, layout) {
      if (areBoundsReversed ? upper : lower)?.isInclusive == false { layout.moveToEnd(ofPrefix: &startKey) }
    } else if !layout.encodeKeyPrefix(values, in: &startKey) {
      return
    }
    if encode(bound: last, in: &endKey, layout) {
      if (areBoundsReversed ? lower : upper)?.isInclusive == true { layout.moveToEnd(ofPrefix: &endKey) }
    } else {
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

  /// Encodes `values` followed by a bound. Returns false if there is no bound, or no key can have it.
  private func encode(bound: Datum?, in key: inout [UInt8], _ layout: TableLayout) -> Bool {
    guard let bound else { return false }
    values.append(bound)
    defer { values.removeLast() }
    return layout.encodeKeyPrefix(values, in: &key)
  }
}
