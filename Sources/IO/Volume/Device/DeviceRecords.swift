import FSEncoding
import FSPrimitives

/// The node whose data a device holds. It only serves messages; the device's ID ties it to a data directory.
package struct DeviceOwner: Equatable, Sendable, CustomStringConvertible {
  let cluster: [UInt8]
  package let node: NodeID

  /// `cluster` is the 16-byte ID.
  package init(cluster: [UInt8], node: NodeID) {
    precondition(cluster.count == 16, "a cluster id has 16 bytes")
    (self.cluster, self.node) = (cluster, node)
  }

  package var description: String {
    "node \(node) of cluster " + cluster.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
  }
}

/// The root of a device's metadata. It changes only when a lane is added or removed.
struct DeviceLabel: Equatable {
  struct Entry: Equatable {
    let lane: LaneID
    /// The extent that holds the lane's manifest.
    let manifest: Extent
  }

  static let extent = Extent(0)

  let owner: DeviceOwner
  /// Sorted by lane.
  var lanes: [Entry] = []

  func encoded() -> [UInt8] {
    var writer = ByteWriter(continuing: owner.cluster)
    writer.write(owner.node.rawValue)
    writer.write(UInt32(lanes.count))
    for entry in lanes {
      writer.write(entry.lane.rawValue)
      writer.write(entry.manifest.number)
    }
    return writer.bytes
  }

  static func read(from medium: any DeviceMedium) -> Result<FoundRecord<DeviceLabel>, MirroredRecord.Problem> {
    FoundRecord.read(.label, from: medium, in: extent) { reader throws(DecodeError) in
      let cluster = Array(try reader.readBytes(16))
      var label = DeviceLabel(owner: DeviceOwner(cluster: cluster, node: NodeID(try reader.read(UInt32.self))))
      for _ in 0..<(try reader.read(UInt32.self)) {
        let lane = LaneID(try reader.read(UInt16.self))
        label.lanes.append(Entry(lane: lane, manifest: Extent(try reader.read(UInt32.self))))
      }
      return label
    }
  }
}

/// The sizes and extents of one lane's files.
struct LaneManifest: Equatable {
  struct Entry: Equatable {
    var byteCount: UInt64
    var extents: [Extent]
  }

  /// The page file may consist of this many runs, which leaves 97 KB of a record for the segments.
  static let pageRunsMax = 250_000
  /// Twice the largest page file. It limits the memory for a manifest that has a valid checksum but is nonsense.
  private static let fileBytesMax: UInt64 = 2 << 40

  let lane: LaneID
  var pages: Entry
  var segments: [UInt32: Entry] = [:]

  var extents: [Extent] { pages.extents + segments.values.flatMap(\.extents) }

  subscript(file: LaneFile) -> Entry? {
    switch file {
    case .pages: pages
    case .segment(let number): segments[number]
    }
  }

  func encoded() -> [UInt8] {
    var writer = ByteWriter()
    writer.write(lane.rawValue)
    Self.write(pages, to: &writer)
    writer.write(UInt32(segments.count))
    for (number, entry) in segments.sorted(by: { $0.key < $1.key }) {
      writer.write(number)
      Self.write(entry, to: &writer)
    }
    return writer.bytes
  }

  private static func write(_ entry: Entry, to writer: inout ByteWriter) {
    let runs = entry.extents.runs
    writer.write(entry.byteCount)
    writer.write(UInt32(runs.count))
    for run in runs {
      writer.write(run.lowerBound)
      writer.write(UInt32(run.count))
    }
  }

  static func read(
    from medium: any DeviceMedium, in extent: Extent
  ) -> Result<FoundRecord<LaneManifest>, MirroredRecord.Problem> {
    FoundRecord.read(.manifest, from: medium, in: extent) { reader throws(DecodeError) in
      var manifest = LaneManifest(lane: LaneID(try reader.read(UInt16.self)), pages: try readEntry(&reader))
      for _ in 0..<(try reader.read(UInt32.self)) {
        let number = try reader.read(UInt32.self)
        manifest.segments[number] = try readEntry(&reader)
      }
      return manifest
    }
  }

  private static func readEntry(_ reader: inout ByteReader) throws(DecodeError) -> Entry {
    var entry = Entry(byteCount: try reader.read(UInt64.self), extents: [])
    guard entry.byteCount <= fileBytesMax else { throw .invalid("a file is too large") }
    let expected = Extent.count(for: entry.byteCount)
    for _ in 0..<(try reader.read(UInt32.self)) {
      let (first, count) = (try reader.read(UInt32.self), try reader.read(UInt32.self))
      guard count <= UInt32.max - first, entry.extents.count + Int(count) <= expected else {
        throw .invalid("a run is too long")
      }
      entry.extents += (first..<first + count).map { Extent($0) }
    }
    guard entry.extents.count == expected else { throw .invalid("a file lacks extents") }
    return entry
  }
}
