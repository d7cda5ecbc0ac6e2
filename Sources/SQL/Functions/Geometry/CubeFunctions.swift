import FSSQLTypes

/// The functions and operators of the extension `cube` (PostgreSQL's manual, appendix F.10).
package enum CubeFunctions {
  /// Adds an operator by its symbol, or the function that computes it by its name.
  private typealias Definer = (_ symbol: String, _ name: String, [SQLType], SQLType, @escaping Function.Scalar) -> Void

  /// Only a cube selects these operators, so they need not wait for the extension.
  static func addOperators(to table: inout FunctionTable) {
    defineOperations { symbol, _, parameters, result, body in table.add(symbol, parameters, result, body: .scalar(body))
    }
  }

  private static func defineOperations(_ define: Definer) {
    let pair: [SQLType] = [.cube, .cube]
    let comparisons: [(Comparison, String)] = [
      (.equal, "eq"), (.notEqual, "ne"), (.less, "lt"), (.lessOrEqual, "le"), (.greater, "gt"), (.greaterOrEqual, "ge"),
    ]
    for (comparison, name) in comparisons {
      define(comparison.rawValue, "cube_" + name, pair, .bool) { .bool(comparison.holds(for: $0[0].compare($0[1]))) }
    }
    define("@>", "cube_contains", pair, .bool) { .bool($0[0].cube.contains($0[1].cube)) }
    define("<@", "cube_contained", pair, .bool) { .bool($0[1].cube.contains($0[0].cube)) }
    define("&&", "cube_overlap", pair, .bool) { .bool($0[0].cube.overlaps($0[1].cube)) }
    define("<->", "cube_distance", pair, .float8) { .float($0[0].cube.distance(to: $0[1].cube)) }
    define("<#>", "distance_taxicab", pair, .float8) { .float($0[0].cube.gaps(to: $0[1].cube).reduce(0, +)) }
    define("<=>", "distance_chebyshev", pair, .float8) { call in
      .float(
        call[0].cube.gaps(to: call[1].cube).reduce(0) { (longest: Double, gap: Double) in gap > longest ? gap : longest
        })
    }
    define("->", "cube_coord", [.cube, .int4], .float8) { .float(try $0[0].cube.coordinate($0[1].index)) }
    define("~>", "cube_coord_llur", [.cube, .int4], .float8) { .float(try $0[0].cube.bound($0[1].index)) }
  }

  package static let members: FunctionTable = {
    var table = FunctionTable()
    defineOperations { _, name, parameters, result, body in table.add(name, parameters, result, body: .scalar(body)) }
    addConstructors(to: &table)
    table.add("cube_cmp", [.cube, .cube], .int4) { .integer($0[0].compare($0[1]).signum()) }
    table.add("cube_send", [.cube], .bytea) { .bytes($0[0].cube.binary) }
    table.add("cube_dim", [.cube], .int4) { .integer($0[0].cube.dimensions) }
    table.add("cube_is_point", [.cube], .bool) { .bool($0[0].cube.isPoint) }
    table.add("cube_size", [.cube], .float8) { .float($0[0].cube.volume) }
    table.add("cube_ll_coord", [.cube, .int4], .float8) {
      .float($0[1].int > 0 ? $0[0].cube[$0[1].index - 1].lower : 0)
    }
    table.add("cube_ur_coord", [.cube, .int4], .float8) {
      .float($0[1].int > 0 ? $0[0].cube[$0[1].index - 1].upper : 0)
    }
    table.add("cube_union", [.cube, .cube], .cube) { .cube(try $0[0].cube.union($0[1].cube)) }
    table.add("cube_inter", [.cube, .cube], .cube) { .cube(try $0[0].cube.intersection($0[1].cube)) }
    table.add("cube_subset", [.cube, .int4Array], .cube) { call in
      .cube(try call[0].cube.projected(onto: elements(of: call[1]).map { $0.index - 1 }))
    }
    table.add("cube_enlarge", [.cube, .float8, .int4], .cube) { call in
      .cube(try call[0].cube.enlarged(by: call[1].float, inDimensions: call[2].index))
    }
    return table
  }()

  private static func addConstructors(to table: inout FunctionTable) {
    let numbers = SQLType.float8Array
    table.add("cube", [.float8], .cube) { .cube(try Cube(first: [$0[0].float], second: nil)) }
    table.add("cube", [.float8, .float8], .cube) { .cube(try Cube(sides: [Cube.Side($0[0].float, $0[1].float)])) }
    table.add("cube", [numbers], .cube) { call in
      .cube(try Cube(first: elements(of: call[0]).map { $0.float }, second: nil))
    }
    table.add("cube", [numbers, numbers], .cube) { call in
      let first = try elements(of: call[0])
      let second = try elements(of: call[1])
      guard first.count == second.count else {
        throw SQLError(.arraySubscriptError, "the corners of a cube must have the same number of coordinates")
      }
      return .cube(try Cube(sides: zip(first, second).map { Cube.Side($0.float, $1.float) }))
    }
    table.add("cube", [.cube, .float8], .cube) { call in
      .cube(try call[0].cube.adding(Cube.Side(call[1].float, call[1].float), keepsPoint: true))
    }
    table.add("cube", [.cube, .float8, .float8], .cube) { call in
      .cube(
        try call[0].cube.adding(Cube.Side(call[1].float, call[2].float), keepsPoint: call[1].float == call[2].float))
    }
  }

  /// Returns the elements of an array, one for each dimension. Throws 2202E or 54000.
  private static func elements(of array: Datum) throws -> [Datum] {
    let elements = array.array.elements
    guard !elements.contains(where: { $0.isNull }) else {
      throw SQLError(.arraySubscriptError, "the coordinates or dimensions of a cube cannot be null")
    }
    try Cube.check(dimensions: elements.count)
    return elements
  }
}

