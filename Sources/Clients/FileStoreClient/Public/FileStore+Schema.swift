import FSEncoding
import FSSchema

// Creating, describing and dropping tables. These writes have no idempotency key, so they are not retried if the
// response is lost.

extension FileStore {
  public struct Schema: Equatable, Sendable {
    public var name: String
    public var columns: [Column]
    /// The names of the key columns, in sort order.
    public var primaryKey: [String]
    /// The number of replicas of each shard, from 1 to 9.
    public var replicas: Int
    /// Whether the cluster splits and merges the table's shards by size and load.
    public var autoSplit: Bool
    /// The number of shards, from 1 to 256, over which rows are spread by a hash of the first key column. If nil, rows
    /// are stored in key order.
    public var hashShards: Int?
    /// The name of a colocation group, of 1 to 63 bytes. The group's tables share one shard, so a transaction over them
    /// commits in one replication round. With `autoSplit`, a large or busy table moves to a shard of its own.
    public var colocation: String?
    /// The name of a `timestamp` column. The cluster deletes a row soon after its time in that column, unless that is null.
    public var expiryColumn: String?
    /// A time such as `30 days`. The cluster then deletes a row that long after its time in ``expiryColumn``.
    public var expiryInterval: String?
    /// Whether the deletion of expired rows is paused.
    public var isExpiryPaused: Bool

    public init(
      _ name: String, columns: [Column], primaryKey: [String], replicas: Int = 3, autoSplit: Bool = true,
      hashShards: Int? = nil, colocation: String? = nil, expiryColumn: String? = nil,
      expiryInterval: String? = nil, isExpiryPaused: Bool = false
    ) {
      self.name = name
      self.columns = columns
      self.primaryKey = primaryKey
      self.replicas = replicas
      self.autoSplit = autoSplit
      self.hashShards = hashShards
      self.colocation = colocation
      self.expiryColumn = expiryColumn
      self.expiryInterval = expiryInterval
      self.isExpiryPaused = isExpiryPaused
    }
  }

  public struct Column: Equatable, Sendable {
    public var name: String
    public var type: ColumnType
    public var isNullable: Bool
    /// The default for a nullable column that a row omits, as JSON text such as `0` or `"none"`.
    public var defaultJSON: String?

    public init(_ name: String, _ type: ColumnType, isNullable: Bool = false, defaultJSON: String? = nil) {
      self.name = name
      self.type = type
      self.isNullable = isNullable
      self.defaultJSON = defaultJSON
    }
  }

  /// A column type. The corresponding Swift types are, in order: `Bool`, `Int64` or `Int`, `Double`,
  /// ``FileStore/Decimal``, `String`, `Data`, `Date`, `UUID`, and any `Codable` type.
  public enum ColumnType: String, Sendable {
    case bool, int64, float64, decimal, text, bytes, timestamp, uuid, json
  }

  /// Creates a table. With `ifAbsent`, an existing table of the same name is not an error, even if its columns differ.
  public func createTable(_ schema: Schema, ifAbsent: Bool = false) async throws(FileStoreError) {
    let request = ClientRequest(.post, "/v1/tables", body: try schema.body(statingReplicas: true))
    do { _ = try await send("createTable", request) } catch {
      guard ifAbsent, error.problem?.code == "table-exists" else { throw error }
    }
  }

  public func dropTable(_ name: String) async throws(FileStoreError) {
    _ = try await send("dropTable", ClientRequest(.delete, URLText.dropTarget(name)))
  }

  /// Makes the rows of a table expire at their time in a `timestamp` column. With nil, they no longer expire.
  public func setExpiryColumn(_ column: String?, of table: String) async throws(FileStoreError) {
    let change = JSONValue.object([
      .init(name: "op", value: .string("set_expiry")),
      .init(name: "expiry_column", value: column.map(JSONValue.string) ?? .null),
    ])
    let body = JSONValue.object([.init(name: "changes", value: .array([change]))]).bytes
    _ = try await send("setExpiryColumn", ClientRequest(.patch, "/v1/tables/" + table.percentEncoded, body: body))
  }

  public func schema(of table: String) async throws(FileStoreError) -> Schema {
    let response = try await send("schema", ClientRequest(.get, "/v1/tables/" + table.percentEncoded))
    return try Schema(json: JSONValue(response.body))
  }

