import FSEncoding
import FSSchema

/// Follows a change feed or a watch on a connection of its own, and returns its lines.
///
/// After a failure it resumes from the last checkpoint on any node, and drops the lines that it has returned before. It
/// reads from the network only inside `next`, so a slow caller holds up the node instead of using memory.
///
/// **Invariant.** Every event is returned once, and a checkpoint only after all events up to it and before any later one.
///
/// **Limitations.** Only the thread that created the stream may use it. An interrupted snapshot cannot be resumed.
package final class ChangeStream {
  package struct Options: Sendable {
    package var table: String?
    package var subscription: String?
    /// If set, the stream is a watch of `table`. These are the parameters that select its keys, percent-encoded.
    package var selection: [String]?
    package var after: UInt64?
    package var startsWithSnapshot = false
    package var follows = true
    /// Whether SQL's tables appear as they are stored, instead of as rows.
    package var showsStorage = false
    /// How long to try to reach a node that can serve the feed.
    package var timeoutMilliseconds: UInt32 = 30_000

    package init() {}
  }

  package struct Line: Sendable {
    /// One JSON object (Docs/API/Changes.md), without the newline.
    package let json: [UInt8]
    package let timestamp: UInt64
    package let isCheckpoint: Bool
  }

  private struct Fingerprint: Hashable {
    let halves: (UInt64, UInt64)

    static func == (a: Self, b: Self) -> Bool { a.halves == b.halves }
    func hash(into hasher: inout Hasher) { hasher.combine(halves.0) }
  }

  /// How often an event has been returned, and how often the present request has received it. Only the changes of a table without a
  /// primary key can be equal.
  private struct Occurrences {
    var returned: UInt32 = 0
    var received: UInt32 = 0

    /// Counts one that has been received, and returns whether it is new.
    mutating func add() -> Bool {
      received += 1
      guard received > returned else { return false }
      returned = received
      return true
    }
  }

  private let client: Client
  private var options: Options
  private var lines: [Line] = []
  /// The length of the incomplete line at the start of the body. A line with large values arrives in thousands of pieces.
  private var searchedBytes = 0
  /// The events that were returned after the last checkpoint, and the latest of their timestamps.
  private var returned: [Fingerprint: Occurrences] = [:]
  private var latest: UInt64 = 0
  private var isInSnapshot = false
  private var isOpen = false
  private var end: Result<Void, FileStoreError>?

  /// A node sends a checkpoint every second, and a page times out after 30 s.
  private static let silenceMilliseconds: UInt32 = 10_000
  private static let snapshotSilenceMilliseconds: UInt32 = 35_000
  /// An idle watch gets a checkpoint only every 10 s. Pings find a failed node sooner, unless a proxy responds to them.
  private static let watchSilenceMilliseconds: UInt32 = 35_000

  package init(_ configuration: ClientConfiguration, _ options: Options) throws(FileStoreError) {
    do throws(ClientError) { client = try Client(configuration) } catch { throw FileStoreError(error) }
    self.options = options
    client.pingsSilentNodes = options.selection != nil
  }

  /// Returns the lines that have arrived, after waiting at most 20 ms for some. Returns nil at the end of the
  /// feed. Throws if no node could continue the feed within the timeout, or with `cursor-too-old`.
  package func next() throws(FileStoreError) -> [Line]? {
    if end == nil {
      if !isOpen { open() }
      do throws(ClientError) { try client.turn() } catch { end = .failure(FileStoreError(error)) }
    }
    guard lines.isEmpty, let end else { return exchange(&lines, with: []) }
    try end.get()
    return nil
  }

  private func open() {
    let parameters = [
      options.table.map { "table=" + $0.percentEncoded },
      options.subscription.map { "subscription=" + $0.percentEncoded },
      options.after.map { "after=\($0)" }, options.startsWithSnapshot ? "snapshot=true" : nil,
      options.follows ? nil : "follow=false",
    ].compactMap { $0 }
    let query = (parameters + (options.selection ?? [])).joined(separator: "&")
    let path = options.selection == nil ? "/v1/changes" : "/v1/watch"
    var request = ClientRequest(.get, query.isEmpty ? path : path + "?" + query)
    if options.showsStorage { request.headers.append(.storageSchema) }
    request.timeoutMilliseconds = options.timeoutMilliseconds
    request.attemptMilliseconds =
      options.startsWithSnapshot ? Self.snapshotSilenceMilliseconds : Self.silenceMilliseconds
    if options.selection != nil { request.attemptMilliseconds = Self.watchSilenceMilliseconds }
    var hasBegun = false
    searchedBytes = 0
    returned = returned.mapValues { Occurrences(returned: $0.returned) }
    let exchange = Exchange(request, now: client.ring.now()) { [unowned self] in
      ended($0.mapError(FileStoreError.init), request, hasBegun: hasBegun)
    }
    exchange.takeBody = { [unowned self] body in
      hasBegun = true
      return take(body)
    }
    isOpen = true
    client.submit(exchange)
  }

  private func ended(_ result: Result<ClientResponse, FileStoreError>, _ request: ClientRequest, hasBegun: Bool) {
    isOpen = false
    guard
      case .failure(let error) = result.flatMap({ FileStoreError($0, to: request).map(Result.failure) ?? .success($0) })
    else { return end = end ?? .success(()) }
    guard hasBegun, case .unavailable(let reason) = error else { return end = .failure(error) }
    if isInSnapshot {
      end = .failure(.unavailable("the feed's snapshot was interrupted and must be read again: \(reason)"))
    }
  }

  /// Takes the complete lines and returns their length.
  private func take(_ body: UnsafeRawBufferPointer) -> Int {
    var start = 0
    while let newline = body[max(start, searchedBytes)...].firstIndex(of: UInt8(ascii: "\n")) {
      // An empty line keeps a watch alive.
      if newline > start { take(line: UnsafeRawBufferPointer(rebasing: body[start..<newline])) }
      start = newline + 1
    }
    searchedBytes = body.count - start
    return start
  }

  private func take(line: UnsafeRawBufferPointer) {
    // Every line ends with `"TIMESTAMP","time":"TIME"}`. The time of an event may differ after resuming.
    let quotes = Array(line.indices.reversed().lazy.filter { line[$0] == UInt8(ascii: "\"") }.prefix(6))
    guard quotes.count == 6, let timestamp = UInt64(String(decoding: line[quotes[5] + 1..<quotes[4]], as: UTF8.self))
    else { return end = .failure(.coding("a line of the change feed could not be parsed")) }
    guard end == nil else { return }
    let isCheckpoint = line.starts(with: #"{"resolved""#.utf8)
    if isCheckpoint {
      (options.after, options.startsWithSnapshot, isInSnapshot) = (timestamp, false, false)
      // A resumed feed may set its first checkpoints earlier than the events that it has already returned.
      guard timestamp >= latest else { return }
      returned = [:]
    } else if options.startsWithSnapshot {
      isInSnapshot = true
    } else {
      let event = UnsafeRawBufferPointer(rebasing: line[..<quotes[4]])
      let fingerprint = Fingerprint(halves: (stableHash(event, seed: 1), stableHash(event, seed: 2)))
      guard returned[fingerprint, default: Occurrences()].add() else { return }
      latest = max(latest, timestamp)
    }
    lines.append(Line(json: Array(line), timestamp: timestamp, isCheckpoint: isCheckpoint))
  }
}

extension Header {
  /// Makes a request see all tables as they are stored.
  package static var storageSchema: Header { Header("fs-schema", KeyValueTable.storageSchema) }
}
