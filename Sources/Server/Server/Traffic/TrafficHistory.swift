import FSEncoding
import FSPrimitives

/// The cluster's traffic in the last `samplesMax` intervals, as one node has observed it (Docs/Decisions/0392).
///
/// Intervals are numbered by the wall clock, so all nodes use the same ones. A sample is the difference between the readings at the start of
/// its interval and at the start of the next one. Nothing is estimated: without both rounds of readings there is no sample.
///
/// Invariant: the sample of interval `n` is at position `n % samplesMax`. A wrong clock thus replaces one sample in each interval, and cannot
/// erase the others.
struct TrafficHistory {
  /// The readings of all nodes at one time.
  struct Round {
    /// The number of the interval in which they were requested.
    let interval: UInt64
    let time: Instant
    /// A reading is nil if its node has not replied.
    let readings: [(node: NodeID, reading: TrafficReading?)]
  }

  static let standardIntervalSeconds: UInt64 = 300
  static let samplesMax = 288
  static let fileBytesMax = magic.count + samplesMax * TrafficSample.bytesMax + 4
  /// The last byte is the version of the format.
  private static let magic = Array("FStraff1".utf8)

  private let intervalSeconds: UInt64
  private var samples = [TrafficSample?](repeating: nil, count: samplesMax)
  private var previous: Round?

  init(intervalSeconds: UInt64) { self.intervalSeconds = intervalSeconds }

  /// Returns the number of the interval that contains a time in seconds since 1970.
  func interval(at seconds: UInt64) -> UInt64 { seconds / intervalSeconds }

  /// Ends the interval of the previous round, and returns whether that has added a sample.
  mutating func add(_ round: Round) -> Bool {
    guard let before = exchange(&previous, with: round), before.interval + 1 == round.interval else { return false }
    var totals = TrafficTotals()
    var nodes = 0
    for (node, reading) in round.readings {
      guard let reading, let earlier = before.readings.first(where: { $0.node == node })?.reading,
        earlier.process == reading.process
      else { continue }
      totals.add(reading.totals.since(earlier.totals))
      nodes += 1
    }
    let sample = TrafficSample(
      start: before.interval * intervalSeconds, duration: round.time - before.time, nodes: nodes,
      missingNodes: round.readings.count - nodes, totals)
    return nodes > 0 && insert(sample)
  }

  private mutating func insert(_ sample: TrafficSample) -> Bool {
    let position = position(of: interval(at: sample.start))
    // After a small step back, the clock passes the end of an interval twice.
    if let old = samples[position], old.start == sample.start, old.milliseconds > sample.milliseconds { return false }
    samples[position] = sample
    return true
  }

  private func position(of interval: UInt64) -> Int { Int(interval % UInt64(Self.samplesMax)) }

  /// Returns the samples of the intervals that precede a time in seconds since 1970, oldest first.
  func samples(before seconds: UInt64) -> [TrafficSample] {
    let current = interval(at: seconds)
    return (current - min(current, UInt64(Self.samplesMax))..<current).compactMap { number in
      samples[position(of: number)].flatMap { $0.start == number * intervalSeconds ? $0 : nil }
    }
  }

  /// The body of `GET /v1/nodes/{node}/traffic` at a time in seconds since 1970.
  func json(at seconds: UInt64) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("interval_seconds", intervalSeconds)
    json.add("intervals", UInt64(Self.samplesMax))
    json.add("end", interval(at: seconds) * intervalSeconds)
    json.add("samples", samples(before: seconds).map(\.json))
    return json.finish()
  }

  // MARK: - The file (Docs/Internals/Formats.md)

  /// At most `fileBytesMax` bytes.
  var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.writeBytes(Self.magic)
    for case let sample? in samples { sample.encode(into: &writer) }
    writer.write(crc32c(writer.bytes))
    return writer.bytes
  }

  /// Adds the samples of a file. Throws, and adds nothing, if the file is damaged or has another format.
  mutating func load(_ file: [UInt8]) throws(DecodeError) {
    guard file.starts(with: Self.magic) else { throw .invalid("it has an unknown format") }
    let checksum = crc32c(Array(file.dropLast(4)))
    let stored = try decode(Array(file.dropFirst(Self.magic.count))) { (reader) throws(DecodeError) in
      var stored: [TrafficSample] = []
      while reader.remaining > 4 { stored.append(try TrafficSample(from: &reader)) }
      guard try reader.read(UInt32.self) == checksum else { throw .invalid("its checksum does not match") }
      return stored
    }
    for sample in stored { _ = insert(sample) }
  }
}
