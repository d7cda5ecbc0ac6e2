import FSSQLTypes

/// The state of the aggregates of two variables: the sums of each, and the sum of the products of their deviations from the means
/// (Youngs and Cramer, 1971).
struct RegressionSums: Sendable {
  enum Statistic: String, CaseIterable {
    case xDeviations = "regr_sxx"
    case yDeviations = "regr_syy"
    case products = "regr_sxy"
    case xAverage = "regr_avgx"
    case yAverage = "regr_avgy"
    case slope = "regr_slope"
    case intercept = "regr_intercept"
    case determination = "regr_r2"
    case populationCovariance = "covar_pop"
    case sampleCovariance = "covar_samp"
    case correlation = "corr"
  }

  var x = FloatSums()
  var y = FloatSums()
  var products = 0.0

  static func add(to table: inout FunctionTable) {
    table.addAggregate("regr_count", [.float8, .float8], .int8, initial: Int64(0)) { count, _ in
      count += 1
    } finish: { count, _ in
      .int(count)
    }
    for statistic in Statistic.allCases {
      table.addAggregate(statistic.rawValue, [.float8, .float8], .float8, initial: RegressionSums()) { sums, call in
        try sums.add(y: call[0].float, x: call[1].float)
      } finish: { sums, _ in
        sums.value(of: statistic)
      }
    }
  }

  /// Throws 22003 if a sum overflows.
  mutating func add(y yValue: Double, x xValue: Double) throws {
    let before = self
    try x.add(xValue)
    try y.add(yValue)
    if before.x.count > 0 {
      // PostgreSQL multiplies by the reciprocal here, which rounds differently from the division in `FloatSums`.
      let weight: Double = 1 / (x.count * before.x.count)
      let xDistance: Double = xValue * x.count - x.sum
      let yDistance: Double = yValue * y.count - y.sum
      if !x.deviations.isNaN { x.deviations = before.x.deviations + xDistance * xDistance * weight }
      if !y.deviations.isNaN { y.deviations = before.y.deviations + yDistance * yDistance * weight }
      products += xDistance * yDistance * weight
    }
    if x.deviations.isNaN || y.deviations.isNaN { products = .nan }
  }

  /// Returns the sums of both sets of rows (Chan, Golub and LeVeque, 1979). Throws 22003.
  func merged(with other: RegressionSums) throws -> RegressionSums {
    guard x.count != 0, other.x.count != 0 else { return x.count == 0 ? other : self }
    let count: Double = x.count + other.x.count
    let xDistance: Double = x.sum / x.count - other.x.sum / other.x.count
    let yDistance: Double = y.sum / y.count - other.y.sum / other.y.count
    func total(_ a: Double, _ b: Double, _ first: Double = 0, _ second: Double = 0) throws -> Double {
      let correction: Double = x.count * other.x.count * first * second / count
      return try Datum.checked(a + b + correction, as: .float8, mayBeInfinite: a.isInfinite || b.isInfinite).float
    }
    func sums(_ a: FloatSums, _ b: FloatSums, _ distance: Double) throws -> FloatSums {
      try FloatSums(count, total(a.sum, b.sum), total(a.deviations, b.deviations, distance, distance))
    }
    return try RegressionSums(
      x: sums(x, other.x, xDistance), y: sums(y, other.y, yDistance),
      products: total(products, other.products, xDistance, yDistance))
  }

  func value(of statistic: Statistic) -> Datum {
    guard x.count >= 1 else { return .null }
    let spread: Double = x.deviations * y.deviations
    switch statistic {
    case .xDeviations: return .float(x.deviations)
    case .yDeviations: return .float(y.deviations)
    case .products: return .float(products)
    case .xAverage: return x.average
    case .yAverage: return y.average
    case .populationCovariance: return .float(products / x.count)
    case .sampleCovariance: return x.count < 2 ? .null : .float(products / (x.count - 1))
    // The line is vertical.
    case _ where x.deviations == 0: return .null
    case .slope: return .float(products / x.deviations)
    case .intercept: return .float((y.sum - x.sum * products / x.deviations) / x.count)
    case .determination: return .float(y.deviations == 0 ? 1 : products * products / spread)
    case .correlation: return y.deviations == 0 ? .null : .float(products / spread.squareRoot())
    }
  }
}

extension FloatSums {
  init(_ count: Double, _ sum: Double, _ deviations: Double) {
    self.init()
    self.count = count
    self.sum = sum
    self.deviations = deviations
  }
}
