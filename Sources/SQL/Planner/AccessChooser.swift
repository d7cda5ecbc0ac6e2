/// Chooses the index for a scan, and the part of it to read.
struct AccessChooser {
  /// A condition that compares a column with a value that is the same for the whole scan.
  private struct Restriction {
    var column: ColumnID
    var comparison: Comparison
    var value: Expression
    var isList = false
    var source: Expression
  }

  private let scan: Scan
  private var restrictions: [Restriction] = []

  init(_ scan: Scan, conditions: [Expression]) {
    self.scan = scan
    for condition in conditions where condition.arguments.count == 2 { add(condition) }
  }

  private mutating func add(_ condition: Expression) {
    func isFixed(_ value: Expression) -> Bool { !value.isVolatile && value.freeColumns.isDisjoint(with: scan.columns) }
    let (left, right) = (condition.arguments[0], condition.arguments[1])
    switch condition.operation {
    case .arrayComparison(let function, isAll: false) where function.comparison == .equal:
      guard let column = left.underlyingColumn, isFixed(right) else { return }
      restrictions.append(
        Restriction(column: column, comparison: .equal, value: right, isList: true, source: condition))
    case .call(let function) where function.name == "~~" && left.type == .text:
      guard let column = left.underlyingColumn, case .bytes(let pattern)? = right.constant else { return }
      let start = Array(pattern.prefix { !"%_\\".utf8.contains($0) })
      guard let last = start.last else { return }
      // The upper bound need not be valid UTF-8, in which no byte is FF.
      for (comparison, bound) in [(Comparison.greaterOrEqual, start), (.less, start.dropLast() + [last + 1])] {
        restrictions.append(
          Restriction(
            column: column, comparison: comparison, value: Expression(.bytes(bound), type: .text), source: condition))
      }
    case .call(let function):
      guard let comparison = function.comparison else { return }
      for (side, value, comparison) in [(left, right, comparison), (right, left, comparison.commuted)] {
        guard let column = side.underlyingColumn, isFixed(value) else { continue }
        restrictions.append(Restriction(column: column, comparison: comparison, value: value, source: condition))
      }
    default: break
    }
  }

  /// Prefers a unique lookup, then the most equalities, then a range, then the order, and finally the primary key.
  func choose(order: [SortColumn], isLimited: Bool) -> Access {
    var best = (access: Access(), score: -1)
    for index in [nil] + scan.table.indexes {
      var access = access(index)
      let direction = order.isEmpty ? nil : access.direction(providing: order, in: scan)
      access.isBackward = direction == .backward
      // Reading a whole secondary index costs a lookup for each row, which is more than sorting.
      guard index == nil || !access.isWhole || direction != nil && isLimited else { continue }
      let bounds = (access.lower == nil ? 0 : 1) + (access.upper == nil ? 0 : 1)
      let score = access.isPoint ? 1_000 : 8 * access.prefix.count + 2 * bounds + (direction == nil ? 0 : 1)
      if score > best.score { best = (access, score) }
    }
    return best.access
  }

  private func access(_ secondary: IndexDescriptor?) -> Access {
    var access = Access(index: secondary)
    guard let index = secondary ?? scan.table.primaryKey else { return access }
    for key in index.columns {
      let usable = restrictions.filter { $0.column == scan.columns[scan.table.position(ofColumn: key.id)] }
      let equalities = usable.filter { $0.comparison == .equal }
      if let match = equalities.first(where: { !$0.isList })
        ?? (access.prefix.contains(where: \.isList) ? nil : equalities.first)
      {
        access.prefix.append((match.value, match.isList))
        access.conditions.append(match.source)
        continue
      }
      guard !access.prefix.isEmpty || !scan.table.isHashed else { return access }
      func bound(_ exclusive: Comparison, _ inclusive: Comparison) -> Access.Bound? {
        guard let match = usable.first(where: { $0.comparison == exclusive || $0.comparison == inclusive }) else {
          return nil
        }
        if !access.conditions.contains(match.source) { access.conditions.append(match.source) }
        return Access.Bound(value: match.value, isInclusive: match.comparison == inclusive)
      }
      let (lower, upper) = (bound(.greater, .greaterOrEqual), bound(.less, .lessOrEqual))
      (access.lower, access.upper) = (lower, upper)
      return access
    }
    access.isPoint = index.isUnique
    return access
  }
}

extension TableDescriptor {
  /// Whether rows are ordered only within each value of the first key column.
  fileprivate var isHashed: Bool { native?.description.isHashed ?? false }
}

extension Access {
  enum Direction { case forward, backward }

  /// Returns the direction in which this access returns rows in the given order, or nil if there is none.
  func direction(providing order: [SortColumn], in scan: Scan) -> Direction? {
    guard let index = index ?? scan.table.primaryKey, !scan.table.isHashed || prefix.first?.isList == false else {
      return nil
    }
    var keys = index.columns.map { (key: $0, position: scan.table.position(ofColumn: $0.id)) }
    let fixed = zip(keys, prefix).filter { !$1.isList }.map { scan.columns[$0.0.position] }
    keys.removeAll { fixed.contains(scan.columns[$0.position]) }
    let wanted = order.filter { !fixed.contains($0.column) }
    guard wanted.count <= keys.count else { return nil }
    let isBackward = zip(wanted, keys).first { _ in true }.map { $0.isDescending != $1.key.isDescending } ?? false
    let matches = zip(wanted, keys).allSatisfy { sort, column in
      sort.column == scan.columns[column.position] && (sort.isDescending != column.key.isDescending) == isBackward
        && ((sort.nullsFirst != column.key.nullsFirst) == isBackward || scan.table.columns[column.position].isNotNull)
    }
    return !matches ? nil : isBackward ? .backward : .forward
  }
}
