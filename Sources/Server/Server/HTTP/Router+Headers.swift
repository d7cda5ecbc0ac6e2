import FSAPI
import FSPrimitives
import FSTables
import FSTransport

// Strict header parsing. Unknown `fs-` headers are rejected.

extension Router {
  /// The default and the maximum request timeout, in milliseconds.
  package static let timeoutDefault: UInt64 = 10_000
  package static let timeoutMax: UInt64 = 120_000

  /// Returns an error for headers that are invalid on every call.
  static func checkHeaders(_ head: RequestHead) -> Problem? {
    if let name = head.unknownHeader {
      return Problem(.invalidArgument, "Unknown header `\(name.text)`. Remove it.")
    }
    if let name = head.repeated, isMeaningful(name) {
      return Problem(.invalidArgument, "The header `\(name.name)` appears twice. Send it once.")
    }
    if let route = head.route, !route.equals("direct") {
      return Problem(.invalidArgument, "`fs-route` must be `direct`, not `\(route.text)`. Omit it to allow forwarding.")
    }
    if head.sequence != nil, head.idempotencyKey == nil {
      return Problem(.invalidArgument, "`fs-sequence` requires an `idempotency-key`.")
    }
    if let read = head.read, !read.equals("linearizable"), !read.equals("follower") {
      guard snapshot(read) != nil else {
        return Problem(
          .invalidArgument,
          "`fs-read` must be `linearizable`, `follower` or `snapshot=N`, where N is the `fs-snapshot` or `etag` of "
            + "a response, not `\(read.text)`.")
      }
    }
    if head.timeout != nil, timeoutMilliseconds(head) == nil {
      return Problem(.invalidArgument, "`fs-timeout-ms` must be a number of milliseconds from 1 to \(timeoutMax).")
    }
    return nil
  }

  private static func isMeaningful(_ name: KnownHeader) -> Bool {
    switch name {
    case .ifMatch, .ifNoneMatch, .fsTimeout, .fsRead, .fsRoute, .fsTransaction, .idempotencyKey, .authorization,
      .contentType, .fsSequence, .fsLock, .fsDatabase, .fsSchema, .fsLease:
      true
    default: false
    }
  }

  private static func snapshot(_ read: UnsafeRawBufferPointer) -> Timestamp? {
    guard read.starts(with: "snapshot=" as StaticString), let equals = read.firstIndex(of: UInt8(ascii: "=")),
      let version = Condition.version(etag: UnsafeRawBufferPointer(rebasing: read[(equals + 1)...])),
      version > .zero, version.rawValue < .max
    else { return nil }
    return version
  }

  /// Adds an idempotency key to a write or an SQL statement. The caller fills in the key's user.
  static func once(_ key: UnsafeRawBufferPointer, _ head: RequestHead, _ route: Route) -> Route {
    if case .rejected = route { return route }
    guard (1...IdempotencyKey.bytesMax).contains(key.count), key.allSatisfy({ (0x21...0x7E).contains($0) }) else {
      return .rejected(
        Problem(
          .invalidArgument,
          "`idempotency-key` must be 1 to \(IdempotencyKey.bytesMax) visible ASCII characters, such as a UUID."))
    }
    let sequence = head.sequence?.decimal ?? 0
    guard head.sequence == nil || sequence > 0 else {
      return .rejected(Problem(.invalidArgument, "`fs-sequence` must be a positive integer of at most 18 digits."))
    }
    let parsed = IdempotencyKey(user: "", key: Array(key), sequence: sequence)
    switch route {
    case .operation(let write) where write.isRowWrite: return .operation(.idempotent(parsed, write))
    case .restoreStorage(let write, _) where write.isRowWrite: return .restoreStorage(write, key: parsed)
    case .sql(var request):
      request.idempotencyKey = parsed
      return .sql(request)
    default:
      return .rejected(
        Problem(.invalidArgument, "`idempotency-key` applies only to writes of rows, batches and SQL statements."))
    }
  }

  /// Converts a read to a follower read.
  static func asFollowerRead(_ route: Route) -> Route {
    switch route {
    case .operation(.lookups):
      return .rejected(
        Problem(
          .invalidArgument, "Follower reads of several tables would not be consistent. Send one lookup per table."))
    case .operation(let operation) where operation.supportsSnapshots: return .operation(.follower(operation))
    case .rejected: return route
    default:
      return .rejected(
        Problem(.invalidArgument, "`fs-read: follower` applies only to gets, lookups and non-streaming scans."))
    }
  }

