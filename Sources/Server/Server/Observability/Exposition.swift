import FSNode

/// Writes the Prometheus text format, version 0.0.4. Values are in base units, and names get the prefix `filestore_`.
package struct Exposition: Sendable {
  /// How the values of a node's lanes are combined.
  package enum Combination: Sendable { case sum, max, min, first }

  private struct Family {
    let name: String
    let kind: String
    let help: String
    let combination: Combination
    /// `series` is what follows the name: a suffix and the labels.
    var samples: [(series: String, value: UInt64, isNanoseconds: Bool)]
  }

  private var families: [Family] = []

  package init() {}

  package var bytes: [UInt8] {
    var text = ""
    for family in families {
      text += "# HELP filestore_\(family.name) \(family.help)\n# TYPE filestore_\(family.name) \(family.kind)\n"
      for (series, value, isNanoseconds) in family.samples {
        text += "filestore_\(family.name)\(series) \(isNanoseconds ? Self.seconds(value) : String(value))\n"
      }
    }
    return Array(text.utf8)
  }

  /// Adds the page of another lane, which has no metric that this one lacks.
  package mutating func merge(_ other: Exposition) {
    for family in other.families where family.combination != .first {
      guard let index = families.firstIndex(where: { $0.name == family.name }) else { continue }
      let positions = Dictionary(families[index].samples.enumerated().map { ($1.series, $0) }) { first, _ in first }
      for sample in family.samples {
        guard let position = positions[sample.series] else {
          families[index].samples.append(sample)
          continue
        }
        let (own, theirs) = (families[index].samples[position].value, sample.value)
        families[index].samples[position].value =
          family.combination == .sum ? own &+ theirs : family.combination == .max ? max(own, theirs) : min(own, theirs)
      }
    }
  }

  private mutating func add(
    _ name: String, _ kind: String, _ help: String, _ combination: Combination, _ samples: [(String, UInt64, Bool)]
  ) {
    families.append(Family(name: name, kind: kind, help: help, combination: combination, samples: samples))
  }

  /// Writes a counter. Its name should end in `_total`.
  package mutating func counter(_ name: String, _ help: String, _ value: UInt64, across lanes: Combination = .sum) {
    add(name, "counter", help, lanes, [("", value, false)])
  }

  package mutating func counter(_ name: String, _ help: String, by label: String, _ values: [(String, UInt64)]) {
    add(name, "counter", help, .sum, values.map { ("{\(label)=\"\($0)\"}", $1, false) })
  }

  package mutating func counter(_ name: String, _ help: String, by labels: [(String, UInt64)]) {
    add(name, "counter", help, .sum, labels.map { ("{\($0)}", $1, false) })
  }

  package mutating func gauge(_ name: String, _ help: String, _ value: UInt64, across lanes: Combination = .sum) {
    add(name, "gauge", help, lanes, [("", value, false)])
  }

  package mutating func gauge(
    _ name: String, _ help: String, by labels: [(String, UInt64)], across lanes: Combination = .max
  ) {
    add(name, "gauge", help, lanes, labels.map { ("{\($0)}", $1, false) })
  }

  /// Writes a value given in nanoseconds as seconds.
  package mutating func seconds(
    _ name: String, _ help: String, kind: String = "counter", nanoseconds: UInt64, across lanes: Combination = .sum
  ) {
    add(name, kind, help, lanes, [("", nanoseconds, true)])
  }

  /// The same for several series, each with its labels.
  mutating func seconds(
    _ name: String, _ help: String, kind: String = "counter", by labels: [(String, UInt64)],
    across lanes: Combination = .sum
  ) {
    add(name, kind, help, lanes, labels.map { ("{\($0)}", $1, true) })
  }

  mutating func histogram(_ name: String, _ help: String, labels: String, _ histogram: DecimalHistogram) {
    let samples = Self.samples(labels, count: histogram.count, sum: histogram.sum) { histogram.forEachCumulative($0) }
    add(name, "histogram", help, .sum, samples)
  }

  package mutating func histogram(
    _ name: String, _ help: String, by label: String, _ values: [(String, Histogram)], across lanes: Combination = .sum
  ) {
    let samples = values.flatMap { key, histogram in
      Self.samples("\(label)=\"\(key)\"", count: histogram.count, sum: histogram.sum) {
        histogram.forEachCumulative($0)
      }
    }
    add(name, "histogram", help, lanes, samples)
  }

  /// Returns the series of one histogram.
  private static func samples(
    _ labels: String, count: UInt64, sum: UInt64, forEachBucket: ((_ bound: UInt64, _ count: UInt64) -> Void) -> Void
  ) -> [(String, UInt64, Bool)] {
    var samples: [(String, UInt64, Bool)] = []
    forEachBucket { samples.append(("_bucket{\(labels),le=\"\(seconds($0))\"}", $1, false)) }
    samples.append(("_bucket{\(labels),le=\"+Inf\"}", count, false))
    return samples + [("_sum{\(labels)}", sum, true), ("_count{\(labels)}", count, false)]
  }

  /// Formats nanoseconds as seconds without rounding: `0.0015` for 1 500 000.
  static func seconds(_ nanoseconds: UInt64) -> String {
    let fraction = String(1_000_000_000 + nanoseconds % 1_000_000_000).dropFirst()
    var digits = fraction[...]
    while digits.last == "0" { digits = digits.dropLast() }
    let whole = String(nanoseconds / 1_000_000_000)
    return digits.isEmpty ? whole : "\(whole).\(digits)"
  }
}
