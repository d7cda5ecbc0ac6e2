import FSSQLSyntax
import FSSQLTypes

/// The rows of a window frame. EXCLUDE can divide them into three parts, any of which can be empty.
struct FrameRows {
  var before = 0..<0
  var current = 0..<0
  var after = 0..<0

  var count: Int { before.count + current.count + after.count }

  /// The rows, if exactly one part has any.
  var onlyPart: Range<Int>? {
    let largest = before.count == count ? before : current.count == count ? current : after
    return count > 0 && largest.count == count ? largest : nil
  }

  /// Returns the row with an index within the frame, or nil if there is none.
  func row(at index: Int) -> Int? {
    guard index >= 0, index < count else { return nil }
    if index < before.count { return before.lowerBound + index }
    let rest = index - before.count
    return rest < current.count ? current.lowerBound + rest : after.lowerBound + rest - current.count
  }
}

/// Finds the frame of each row of a window, in the order of the rows.
struct FrameFinder {
  private let window: CompiledWindow
  private let store: RowStore
  private let layout: WindowLayout
  private let context: ExecutionContext
  /// For the start and the end of the frame: the offset in rows or groups.
  private let distances: [Int]
  /// For RANGE with an offset: the start and the end of the previous row's frame.
  private var previousEdges = [0, 0]

  /// More than any number of rows, and small enough to be added to one.
  private static let distanceMax = 1 << 60

  init(
    _ window: CompiledWindow, offsets: [Datum?], _ store: RowStore, _ layout: WindowLayout, _ context: ExecutionContext
  ) {
    self.window = window
    self.store = store
    self.layout = layout
    self.context = context
    let isRange = window.definition.frame.unit == .range
    distances = offsets.map { isRange ? 0 : min($0?.index ?? 0, Self.distanceMax) }
  }

  mutating func frame(at position: WindowPosition) throws -> FrameRows {
    let start = try edge(side: 0, at: position)
    let end = try edge(side: 1, at: position)
    guard start < end else { return FrameRows() }
    let exclusion = window.definition.frame.exclusion
    guard exclusion != .nothing else { return FrameRows(before: start..<end) }
    let row = position.row..<position.row + 1
    let excluded = exclusion == .currentRow ? row : position.peers
    return FrameRows(
      before: (0..<excluded.lowerBound).clamped(to: start..<end),
      current: exclusion == .ties ? row.clamped(to: start..<end) : 0..<0,
      after: (excluded.upperBound..<store.count).clamped(to: start..<end))
  }

  /// Returns the frame's first row for side 0, and the row after its last for side 1.
  private mutating func edge(side: Int, at position: WindowPosition) throws -> Int {
    let partition = position.partition
    let bound = side == 0 ? window.definition.frame.start : window.definition.frame.end
    switch (bound, window.definition.frame.unit) {
    case (.unbounded, _): return side == 0 ? partition.lowerBound : partition.upperBound
    case (.currentRow, .rows): return position.row + side
    case (.currentRow, _): return side == 0 ? position.peers.lowerBound : position.peers.upperBound
    case (.offset(_, let isPreceding), .rows):
      let row = position.row + side + (isPreceding ? -distances[side] : distances[side])
      return max(partition.lowerBound, min(row, partition.upperBound))
    case (.offset(_, let isPreceding), .groups):
      let group = position.group + side + (isPreceding ? -distances[side] : distances[side])
      return try layout.firstRow(ofGroup: max(position.groups.lowerBound, min(group, position.groups.upperBound)))
    case (.offset, .range): return try edgeOfRange(side: side, at: position)
    }
  }

  /// The edge is near that of the previous row, so the search starts there. It can also have to go back: adding a month to a later
  /// timestamp can give an earlier one.
  private mutating func edgeOfRange(side: Int, at position: WindowPosition) throws -> Int {
    guard let columns = window.rangeColumns[side] else { preconditionFailure("RANGE with an offset has a boundary") }
    let key = window.definition.order[0]
    let order = SortOrder(isDescending: key.isDescending, nullsFirst: key.nullsFirst)
    let boundary = Self.boundary(
      try store.value(columns.boundary, at: position.row), from: try store.value(columns.value, at: position.row),
      isLowest: (side == 0) != key.isDescending)
    let store = store
    let environment = context.environment
    func isBeforeEdge(_ row: Int) throws -> Bool {
      try environment.checkInterruptOccasionally()
      return order.compare(try store.value(columns.value, at: row), boundary).signum() < side
    }
    var edge = max(previousEdges[side], position.partition.lowerBound)
    while edge > position.partition.lowerBound, try !isBeforeEdge(edge - 1) { edge -= 1 }
    while edge < position.partition.upperBound, try isBeforeEdge(edge) { edge += 1 }
    previousEdges[side] = edge
    return edge
  }

  /// An infinite offset from the opposite infinity gives NaN. Such a boundary excludes no number.
  private static func boundary(_ computed: Datum, from value: Datum, isLowest: Bool) -> Datum {
    switch (computed, value) {
    case (.float(let boundary), .float(let origin)) where boundary.isNaN && !origin.isNaN:
      .float(isLowest ? -.infinity : .infinity)
    case (.numeric(let boundary), .numeric(let origin)) where boundary.isNaN && !origin.isNaN:
      .numeric(.infinity(sign: isLowest ? -1 : 1))
    default: computed
    }
  }
}
