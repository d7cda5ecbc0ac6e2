import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

// Functions that inquire about privileges.

extension FunctionTable {
  mutating func addAccessFunctions() {
    let grant = [
      Field("grantor", .oid), Field("grantee", .oid), Field("privilege_type", .text), Field("is_grantable", .bool),
    ]
    addRows("aclexplode", [.textArray], .record, fields: grant) { try $0[0].array.elements.flatMap(Self.explode) }
    for kind in [SecurableKind.table, .sequence, .schema, .database, .type, .function] {
      addInquiry("has_\(kind.rawValue)_privilege") { principal, values, type, request, session in
        guard let object = try Securable.find(kind, values[0], type, session) else { return nil }
        // PostgreSQL still accepts this former privilege, which nobody has.
        guard kind != .table || request != "rule" && request != "rule" + Self.grantOption else { return false }
        return try Self.holds(request, among: kind.laterPrivileges, principal, on: object, column: nil)
      }
    }
    addColumnInquiries()
    for type in [SQLType.oid, .text] {
      add("row_security_active", [type], .bool, .stable) { call in
        guard case .table(let table)? = try Relation.find(call[0], type, call.session) else { return .bool(false) }
        let access = call.session.access
        return .bool(
          access.principal(in: try access.currentPolicy()).policies(of: table, in: call.session.identity.database.oid)
            != nil)
      }
    }
    addInquiry("has_language_privilege") { principal, values, type, request, _ in
      let value = values[0]
      let language = BuiltInLanguage.allCases.first {
        type == .oid ? $0.rawValue == value.int : $0.name == value.string
      }
      guard language != nil || type == .oid else {
        throw SQLError(.undefinedObject, "language \"\(value.string)\" does not exist")
      }
      guard request == "usage" || request == "usage" + Self.grantOption else {
        throw SQLError.invalidParameter("unrecognized privilege type: \"\(request)\"")
      }
      return language.map { _ in principal.isSuperuser || request == "usage" }
    }
    addInquiry("pg_has_role") { principal, values, type, request, session in
      guard let role = try principal.policy.role(values[0], type) else { return nil }
      let adminOptions = ["usage", "member", "set"].flatMap { [$0 + Self.grantOption, $0 + " with admin option"] }
      guard !adminOptions.contains(request) else { return principal.hasAdminOption(on: role.name) }
      guard request != "set" else { return principal.canSetRole(role.name) }
      guard request == "usage" || request == "member" else {
        throw SQLError.invalidParameter("unrecognized privilege type: \"\(request)\"")
      }
      return principal.inherits(role.name, in: session.identity.database.oid)
        || request == "member" && principal.isMember(of: role.name)
    }
  }

  /// Adds the inquiries about kinds of objects on which FileStore has no grants. Only superusers have these privileges.
  mutating func addInquiriesWithoutGrants() {
    @Sendable func check(_ request: String, isAmong valid: [String]) throws {
      guard valid.contains(where: { request == $0 || request == $0 + Self.grantOption }) else {
        throw SQLError.invalidParameter("unrecognized privilege type: \"\(request)\"")
      }
    }
    addInquiry("has_parameter_privilege", objects: [.text]) { principal, _, _, request, _ in
      try check(request, isAmong: ["set", "alter system"])
      return principal.isSuperuser
    }
    let kinds = [("tablespace", "tablespace"), ("server", "server"), ("foreign_data_wrapper", "foreign-data wrapper")]
    for (kind, noun) in kinds {
      addInquiry("has_\(kind)_privilege") { principal, values, type, request, _ in
        try check(request, isAmong: [kind == "tablespace" ? "create" : "usage"])
        let defaultTablespace: Datum = type == .oid ? .integer(SystemTable.defaultTablespace) : .text("pg_default")
        if kind == "tablespace", values[0] == defaultTablespace { return principal.isSuperuser }
        guard type == .oid else { throw SQLError(.undefinedObject, "\(noun) \"\(values[0].string)\" does not exist") }
        return nil
      }
    }
  }

  private mutating func addColumnInquiries() {
    addInquiry("has_any_column_privilege") { principal, values, type, request, session in
      guard let relation = try Relation.find(values[0], type, session) else { return nil }
      let object = session.access.securable(relation)
      let columns: [UInt16?] = relation.columns.map { $0.id }
      return try ([nil] + columns).contains {
        try Self.holds(request, among: .ofColumns, principal, on: object, column: $0)
      }
    }
    for columnType in [SQLType.text, .int2] {
      addInquiry("has_column_privilege", part: [columnType]) { principal, values, type, request, session in
        guard let relation = try Relation.find(values[0], type, session) else { return nil }
        let wanted = values[1]
        let column = relation.columns.first {
          columnType == .text ? $0.name === wanted.string : Int64($0.id) == wanted.int
        }
        // A system column has the privileges of the whole table.
        let systemNumbers = -Int64(SystemColumnNames.all.count)..<0
        let isSystemColumn =
          columnType == .text ? SystemColumnNames.all.contains(wanted.string) : systemNumbers.contains(wanted.int)
        guard column != nil || isSystemColumn && relation.hasSystemColumns else {
          guard columnType == .text, !wanted.string.hasPrefix("........pg.dropped.") else { return nil }
          throw SQLError(
            .undefinedColumn, "column \"\(wanted.string)\" of relation \"\(relation.identity.name)\" does not exist")
        }
        return try Self.holds(
          request, among: .ofColumns, principal, on: session.access.securable(relation), column: column?.id)
      }
    }
  }

