import FSEncoding
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Translates the bodies of `POST /v1/tables` and `PATCH /v1/tables/{table}` into SQL (Docs/API.md, section 2).
struct DefinitionStatements {
  /// The members of an object. Each must be taken before `finish`.
  private struct Members {
    private var members: [JSONValue.Member]

    init(_ json: JSONValue) throws {
      guard case .object(let members) = json else { throw invalid("A description or a change must be a JSON object.") }
      self.members = members
    }

    mutating func take(_ name: String) -> JSONValue? {
      members.firstIndex { $0.name === name }.map { members.remove(at: $0).value }
    }

    mutating func text(_ name: String) throws -> String? {
      guard let value = take(name) else { return nil }
      guard case .string(let text) = value, !text.utf8.contains(0) else { throw invalid("\(name) must be a string.") }
      return text
    }

    mutating func flag(_ name: String) throws -> Bool? {
      guard let value = take(name) else { return nil }
      guard case .bool(let flag) = value else { throw invalid("\(name) must be true or false.") }
      return flag
    }

    mutating func list(_ name: String) throws -> [JSONValue] {
      guard case .array(let elements)? = take(name), !elements.isEmpty else {
        throw invalid("\(name) must be an array that is not empty.")
      }
      return elements
    }

    mutating func name(_ member: String = "name") throws -> String { try Self.name(take(member), in: member) }
    mutating func identifier(_ member: String = "name") throws -> String { Quoting.identifier(try name(member)) }

    mutating func identifiers(_ member: String) throws -> String {
      "(" + (try list(member).map { Quoting.identifier(try Self.name($0, in: member)) }.joined(separator: ", ")) + ")"
    }

    static func name(_ value: JSONValue?, in member: String) throws -> String {
      guard case .string(let name)? = value, Name(name).isValid else {
        throw invalid("\(member) needs a name of 1 to 63 bytes.")
      }
      return name
    }

    func finish() throws {
      if let unknown = members.first { throw invalid("The member \"\(unknown.name)\" is not known here.") }
    }
  }

  private let schema: String
  private(set) var table: String
  /// Whether the type `json` stays `json`, as in typed storage, instead of becoming `jsonb`.
  var keepsJSONText = false
  /// Looks up a type in the catalog. It is set by `alter`.
  private var resolveType: ((Syntax.TypeName) throws -> SQLType)?
  /// The type of each column after the changes so far, which determines the form of its `default`. Never iterated.
  private var columnTypes: [Name: String] = [:]

  init(schema: String, table: String) {
    self.schema = schema
    self.table = table
  }

  var qualifiedName: String { qualified(Quoting.identifier(table)) }
  private func qualified(_ identifier: String) -> String { Quoting.identifier(schema) + "." + identifier }

  /// Returns whether a description has a member.
  static func has(_ member: String, in json: JSONValue) -> Bool {
    var members = try? Members(json)
    return members?.take(member) != nil
  }

  /// Returns whether a description has a member that concerns the expiry of rows.
  static func hasExpiry(_ json: JSONValue) -> Bool {
    ["expiry_column", "expiry_interval", "expiry_paused"].contains { has($0, in: json) }
  }

  mutating func create(_ json: JSONValue) throws -> String {
    var members = try Members(json)
    guard try members.flag("sql") != false else {
      throw invalid("sql can only be true. Omit it for the default format.")
    }
    table = try members.name()
    let columns = try members.list("columns").map { element in
      var members = try Members(element)
      let text = try column(&members)
      try members.finish()
      return text
    }
    let key = try members.identifiers("primary_key")
    var sharding = Sharding()
    let options = try options(&members, applyingTo: &sharding)
    try sharding.validate()
    var parameters = sharding.isDefault ? [] : [options]
    if let column = members.take("expiry_column") { parameters.append(try expiryParameter(column)) }
    if let interval = try members.text("expiry_interval") {
      parameters.append("expiry_interval = " + Quoting.literal(interval))
    }
    if try members.flag("expiry_paused") == true { parameters.append("expiry_paused = true") }
    try members.finish()
    return "CREATE TABLE \(qualifiedName) (\(columns.joined(separator: ", ")), PRIMARY KEY \(key))"
      + (parameters.isEmpty ? "" : " WITH (\(parameters.joined(separator: ", ")))")
  }

