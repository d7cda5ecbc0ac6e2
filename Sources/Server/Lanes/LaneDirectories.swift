import FSNode
import FSPrimitives
import FSRaft
import FSRing
import FSStore
import FSTransport

/// Creates and deletes the directories of the lanes after lane 0.
///
/// The file `lanes` holds the number of lanes that may have replicas, in decimal. These lanes must exist. Any further directory
/// is left over from an unfinished creation, or from a lane that has handed over its replicas, and is deleted at the next start.
/// Without the file there is one lane.
package struct LaneDirectories {
  private let data: String
  package private(set) var count = 1

  /// Reads the number of lanes without changing anything.
  package init(data: String) throws(StartupError) {
    self.data = data
    guard FileSystem.exists(data + "/lanes") else {
      guard FileSystem.exists(path(1)) else { return }
      throw StartupError(
        "data directory \(data): the file `lanes` is missing; write the number of lane-* directories to it")
    }
    let text = String(decoding: (try? FileSystem.read(data + "/lanes", limit: 16)) ?? [], as: UTF8.self)
    guard let count = Int(text.filter { !$0.isWhitespace }), (1...LaneID.countMax).contains(count) else {
      throw StartupError(
        "data directory \(data): the file `lanes` is unreadable; write the number of lane-* directories to it")
    }
    self.count = count
    for index in 1..<count where !FileSystem.exists(path(index)) {
      throw StartupError(
        "data directory \(data): lane-\(index) is missing; move the directory away, and rejoin the cluster with "
          + "`fscluster join --name NODE`")
    }
  }

  private func path(_ index: Int) -> String { "\(data)/lane-\(index)" }

  /// Deletes the unused lanes, and creates empty ones until there are `wanted`. `first` is the identity of lane 0.
  mutating func prepare(atLeast wanted: Int, like first: StoreIdentity) throws(SystemError) {
    for index in (count..<LaneID.countMax).reversed() where FileSystem.exists(path(index)) { try remove(path(index)) }
    guard wanted > count else { return }
    try Self.record(count, in: data)
    for index in count..<wanted {
      let lane = LaneID(index: index)
      let identity = StoreIdentity(
        cluster: first.cluster, node: first.node, lane: lane, incarnation: Incarnation(Entropy.number() | 1),
        directory: Entropy.number())
      for part in ["", "/log"] { try FileSystem.makeDirectory(path(index) + part) }
      try FileSystem.replace(path(index) + "/pages", with: formatLane(identity: identity, initialVoters: .unknown))
    }
    try FileSystem.synchronizeDirectory(data)
    try Self.record(wanted, in: data)
    count = wanted
  }

  static func record(_ count: Int, in data: String) throws(SystemError) {
    try FileSystem.replace(data + "/lanes", with: Array("\(count)\n".utf8))
  }

  private func remove(_ path: String) throws(SystemError) {
    guard FileSystem.isDirectory(path) else { return try FileSystem.remove(path) }
    for name in try FileSystem.list(path) { try remove("\(path)/\(name)") }
    try FileSystem.removeDirectory(path)
  }
}
