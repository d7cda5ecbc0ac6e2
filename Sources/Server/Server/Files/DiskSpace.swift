import FSNode
import FSStore

/// Measures the space that is left for a lane's data.
struct DiskSpace {
  let directory: DataDirectory
  let node: Node
  let laneCount: Int

  /// This lane's part of the unallocated space of the file system or device. Nil if it cannot be queried.
  var freeBytes: UInt64? { (try? directory.volume.freeBytes()).map { $0 / UInt64(laneCount) } }

  /// The space left for pages, without the reserves at which writes are rejected and without the space that the log may
  /// still take. Unless the lanes share their space, it is multiplied by their number, so that their minimum is what the
  /// node can take until one lane is full. Nil if the file system cannot be queried.
  var availableBytes: UInt64? {
    guard let fileSystem = freeBytes else { return nil }
    let logGrowth = node.logBytesMax - min(node.logBytesMax, node.diskStatus.log)
    let possible = (fileSystem - min(fileSystem, logGrowth)) / UInt64(Store.pageBytes)
    if let pooled = node.pooledSpace {
      return UInt64(pooled.availablePages(onFileSystem: Int(possible) * laneCount) * Store.pageBytes)
    }
    let pages = node.storeFreeSpace
    let left = pages.free + pages.pendingFree + min(pages.more, Int(possible)) - pages.low
    return UInt64(max(0, left)) * UInt64(Store.pageBytes * laneCount)
  }
}
