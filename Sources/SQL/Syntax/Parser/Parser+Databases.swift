import FSCPgQuery
import FSSQLTypes

// CREATE DATABASE, and the settings and comments of databases and roles.

extension Parser {
  static func createDatabase(_ create: PgQuery__CreatedbStmt) throws -> Syntax.Definition {
    var database = Syntax.NewDatabase(name: string(create.dbname) ?? "")
    for option in try distinctOptions(create.n_options, create.options) {
      guard let value = option.values.first else { continue }
      func locale() throws -> String {
        guard TextLocale.exists(value) else {
          throw SQLError(
            .wrongObjectType, "invalid locale name: \"\(value)\"",
            hint: "Use 'C', 'C.UTF-8' or a name like 'en_US.UTF-8'.")
        }
        return value == "POSIX" ? "C" : value
      }
      switch option.name {
      case "owner": database.owner = .named(value)
      case "template": database.template = value
      case "lc_collate": database.collate = try locale()
      case "lc_ctype": database.ctype = try locale()
      case "locale":
        let name = try locale()
        database.collate = database.collate ?? name
        database.ctype = database.ctype ?? name
      case "icu_locale": database.icuLocale = value
      case "locale_provider":
        guard ["libc", "icu"].contains(value.asciiLowercased) else {
          throw SQLError(.invalidObjectDefinition, "unrecognized locale provider: \(value)")
        }
        database.usesICU = value.asciiLowercased == "icu"
      // These ask for what every database has anyway.
      case "encoding" where TextEncoding(name: value)?.isUTF8 == true: break
      case "strategy" where ["wal_log", "file_copy"].contains(value.asciiLowercased): break
      default: try apply(option, to: &database.options, in: "CREATE DATABASE")
      }
    }
    return .createDatabase(database)
  }

  private static func distinctOptions(_ count: Int, _ list: NodeList) throws -> [Syntax.Option] {
    let options = try options(count, list)
    guard Set(options.map(\.name)).count == options.count else {
      throw SQLError(.syntaxError, "conflicting or redundant options")
    }
    return options
  }

  private static func apply(_ option: Syntax.Option, to options: inout Syntax.DatabaseOptions, in command: String)
    throws
  {
    let value = option.values.first ?? "DEFAULT"
    func isOn() throws -> Bool {
      guard let isOn = TextFormat.boolean(value) else {
        throw SQLError(.syntaxError, "\(option.name) requires a Boolean value")
      }
      return isOn
    }
    switch (option.name, value) {
    case ("is_template", _): options.isTemplate = try isOn()
    case ("allow_connections", _): options.allowsConnections = try isOn()
    case ("connection_limit", _):
      guard let limit = option.values.isEmpty ? -1 : Int32(value) else {
        throw SQLError(.syntaxError, "connection_limit requires an integer value")
      }
      guard limit >= -1 else { throw SQLError.invalidParameter("invalid connection limit: \(limit)") }
      options.connectionLimit = Int(limit)
    case ("replicas", _): options.replicas = .some(option.values.first)
    case ("tablespace", "pg_default"): break
    default: throw SQLError.unsupported("\(command) with \(option.name) \(value)", at: option.location)
    }
  }

  /// Returns nil for any other statement.
  static func propertyChange(_ pointer: Node) throws -> Syntax.AccessChange? {
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_ALTER_ROLE_SET_STMT:
      let alter = node.alter_role_set_stmt.pointee
      return .changeDefault(
        try defaultChange(alter.setstmt.pointee), role: alter.role.map(role), database: string(alter.database),
        tag: "ALTER ROLE")
    case PG_QUERY__NODE__NODE_ALTER_DATABASE_SET_STMT:
      let alter = node.alter_database_set_stmt.pointee
      return .changeDefault(
        try defaultChange(alter.setstmt.pointee), role: nil, database: string(alter.dbname), tag: "ALTER DATABASE")
    case PG_QUERY__NODE__NODE_ALTER_DATABASE_STMT:
      let alter = node.alter_database_stmt.pointee
      var options = Syntax.DatabaseOptions()
      for option in try distinctOptions(alter.n_options, alter.options) {
        try apply(option, to: &options, in: "ALTER DATABASE")
      }
      return .alterDatabase(string(alter.dbname) ?? "", options)
    case PG_QUERY__NODE__NODE_COMMENT_STMT:
      let comment = node.comment_stmt.pointee
      switch comment.objtype {
      case PG_QUERY__OBJECT_TYPE__OBJECT_DATABASE:
        return .commentOnDatabase(try word(comment.object), string(comment.comment))
      case PG_QUERY__OBJECT_TYPE__OBJECT_ROLE: return .commentOnRole(try word(comment.object), string(comment.comment))
      default: return nil
      }
    default: return nil
    }
  }

  private static func defaultChange(_ set: PgQuery__VariableSetStmt) throws -> Syntax.DefaultChange {
    switch set.kind {
    case PG_QUERY__VARIABLE_SET_KIND__VAR_SET_VALUE:
      return .set(string(set.name) ?? "", values: try nodes(set.n_args, set.args).map(settingValue))
    case PG_QUERY__VARIABLE_SET_KIND__VAR_SET_CURRENT: return .setFromCurrent(string(set.name) ?? "")
    case PG_QUERY__VARIABLE_SET_KIND__VAR_SET_MULTI: throw unsupported("SET TRANSACTION for a role or a database")
    default: return .reset(string(set.name))
    }
  }
}