  private func expiryParameter(_ column: JSONValue) throws -> String {
    "expiry_column = " + Quoting.literal(try Members.name(column, in: "expiry_column"))
  }

  /// Checks the members that are options for sharding, and returns them as storage parameters.
  private func options(_ members: inout Members, applyingTo sharding: inout Sharding) throws -> String {
    var parameters: [String] = []
    for option in Sharding.Option.allCases {
      guard let value = members.take(option.rawValue) else { continue }
      try sharding.set(option, to: value)
      // As for typed storage, the default stands for the database's number. Clients send it for every table.
      if option == .replicas, sharding.replicas == TableDescription.defaultReplicas {
        sharding.reset(option)
        continue
      }
      let text = if case .string(let text) = value { text } else { String(utf8: value.bytes) }
      parameters.append("\(option.rawValue) = \(Quoting.literal(text))")
    }
    return parameters.joined(separator: ", ")
  }

  mutating func alter(
    _ json: JSONValue, columns: [(name: String, type: SQLType)],
    resolveType: @escaping (Syntax.TypeName) throws -> SQLType
  ) throws -> [String] {
    self.resolveType = resolveType
    for column in columns {
      columnTypes[Name(column.name)] = column.type == .json ? "jsonb" : column.type.base.displayName
    }
    var body = try Members(json)
    let changes = try body.list("changes")
    try body.finish()
    return try changes.enumerated().map { position, change in
      do {
        var members = try Members(change)
        let statement = try statement(&members)
        try members.finish()
        return statement
      } catch let error as Rejection { throw error.of(operation: position) }
    }
  }

  private mutating func statement(_ change: inout Members) throws -> String {
    let alter = "ALTER TABLE \(qualifiedName) "
    switch try change.text("op") {
    case "add_column": return alter + "ADD COLUMN " + (try column(&change))
    case "drop_column": return alter + "DROP COLUMN " + (try change.identifier())
    case "rename_column":
      let old = try change.name()
      let new = try change.name("to")
      let renamedType = columnTypes[Name(old)]
      columnTypes[Name(new)] = renamedType
      return alter + "RENAME COLUMN \(Quoting.identifier(old)) TO \(Quoting.identifier(new))"
    case "alter_column": return alter + (try columnChanges(&change))
    case "add_index":
      let kind = try change.flag("unique") == true ? "UNIQUE " : ""
      return "CREATE \(kind)INDEX \(try change.identifier()) ON \(qualifiedName) \(try change.identifiers("columns"))"
    case "drop_index": return "DROP INDEX " + qualified(try change.identifier())
    case "add_check":
      return alter + "ADD CONSTRAINT \(try change.identifier()) CHECK \(try expression(change.text("condition") ?? ""))"
    case "add_foreign_key":
      let actions = [ForeignKeyAction.noAction, .restrict, .cascade, .setNull, .setDefault].map(\.sql)
      let action = try change.text("on_delete")?.uppercased() ?? actions[0]
      guard actions.contains(action) else {
        throw invalid("on_delete must be one of: \(actions.joined(separator: ", ").lowercased()).")
      }
      return alter + "ADD CONSTRAINT \(try change.identifier()) FOREIGN KEY \(try change.identifiers("columns")) "
        + "REFERENCES \(qualified(try change.identifier("references"))) ON DELETE \(action)"
    case "drop_constraint": return alter + "DROP CONSTRAINT " + (try change.identifier())
    case "set_replicas":
      guard let value = change.take("replicas") else {
        throw invalid("set_replicas needs replicas: a number, or null.")
      }
      guard value != .null else { return alter + "RESET (replicas)" }
      var checked = Sharding()
      try checked.set(.replicas, to: value)
      return alter + "SET (replicas = \(String(utf8: value.bytes)))"
    case "set_expiry":
      guard let column = change.take("expiry_column") else {
        throw invalid("set_expiry needs expiry_column: the name of a column, or null.")
      }
      return alter + (column == .null ? "RESET (expiry_column)" : "SET (\(try expiryParameter(column)))")
    case "rename":
      table = try change.name("to")
      return alter + "RENAME TO " + Quoting.identifier(table)
    default:
      throw invalid(
        "op must be add_column, drop_column, rename_column, alter_column, add_index, drop_index, add_check, add_foreign_key, "
          + "drop_constraint, set_replicas, set_expiry or rename.")
    }
  }