  /// Returns the schemas of all user tables.
  public func schemas() async throws(FileStoreError) -> [Schema] {
    let response = try await send("schemas", ClientRequest(.get, "/v1/tables"))
    return try JSONValue(response.body)["tables"].elements().map(Schema.init(json:))
  }
}

// Uses `JSONValue`, which preserves the original text of a default of any type.

extension FileStore.Schema {
  /// Decodes the `description` of a line of a change feed.
  init(describedIn line: [UInt8]) throws(FileStoreError) { try self.init(json: JSONValue(line)["description"]) }

  fileprivate init(json: JSONValue) throws(FileStoreError) {
    name = try json["name"].text()
    columns = try json["columns"].elements().map(FileStore.Column.init(json:))
    primaryKey = try json["primary_key"].elements().map { name throws(FileStoreError) in try name.text() }
    guard let count = Int(String(decoding: json["replicas"].bytes, as: UTF8.self)) else {
      throw .coding("the table description has no replica count")
    }
    replicas = count
    autoSplit = json["auto_split"] != .bool(false)
    isExpiryPaused = json["expiry_paused"] == .bool(true)
    if case .string(let group) = json["colocation"] { colocation = group }
    if case .string(let column) = json["expiry_column"] { expiryColumn = column }
    if case .string(let interval) = json["expiry_interval"] { expiryInterval = interval }
    if json["partition"] == .string("hash"), case .number(let digits) = json["shards"] {
      hashShards = Int(String(decoding: digits, as: UTF8.self))
    }
  }

  /// Without a number of replicas, the table gets that of its database.
  func body(statingReplicas: Bool) throws(FileStoreError) -> [UInt8] {
    guard !statingReplicas, case .object(let members) = try json() else { return try json().bytes }
    return JSONValue.object(members.filter { $0.name != "replicas" }).bytes
  }

  private func json() throws(FileStoreError) -> JSONValue {
    let columns = try columns.map { column throws(FileStoreError) in try column.json() }
    var members: [JSONValue.Member] = [
      .init(name: "name", value: .string(name)), .init(name: "columns", value: .array(columns)),
      .init(name: "primary_key", value: .array(primaryKey.map(JSONValue.string))),
      .init(name: "replicas", value: .number(Array(String(replicas).utf8))),
    ]
    if let hashShards {
      members += [
        .init(name: "partition", value: .string("hash")),
        .init(name: "shards", value: .number(Array(String(hashShards).utf8))),
      ]
    }
    if !autoSplit { members.append(.init(name: "auto_split", value: .bool(false))) }
    if let colocation { members.append(.init(name: "colocation", value: .string(colocation))) }
    if let expiryColumn { members.append(.init(name: "expiry_column", value: .string(expiryColumn))) }
    if let expiryInterval { members.append(.init(name: "expiry_interval", value: .string(expiryInterval))) }
    if isExpiryPaused { members.append(.init(name: "expiry_paused", value: .bool(true))) }
    return .object(members)
  }
}

extension FileStore.Column {
  fileprivate init(json: JSONValue) throws(FileStoreError) {
    let typeName = try json["type"].text()
    guard let type = FileStore.ColumnType(rawValue: typeName) else { throw .coding("unknown type \(typeName)") }
    self.init(try json["name"].text(), type, isNullable: json["nullable"] == .bool(true))
    if json["default"] != .null { defaultJSON = String(decoding: json["default"].bytes, as: UTF8.self) }
  }

  fileprivate func json() throws(FileStoreError) -> JSONValue {
    var members: [JSONValue.Member] = [
      .init(name: "name", value: .string(name)), .init(name: "type", value: .string(type.rawValue)),
      .init(name: "nullable", value: .bool(isNullable)),
    ]
    if let defaultJSON { members.append(.init(name: "default", value: try JSONValue(Array(defaultJSON.utf8)))) }
    return .object(members)
  }
}

extension JSONValue {
  fileprivate init(_ text: [UInt8]) throws(FileStoreError) {
    do { self = try .parse(text) } catch { throw .coding("invalid JSON in the table description: \(error)") }
  }

  fileprivate subscript(name: String) -> JSONValue {
    guard case .object(let members) = self else { return .null }
    return members.first { $0.name == name }?.value ?? .null
  }

  fileprivate func text() throws(FileStoreError) -> String {
    guard case .string(let text) = self else { throw .coding("expected a string in the table description") }
    return text
  }

  fileprivate func elements() throws(FileStoreError) -> [JSONValue] {
    guard case .array(let elements) = self else { throw .coding("expected an array in the table description") }
    return elements
  }
}
