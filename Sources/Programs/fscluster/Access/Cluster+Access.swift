import FSAdmin
import FileStoreClient

/// A role, as `fscluster users` and `fscluster roles` list it.
struct RoleInfo: Codable, Equatable {
  var name: String
  var login = false
  var superuser = false
  var createdb = false
  var createrole = false
  var password = false
  /// The roles of which it is a direct member, sorted.
  var roles: [String] = []
}

/// An entry of `GET /v1/tokens`. The times are in RFC 3339.
struct TokenInfo: Codable, Equatable {
  var serial, user, issuer, created, expires: String
}

extension CommandError.Outcome {
  /// The outcome of a command whose own statement has failed.
  init(sqlState: String) {
    switch sqlState {
    // An undefined object, table, schema or database.
    case "42704", "42P01", "3F000", "3D000": self = .notFound
    // A duplicate object.
    case "42710": self = .conditionFailed
    default: self = .failed
    }
  }
}

extension ClientResponse {
  /// Sends one of fscluster's own statements. Under the system authority, no other role's code runs with the caller's rights.
  static func toSQL(
    _ statement: String, in database: String? = nil, send: (ClientRequest) throws(CommandError) -> ClientResponse
  ) throws(CommandError) -> ClientResponse {
    func request(with name: String, _ value: String) -> ClientRequest {
      let members: [String: String?] = ["statement": statement, "database": database, name: value]
      let body = Console.json(members.compactMapValues { $0 })
      return ClientRequest(.post, "/v1/sql", body: Array(body.utf8), isSafeToRetry: statement.hasPrefix("SELECT "))
    }
    let response = try send(request(with: "authority", "system"))
    // A node of release 1.2 does not know authorities. This search path keeps the statement from naming another role's objects.
    guard response.status == 400, response.problem?.sqlState == nil else { return response }
    return try send(request(with: "search_path", "pg_catalog"))
  }
}

extension Cluster {
  /// Runs one SQL statement, and returns the whole response. `database` is nil for the default one. Names outside `pg_catalog`
  /// must have their schema.
  @discardableResult func execute(_ statement: String, in database: String? = nil, timeoutMilliseconds: UInt32? = nil)
    throws(CommandError) -> [UInt8]
  {
    let response = try ClientResponse.toSQL(statement, in: database) { (original) throws(CommandError) in
      var request = original
      if let timeoutMilliseconds {
        request.timeoutMilliseconds = timeoutMilliseconds
        request.attemptMilliseconds = timeoutMilliseconds
      }
      return try self.response(to: request)
    }
    guard let problem = response.problem else { return response.body }
    guard let state = problem.sqlState, problem.retry != .unknown else { throw Cluster.error(problem) }
    throw CommandError(
      outcome: .init(sqlState: state), message: "the statement failed (SQLSTATE \(state))", next: problem.detail)
  }

  /// Runs a query, and decodes each row as an object whose keys are the column names.
  func query<Row: Decodable>(
    _ type: Row.Type, _ statement: String, in database: String? = nil, timeoutMilliseconds: UInt32? = nil
  ) throws(CommandError)
    -> [Row]
  {
    let body = try execute(statement, in: database, timeoutMilliseconds: timeoutMilliseconds)
    do { return try FileStore.SQLResult(json: body).rows(as: type) } catch {
      throw .failed(
        "cannot parse the result of a query: \(error)", next: "The server may be running a different version.")
    }
  }

  /// Returns the qualified names of the tables that have an expiry column.
  func expiringTables(in database: String) throws(CommandError) -> [String] {
    struct Row: Decodable { var name: String }
    let statement =
      "SELECT oid::regclass::text AS name FROM pg_catalog.pg_class WHERE reloptions::text LIKE '%expiry\\_column=%' ORDER BY 1"
    return try query(Row.self, statement, in: database).map(\.name)
  }

  /// Returns all roles, sorted by name.
  func roles() throws(CommandError) -> [RoleInfo] {
    try query(
      RoleInfo.self,
      """
      SELECT r.rolname AS name, r.rolcanlogin AS login, r.rolsuper AS superuser, r.rolcreatedb AS createdb,
        r.rolcreaterole AS createrole, r.rolpassword IS NOT NULL AS password,
        ARRAY(SELECT g.rolname::text FROM pg_catalog.pg_auth_members m JOIN pg_catalog.pg_roles g ON g.oid = m.roleid
          WHERE m.member = r.oid ORDER BY 1) AS roles
      FROM pg_catalog.pg_roles r ORDER BY 1
      """)
  }

  /// Returns the names of the databases, sorted.
  func databases() throws(CommandError) -> [String] {
    struct Row: Decodable { var datname: String }
    return try query(Row.self, "SELECT datname FROM pg_catalog.pg_database ORDER BY 1").map(\.datname)
  }

  /// Returns the tokens that the cluster has issued, and that the caller may see.
  func tokens() throws(CommandError) -> [TokenInfo] {
    struct Listing: Decodable { var tokens: [TokenInfo] }
    return try decode(Listing.self, "/v1/tokens").tokens
  }
}
