import Foundation

/// A measured value and the corresponding value of the reference.
struct BenchMeasurement {
  enum Unit: String {
    case perSecond = "1/s"
    case seconds = "s"
    /// A count or a ratio.
    case number = "1"
  }

  struct Reference {
    var name: String
    var value: Double
  }

  var name: String
  var value: Double
  var unit: Unit
  var reference: Reference?

  /// FileStore's value divided by the reference's, or nil if the reference is missing or zero.
  var ratio: Double? { reference.flatMap { $0.value > 0 ? value / $0.value : nil } }

  /// One line of `--json` output, with keys in a fixed order.
  var json: String {
    var line = "{\"name\":\"\(name)\",\"value\":\(BenchMeasurement.number(value)),\"unit\":\"\(unit.rawValue)\""
    if let reference {
      line += ",\"reference\":\"\(reference.name)\",\"reference_value\":\(BenchMeasurement.number(reference.value))"
    }
    if let ratio { line += ",\"ratio\":\(BenchMeasurement.number(ratio))" }
    return line + "}"
  }

  /// Formats a value with four significant digits and no exponent.
  static func number(_ value: Double) -> String {
    guard value.isFinite, value != 0 else { return "0" }
    let digits = max(0, 3 - Int(log10(abs(value)).rounded(.down)))
    return String(format: "%.\(digits)f", value)
  }

  /// Formats a value for display, such as 44.1 µs or 1.22 M/s.
  func readable(_ value: Double) -> String {
    switch unit {
    case .seconds: BenchMeasurement.scaled(value, [(1, "s"), (1e-3, "ms"), (1e-6, "µs"), (1e-9, "ns")])
    case .number: BenchMeasurement.number(value)
    case .perSecond: BenchMeasurement.scaled(value, [(1e6, "M/s"), (1e3, "K/s"), (1, "/s")])
    }
  }

  private static func scaled(_ value: Double, _ units: [(size: Double, name: String)]) -> String {
    let unit = units.first { value >= $0.size } ?? units[units.count - 1]
    return String(format: "%.3g ", value / unit.size) + unit.name
  }
}

extension Array where Element == Double {
  /// Zero when empty.
  var median: Double {
    guard !isEmpty else { return 0 }
    let ordered = sorted()
    let middle = count / 2
    return count % 2 == 1 ? ordered[middle] : (ordered[middle - 1] + ordered[middle]) / 2
  }
}
