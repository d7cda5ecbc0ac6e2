import FSSQLTypes

/// The functions and operators of `point` and `polygon` (PostgreSQL's manual, section 9.11).
///
/// As in PostgreSQL, coordinates count as equal if they differ by at most `tolerance`.
enum PlaneFunctions {
  private static let tolerance = 1e-6

  static func add(to table: inout FunctionTable) {
    func addTest(_ names: String, _ holds: @escaping @Sendable (PlanePoint, PlanePoint) -> Bool) {
      table.add(names, [.point, .point], .bool) { .bool(holds(PlanePoint($0[0]), PlanePoint($0[1]))) }
    }
    addTest("~=") { isSame($0, $1) }
    addTest("<>") { !isSame($0, $1) }
    addTest("<<") { isLess($0.x, $1.x) }
    addTest(">>") { isLess($1.x, $0.x) }
    addTest("<<| <^") { isLess($0.y, $1.y) }
    addTest("|>> >^") { isLess($1.y, $0.y) }
    addTest("?| isvertical") { isClose($0.x, $1.x) }
    addTest("?- ishorizontal") { isClose($0.y, $1.y) }
    table.add("point", [.float8, .float8], .point) { PlanePoint(x: $0[0].float, y: $0[1].float).datum }
    table.add("+", [.point, .point], .point) { call in
      let a = PlanePoint(call[0])
      let b = PlanePoint(call[1])
      return try PlanePoint(x: sum(a.x, b.x), y: sum(a.y, b.y)).datum
    }
    table.add("-", [.point, .point], .point) { try offset(of: PlanePoint($0[0]), from: PlanePoint($0[1])).datum }
    table.add("<->", [.point, .point], .float8) {
      try length(of: offset(of: PlanePoint($0[0]), from: PlanePoint($0[1])))
    }
    table.add("point_send", [.point], .bytea) { $0[0] }

    table.add("@>", [.polygon, .point], .bool) { .bool(try contains(Polygon($0[0]), PlanePoint($0[1]), $0.context)) }
    table.add("<@", [.point, .polygon], .bool) { .bool(try contains(Polygon($0[1]), PlanePoint($0[0]), $0.context)) }
    table.add("~=", [.polygon, .polygon], .bool) { .bool(try isSame(Polygon($0[0]), Polygon($0[1]), $0.context)) }
    table.add("# npoints", [.polygon], .int4) { .integer(Polygon($0[0]).count) }
    table.add("poly_send", [.polygon], .bytea) { $0[0] }
  }

  // MARK: - Numbers

  private static func isLess(_ a: Double, _ b: Double) -> Bool { a + tolerance < b }
  private static func isClose(_ a: Double, _ b: Double) -> Bool { a == b || abs(a - b) <= tolerance }

  /// Throws 22003.
  private static func sum(_ a: Double, _ b: Double) throws -> Double {
    try Datum.checked(a + b, as: .float8, mayBeInfinite: a.isInfinite || b.isInfinite).float
  }

  /// Throws 22003.
  private static func product(_ a: Double, _ b: Double) throws -> Double {
    try Datum.checked(a * b, as: .float8, mayBeInfinite: a.isInfinite || b.isInfinite, mayBeZero: a == 0 || b == 0)
      .float
  }

  // MARK: - Points

  /// With a NaN, there is no tolerance.
  private static func isSame(_ a: PlanePoint, _ b: PlanePoint) -> Bool {
    guard a.x.isNaN || a.y.isNaN || b.x.isNaN || b.y.isNaN else { return isClose(a.x, b.x) && isClose(a.y, b.y) }
    return Datum.float(a.x) == Datum.float(b.x) && Datum.float(a.y) == Datum.float(b.y)
  }

  private static func offset(of point: PlanePoint, from origin: PlanePoint) throws -> PlanePoint {
    try PlanePoint(x: sum(point.x, -origin.x), y: sum(point.y, -origin.y))
  }

  /// Scales by the longer leg, which avoids an overflow and rounds as PostgreSQL 15 does. Throws 22003.
  private static func length(of vector: PlanePoint) throws -> Datum {
    guard !vector.x.isInfinite, !vector.y.isInfinite else { return .float(.infinity) }
    guard !vector.x.isNaN, !vector.y.isNaN else { return .float(.nan) }
    let longer = max(abs(vector.x), abs(vector.y))
    let ratio: Double = longer == 0 ? 0 : min(abs(vector.x), abs(vector.y)) / longer
    return try .checked(longer * (1 + ratio * ratio).squareRoot(), as: .float8, mayBeInfinite: false)
  }

  // MARK: - Polygons

  /// Whether the polygons have the same cycle of vertices, in either direction.
  private static func isSame(_ a: Polygon, _ b: Polygon, _ context: any FunctionContext) throws -> Bool {
    let count = a.count
    guard count == b.count else { return false }
    for start in 0..<count where isSame(a[0], b[start]) {
      try context.checkInterrupt()
      for step in [1, count - 1] where (0..<count).allSatisfy({ isSame(a[$0], b[(start + step * $0) % count]) }) {
        return true
      }
    }
    return false
  }

  /// Whether a point is on the boundary, or the boundary winds around it (Hormann and Agathos, "The point in polygon problem for
  /// arbitrary polygons", 2001).
  private static func contains(_ polygon: Polygon, _ point: PlanePoint, _ context: any FunctionContext) throws -> Bool {
    context.charge(work: polygon.count / 4)
    var halfTurns = 0
    var start = try offset(of: polygon[0], from: point)
    for vertex in 1...polygon.count {
      let end = try offset(of: polygon[vertex % polygon.count], from: point)
      guard let crossing = try crossing(from: start, to: end) else { return true }
      halfTurns += crossing
      start = end
    }
    return halfTurns != 0
  }

  /// Returns 2 if an edge crosses the positive x axis upwards, and 1 if it does so half way, by starting or ending on it. Downwards,
  /// the results are negative. Returns nil if the edge passes through the origin.
  private static func crossing(from start: PlanePoint, to end: PlanePoint) throws -> Int? {
    let startsOnAxis = isClose(start.y, 0)
    if isClose(end.y, 0) {
      guard !isClose(end.x, 0) else { return nil }
      let endsRight = isLess(0, end.x)
      if startsOnAxis { return (endsRight ? isLess(0, start.x) : isLess(start.x, 0)) ? 0 : nil }
      return !endsRight ? 0 : isLess(start.y, 0) ? 1 : -1
    }
    let isUpwards = isLess(0, end.y)
    let direction = isUpwards ? 1 : -1
    func isOnSideOfEnd(_ value: Double) -> Bool { isUpwards ? isLess(0, value) : isLess(value, 0) }
    if startsOnAxis { return isLess(start.x, 0) ? 0 : direction }
    if isOnSideOfEnd(start.y) { return 0 }
    if end.x + tolerance >= 0, isLess(0, start.x) { return 2 * direction }
    if isLess(end.x, 0), start.x <= tolerance { return 0 }
    let edge = try offset(of: end, from: start)
    let determinant = try sum(product(edge.x, end.y), -product(edge.y, end.x))
    return isClose(determinant, 0) ? nil : isOnSideOfEnd(determinant) ? 0 : 2 * direction
  }
}
