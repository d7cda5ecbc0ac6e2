import FSEncoding
import FSPrimitives
import FSServer
import FSTransport
import FileStoreClient

/// The etcd endpoint and the headers common to all calls.
struct EtcdTarget {
  let endpoint: Endpoint

  /// `POST /etcdserverpb.KV/METHOD`.
  func begin(_ head: HeaderBlock, _ path: StaticString) {
    let scheme: StaticString = endpoint.isSecure ? "https" : "http"
    head.request(.post, scheme: scheme, authority: endpoint.authority, path: path.bytes)
    head.add("content-type", "application/grpc")
    head.add("te", "trailers")
  }
}

/// A field of a response message. It borrows the message's bytes.
struct ResponseField {
  let number: Int
  let payload: ProtoMessage.Payload

  var integer: UInt64? { if case .varint(let value) = payload { value } else { nil } }
  var bytes: UnsafeRawBufferPointer? { if case .sized(let bytes) = payload { bytes } else { nil } }
}

/// Calls `body` for every field of a response message. Unlike a `ProtoMessage`, it allocates nothing, which would slow the benchmark.
func forEachField(
  _ message: UnsafeRawBufferPointer, _ body: (ResponseField) throws(UnexpectedResponse) -> Void
) throws(UnexpectedResponse) {
  var reader = ByteReader(message)
  while !reader.isAtEnd {
    guard let field = try? ProtoMessage.field(&reader) else {
      throw UnexpectedResponse("the response is not a valid protobuf message")
    }
    try body(ResponseField(number: field.number, payload: field.payload))
  }
}

/// `KV/Put`. A PutResponse has a header (field 1) with the revision (3).
final class EtcdPut: Call {
  private let place: EtcdTarget
  private let body = KeyTemplate(bytes: { GRPC.frame(EtcdMessage.put($0, Key.value($0))) })

  init(_ place: EtcdTarget) { self.place = place }

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    place.begin(head, "/etcdserverpb.KV/Put")
    return body.bytes(for: item)
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    var revision: UInt64 = 0
    try forEachField(try GRPC.message(of: response)) { field throws(UnexpectedResponse) in
      guard field.number == 1, let header = field.bytes else { return }
      try forEachField(header) { if $0.number == 3 { revision = $0.integer ?? 0 } }
    }
    if revision == 0 { throw UnexpectedResponse("a put without a revision") }
  }
}

/// A linearizable `KV/Range` of one key. A RangeResponse lists the key-values in field 2 (key 1, value 5). It must
/// contain exactly the requested key with the expected value.
final class EtcdRange: Call {
  private let place: EtcdTarget
  private let body = KeyTemplate(bytes: { GRPC.frame(EtcdMessage.range($0)) })
  private let key = KeyTemplate { $0 }
  private let value = KeyTemplate { Key.value($0) }

  init(_ place: EtcdTarget) { self.place = place }

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    place.begin(head, "/etcdserverpb.KV/Range")
    return body.bytes(for: item)
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    var found = 0
    try forEachField(try GRPC.message(of: response)) { field throws(UnexpectedResponse) in
      guard field.number == 2, let keyValue = field.bytes else { return }
      found += 1
      var right = 0
      try forEachField(keyValue) { part in
        if part.number == 1, part.bytes.map({ sameBytes($0, key.bytes(for: item)) }) == true { right += 1 }
        if part.number == 5, part.bytes.map({ sameBytes($0, value.bytes(for: item)) }) == true { right += 1 }
      }
      guard right == 2 else { throw UnexpectedResponse("wrong key or value for \(Key.text(item))") }
    }
    guard found == 1 else { throw UnexpectedResponse("\(found) values of the key \(Key.text(item))") }
  }
}

/// `KV/Txn` with a group of puts. etcd allows at most 128 per transaction (--max-txn-ops). A TxnResponse has
/// `succeeded` (field 2) and one response per put (3).
final class EtcdTxn: Call {
  static let putsMax: UInt64 = 128

  private let place: EtcdTarget
  private let groups: KeyGroups
  private let operation = KeyTemplate(bytes: { EtcdMessage.operation($0, Key.value($0)) })
  private let body = OutputBuffer()

  init(_ place: EtcdTarget, _ groups: KeyGroups) {
    self.place = place
    self.groups = groups
  }

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    place.begin(head, "/etcdserverpb.KV/Txn")
    let keys = groups.range(item)
    body.removeAll()
    body.append(GRPC.prefix(keys.count * operation.bytes(for: 0).count))
    for key in keys { body.append(operation.bytes(for: key)) }
    return body.bytes
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    var (succeeded, puts) = (false, 0)
    try forEachField(try GRPC.message(of: response)) { field in
      if field.number == 2 { succeeded = field.integer == 1 }
      if field.number == 3 { puts += 1 }
    }
    guard succeeded, puts == groups.range(item).count else {
      throw UnexpectedResponse("a transaction of \(groups.range(item).count) puts made \(puts)")
    }
  }
}

/// Counts all keys of a run. A RangeResponse has the count in field 4.
final class EtcdCount: Call {
  private let place: EtcdTarget
  private let least: UInt64
  private let body = OutputBuffer()

  init(_ place: EtcdTarget, atLeast least: UInt64) {
    self.place = place
    self.least = least
    body.append(GRPC.frame(EtcdMessage.count(prefix: Key.prefix)))
  }

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    place.begin(head, "/etcdserverpb.KV/Range")
    return body.bytes
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    var count: UInt64 = 0
    try forEachField(try GRPC.message(of: response)) { if $0.number == 4 { count = $0.integer ?? 0 } }
    guard count >= least else { throw UnexpectedResponse("etcd holds \(count) of \(least) keys") }
  }
}
