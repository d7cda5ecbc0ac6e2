import FSPrimitives
import FSRing

/// Creates and deletes the files of the lanes after lane 0 (Docs/Decisions/0068).
///
/// The file `lanes` holds the number of lanes that may have replicas, in decimal. These lanes must exist. Any further one is left
/// over from an unfinished creation, or has handed over its replicas, and is deleted at the next start. Without the file there
/// is one lane.
package struct LaneDirectories {
  private let data: String
  private let volume: any Volume
  package private(set) var count = 1

  /// Returns the directory of a lane's small files. Those of lane 0 are in the data directory itself.
  package static func path(of lane: LaneID, in data: String) -> String {
    lane.rawValue == 0 ? data : "\(data)/lane-\(lane.rawValue)"
  }

  /// Reads the number of lanes without changing anything. Throws if the file or a lane is missing.
  package init(data: String, volume: any Volume) throws(VolumeError) {
    (self.data, self.volume) = (data, volume)
    let found = try VolumeError.wrapping { () throws(SystemError) in try volume.lanes() }
    guard FileSystem.exists(data + "/lanes") || found.count > 1 else { return }
    let text = String(decoding: (try? FileSystem.read(data + "/lanes", limit: 16)) ?? [], as: UTF8.self)
    guard let count = Int(text.filter { !$0.isWhitespace }), (1...LaneID.countMax).contains(count) else {
      throw VolumeError("\(data)/lanes is missing or damaged", hint: "Write the number \(found.count) to that file.")
    }
    self.count = count
    for index in 1..<count where !found.contains(LaneID(index: index)) {
      throw VolumeError(
        "data directory \(data): lane-\(index) is missing",
        hint: "Move the directory away, and rejoin the cluster with `fscluster join --name NODE`.")
    }
  }

  /// Deletes the unused lanes, and creates new ones until there are `wanted`. `pages` returns the page file of a new lane.
  /// The new lanes are deleted again at the next start, unless `record` has counted them by then.
  package func prepare(atLeast wanted: Int, pages: (LaneID) -> [UInt8]) throws(SystemError) {
    for lane in try volume.lanes() where lane.index >= count { try volume.removeLane(lane) }
    for index in count..<LaneID.countMax { try remove(Self.path(of: LaneID(index: index), in: data)) }
    guard wanted > count else { return }
    try Self.record(count, in: data)
    for lane in (count..<wanted).map(LaneID.init(index:)) {
      try FileSystem.makeDirectory(Self.path(of: lane, in: data))
      try volume.addLane(lane, pages: pages(lane))
    }
    try FileSystem.synchronizeDirectory(data)
  }

  /// Durably sets the number of lanes that may have replicas.
  package static func record(_ count: Int, in data: String) throws(SystemError) {
    try FileSystem.replace(data + "/lanes", with: Array("\(count)\n".utf8))
  }

  private func remove(_ path: String) throws(SystemError) {
    guard FileSystem.exists(path) else { return }
    guard FileSystem.isDirectory(path) else { return try FileSystem.remove(path) }
    for name in try FileSystem.list(path) { try remove("\(path)/\(name)") }
    try FileSystem.removeDirectory(path)
  }
}
