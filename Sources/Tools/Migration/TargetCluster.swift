import FSPGClient

/// Creates, finds and drops the databases of FileStore.
struct TargetCluster {
  private let address: PGConnectionString
  private let session: MigratedDatabase

  init(_ options: MigrationOptions) throws {
    address = options.target
    // FileStore gives its default database to a client that asks for this one.
    session = try MigratedDatabase(.target, address, database: "postgres")
  }

  /// Connects to the target database. Returns nil if it does not exist.
  func existingDatabase() throws -> MigratedDatabase? {
    guard try session.has("pg_database WHERE datname = \(PGQuoting.literal(address["dbname"] ?? ""))") else {
      return nil
    }
    return try MigratedDatabase(.target, address)
  }

  /// Creates a database with the locale of `model`, or with the default one.
  func create(_ name: String, like model: MigratedDatabase?) throws {
    let statement = try model.map { try RoleDefinitions.createDatabaseStatement(name, like: $0) }
    try session.query(statement ?? "CREATE DATABASE \(PGQuoting.identifier(name))")
  }

  func drop(_ name: String) throws {
    try session.query("DROP DATABASE IF EXISTS \(PGQuoting.identifier(name)) WITH (FORCE)")
  }
}
