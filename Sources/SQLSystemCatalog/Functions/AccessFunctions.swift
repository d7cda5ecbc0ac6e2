import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

// Functions that inquire about privileges.

extension FunctionTable {
  mutating func addAccessFunctions() {
    for kind in [SecurableKind.table, .sequence, .schema, .database] {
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
