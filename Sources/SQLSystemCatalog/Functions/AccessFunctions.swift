import FSSQLCatalog
import FSSQLFunctions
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
      addInquiry("has_\(kind.rawValue)_privilege") { principal, value, type, request, session in
        guard let object = try Securable.find(kind, value, type, session) else { return nil }
        let name = request.hasSuffix(Self.grantOption) ? String(request.dropLast(Self.grantOption.count)) : request
        // PostgreSQL still accepts this former privilege, which nobody has.
        guard kind != .table || name != "rule" else { return false }
        guard let privilege = Privileges(name: name), kind.privileges.contains(privilege) else {
          throw SQLError.invalidParameter("unrecognized privilege type: \"\(request)\"")
        }
        guard principal.name != AccessList.Item.everyone else {
          return name == request
            && principal.policy.list(of: object).items.contains {
              $0.grantee == principal.name && $0.privileges.contains(privilege)
            }
        }
        return name == request
          ? principal.privileges(on: object).contains(privilege)
          : !principal.grantor(of: privilege, on: object).privileges.isEmpty
      }
    }
    addInquiry("has_language_privilege") { principal, value, type, request, _ in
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
    addInquiry("pg_has_role") { principal, value, type, request, session in
      guard let role = try principal.policy.role(value, type) else { return nil }
      let adminOptions = ["usage", "member"].flatMap { [$0 + Self.grantOption, $0 + " with admin option"] }
      guard !adminOptions.contains(request) else { return principal.hasAdminOption(on: role.name) }
      guard request == "usage" || request == "member" else {
        throw SQLError.invalidParameter("unrecognized privilege type: \"\(request)\"")
      }
      return principal.inherits(role.name, in: session.database.oid)
        || request == "member" && principal.isMember(of: role.name)
    }
  }

  /// Returns a row for each privilege of an item such as `alice=r*w/admin`. Throws 22P02.
  private static func explode(_ item: Datum) throws -> [[Datum]] {
    var parts: [[UInt8]] = [[]]
    var isQuoted = false
    var rest = (item.isNull ? [] : item.bytes)[...]
    while let byte = rest.popFirst() {
      if byte.is("\""), isQuoted, rest.first == byte {
        parts[parts.count - 1].append(rest.removeFirst())
      } else if byte.is("\"") {
        isQuoted.toggle()
      } else if !isQuoted, byte.is("=") || byte.is("/"), parts.count < 3 {
        parts.append([])
      } else {
        parts[parts.count - 1].append(byte)
      }
    }
    guard parts.count == 3 else { throw SQLError(.invalidTextRepresentation, "invalid input syntax for type aclitem") }
    let letters = String(utf8: parts[1])
    let grantee: Datum = parts[0].isEmpty ? .int(0) : SystemView.roleOID(String(utf8: parts[0]))
    let grantor = SystemView.roleOID(String(utf8: parts[2]))
    return Privileges.all.filter { letters.contains($0.letter) }.map { privilege -> [Datum] in
      let isGrantable = letters.drop { $0 != privilege.letter }.dropFirst().first == "*"
      return [grantor, grantee, .text(privilege.name), .bool(isGrantable)]
    }
  }

  private static let grantOption = " with grant option"

  /// Adds the forms `(user, object, privileges)` and `(object, privileges)`, in which the user and the object are names or OIDs.
  /// The result is true if `test` is for any of the privileges, and null if the object's OID does not exist.
  private mutating func addInquiry(
    _ name: String,
    _ test: @escaping @Sendable (Principal, Datum, SQLType, _ request: String, SessionState) throws -> Bool?
  ) {
    for user in [[], [SQLType.name], [.oid]] {
      for object in [name == "pg_has_role" ? SQLType.name : .text, .oid] {
        add(name, user + [object, .text], .bool, .stable) { call in
          let policy = try call.session.access.currentPolicy()
          let role: String
          if user.isEmpty {
            role = call.session.user
          } else if user == [.name], name != "pg_has_role", call[0].string == AccessList.Item.everyone {
            role = AccessList.Item.everyone
          } else {
            // An OID that is no role's has only the privileges of PUBLIC.
            role = try policy.role(call[0], user[0])?.name ?? AccessList.Item.everyone
          }
          let results = try call[user.count + 1].string.split(separator: ",").map { request in
            let words = request.split(separator: " ").joined(separator: " ").asciiLowercased
            return try test(Principal(role, in: policy), call[user.count], object, words, call.session)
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

extension Securable {
  /// Returns nil for an OID that does not exist, and throws for such a name.
  fileprivate static func find(_ kind: SecurableKind, _ value: Datum, _ type: SQLType, _ session: SessionState) throws
    -> Securable?
  {
    let names = try session.names()
    func matches(_ oid: OID, _ name: String) -> Bool { type == .oid ? oid == value.int : name == value.string }
    let (found, state): (Securable?, SQLState)
    switch kind {
    case .database:
      found = try session.databases().first { matches($0.oid, $0.name) }.map(Securable.init)
      state = .invalidCatalogName
    case .schema:
      let schema = type == .oid ? names.catalog.schema(OID(value.int)) : names.catalog.schema(named: value.string)
      found = schema.map(session.securable)
      state = .invalidSchemaName
    case .function:
      let oid = try type == .oid ? OID(value.int) : session.oid(named: value.string, as: .regprocedure)
      let builtIn = ImplementedBuiltins.function(oid).map {
        RoutineDescriptor(
          oid: oid, schema: SchemaDescriptor.system.oid, name: $0.name, owner: Role.administratorName, kind: .function,
          language: .sql, source: "")
      }
      return (builtIn ?? names.catalog.routine(oid)).map { Securable($0, in: session.transaction.database) }
    case .type:
      let oid = try type == .oid ? OID(value.int) : session.oid(named: value.string, as: .regtype)
      return names.catalog.type(oid).map { Securable($0, in: session.transaction.database) }
    case .table, .view, .sequence:
      let relation =
        try type == .oid ? names.catalog.relation(OID(value.int)) : names.relation(Syntax.Name(text: value.string))
      if let relation, kind == .sequence, relation.kind != .sequence {
        throw SQLError.wrongKind(Syntax.Name(name: relation.identity.name), .sequence)
      }
      return relation.map(session.securable)
    }
    guard found != nil || type == .oid else {
      throw SQLError(state, "\(kind.rawValue) \"\(value.string)\" does not exist")
    }
    return found
  }
}
