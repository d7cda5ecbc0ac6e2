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
  /// An empty name while there is no such table.
  private var storage = ResolvedArgument.text("")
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
    guard now >= nextResolution || hasNewRoutes && currentList != storedList else { return }
    nextResolution = now + Self.resolutionInterval
    isUpdating = true
    names.resolve(argument, timeout: Self.resolutionInterval) { [self] result in
      guard accept(result, for: argument), case let current = currentList, current != storedList else {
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

  private var currentList: [UInt8] {
    switch storage {
    case .text(let name): node.knownShardsJSON(table: name)
    case .partitions(let leaves, let partitioning): node.knownShardsJSON(leaves: leaves, partitioning: partitioning)
    }
  }

  /// Returns whether the shards of `storage` may be shown.
  private func accept(_ result: Result<ResolvedArgument, Problem>, for argument: TableArgument) -> Bool {
    switch result {
    case .success(let resolved): storage = resolved
    case .failure(let problem) where problem.code == .tableNotFound: storage = .text("")
    case .failure(let problem) where problem.code == .forbidden: denial = problem
    case .failure: if case .restrictedTable = argument { return false }
    }
    return denial == nil
  }
}
