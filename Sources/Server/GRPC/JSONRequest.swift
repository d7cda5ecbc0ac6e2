import FSAPI
import FSEncoding
import FSNode
import FSSchema
import FSTables
import FSTransport

/// The JSON API request that is equivalent to a gRPC call. Field numbers refer to Docs/filestore.proto.
struct JSONRequest {
  /// The limits of an HTTP/2 request, which other nodes also enforce on forwarded requests.
  static let targetBytesMax = HTTPLimits().headerBytesMax
  static let bodyBytesMax = HTTPLimits().bodyBytesMax
  /// The limit on values in a batch or a lookup response. They are translated in one turn, which blocks all other work.
  static let valuesMax = 50_000

  private(set) var method = HTTPMethod.get
  private(set) var target = ""
  private(set) var body: [UInt8] = []
  private(set) var condition = Condition.none

  init(_ call: CallMethod, _ message: ProtoMessage, _ types: RowTypes) throws(Problem) {
    switch call {
    case .get: target = try Self.rowTarget(message, types, Self.columns(message))
    case .put: try write(.put, message, types)
    case .update: try write(.patch, message, types)
    case .delete: try write(.delete, message, types)
    case .lookup: post("/v1/lookup", try Self.lookup(message, types))
    case .batch: post("/v1/batch", try Self.batch(message, types))
    case .scan: target = try Self.tablePath(message) + "/rows" + Self.query(Self.scan(message, types))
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
    guard target.utf8.count <= Self.targetBytesMax else {
      throw Problem(.tooLarge, "Keys, columns and cursor exceed \(Self.targetBytesMax) bytes when percent-encoded.")
    }
    guard body.count <= Self.bodyBytesMax else { throw Self.tooLarge }
  }

  /// Calls `use` with the head of this request: the call's metadata, overridden by the contents of the message.
  func withHead(metadata: RequestHead, milliseconds: UInt64, _ use: (RequestHead) -> Void) {
    let etag = if case .ifMatch(let version) = condition { "\"\(version.rawValue)\"" } else { "*" }
    let texts = [target, etag, String(milliseconds), "application/x-ndjson"]
    Array(texts.joined(separator: "\n").utf8).withUnsafeBytes { joined in
      let parts = joined.split(separator: 10).map { UnsafeRawBufferPointer(rebasing: $0) }
      var head = metadata
      (head.method, head.target, head.timeout, head.accept) = (method, parts[0], parts[2], parts[3])
      head.contentType = nil
      if case .ifMatch = condition { head.ifMatch = parts[1] }
      if case .ifNoneMatch = condition { head.ifNoneMatch = parts[1] }
      body.withUnsafeBytes { body in
        head.body = body
        use(head)
      }
    }
  }

  /// Adds a chunk to a body's running size. JSON can be six times as large as its message, so the limit is checked
  /// while the body is built.
  static func count(_ chunk: [UInt8], in bytes: inout Int) throws(Problem) {
    bytes += chunk.count
    guard bytes <= bodyBytesMax else { throw tooLarge }
  }

  private static let tooLarge = Problem(.tooLarge, "The request exceeds \(bodyBytesMax) bytes when encoded as JSON.")

  private mutating func post(_ path: String, _ json: [UInt8]) { (method, target, body) = (.post, path, json) }

  private mutating func write(_ verb: HTTPMethod, _ message: ProtoMessage, _ types: RowTypes) throws(Problem) {
    (method, target, condition) = (verb, try Self.rowTarget(message, types), try Self.condition(message))
    if verb != .delete {
      body = try types.json(row: message.message(3, known: 1))
    } else if message.has(3) {
      throw .unknownField(3)
    }
  }

  private static func condition(_ message: ProtoMessage) throws(Problem) -> Condition {
    if message.which(4...5) == 4 { return .ifMatch(.init(try message.unsigned(4))) }
    return try message.bool(5) ? .ifNoneMatch : .none
  }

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

  /// No proxy sees this target, so it uses the shorter path form wherever the router accepts that.
  private static func rowTarget(
    _ message: ProtoMessage, _ types: RowTypes, _ parameters: [String] = []
  ) throws(Problem) -> String {
    let key = try message.message(2, known: 1)
    let path = try types.path(key: key)
    guard Array(path.utf8).withUnsafeBytes(URLText.isEmptyOrDotSegment) else {
      return try tablePath(message) + "/rows/" + path + query(parameters)
    }
    return try tablePath(message) + "/row" + query(parameter("key", json: types.json(key: key)) + parameters)
  }

  private static func parameter(_ name: String, json: [UInt8]) -> [String] {
    parameter(name, String(decoding: json, as: UTF8.self))
  }

  private static func query(_ parameters: [String]) -> String {
    parameters.isEmpty ? "" : "?" + parameters.joined(separator: "&")
  }

  private static func parameter(_ name: String, _ text: String) -> [String] {
    text.isEmpty ? [] : ["\(name)=\(URLText.encoded(text))"]
  }

  private static func columns(_ message: ProtoMessage) throws(Problem) -> [String] {
    let names = try message.strings(3).map { URLText.encoded($0) }
    return names.isEmpty ? [] : ["columns=" + names.joined(separator: ",")]
  }

  private static func scan(_ message: ProtoMessage, _ types: RowTypes) throws(Problem) -> [String] {
    var parameters = try columns(message) + parameter("cursor", message.string(8, bytesMax: targetBytesMax))
    for (field, name) in [(2, "start_key"), (4, "end_key"), (5, "prefix_key")] {
      let key = try message.message(field, known: 1)
      if key.has(1) { parameters += parameter(name, json: try types.json(key: key)) }
    }
    // A query number has at most 18 digits, and no table has that many rows.
    if case let limit = try message.unsigned(6), limit > 0 { parameters.append("limit=\(min(limit, 1 << 59))") }
    if try message.bool(7) { parameters.append("order=desc") }
    return parameters
  }

  // MARK: - Bodies

  /// Converts each message in field 2 to JSON. An error includes the message's position.
  private static func list(
    _ message: ProtoMessage, known: Int, _ json: (ProtoMessage) throws(Problem) -> [UInt8]
  ) throws(Problem) -> [[UInt8]] {
    var (list, size) = ([[UInt8]](), 0)
    for (position, bytes) in try message.all(2).enumerated() {
      do throws(Problem) { list.append(try json(ProtoMessage(bytes, known: known))) } catch {
        var problem = error
        problem.operation = position
        throw problem
      }
      try count(list[position], in: &size)
    }
    return list
  }

  private static func check(values: Int) throws(Problem) {
    guard values <= valuesMax else {
      throw Problem(.tooLarge, "The call exceeds the limit of \(valuesMax) values (rows times columns). Split it.")
    }
  }

  private static func lookup(_ message: ProtoMessage, _ types: RowTypes) throws(Problem) -> [UInt8] {
    try check(values: message.all(2).count * (message.has(3) ? message.all(3).count : types.columnCount))
    var json = JSONObjectWriter()
    json.add("table", try message.string(1))
    json.add("keys", try list(message, known: 1, types.json(key:)))
    if message.has(3) { json.add("columns", try message.strings(3)) }
    return json.finish()
  }

  private static func batch(_ message: ProtoMessage, _ types: RowTypes) throws(Problem) -> [UInt8] {
    let table = try message.string(1)
    var values = 0
    var json = JSONObjectWriter()
    json.add(
      "operations",
      try list(message, known: 5) { (one) throws(Problem) in
        values += try one.message(2).all(1).count + one.message(3).all(1).count
        try check(values: values)
        return try operation(one, table, types)
      })
    return json.finish()
  }

  private static func operation(_ message: ProtoMessage, _ table: String, _ types: RowTypes) throws(Problem) -> [UInt8]
  {
    let kind = try message.unsigned(1)
    guard (1...4).contains(kind) else {
      throw Problem(.invalidArgument, "`kind` must be PUT, UPDATE, DELETE or CHECK.")
    }
    var json = JSONObjectWriter()
    json.add("op", ["put", "patch", "delete", "check"][Int(kind) - 1])
    json.add("table", table)
    json.add("key", json: try types.json(key: message.message(2, known: 1)))
    if kind <= 2 || message.has(3) { json.add("row", json: try types.json(row: message.message(3, known: 1))) }
    let condition = try condition(message)
    if case .ifMatch(let version) = condition { json.add("if_match", String(version.rawValue)) }
    if case .ifNoneMatch = condition { json.add("if_none_match", json: Array("true".utf8)) }
    return json.finish()
  }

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
    json.add("columns", try list(message, known: 4, column))
    json.add("primary_key", try message.strings(3))
    if case let partition = try message.string(4), !partition.isEmpty { json.add("partition", partition) }
    if case let shards = try message.unsigned(5), shards > 0 { json.add("shards", shards) }
    if case let replicas = try message.unsigned(6), replicas > 0 { json.add("replicas", replicas) }
    if message.has(7), try !message.bool(7) { json.add("auto_split", json: Array("false".utf8)) }
    if case let group = try message.string(8), !group.isEmpty { json.add("colocation", group) }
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
    json.add("default", json: try RowTypes.json(message.message(4, known: 9), type, column: name))
    return json.finish()
  }
}
