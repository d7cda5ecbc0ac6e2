import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// A hypothetical-set aggregate, such as `rank(3) WITHIN GROUP (ORDER BY x)`: the result that the window function would have for an
/// added row. The arguments are the values of that row, followed by those of a real one. The rows arrive sorted.
final class HypotheticalRank: Accumulator {
  private let function: WindowFunction
  private let order: [SortOrder]
  private let collators: [Collator?]
  private var count = 0
  private var peers = 0
  /// The number of rows before the added one. For `dense_rank`, peers count once.
  private var preceding = 0
  private var previous: [Datum]?

  private init(_ function: WindowFunction, order: [SortOrder], collators: [Collator?]) {
    self.collators = collators
    self.function = function
    self.order = order
  }

  /// Returns nil for any other function. Throws 42883 or 42804 unless the two lists match.
  static func bind(_ syntax: Syntax.Call, direct: [Expression], sorted: [Expression], _ binder: Binder) throws
    -> Expression?
  {
    guard let kind = WindowFunction(rawValue: syntax.name.name),
      [.rank, .denseRank, .percentRank, .cumulativeDistribution].contains(kind)
    else { return nil }
    guard direct.count == sorted.count else {
      throw SQLError(.undefinedFunction, "function \(kind.rawValue) needs one direct argument for each ordering column")
    }
    let pairs: [[Expression]] = try zip(sorted, direct).map { try binder.unify([$0, $1], in: "WITHIN GROUP").values }
    let arguments: [Expression] = pairs.map { $0[1] } + pairs.map { $0[0] }
    let collators: [Collator?] = try pairs.map { try CollationBinder(binder).collator(of: $0) }
    let order = syntax.order.map { SortOrder(isDescending: $0.isDescending, nullsFirst: $0.nullsFirst) }
    let result: SQLType = kind == .rank || kind == .denseRank ? .int8 : .float8
    let body = Function.Body.aggregate { HypotheticalRank(kind, order: order, collators: collators) }
    return Expression(
      .call(Function(kind.rawValue, arguments.map { $0.type }, result, .acceptsNull, body)), arguments, type: result)
  }

  func add(_ call: Call) throws {
    var keys = call.values
    for position in keys.indices where !keys[position].isNull {
      if let collator = collators[position % order.count] { keys[position] = try collator.key(of: keys[position]) }
    }
    let row = Array(keys[order.count...])
    var position = 0
    for key in order.indices where position == 0 { position = order[key].compare(row[key], keys[key]) }
    count += 1
    if position == 0 { peers += 1 }
    if position < 0, function != .denseRank || row != previous { preceding += 1 }
    previous = row
  }

  func result(_ call: Call) throws -> Datum {
    switch function {
    case .percentRank: .float(Double(preceding) / Double(max(count, 1)))
    case .cumulativeDistribution: .float(Double(preceding + peers + 1) / Double(count + 1))
    default: .integer(preceding + 1)
    }
  }
}
