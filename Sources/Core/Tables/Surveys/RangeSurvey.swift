import FSEncoding
import FSStore

/// What a shard has found out about a range from a few of its pages (Docs/Decisions/0362).
///
/// It describes the latest committed rows, whatever the request's snapshot is, and may differ between replicas. So it is good for
/// estimates only.
package enum RangeSurvey: Hashable, Sendable {
  case size(RangeSize)
  case sample(RowSample)
}

/// The estimated size of a range of a table. Old versions and the change index do not count.
package struct RangeSize: Hashable, Sendable {
  package var rows = 0
  /// The bytes of the state keys and the stored values.
  package var bytes = 0
  package var leaves = 0
  package var overflowPages = 0
  /// The most rows that were seen in one leaf.
  package var leafRowsMax = 0
  /// The writes that have not been resolved yet. The other fields do not reflect them.
  package var intents = 0

  package init() {}

  /// Each has 16 KiB.
  package var pages: Int { leaves + overflowPages }

  package mutating func add(_ other: RangeSize) {
    rows += other.rows
    bytes += other.bytes
    leaves += other.leaves
    overflowPages += other.overflowPages
    leafRowsMax = max(leafRowsMax, other.leafRowsMax)
    intents += other.intents
  }
}

/// The store's types under the names by which the layers above know them. The keys are the state keys of rows.
package typealias RowSample = KeySample
package typealias RowSampleRate = SampleRate

extension RowSampleRate {
  /// Returns the rate at which each row of a table has a probability between 0 and 1.
  ///
  /// Rows of one leaf are often alike, so a hit should take at most one. That would need the size of the fullest leaf, at which hits
  /// on emptier leaves are mostly in vain. The compromise reads at most 1.5 leaves for each row of the sample.
  package init(probability: Double, in size: RangeSize, seed: UInt64) {
    precondition(probability > 0 && probability <= 1, "a probability is positive, and at most 1")
    let meanRows = Double(size.rows) / Double(max(1, size.leaves))
    let scaled = probability * Double(Self.scale)
    let rowsMax = min(Double(size.leafRowsMax), 1.5 * meanRows, Double(Self.hitsPerLeafMax) / scaled)
    let rowsPerHit = max(1, Int(rowsMax))
    let hits = Int((scaled * Double(rowsPerHit)).rounded())
    self.init(hitsPerLeaf: max(1, min(hits, Self.hitsPerLeafMax)), recordsPerHit: rowsPerHit, seed: seed)
  }
}

// MARK: - Binary forms (Docs/Internals/Formats-tables.md, "Transactions")

extension RangeSurvey {
  /// The kind of the request and of the response.
  static let tag: UInt8 = 175
  /// No sum of the counts of all shards can overflow.
  fileprivate static let counts = 0...(1 << 46)

  func encode(into writer: inout ByteWriter) {
    switch self {
    case .size(let size):
      writer.write(0 as UInt8)
      for count in [size.rows, size.bytes, size.leaves, size.overflowPages, size.leafRowsMax, size.intents] {
        writer.writeVarint(UInt64(count))
      }
    case .sample(let sample):
      writer.write(1 as UInt8)
      for count in [sample.leaves, sample.hits, sample.hitRecords] { writer.writeVarint(UInt64(count)) }
      writer.writeKeys(sample.keys)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 0:
      var size = RangeSize()
      size.rows = try reader.readCount(Self.counts)
      size.bytes = try reader.readCount(Self.counts)
      size.leaves = try reader.readCount(Self.counts)
      size.overflowPages = try reader.readCount(Self.counts)
      size.leafRowsMax = try reader.readCount(Self.counts)
      size.intents = try reader.readCount(Self.counts)
      self = .size(size)
    case 1:
      var sample = RowSample()
      sample.leaves = try reader.readCount(Self.counts)
      sample.hits = try reader.readCount(Self.counts)
      sample.hitRecords = try reader.readCount(Self.counts)
      // A page counts its records in 16 bits.
      sample.keys = try reader.readKeys(0...RowSample.leavesMax << 16)
      self = .sample(sample)
    default: throw .invalid("an unknown survey of a range")
    }
  }
}

extension RowSampleRate {
  func encode(into writer: inout ByteWriter) {
    writer.writeVarint(UInt64(hitsPerLeaf))
    writer.writeVarint(UInt64(recordsPerHit))
    writer.write(seed)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let hits = try reader.readCount(1...Self.hitsPerLeafMax)
    let records = try reader.readCount(1...RangeSurvey.counts.upperBound)
    self.init(hitsPerLeaf: hits, recordsPerHit: records, seed: try reader.read())
  }
}
