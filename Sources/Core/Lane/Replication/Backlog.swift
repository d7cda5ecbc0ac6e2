import DequeModule
import FSPrimitives
import FSRaft

/// Committed entries that startup left on disk and that are being read back for applying. Several reads run
/// concurrently and are consumed in log order.
struct Backlog {
  private struct Part {
    let request: LoadRequest
    let last: LogIndex
    /// Empty until the read completes.
    var entries: Deque<Entry> = []
  }

  static let partsMax = 4
  /// Raft numbers its own load requests from one, so these IDs cannot collide with them.
  private static let firstID = UInt64(1) << 63

  private var parts: Deque<Part> = []
  private var nextID = firstID

  static func isBacklogRequest(_ request: LoadRequest) -> Bool { request.id >= firstID }

  var isEmpty: Bool { parts.isEmpty }
  var canRequestMore: Bool { parts.count < Self.partsMax }
  /// The last index that has been requested.
  var last: LogIndex? { parts.last?.last }
  var first: Entry? { parts.first?.entries.first }

  subscript(index: LogIndex) -> Entry? {
    for part in parts {
      guard let first = part.entries.first?.index, index >= first, index <= part.last else { continue }
      return part.entries[Int(index.rawValue - first.rawValue)]
    }
    return nil
  }

  mutating func makeRequest(_ shard: ShardID, from: LogIndex, through: LogIndex, bytesMax: Int) -> LoadRequest {
    defer { nextID += 1 }
    return LoadRequest(shard: shard, id: nextID, from: from, through: through, bytesMax: bytesMax)
  }

  mutating func noteRequested(_ request: LoadRequest, through last: LogIndex) {
    parts.append(Part(request: request, last: last))
  }

  /// Drops all entries and abandons the reads in flight.
  mutating func clear() { parts.removeAll() }

  func awaits(_ request: LoadRequest) -> Bool { parts.contains { $0.request == request } }

  /// Stores the entries of a completed read. Returns false if the read does not belong to the backlog.
  mutating func take(_ entries: [Entry], _ request: LoadRequest) -> Bool {
    guard Self.isBacklogRequest(request), let position = parts.firstIndex(where: { $0.request == request }) else {
      return false
    }
    precondition(entries.last?.index == parts[position].last, "a log read delivers the promised entries")
    parts[position].entries = Deque(entries)
    return true
  }

  mutating func removeFirst() {
    parts[0].entries.removeFirst()
    if parts[0].entries.isEmpty { parts.removeFirst() }
  }
}
