import FSAPI
import FSNode
import FSPrimitives

/// The shards of a watched table whose storage only SQL's catalog knows (Docs/Decisions/0176).
///
/// A rewrite, a new name and a revoked privilege change no route, so the name is resolved again periodically. While the catalog is
/// unavailable, the list is that of the last known storage.
final class WatchedTable {
  private let node: Node
  private let names: NameService
  /// Empty while there is no such table.
  private var storage = ""
  private var generation: UInt64 = 0
  /// The node's list from which `list` was translated.
  private var storedList: [UInt8] = []
  private var nextResolution = Instant.zero
  private var isUpdating = false
  /// The latest list that has not been taken.
  private var list: [UInt8]?
  private(set) var denial: Problem?

  private static let resolutionInterval = Nanoseconds.seconds(1)

  init(node: Node, names: NameService) {
    self.node = node
    self.names = names
  }

  func takeList() -> [UInt8]? { list.take() }

  /// Starts preparing a new list if one may be due.
  func update(_ argument: TableArgument, at now: Instant) {
    guard !isUpdating else { return }
    let hasNewRoutes = exchange(&generation, with: node.routesGeneration) != node.routesGeneration
    guard now >= nextResolution || hasNewRoutes && node.knownShardsJSON(table: storage) != storedList else { return }
    nextResolution = now + Self.resolutionInterval
    isUpdating = true
    names.resolve(argument, timeout: Self.resolutionInterval) { [self] reply in
      guard accept(reply, to: argument), case let current = node.knownShardsJSON(table: storage), current != storedList
      else {
        isUpdating = false
        return
      }
      storedList = current
      names.translate(current) { [self] translated in
        list = translated
        isUpdating = false
      }
    }
  }

  /// Returns whether the shards of `storage` may be shown.
  private func accept(_ reply: Reply, to argument: TableArgument) -> Bool {
    switch reply.problem?.code {
    case nil: storage = String(decoding: reply.body, as: UTF8.self)
    case .tableNotFound?: storage = ""
    case .forbidden?: denial = reply.problem
    default: if case .restrictedTable = argument { return false }
    }
    return denial == nil
  }
}
