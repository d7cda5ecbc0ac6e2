import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// One page of a table's feed, prepared for many watchers.
///
/// Its rows are sorted by key, so those of one watcher are consecutive. The changes of one row keep their order. An event is encoded when
/// the first watcher needs it, and at most once for each protocol.
final class WatchBatch {
  /// The state key of each row.
  let keys: [[UInt8]]
  /// The page's checkpoint, if it ends a round.
  let checkpoint: TimeMark?
  /// The latest timestamp of any event.
  let latest: Timestamp
  /// Whether the feed has ended.
  let isLast: Bool
  /// The rows, followed by the table's drop and the checkpoint. An event that is too large is nil, so that a slow watcher does not keep it.
  private let events: [(event: FeedEvent?, timestamp: Timestamp)]
  private var lines: [[UInt8]?]
  private var messages: [[UInt8]?]
  private var encodedBytes = 0
  /// Computed only if a watcher is blocked.
  private lazy var eventBytes: Int = countEventBytes()

  /// A larger change would take too long to encode in the lane's thread.
  static let changeBytesMax = 8 << 20

  init(_ page: FeedPage, of table: TableID) {
    let prefix = StateKey.rowPrefix(table)
    var rows: [(key: [UInt8], position: Int)] = []
    var others: [FeedEvent] = []
    for (position, event) in page.events.enumerated() {
      if let key = event.storedKey { rows.append((prefix + key, position)) } else { others.append(event) }
    }
    rows.sort { $0.key == $1.key ? $0.position < $1.position : $0.key.lexicographicallyPrecedes($1.key) }
    keys = rows.map(\.key)
    events = (rows.map { page.events[$0.position] } + others).map {
      ($0.largeValueBytes <= Self.changeBytesMax ? $0 : nil, $0.timestamp)
    }
    checkpoint = if case .checkpoint(let mark)? = page.events.last { mark } else { nil }
    latest = page.events.lazy.map(\.timestamp).max() ?? .zero
    isLast = page.isLast
    lines = Array(repeating: nil, count: page.events.count)
    messages = lines
  }

  /// The positions of the events that concern all watchers.
  var ending: Range<Int> { keys.count..<events.count }

  /// The approximate memory of the events and of their encodings so far.
  var byteCount: Int { eventBytes + encodedBytes }

  private func countEventBytes() -> Int {
    var count = events.count * MemoryLayout<FeedEvent>.stride
    for key in keys { count += key.count }
    for entry in events { count += entry.event?.rowBytes ?? 0 }
    return count
  }

  func timestamp(at position: Int) -> Timestamp { events[position].timestamp }

  /// Returns an event in the form of an output. Throws `too-large`.
  func encoded(at position: Int, for output: any WatchOutput) throws(Problem) -> [UInt8] {
    let asMessage = output.takesMessages
    if let known = asMessage ? messages[position] : lines[position] { return known }
    guard let event = events[position].event else {
      throw Problem(
        .tooLarge,
        "A change has more than \(Self.changeBytesMax) bytes, which is the limit for a watch. Read it with "
          + "GET /v1/changes, or start again with `snapshot=true` if the row is now within the limit.")
    }
    let bytes = try output.encode(event)
    encodedBytes += bytes.count
    if asMessage { messages[position] = bytes } else { lines[position] = bytes }
    return bytes
  }
}

extension FeedEvent {
  /// Nil unless the event has a row.
  fileprivate var storedKey: [UInt8]? {
    switch self {
    case .change(let change, _, _), .row(let change, _, _): change.key
    case .sql(let change): change.storedKey
    case .created, .dropped, .checkpoint: nil
    }
  }

  fileprivate var timestamp: Timestamp {
    switch self {
    case .change(let change, _, _), .row(let change, _, _): change.timestamp
    case .created(_, let mark), .dropped(_, let mark), .checkpoint(let mark): mark.timestamp
    case .sql(let change): change.mark.timestamp
    }
  }

  /// The memory of the rows before and after the change.
  fileprivate var rowBytes: Int {
    switch self {
    case .change(let change, _, _), .row(let change, _, _):
      return (change.before?.count ?? 0) + (change.after?.count ?? 0)
    case .sql(let change):
      guard case .row(_, let before, let after, _) = change.content else { return 0 }
      let columnCount: Int = (before?.count ?? 0) + (after?.count ?? 0)
      return columnCount * MemoryLayout<SQLChange.Row.Element>.stride + largeValueBytes
    case .created, .dropped, .checkpoint: return 0
    }
  }

  /// The size of the values that are not limited by the size of a stored row.
  fileprivate var largeValueBytes: Int {
    guard case .sql(let change) = self, case .row(_, let before, let after, _) = change.content else { return 0 }
    var count = 0
    for (_, value) in (before ?? []) + (after ?? []) {
      switch value {
      case .text(let bytes), .bytes(let bytes), .json(let bytes): count += bytes.count
      default: break
      }
    }
    return count
  }
}