  /// `request` is a privilege in lower case, which can have the grant option. Throws 22023 unless it is one of the `valid` ones.
  private static func holds(
    _ request: String, among valid: Privileges, _ principal: Principal, on object: Securable, column: UInt16?
  ) throws -> Bool {
    let name = request.hasSuffix(grantOption) ? String(request.dropLast(grantOption.count)) : request
    guard let privilege = Privileges(name: name), valid.contains(privilege) else {
      throw SQLError.invalidParameter("unrecognized privilege type: \"\(request)\"")
    }
    guard name == request else {
      return !principal.grantor(of: privilege, on: object, column: column).privileges.isEmpty
    }
    guard principal.name != AccessList.Item.everyone else {
      let list = principal.policy.list(of: object)
      return (list.items(on: nil) + list.items(on: column)).contains {
        $0.grantee == principal.name && $0.privileges.contains(privilege)
      }
    }
    if privilege == .maintain { return principal.maintains(object) }
    let held: Privileges =
      column.map { principal.privileges(on: object, column: $0) } ?? principal.privileges(on: object)
    return held.contains(privilege)
  }

  /// Returns a row for each privilege of an item such as `alice=r*w/admin`. Throws 22P02.
  private static func explode(_ item: Datum) throws -> [[Datum]] {
    let parsed = try AccessItem(text: item.isNull ? [] : item.bytes)
    let grantee: Datum = parsed.grantee.isEmpty ? .int(0) : SystemView.roleOID(parsed.grantee)
    return Privileges.all.filter { parsed.privileges.contains($0.letter) }.map { privilege -> [Datum] in
      let isGrantable = parsed.grantable.contains(privilege.letter)
      return [SystemView.roleOID(parsed.grantor), grantee, .text(privilege.name), .bool(isGrantable)]
    }
  }

  private static let grantOption = " with grant option"

  /// Adds the forms `(user, object, privileges)` and `(object, privileges)`, in which the user and the object are names or OIDs.
  /// The result is true if `test` is for any of the privileges, and null if the object's OID does not exist. `test` gets the object,
  /// followed by the arguments that name a `part` of it.
  private mutating func addInquiry(
    _ name: String, objects: [SQLType]? = nil, part: [SQLType] = [],
    _ test: @escaping @Sendable (Principal, [Datum], SQLType, _ request: String, SessionState) throws -> Bool?
  ) {
    for user in [[], [SQLType.name], [.oid]] {
      for object in objects ?? [name == "pg_has_role" ? SQLType.name : .text, .oid] {
        let subject: [SQLType] = [object] + part
        add(name, user + subject + [.text], .bool, .stable) { call in
          let policy = try call.session.access.currentPolicy()
          let role: String
          if user.isEmpty {
            role = call.session.identity.user
          } else if user == [.name], name != "pg_has_role", call[0].string == AccessList.Item.everyone {
            role = AccessList.Item.everyone
          } else {
            // An OID that is no role's has only the privileges of PUBLIC.
            role = try policy.role(call[0], user[0])?.name ?? AccessList.Item.everyone
          }
          let values: [Datum] = subject.indices.map { call[user.count + $0] }
          let results = try call[user.count + subject.count].string.split(separator: ",").map { request in
            let words = request.split(separator: " ").joined(separator: " ").asciiLowercased
            return try test(Principal(role, in: policy), values, object, words, call.session)
          }
          return results.contains(nil) ? .null : .bool(results.contains(true))
        }
      }
    }
  }
}

extension AccessPolicy {
  /// Returns nil for an OID that does not exist, and throws 42704 for such a name.
  fileprivate func role(_ value: Datum, _ type: SQLType) throws -> Role? {
    guard type != .oid else { return roles.first { Role.oid($0.name) == value.int } }
    guard let role = role(named: value.string) else { throw SQLError.noRole(value.string) }
    return role
  }
}

extension Relation {
  /// Returns nil for an OID that does not exist, and throws for such a name.
  fileprivate static func find(_ value: Datum, _ type: SQLType, _ session: SessionState) throws -> Relation? {
    let names = try session.names()
    return try type == .oid ? names.catalog.relation(OID(value.int)) : names.relation(Syntax.Name(text: value.string))
  }
}

extension Securable {
  /// Returns nil for an OID that does not exist, and throws for such a name.
  fileprivate static func find(_ kind: SecurableKind, _ value: Datum, _ type: SQLType, _ session: SessionState) throws
    -> Securable?
  {
    let names = try session.names()
    func matches(_ oid: OID, _ name: String) -> Bool { type == .oid ? oid == value.int : name === value.string }
    let (found, state): (Securable?, SQLState)
    switch kind {
    case .database:
      found = try session.node.databases().first { matches($0.oid, $0.name) }.map(Securable.init)
      state = .invalidCatalogName
    case .schema:
      let schema = type == .oid ? names.catalog.schema(OID(value.int)) : names.catalog.schema(named: value.string)
      found = schema.map(session.access.securable)
      state = .invalidSchemaName
    case .function:
      let oid = try type == .oid ? OID(value.int) : session.oid(named: value.string, as: .regprocedure)
      let database = session.transaction.database
      if let function = ImplementedBuiltins.function(oid) { return Securable(builtIn: function, in: database) }
      return names.catalog.routine(oid).map { Securable($0, in: database) }
    case .type:
      let oid = try type == .oid ? OID(value.int) : session.oid(named: value.string, as: .regtype)
      return names.catalog.type(oid).map { Securable($0, in: session.transaction.database) }
    case .table, .view, .sequence:
      let relation = try Relation.find(value, type, session)
      if let relation, kind == .sequence, relation.kind != .sequence {
        throw SQLError.wrongKind(Syntax.Name(name: relation.identity.name), .sequence)
      }
      return relation.map(session.access.securable)
    }
    guard found != nil || type == .oid else {
      throw SQLError(state, "\(kind.rawValue) \"\(value.string)\" does not exist")
    }
    return found
  }
}