  private mutating func column(_ members: inout Members) throws -> String {
    let unquoted = try members.name()
    let name = Quoting.identifier(unquoted)
    guard let type = try type(&members) else { throw invalid("Column \(name) needs a type.") }
    columnTypes[Name(unquoted)] = type
    let defaultValue = try defaultValue(&members, type: type)
    return "\(name) \(type)" + (try members.flag("nullable") == true ? "" : " NOT NULL")
      + (defaultValue.map { " DEFAULT " + $0 } ?? "")
  }

  private mutating func columnChanges(_ members: inout Members) throws -> String {
    let unquoted = try members.name()
    let name = Quoting.identifier(unquoted)
    let type = try type(&members)
    let newType: String? = type ?? columnTypes[Name(unquoted)]
    columnTypes[Name(unquoted)] = newType
    let changes = [
      try type.map { "TYPE \($0) USING \(name)::\(try withoutModifier($0))" },
      try defaultValue(&members, type: newType).map { $0 == "NULL" ? "DROP DEFAULT" : "SET DEFAULT " + $0 },
      try members.flag("nullable").map { $0 ? "DROP NOT NULL" : "SET NOT NULL" },
    ].compactMap(\.self)
    guard !changes.isEmpty else { throw invalid("alter_column needs type, nullable or default.") }
    return changes.map { "ALTER COLUMN \(name) \($0)" }.joined(separator: ", ")
  }

  /// An explicit cast to a type with a length would cut values silently, and so would one to a domain over such a type.
  private func withoutModifier(_ type: String) throws -> String {
    guard case .cast(_, let parsed) = try Parser.expression(text: "NULL::" + type).kind else { return type }
    let brackets = parsed.isArray ? "[]" : ""
    if let named = try resolveType?(Syntax.TypeName(name: parsed.name)), named.baseModifier >= 0 {
      return named.base.displayName(modifier: -1) + brackets
    }
    return [parsed.name.schema, parsed.name.name].compactMap { $0.map(Quoting.identifier) }.joined(separator: ".")
      + brackets
  }

  private func type(_ members: inout Members) throws -> String? {
    let name = try members.text("type")
    if let text = try members.text("sql_type") {
      guard !text.contains("--"), case .cast(let operand, _) = try Parser.expression(text: "NULL::" + text).kind,
        case .null = operand.kind
      else {
        throw invalid("sql_type must be the name of a type.")
      }
      return text
    }
    return try name.map { name in
      guard let type = ColumnType(name: name) else {
        throw invalid("\(name) is not a type of the row API. Give the types of SQL in sql_type.")
      }
      return type == .json && !keepsJSONText ? "jsonb" : SQLType(type).displayName
    }
  }

  private func defaultValue(_ members: inout Members, type: String?) throws -> String? {
    if let text = try members.text("sql_default") { return try expression(text) }
    return try members.take("default").map { value in
      guard value != .null else { return "NULL" }
      guard case .string(let text) = value, type != "jsonb", type != "json" || !keepsJSONText else {
        return Quoting.literal(String(utf8: value.bytes))
      }
      guard !text.utf8.contains(0) else { throw invalid("A default cannot contain NUL.") }
      return type == "bytea" ? "pg_catalog.decode(\(Quoting.literal(text)), 'base64')" : Quoting.literal(text)
    }
  }

  private func expression(_ text: String) throws -> String {
    _ = try Parser.expression(text: text)
    return "(\(text)\n)"
  }
}

private func invalid(_ detail: String) -> Rejection { Rejection(.invalidArgument, detail) }
