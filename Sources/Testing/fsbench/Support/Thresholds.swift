import Foundation

/// The contents of Docs/Thresholds.json: limits on ratios, or on values for measurements without a reference.
///
///     {"log/append-1/fio": {"ratio_max": 1.25}, "log/append-64": {"ratio_min": 20}, "recovery/log-1GiB": {"value_max": 3}}
struct Thresholds {
  private struct Threshold: Decodable {
    var ratioMin: Double?
    var ratioMax: Double?
    var valueMax: Double?

    enum CodingKeys: String, CodingKey {
      case ratioMin = "ratio_min"
      case ratioMax = "ratio_max"
      case valueMax = "value_max"
    }

    /// Describes how a measurement misses this threshold, or returns nil if it passes.
    func missed(by measurement: BenchMeasurement?) -> String? {
      guard let measurement else { return "not measured" }
      if let valueMax, measurement.value > valueMax {
        return "\(measurement.readable(measurement.value)), at most \(measurement.readable(valueMax))"
      }
      guard ratioMin != nil || ratioMax != nil else { return nil }
      guard let ratio = measurement.ratio else { return "not measured" }
      if let ratioMin, ratio < ratioMin { return "\(text(ratio)), at least \(text(ratioMin))" }
      if let ratioMax, ratio > ratioMax { return "\(text(ratio)), at most \(text(ratioMax))" }
      return nil
    }

    private func text(_ ratio: Double) -> String { String(format: "%.3g", ratio) }
  }

  private let thresholds: [String: Threshold]

  init(path: String) throws(BenchError) {
    guard let data = FileManager.default.contents(atPath: path) else {
      throw .usage("could not read \(path); specify the thresholds file with --thresholds")
    }
    do { thresholds = try JSONDecoder().decode([String: Threshold].self, from: data) } catch {
      throw .usage("\(path) is not a valid thresholds file: \(error)")
    }
  }

  /// Returns a message for each missed threshold whose name starts with `prefix`. A threshold without a measurement
  /// counts as missed.
  func missed(by measurements: [BenchMeasurement], prefix: String) -> [String] {
    thresholds.filter { $0.key.hasPrefix(prefix) }.sorted { $0.key < $1.key }.compactMap { name, threshold in
      threshold.missed(by: measurements.first { $0.name == name }).map { "\(name): \($0)" }
    }
  }
}