// Each test looks for an axis that rules the relation out. An axis with NaN therefore never does, as in PostgreSQL.
extension Cube {
  /// Pairs the sides of each axis. The order within a pair decides about NaN and the sign of zero, and is PostgreSQL's.
  private func pairs(with other: Cube) -> [(Side, Side)] {
    guard dimensions >= other.dimensions else { return other.pairs(with: self) }
    return (0..<dimensions).map { (axis: Int) -> (Side, Side) in
      axis < other.dimensions ? (self[axis], other[axis]) : (other[axis], self[axis])
    }
  }

  /// The dimensions that only this cube has do not matter.
  fileprivate func contains(_ other: Cube) -> Bool {
    (0..<other.dimensions).allSatisfy { (axis: Int) -> Bool in
      let inner = other[axis]
      guard axis < dimensions else { return inner.first == 0 && inner.second == 0 }
      return !(self[axis].lower > inner.lower || self[axis].upper < inner.upper)
    }
  }

  fileprivate func overlaps(_ other: Cube) -> Bool {
    !pairs(with: other).contains { a, b in a.lower > b.upper || a.upper < b.lower }
  }

  /// Returns the distance along each axis.
  fileprivate func gaps(to other: Cube) -> [Double] {
    pairs(with: other).map { (a: Side, b: Side) -> Double in
      guard !a.first.isNaN, !b.first.isNaN else { return 0 }
      return a.upper <= b.lower ? b.lower - a.upper : a.lower > b.upper ? a.lower - b.upper : 0
    }
  }

  func distance(to other: Cube) -> Double {
    gaps(to: other).reduce(0) { (sum: Double, gap: Double) in sum + gap * gap }.squareRoot()
  }

  fileprivate var volume: Double {
    guard second != nil, dimensions > 0 else { return 0 }
    return sides.reduce(1) { (product: Double, side: Side) in product * abs(side.second - side.first) }
  }

  fileprivate func union(_ other: Cube) throws -> Cube {
    try Cube(sides: pairs(with: other).map { a, b in Side(Side(a.lower, b.lower).lower, Side(a.upper, b.upper).upper) })
  }

  /// For cubes that do not overlap, the result spans the gap between them.
  fileprivate func intersection(_ other: Cube) throws -> Cube {
    try Cube(sides: pairs(with: other).map { a, b in Side(Side(a.lower, b.lower).upper, Side(a.upper, b.upper).lower) })
  }

  /// A positive radius also adds dimensions up to `wanted`. A negative one shrinks each side at most to its middle.
  func enlarged(by radius: Double, inDimensions wanted: Int) throws -> Cube {
    let count = radius > 0 ? max(dimensions, min(wanted, Self.dimensionsMax)) : dimensions
    return try Cube(
      sides: (0..<count).map { (axis: Int) -> Side in
        let side = self[axis]
        let isReversed = side.first >= side.second
        let lower = (isReversed ? side.second : side.first) - radius
        let upper = (isReversed ? side.first : side.second) + radius
        let middle = (lower + upper) / 2
        return lower > upper ? Side(middle, middle) : Side(lower, upper)
      })
  }

  /// Adds a dimension. Throws 54000.
  fileprivate func adding(_ side: Side, keepsPoint: Bool) throws -> Cube {
    let opposite: [Double] = (second ?? first) + [side.second]
    return try Cube(first: first + [side.first], second: second == nil && keepsPoint ? nil : opposite)
  }

  /// Throws 2202E.
  fileprivate func projected(onto axes: [Int]) throws -> Cube {
    for axis in axes where !first.indices.contains(axis) { throw Self.outOfBounds(axis + 1) }
    return try Cube(first: axes.map { first[$0] }, second: second.map { corner in axes.map { corner[$0] } })
  }

  /// The coordinates of the first corner and then of the second one count from 1. Throws 2202E.
  fileprivate func coordinate(_ number: Int) throws -> Double {
    guard number >= 1, number <= 2 * dimensions else { throw Self.outOfBounds(number) }
    return number <= dimensions ? self[number - 1].first : self[number - 1 - dimensions].second
  }

  /// The lower and the upper bound of each axis in turn count from 1. A negative number negates the bound. Throws 2202E.
  fileprivate func bound(_ number: Int) throws -> Double {
    guard number != 0 else { throw Self.outOfBounds(number) }
    let side = self[(abs(number) - 1) / 2]
    let bound = number.isMultiple(of: 2) ? side.upper : side.lower
    return number < 0 ? -bound : bound
  }

  private static func outOfBounds(_ number: Int) -> SQLError {
    SQLError(.arraySubscriptError, "cube index \(number) is out of bounds")
  }
}
