import FSAPI
import FSSchema
import FSTables

/// Takes the sessions' view of the catalog, once for each change.
final class DirectoryCache {
  /// The state of the catalog from which a directory was built. A snapshot can repeat a generation.
  private struct Source: Equatable {
    let generation: UInt64
    let nextTable: TableID
    let isStandby: Bool
    let clusterVersion: ClusterVersion
  }

  private let lane: Lane
  private(set) var directory: TableDirectory
  private var source: Source?

  init(lane: Lane) {
    self.lane = lane
    // Each lane has its own range of generations, because a session that moves takes its caches along.
    let generation = UInt64(lane.settings.me.node.lane.rawValue) << 56
    directory = TableDirectory(generation: generation, tables: [], isStandby: false)
  }

  /// Brings `directory` up to date.
  func refresh() {
    let catalog = lane.catalog
    let current = Source(
      generation: catalog.generation, nextTable: catalog.nextTable,
      isStandby: catalog.wasLinked && lane.rejectsClientWrites,
      clusterVersion: catalog.clusterVersion)
    if current != source { rebuild(from: current) }
  }

  @inline(never) private func rebuild(from current: Source) {
    directory = TableDirectory(generation: directory.generation + 1, of: lane.catalog, lacksLease: lane.lacksLease)
    source = current
  }
}
