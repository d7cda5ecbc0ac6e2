import FSEncoding

// SQL statements (Docs/SQL.md).

extension FileStore {
  /// The result of an SQL statement.
  public struct SQLResult: Sendable {
    public struct Column: Decodable, Equatable, Sendable {
      public let name: String
      /// The SQL name of the type, such as `integer` or `text[]`.
      public let type: String
    }

    /// Empty if the statement returns no rows.
    public let columns: [Column]
    /// The number of rows that were returned, inserted, updated or deleted.
    public let affected: Int
    private let json: [UInt8]

    package init(json: [UInt8]) throws(FileStoreError) {
      struct Summary: Decodable {
        var columns: [Column]
        var affected: Int
      }
      let summary = try RowCoding.decode(Summary.self, json)
      (columns, affected, self.json) = (summary.columns, summary.affected, json)
    }

    /// Decodes each row as an object whose keys are the column names. Values have the form that SQL's `to_json` gives them,
    /// except that a `timestamptz` decodes as `Date` and a `bytea` as `Data`. Throws `coding` if a row does not fit the type.
    public func rows<Row: Decodable>(as type: Row.Type = Row.self) throws(FileStoreError) -> [Row] {
      let objects = json.withUnsafeBytes { bytes in
        (JSONPart(bytes)["rows"]?.elements ?? []).map { row in
          var object = JSONObjectWriter()
          for (column, value) in zip(columns, row.elements) { object.add(column.name, json: Array(value.text)) }
          return object.finish()
        }
      }
      return try RowCoding.decode(
        [Row].self, Array("[".utf8) + objects.joined(separator: ",".utf8) + "]".utf8, isSQL: true)
    }
  }

  /// Runs one SQL statement as a transaction of its own. The parameters are `$1`, `$2` and so on.
  ///
  ///     let result = try await store.sql("select name from people where age > $1", 30)
  ///     for person in try result.rows(as: Person.self) { print(person.name) }
  ///
  /// A failed statement throws `rejected` or `aborted`, with the problem's ``ClientProblem/sqlState``. A statement that may have
  /// run is not repeated, and throws `outcomeUnknown`. The whole result is held in memory.
  ///
  /// - Parameter once: Retries the statement under an idempotency key, so that it takes effect once. Its result is then limited
  ///   to 64 KiB, and it cannot commit on its own.
  public func sql(
    _ statement: String, _ parameters: (any Encodable & Sendable)?..., database: String? = nil, once: Bool = false
  ) async throws(FileStoreError) -> SQLResult {
    struct Body: Encodable {
      var statement: String
      var parameters: [AnyValue]
      var database: String?
    }
    let body = try RowCoding.encode(
      Body(
        statement: statement, parameters: parameters.map(AnyValue.init), database: database ?? configuration.database),
      isSQL: true)
    var request = ClientRequest(.post, "/v1/sql", body: body)
    request.usesIdempotencyKey = once
    return try SQLResult(json: await send("sql", request).body)
  }
}
