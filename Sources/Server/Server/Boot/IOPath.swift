import FSNode
import FSRing
import FSVolume
import Logging

/// Sets up the optional features of a lane's I/O, and logs which of them are in use (Docs/Decisions/0069).
enum IOPath {
  /// Connects the files of `directory` to the ring, and registers the memory for receives and log writes.
  static func attach(
    _ directory: DataDirectory, to ring: Ring, node: Node, memory: ResidentMemory, allowsPolling: Bool
  ) throws(SystemError) -> any LaneStorage {
    let options = StorageOptions(
      growToken: Token(.pageGrow).rawValue, segmentToken: Token(.segment).rawValue,
      manifestToken: Token(.manifest).rawValue, allowsPolling: allowsPolling)
    let storage = try directory.volume.attach(directory.lane, to: ring, options: options)
    ring.register(node.logBlockMemory, owner: memory)
    ring.provideReceiveBuffers()
    return storage
  }

  /// Call it once the page file is open, because files are registered as they are opened.
  static func report(_ features: StorageFeatures, ring: Ring, to log: Logger) {
    if let problem = features.passthroughProblem {
      log.warning("NVMe passthrough is unavailable; using the block device", metadata: ["reason": "\(problem)"])
    }
    func text(_ isOn: Bool) -> Logger.MetadataValue { isOn ? "on" : "off" }
    log.info(
      "I/O path",
      metadata: [
        "storage": "\(features.interface.rawValue)", "io_uring": text(!ring.isEmulated),
        "registered_files": text(ring.hasRegisteredFiles), "registered_buffers": text(ring.hasRegisteredBuffers),
        "multishot_receive": text(ring.receiveBuffers != nil), "polled_io": text(features.isPolled),
      ])
  }
}
