/// A page of Prometheus metrics.
struct MetricsPage {
  /// `name{label="value",…} number`, and `name number`.
  private let samples: [(sample: Substring, value: Double)]

  // Parse bytes: parsing characters took milliseconds, which disturbed the run being measured.
  init(_ text: String) {
    samples = text.utf8.split(separator: UInt8(ascii: "\n")).compactMap { line in
      guard line.first != UInt8(ascii: "#"), let space = line.lastIndex(of: UInt8(ascii: " ")) else { return nil }
      return Double(Substring(line[line.index(after: space)...])).map { (Substring(line[..<space]), $0) }
    }
  }

  /// Returns the sum of all samples with this name and these labels (`key="value"`), or zero if there are none.
  func total(_ name: String, _ labels: String...) -> Double {
    samples.reduce(0) { sum, one in
      let sample = one.sample.utf8
      let isNamed =
        sample.starts(with: name.utf8) && [nil, UInt8(ascii: "{")].contains(sample.dropFirst(name.utf8.count).first)
      return isNamed && labels.allSatisfy { one.sample.contains($0) } ? sum + one.value : sum
    }
  }
}
