import FSAPI
import FSEncoding
import FSSchema
import FSTables
import FSTransport

/// The JSON API request that is equivalent to a gRPC call about tables, transactions or the cluster. Field numbers refer
/// to Docs/filestore.proto.
struct JSONRequest {
  /// The limit of an HTTP/2 request, which other nodes also enforce on forwarded requests.
  private static let bodyBytesMax = HTTPLimits().bodyBytesMax
  /// JSON can take six bytes for one byte of a key.
  private static let keyJSONBytesMax = 8 * TableLimits.keyBytesMax

  private(set) var method = HTTPMethod.get
  private(set) var target = ""
  private(set) var body: [UInt8] = []

  init(_ call: CallMethod, _ message: ProtoMessage) throws(Problem) {
    switch call {
    case .get, .put, .update, .delete, .lookup, .multiLookup, .batch, .scan, .increment, .insert, .deleteRange:
      preconditionFailure("`RowRequest` translates the calls about rows")
    case .execute: preconditionFailure("`SQLRequest` translates statements")
    case .watch: target = "/v1/changes" + Self.query(try Self.feedParameters(message))
    case .watchKeys: target = "/v1/watch" + Self.query(try Self.watchParameters(message))
    case .createBookmark:
      var json = JSONObjectWriter()
      json.add("name", try message.string(1))
      if case let table = try message.string(2), !table.isEmpty { json.add("table", table) }
      post("/v1/subscriptions", json.finish())
    case .getBookmark: target = URLText.subscriptionPath(try message.string(1))
    case .listBookmarks: target = "/v1/subscriptions"
    case .acknowledge:
      var json = JSONObjectWriter()
      json.add("cursor", "\(try message.unsigned(2))")
      (method, target, body) = (.patch, URLText.subscriptionPath(try message.string(1)), json.finish())
    case .dropBookmark: (method, target) = (.delete, URLText.subscriptionPath(try message.string(1)))
    case .grantLease:
      var json = JSONObjectWriter()
      let milliseconds = try message.unsigned(1)
      json.add("ttl", milliseconds.isMultiple(of: 1_000) ? "\(milliseconds / 1_000)s" : "\(milliseconds)ms")
      post("/v1/leases", json.finish())
    case .renewLease: post("/v1/leases/\(try message.unsigned(1))/renew", [])
    case .getLease, .revokeLease:
      method = call == .getLease ? .get : .delete
      target = "/v1/leases/\(try message.unsigned(1))?all=\(try message.bool(2))"
    case .listLeases: target = "/v1/leases?after=\(try message.unsigned(1))&all=\(try message.bool(2))"
    case .createTable: post("/v1/tables", try Self.table(message))
    case .getTable: target = try Self.tablePath(message)
    case .listTables: target = "/v1/tables"
    case .dropTable: (method, target) = (.delete, URLText.dropTarget(try message.string(1)))
    case .status: target = "/v1/cluster"
    case .nodes: target = "/v1/nodes"
    case .shards: target = "/v1/shards" + Self.query(Self.parameter("table", try message.string(1)))
    case .transferLeadership:
      var json = JSONObjectWriter()
      json.add("to", try message.string(2))
      post("/v1/shards/\(try message.unsigned(1))/leader", json.finish())
    case .jobs: target = "/v1/jobs"
    case .events: target = "/v1/events"
    case .getJob: target = "/v1/jobs/\(try message.unsigned(1))"
    case .cancelJob: (method, target) = (.delete, "/v1/jobs/\(try message.unsigned(1))")
    case .drain: post("/v1/nodes/\(URLText.encoded(try message.string(1)))/drain", [])
    case .begin: post("/v1/transactions", try Self.begin(message))
    case .commit: post(try Self.transactionPath(message) + "/commit", [])
    case .rollback: post(try Self.transactionPath(message) + "/rollback", [])
    case .transactionStatus: target = try Self.transactionPath(message)
    case .savepoint: (method, target) = (.put, try Self.savepointPath(message))
    case .rollbackToSavepoint: post(try Self.savepointPath(message) + "/rollback", [])
    case .releaseSavepoint: (method, target) = (.delete, try Self.savepointPath(message))
    }
  }

  /// Returns the route of this request, which the call's metadata modifies as headers would.
  func route(metadata: RequestHead) -> Route {
    withBytes(Array(target.utf8), body) { target, body in
      var head = metadata
      (head.method, head.target, head.body, head.contentType, head.accept) = (method, target, body, nil, nil)
      return Router.route(head)
    }
  }

  private mutating func post(_ path: String, _ json: [UInt8]) { (method, target, body) = (.post, path, json) }

  // MARK: - Targets

  private static func tablePath(_ message: ProtoMessage) throws(Problem) -> String {
    URLText.tablePath(try message.string(1))
  }

  private static func transactionPath(_ message: ProtoMessage) throws(Problem) -> String {
    let id = try message.string(1)
    return "/v1/transactions/" + URLText.encoded(id)
  }

  private static func savepointPath(_ message: ProtoMessage) throws(Problem) -> String {
    let name = try message.string(2)
    return try transactionPath(message) + "/savepoints/" + URLText.encoded(name)
  }

