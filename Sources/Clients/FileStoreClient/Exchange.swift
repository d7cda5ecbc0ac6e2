import FSPrimitives

/// The state of one request across all its attempts, from `submit` to completion.
///
///     waiting ──sent──► in flight ──response, loss──► completed, or waiting again (after a backoff)
final class Exchange {
  let request: ClientRequest
  let deadline: Instant
  private let completion: (Result<ClientResponse, ClientError>) -> Void

  /// The number of attempts started.
  var attempts = 0
  /// The earliest time of the next attempt.
  var notBefore = Instant.zero
  /// The endpoint for the next attempt; nil lets the client choose.
  var preferred: Int?
  var attemptStarted = Instant.zero
  var attemptDeadline = Instant.never
  /// The most recent failure, for the final error.
  var lastReason = "timed out waiting for a connection"
  /// Whether any attempt may have been executed.
  var mayHaveExecuted = false
  var isInFlight = false
  /// Whether the caller has stopped waiting, in which case the request is not retried. An attempt in flight is not
  /// reset, because a node treats many stream resets as a flood attack.
  var isAbandoned = false
  /// How the latest attempt was routed.
  var routing = Routes.Routing.forwarded
  /// The lane of `preferred` that leads the shard, if it is known.
  var lane: LaneID?
  /// The leader named in the response to the latest attempt.
  var redirectedTo: Int?
  /// The idempotency slot, held from the first attempt until completion.
  var slot: WriteSlots.Slot?
  var metrics = FileStore.CallMetrics()
  /// If set, a successful response is streamed. It gets the unread part of the body and returns how much it has taken.
  /// The attempt then times out only by silence, and is not retried.
  var takeBody: ((UnsafeRawBufferPointer) -> Int)?
  var hasStreamed = false

  init(
    _ request: ClientRequest, now: Instant, completion: @escaping (Result<ClientResponse, ClientError>) -> Void
  ) {
    self.request = request
    self.completion = completion
    deadline = now + .milliseconds(UInt64(request.timeoutMilliseconds))
    preferred = request.endpoint ?? request.coordinator
  }

  func finish(_ result: Result<ClientResponse, ClientError>) { completion(result) }

  /// Whether the last attempt failed because of a certificate error.
  var isUntrusted = false

  /// The error for a request that ends without a response.
  var error: ClientError {
    if mayHaveExecuted, !request.isRead { return .unknown(lastReason) }
    return isUntrusted ? .untrusted(lastReason) : .unreachable(lastReason)
  }
}

extension ClientRequest {
  /// Whether the request is read-only.
  var isRead: Bool { method == .get || path == "/v1/lookup" }
}
