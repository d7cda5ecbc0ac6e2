import FSPrimitives

/// One node's resource use, sampled every second.
struct ResourceTrace {
  private(set) var samples: [ProcessSample] = []

  mutating func add(_ sample: ProcessSample) { samples.append(sample) }

  /// The peak resident memory. The kernel tracks it, so it includes peaks between samples.
  var peakBytes: UInt64 { samples.map { max($0.residentBytes, $0.peakBytes) }.max() ?? 0 }
  var socketsMax: Int { samples.map(\.sockets).max() ?? 0 }
  var diskBytesMax: UInt64 { samples.map(\.diskBytes).max() ?? 0 }

  /// Returns the mean of the last third of the samples divided by the mean of the middle third. Single samples say
  /// little, because files grow and checkpoints finish at irregular times.
  func growth(_ value: (ProcessSample) -> UInt64) -> Double {
    let third = samples.count / 3
    let late = samples.suffix(third).map { Double(value($0)) }
    let early = samples.dropLast(third).suffix(third).map { Double(value($0)) }
    let sum = early.reduce(0, +)
    return sum > 0 ? late.reduce(0, +) / sum : 0
  }
}

extension ProcessSample {
  var diskBytes: UInt64 { logBytes + pageBytes }

  var text: String {
    "rss \(residentBytes >> 20) MiB, sockets \(sockets), other fds \(descriptors - sockets), "
      + "log \(logBytes >> 20) MiB, pages \(pageBytes >> 20) MiB"
  }
}
