import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// One call of a change feed while it is in progress, and its requests to shards.
///
/// A request that fails is repeated until the call's deadline, so a feed continues through elections. A failure that is
/// final ends the call, and its continuation is never run.
package final class FeedRun {
  package let handle: RequestHandle
  package let deadline: Instant
  var cursor = FeedCursor()
  var events: [FeedEvent] = []

  private let lane: Lane
  private let router: RequestRouter
  private let client: ShardClient

  private static let attemptTime = Nanoseconds.seconds(3)
  private static let retryPause = Nanoseconds.milliseconds(50)

  package init(_ handle: RequestHandle, until deadline: Instant, lane: Lane, router: RequestRouter, client: ShardClient)
  {
    (self.handle, self.deadline) = (handle, deadline)
    (self.lane, self.router, self.client) = (lane, router, client)
  }

  /// Whether the call still waits for its reply.
  package var isWanted: Bool { router.requests[handle] != nil }

  package func fail(_ problem: Problem) { router.finish(handle, Reply(problem)) }

  func finish(isLast: Bool) {
    let page = FeedPage(events, cursor: cursor, isLast: isLast)
    guard !lane.hooks.sqlTables.takeOver(handle, page: page) else { return }
    var reply = Reply(outcome: .result)
    reply.page = page
    router.finish(handle, reply)
  }

  /// Executes an operation that is safe to repeat.
  func ask(_ operation: Operation, then done: @escaping (Reply) -> Void) {
    client.call(operation, until: min(deadline, lane.now + Self.attemptTime)) { [self] reply in
      guard isWanted else { return }
      guard var problem = reply.problem else { return done(reply) }
      guard problem.retry == .never || problem.code == .draining || lane.now + Self.retryPause >= deadline else {
        return lane.tasks.at(lane.now + Self.retryPause) { self.ask(operation, then: done) }
      }
      // Whatever the operation did, the call itself can be repeated.
      if problem.retry == .unknown { problem = Problem(.notReady, problem.detail) }
      fail(problem)
    }
  }

  /// Takes a timestamp that is later than every commit acknowledged so far.
  func takeTimestamp(then done: @escaping (Timestamp) -> Void) {
    client.takeTimestamp(until: deadline) { [self] result in
      switch result {
      case .success(let timestamp): if isWanted { done(timestamp) }
      case .failure(let problem): fail(problem)
      }
    }
  }

  /// Waits until the local catalog has every change that was acknowledged before the call.
  package func refreshCatalog(then done: @escaping () -> Void) {
    ask(.latestVersion) { self.awaitCatalog($0.snapshot ?? .zero, then: done) }
  }

  func awaitCatalog(_ version: Timestamp, then done: @escaping () -> Void) {
    client.awaitCatalog(version, until: deadline) { [self] problem in
      if let problem { fail(problem) } else if isWanted { done() }
    }
  }

  /// Sends a request to the shard that has the start of the span.
  func send(
    _ span: ChangeSpan, _ action: ChangeRequest.Action, bytesMax: Int = ChangeRequest.bytesLimit,
    then done: @escaping (ChangeResponse) -> Void
  ) {
    let request = ChangeRequest(span, action, entriesMax: lane.settings.changes.roundEntries, bytesMax: bytesMax)
    ask(.changes(request)) { [self] reply in
      let response = try? decode(reply.body) { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) }
      if let response { done(response) } else { fail(.unexpectedResponse) }
    }
  }

  /// Has shared shards capture their changes for a subscription that was created at this timestamp. The requests are addressed by
  /// shard, because these groups may have no table to address. A group that is removed meanwhile is left out.
  func startCapturing(groups: [ShardID], for created: Timestamp, then done: @escaping () -> Void) {
    var failed: [ShardID] = []
    client.forEach(groups) { [self] shard, next in
      guard lane.catalog.placement(TableID(of: shard))?.isDropping == false else { return next(nil) }
      let command = CaptureCommand(isCapturing: true, catalogVersion: created)
      client.call(.shardAdmin(shard, .capture(command)), until: min(deadline, lane.now + Self.attemptTime)) { reply in
        if reply.problem != nil { failed.append(shard) }
        next(nil)
      }
    } then: { [self] _ in
      guard isWanted else { return }
      guard let first = failed.first else { return done() }
      guard lane.now + Self.retryPause < deadline else {
        return fail(Problem(.notReady, "Shard \(first.rawValue) has not started to record its changes. Retry."))
      }
      lane.tasks.at(lane.now + Self.retryPause) { self.startCapturing(groups: failed, for: created, then: done) }
    }
  }

  /// Sends a request to every shard that now has a part of the spans.
  func cover(
    _ spans: [ChangeSpan], with action: @escaping () -> ChangeRequest.Action,
    _ take: @escaping (ChangeResponse) -> Void,
    then done: @escaping () -> Void
  ) {
    client.forEach(spans) { [self] span, next in
      send(span, action()) { response in
        take(response)
        self.cover(span.subtracting(response.covered), with: action, take) { next(nil) }
      }
    } then: { _ in
      done()
    }
  }
}