  private static func feedParameters(_ message: ProtoMessage) throws(Problem) -> [String] {
    let (table, subscription, bookmark) = (try message.string(1), try message.string(2), try message.string(6))
    let (after, isSnapshot) = (try message.unsigned(3), try message.bool(4))
    let flags = ["snapshot=\(isSnapshot)", "follow=\(try !message.bool(5))"] + (after > 0 ? ["after=\(after)"] : [])
    return parameter("table", table) + parameter("bookmark", bookmark.isEmpty ? subscription : bookmark) + flags
  }

  private static func watchParameters(_ message: ProtoMessage) throws(Problem) -> [String] {
    var parameters = parameter("table", try message.string(1))
    for (field, name) in [(2, "key"), (3, "start_key"), (4, "end_key"), (5, "prefix_key")] where message.has(field) {
      parameters += parameter(name, try keyJSON(message.message(field, known: 1)))
    }
    if case let after = try message.unsigned(6), after > 0 { parameters.append("after=\(after)") }
    return parameters + ["snapshot=\(try message.bool(7))", "follow=\(try !message.bool(8))"]
  }

  /// Converts the message `Key` to a JSON array. The table is not known yet, so each value keeps the type that it has.
  private static func keyJSON(_ key: ProtoMessage) throws(Problem) -> String {
    var json = Array("[".utf8)
    for bytes in try key.all(1) {
      let message = try ProtoMessage(bytes, known: 9)
      guard let type = message.which(1...9).flatMap({ ColumnType(rawValue: UInt8($0)) }) else {
        throw Problem(.invalidKey, "A value of a key cannot be null.")
      }
      if json.count > 1 { json.append(UInt8(ascii: ",")) }
      try ProtoValue.value(message, type, column: "of the key").appendJSON(to: &json)
      guard json.count <= keyJSONBytesMax else {
        throw Problem(.tooLarge, "A key has at most \(TableLimits.keyBytesMax) bytes.")
      }
    }
    return String(decoding: json, as: UTF8.self) + "]"
  }

  private static func query(_ parameters: [String]) -> String {
    parameters.isEmpty ? "" : "?" + parameters.joined(separator: "&")
  }

  private static func parameter(_ name: String, _ text: String) -> [String] {
    text.isEmpty ? [] : ["\(name)=\(URLText.encoded(text))"]
  }

  // MARK: - Bodies

  private static func begin(_ message: ProtoMessage) throws(Problem) -> [UInt8] {
    let isolation: Isolation
    switch try message.unsigned(1) {
    case 0, 1: isolation = .serializable
    case 2: isolation = .repeatableRead
    case 3: isolation = .readCommitted
    default: throw Problem(.invalidArgument, "`isolation` must be SERIALIZABLE, REPEATABLE_READ or READ_COMMITTED.")
    }
    var json = JSONObjectWriter()
    json.add("isolation", isolation.rawValue)
    if try message.bool(2) { json.add("read_only", json: Array("true".utf8)) }
    return json.finish()
  }

  private static func table(_ message: ProtoMessage) throws(Problem) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("name", try message.string(1))
    // JSON can be six times as large as its message, so the limit is checked while the body is built.
    var bytes = 0
    let columns = try RowRequest.list(message, 2, known: 4) { (one) throws(Problem) in
      let json = try column(one)
      bytes += json.count
      guard bytes <= bodyBytesMax else {
        throw Problem(.tooLarge, "The table description exceeds \(bodyBytesMax) bytes.")
      }
      return json
    }
    json.add("columns", columns)
    json.add("primary_key", try message.strings(3))
    if case let partition = try message.string(4), !partition.isEmpty { json.add("partition", partition) }
    if case let shards = try message.unsigned(5), shards > 0 { json.add("shards", shards) }
    if case let replicas = try message.unsigned(6), replicas > 0 { json.add("replicas", replicas) }
    if message.has(7), try !message.bool(7) { json.add("auto_split", json: Array("false".utf8)) }
    if case let group = try message.string(8), !group.isEmpty { json.add("colocation", group) }
    if case let column = try message.string(9), !column.isEmpty { json.add("expiry_column", column) }
    if case let interval = try message.string(10), !interval.isEmpty { json.add("expiry_interval", interval) }
    if try message.bool(11) { json.add("expiry_paused", json: Array("true".utf8)) }
    return json.finish()
  }

  private static func column(_ message: ProtoMessage) throws(Problem) -> [UInt8] {
    let name = try message.string(1)
    guard let type = ColumnType(rawValue: UInt8(clamping: try message.unsigned(2))) else {
      throw Problem(.invalidArgument, "Column \(name) has a missing or unknown type.")
    }
    var json = JSONObjectWriter()
    json.add("name", name)
    json.add("type", type.name)
    if try message.bool(3) { json.add("nullable", json: Array("true".utf8)) }
    var value: [UInt8] = []
    try ProtoValue.value(message.message(4, known: 9), type, column: name).appendJSON(to: &value)
    json.add("default", json: value)
    return json.finish()
  }
}
