import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes
import FSSchema
import FSTables

/// Computes the keys or the ranges of keys that one run of a scan reads.
///
/// The conditions fix the values of the index's leading columns, and may bound the next column:
///
///     a = 1 AND b IN (2, 3) AND c > 4       (1, 2, 4) < key < end of (1, 2)       (1, 3, 4) < key < end of (1, 3)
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
  /// The position in `prefix` of the array of alternatives, if there is one.
  private let listPosition: Int?
  private let lower: Bound?
  private let upper: Bound?
  /// Whether the bounded column is stored in descending order, so that its upper bound comes first.
  private let areBoundsReversed: Bool
  private let isPoint: Bool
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
    prefix = try access.prefix.map { try ScalarExpression($0.value, compiler) }
    listPosition = access.prefix.firstIndex { $0.isList }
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
    guard let listPosition else { return add(low: low, high: high, layout) }
    let alternatives = values[listPosition].array.elements
    environment.charge(work: 32 * alternatives.count)
    for alternative in alternatives where !alternative.isNull {
      values[listPosition] = alternative
      add(low: low, high: high, layout)
    }
    if points.count > 1 { points = ordered(points) { $0 } }
    if ranges.count > 1 { ranges = ordered(ranges) { $0.lower } }
  }

  /// Sorts in scan order, and removes duplicates.
  private func ordered<Element>(_ elements: [Element], by key: (Element) -> [UInt8]) -> [Element] {
    var distinct: [Element] = []
    for element in elements.sorted(by: { key($0).compare(key($1)) < 0 }) {
      if distinct.last.map({ key($0).compare(key(element)) }) != 0 { distinct.append(element) }
    }
    if isBackward { distinct.reverse() }
    return distinct
  }

  /// Adds the point or the range for `values`.
  private func add(low: Datum?, high: Datum?, _ layout: TableLayout) {
    guard !isPoint else {
      if layout.encodeUniqueKey(values, in: &startKey) { points.append(startKey) }
      return
    }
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

  /// Encodes `values` followed by a bound. Returns false if there is no bound, or no key can have it.
  private func encode(bound: Datum?, in key: inout [UInt8], _ layout: TableLayout) -> Bool {
    guard let bound else { return false }
    values.append(bound)
    defer { values.removeLast() }
    return layout.encodeKeyPrefix(values, in: &key)
  }
}
