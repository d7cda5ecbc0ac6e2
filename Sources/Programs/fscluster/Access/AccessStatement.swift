import ArgumentParser

/// The name of a role or of an object, as given on the command line. It is case-sensitive, and is always quoted in SQL.
struct SQLName: ExpressibleByArgument, Equatable {
  let text: String

  init(_ text: String) { self.text = text }

  /// Returns nil unless the name has 1 to 63 bytes. SQL would truncate a longer one, and so might name something else.
  init?(argument: String) {
    guard (1...63).contains(argument.utf8.count) else { return nil }
    text = argument
  }

  var quoted: String { AccessStatement.quote(text, with: "\"") }
}

/// Builds the SQL statements behind `fscluster users`, `roles`, `grant` and `revoke`.
enum AccessStatement {
  /// The attributes of a role. Those that are nil are not mentioned.
  struct Attributes: Equatable {
    enum Password: Equatable {
      case verifier(String)
      case removed
    }

    var login, superuser, createDatabases, createRoles: Bool?
    var password: Password?

    fileprivate var clauses: [String] {
      let flags = [
        ("LOGIN", login), ("SUPERUSER", superuser), ("CREATEDB", createDatabases), ("CREATEROLE", createRoles),
      ]
      let words = flags.compactMap { word, isSet in isSet.map { $0 ? word : "NO" + word } }
      return switch password {
      case .verifier(let verifier): words + ["PASSWORD " + quote(verifier, with: "'")]
      case .removed: words + ["PASSWORD NULL"]
      case nil: words
      }
    }
  }

  enum Privilege: String, CaseIterable {
    case select, insert, update, delete, truncate, references, usage, create, connect, all
  }

  /// The objects of a grant. Tables and sequences are in `schema`.
  enum Objects: Equatable {
    case database(SQLName)
    case schema(SQLName)
    case tables([SQLName], schema: SQLName)
    case sequences([SQLName], schema: SQLName)
    case allTables(schema: SQLName)
    case allSequences(schema: SQLName)

    fileprivate var clause: String {
      func qualified(_ names: [SQLName], _ schema: SQLName) -> String {
        names.map { "\(schema.quoted).\($0.quoted)" }.joined(separator: ", ")
      }
      return switch self {
      case .database(let name): "DATABASE \(name.quoted)"
      case .schema(let name): "SCHEMA \(name.quoted)"
      case .tables(let names, let schema): "TABLE \(qualified(names, schema))"
      case .sequences(let names, let schema): "SEQUENCE \(qualified(names, schema))"
      case .allTables(let schema): "ALL TABLES IN SCHEMA \(schema.quoted)"
      case .allSequences(let schema): "ALL SEQUENCES IN SCHEMA \(schema.quoted)"
      }
    }
  }

  /// What is granted or revoked.
  enum Granted: Equatable {
    case roles([SQLName])
    case privileges([Privilege], on: Objects)

    var clause: String {
      switch self {
      case .roles(let roles): list(roles)
      case .privileges(let privileges, let objects):
        privileges.map { $0.rawValue.uppercased() }.joined(separator: ", ") + " ON " + objects.clause
      }
    }

    /// The name of the right to pass the grant on.
    fileprivate var option: String { if case .roles = self { "ADMIN OPTION" } else { "GRANT OPTION" } }
  }

  static func create(_ role: SQLName, _ attributes: Attributes, memberOf roles: [SQLName]) -> String {
    let membership = roles.isEmpty ? [] : ["IN ROLE " + list(roles)]
    return (["CREATE ROLE", role.quoted] + attributes.clauses + membership).joined(separator: " ")
  }

  static func alter(_ role: SQLName, _ attributes: Attributes) -> String {
    (["ALTER ROLE", role.quoted] + attributes.clauses).joined(separator: " ")
  }

  static func drop(_ role: SQLName) -> String { "DROP ROLE \(role.quoted)" }

  /// Returns the statements that give a role's objects in one database to `heir`, and then revoke its privileges there.
  static func release(_ role: SQLName, to heir: SQLName) -> [String] {
    ["REASSIGN OWNED BY \(role.quoted) TO \(heir.quoted)", "DROP OWNED BY \(role.quoted)"]
  }

  /// The grantee `public` means all roles, as it does in SQL even when it is quoted.
  static func grant(_ granted: Granted, to grantees: [SQLName], withOption: Bool) -> String {
    "GRANT \(granted.clause) TO \(list(grantees))" + (withOption ? " WITH \(granted.option)" : "")
  }

  static func revoke(_ granted: Granted, from grantees: [SQLName], onlyOption: Bool, cascades: Bool) -> String {
    "REVOKE " + (onlyOption ? "\(granted.option) FOR " : "") + "\(granted.clause) FROM \(list(grantees))"
      + (cascades ? " CASCADE" : "")
  }

  /// Returns a query for the `name` of each object on which the caller cannot grant or revoke the privileges.
  static func ungrantable(_ privileges: [Privilege], on objects: Objects) -> String {
    func literals(_ names: [SQLName]) -> String { names.map { quote($0.text, with: "'") }.joined(separator: ", ") }
    func relations(_ condition: String, _ schema: SQLName) -> String {
      "relname AS name FROM pg_catalog.pg_class WHERE \(condition) AND relnamespace = "
        + "(SELECT n.oid FROM pg_catalog.pg_namespace n WHERE nspname = \(literals([schema])))"
    }
    let (kind, source) =
      switch objects {
      case .database(let name):
        ("database", "datname AS name FROM pg_catalog.pg_database WHERE datname = \(literals([name]))")
      case .schema(let name):
        ("schema", "nspname AS name FROM pg_catalog.pg_namespace WHERE nspname = \(literals([name]))")
      case .tables(let names, let schema): ("table", relations("relname IN (\(literals(names)))", schema))
      case .sequences(let names, let schema): ("sequence", relations("relname IN (\(literals(names)))", schema))
      case .allTables(let schema): ("table", relations("relkind IN ('r', 'v')", schema))
      case .allSequences(let schema): ("sequence", relations("relkind = 'S'", schema))
      }
    let all: [Privilege] =
      switch objects {
      case .database: [.connect, .create]
      case .schema: [.usage, .create]
      case .tables, .allTables: [.select, .insert, .update, .delete, .truncate, .references]
      case .sequences, .allSequences: [.select, .update, .usage]
      }
    let tests = (privileges == [.all] ? all : privileges).map {
      "has_\(kind)_privilege(oid, '\($0) with grant option')"
    }
    return "SELECT \(source) AND NOT (\(tests.joined(separator: " AND ")))"
  }

  private static func list(_ names: [SQLName]) -> String { names.map(\.quoted).joined(separator: ", ") }

  /// Works on scalars, because a quotation mark that is followed by a combining mark is not a `Character` of its own.
  fileprivate static func quote(_ text: String, with mark: Unicode.Scalar) -> String {
    var quoted = String.UnicodeScalarView([mark])
    for scalar in text.unicodeScalars { quoted += scalar == mark ? [mark, mark] : [scalar] }
    quoted.append(mark)
    return String(quoted)
  }
}