  /// Converts a read to a snapshot read.
  static func atSnapshot(_ read: UnsafeRawBufferPointer, _ route: Route) -> Route {
    guard let snapshot = snapshot(read) else { return route }
    switch route {
    case .operation(let operation) where operation.supportsSnapshots: return .operation(.snapshot(snapshot, operation))
    case .stream(let query, let rowsMax, _, _): return .stream(query, rowsMax: rowsMax, snapshot: snapshot)
    case .rejected: return route
    default:
      return .rejected(Problem(.invalidArgument, "`fs-read: snapshot` applies only to gets, lookups and scans."))
    }
  }

  /// Returns the request's timeout, or nil if the header is not a number in the allowed range.
  package static func timeoutMilliseconds(_ head: RequestHead) -> UInt64? {
    guard let text = head.timeout else { return timeoutDefault }
    guard let value = text.decimal, value >= 1, value <= timeoutMax else { return nil }
    return value
  }

  // MARK: - Conditions

  static func condition(_ head: RequestHead) throws(Problem) -> Condition {
    switch (head.ifMatch, head.ifNoneMatch) {
    case (nil, nil): return .none
    case (.some, .some): throw Problem(.invalidArgument, "Send `if-match` or `if-none-match`, not both.")
    case (.some(let tag), nil): return .ifMatch(try version(tag))
    case (nil, .some(let tag)):
      guard tag.equals("*") else {
        throw Problem(.invalidArgument, "`if-none-match` on a write takes only `*`: the row must not exist.")
      }
      return .ifNoneMatch
    }
  }

  /// Parses an etag. A non-numeric tag becomes version 0, which matches no row.
  private static func version(_ tag: UnsafeRawBufferPointer) throws(Problem) -> Timestamp {
    let quote = UInt8(ascii: "\"")
    guard tag.count >= 2, tag[0] == quote, tag[tag.count - 1] == quote else {
      throw Problem(.invalidArgument, "`if-match` takes one quoted etag, as returned in the `etag` header.")
    }
    let inner = UnsafeRawBufferPointer(rebasing: tag[1..<tag.count - 1])
    guard !inner.contains(quote) else {
      throw Problem(.invalidArgument, "`if-match` takes one etag, not a list.")
    }
    guard inner.first != UInt8(ascii: "0"), let value = UInt64(String(decoding: inner, as: UTF8.self)) else {
      return .zero
    }
    return Timestamp(value)
  }

  static func noCondition(_ head: RequestHead) -> Problem? {
    guard head.ifMatch != nil || head.ifNoneMatch != nil else { return nil }
    return Problem(.invalidArgument, "`if-match` and `if-none-match` apply only to calls about one row.")
  }

  /// Validates the conditions of a GET or HEAD of a row. `if-none-match` is evaluated when the row has been read.
  static func checkReadCondition(_ head: RequestHead) -> Problem? {
    guard head.ifMatch == nil else {
      return Problem(
        .invalidArgument, "`if-match` applies only to PUT, PATCH and DELETE. A read takes `if-none-match`.")
    }
    guard let value = head.ifNoneMatch, EntityTagList(value) == nil else { return nil }
    return Problem(.invalidArgument, "`if-none-match` takes `*` or a comma-separated list of etags with their quotes.")
  }

  // MARK: - Bodies

  static func noBody(_ head: RequestHead) -> Problem? {
    head.body.count == 0 ? nil : Problem(.invalidArgument, "\(head.method.name) takes no body.")
  }

  /// Returns an error unless the content type is JSON. A missing type and curl's default for `-d` are also accepted. A
  /// browser form cannot pass as JSON, because it would percent-encode the braces.
  static func notJSON(_ head: RequestHead) -> Problem? {
    guard let type = head.contentType else { return nil }
    var end = 0
    while end < type.count, type[end] != UInt8(ascii: ";"), type[end] != UInt8(ascii: " ") { end += 1 }
    let name = UnsafeRawBufferPointer(rebasing: type[..<end])
    let isJSON =
      end == 16 && name.containsIgnoringCase("application/json")
      || end == 33 && name.containsIgnoringCase("application/x-www-form-urlencoded")
    guard !isJSON else { return nil }
    return Problem(.unsupportedType, "Send JSON with `content-type: application/json`, not `\(type.text)`.")
  }
}
