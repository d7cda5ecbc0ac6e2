import FSAPI
import FSPrimitives
import FSTables

/// What a client asks to watch.
package struct WatchRequest: Equatable {
  /// It names a table, and no subscription.
  package var options: FeedOptions
  package var selection: KeySelection

  package init(options: FeedOptions, selection: KeySelection) {
    self.options = options
    self.selection = selection
  }
}

/// The response to a watch. No method may call the hub.
package protocol WatchOutput: AnyObject {
  /// Whether events are gRPC messages instead of lines.
  var takesMessages: Bool { get }
  /// Returns the bytes of an event. They also serve the other outputs with the same `takesMessages`.
  func encode(_ event: FeedEvent) throws(Problem) -> [UInt8]
  /// Starts a successful response.
  func begin()
  /// Returns whether events may be written now. Throws if the watch must end.
  func isReady() throws(Problem) -> Bool
  /// Returns whether there is space for more.
  func write(_ bytes: [UInt8]) -> Bool
  /// Shows the client that the node is alive, without an event.
  func keepAlive()
  /// Ends the response. After a problem, the client can resume from `checkpoint`.
  func end(_ problem: Problem?, checkpoint: Timestamp?)
}

/// One open watch: its keys, its position, and the part of a batch that it has yet to send.
package final class Watcher {
  enum State {
    /// It has nothing to send.
    case idle
    /// It waits for its turn to send.
    case queued
    /// It waits for its client to read.
    case blocked
  }

  enum Progress {
    case finished, blocked
    /// The turn's budget is used up.
    case interrupted
  }

  let selection: KeySelection
  /// Whose share it counts against.
  var claimant: Claimant?
  /// Nil once the watch has ended.
  package var output: (any WatchOutput)?
  /// Set while it has a reader.
  var membership: (reader: WatchReader, entry: RangeIndex<Watcher>.Entry, range: KeyRange)?
  /// Only its reader changes this.
  var state = State.idle
  /// An earlier reader has sent the changes up to this timestamp.
  var skipsThrough = Timestamp.zero
  /// Whether the reader's next checkpoint has to be sent.
  var needsCheckpoint = true
  /// The last checkpoint that the client has been sent, or has named.
  private(set) var checkpoint: Timestamp?
  /// Since when it has been blocked without sending anything.
  package internal(set) var blockedSince: Instant?
  private var delivery: (batch: WatchBatch, rows: Range<Int>)?

  /// The cost of a delivery apart from its events, in bytes.
  private static let deliveryCost = 1 << 10

  package init(_ request: WatchRequest) {
    selection = request.selection
    checkpoint = request.options.after
  }

  /// Sets the rows that `send` sends before the batch's ending.
  func assign(_ rows: Range<Int>, of batch: WatchBatch) {
    precondition(delivery == nil, "a reader fetches a page only when its watchers have sent the previous one")
    delivery = (batch, rows)
  }

  func dropDelivery() { delivery = nil }

  /// The memory of the batch that it has yet to send. The other watchers of its reader share that batch.
  var batchBytes: Int { delivery?.batch.byteCount ?? 0 }

  /// Sends as much of the delivery as the client and `budgetBytes` allow. Throws if the watch must end.
  func send(budgetBytes: inout Int) throws(Problem) -> Progress {
    guard let (batch, rows) = delivery, let output else { preconditionFailure("a queued watcher has a delivery") }
    budgetBytes -= Self.deliveryCost
    guard try output.isReady() else { return .blocked }
    blockedSince = nil
    for position in rows where batch.timestamp(at: position) > skipsThrough {
      let bytes = try batch.encoded(at: position, for: output)
      budgetBytes -= bytes.count
      let hasSpace = output.write(bytes)
      guard position + 1 < rows.upperBound, !hasSpace || budgetBytes <= 0 else { continue }
      delivery = (batch, position + 1..<rows.upperBound)
      return hasSpace ? .interrupted : .blocked
    }
    // The ending is small and needs no space, so a client that gets the rows also gets their checkpoint.
    if batch.isLast || batch.checkpoint?.timestamp ?? .zero > skipsThrough {
      for position in batch.ending {
        _ = output.write(try batch.encoded(at: position, for: output))
      }
      checkpoint = batch.checkpoint?.timestamp ?? checkpoint
    }
    delivery = nil
    return .finished
  }
}
