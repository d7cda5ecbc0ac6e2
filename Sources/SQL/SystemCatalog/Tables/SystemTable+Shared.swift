import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

// The system tables with the settings, comments and dependents of roles and databases.

extension SystemTable {
  static let sharedTables: [SystemTable] = [
    SystemTable("pg_db_role_setting") { view in
      try listedDefaults(in: view.policy).map { defaults -> Row in
        [
          "setdatabase": .integer(defaults.database), "setrole": defaults.role.map(SystemView.roleOID) ?? .int(0),
          "setconfig": defaults.datum,
        ]
      }
    },
    SystemTable("pg_shdescription") { view in
      try [SystemOID.role, SystemOID.database].flatMap { list -> [Row] in
        try view.sharedComments(in: list).map { comment -> Row in
          ["objoid": .integer(comment.object), "classoid": .integer(list), "description": .text(comment.text)]
        }
      }
    },
    SystemTable("pg_shdepend") { view in try view.node.databases().flatMap { try dependents(in: $0, view) } },
  ]

  /// A database's number of replicas is listed as one of its settings, so that pg_dump writes it in a form that PostgreSQL accepts.
  private static func listedDefaults(in policy: AccessPolicy) -> [SessionDefaults] {
    var all = policy.sessionDefaults
    for (database, choices) in policy.replicaChoices {
      guard let count = choices.count else { continue }
      var own = SessionDefaults(database: database, role: nil, in: policy)
      own.set(ReplicaChoices.parameterName, to: String(count))
      all.removeAll { $0.database == database && $0.role == nil }
      all.append(own)
    }
    return all
  }

  /// Lists the owners of a database and its objects, and the roles in their access lists. Built-in roles are left out.
  private static func dependents(in database: DatabaseDescriptor, _ view: SystemView) throws -> [Row] {
    let session = view.session
    let policy = try view.policy
    var rows: [Row] = []
    func add(_ object: Securable, _ oid: OID, in list: OID) {
      let mentioned: [String] = policy[object.key]?.list?.items.flatMap { [$0.grantee, $0.grantor] } ?? []
      add(oid, in: list, owner: policy.owner(of: object), mentioned: mentioned)
    }
    func add(_ oid: OID, in list: OID, owner: String, mentioned: [String]) {
      for name in Set(mentioned + [owner]).sorted() where name != Role.administratorName {
        guard policy.role(named: name)?.isPredefined == false else { continue }
        rows.append([
          "dbid": .integer(list == SystemOID.database ? 0 : database.oid), "classid": .integer(list),
          "objid": .integer(oid),
          "refclassid": .integer(SystemOID.role), "refobjid": SystemView.roleOID(name),
          "deptype": .text(name == owner ? "o" : list == SystemOID.policy ? "r" : "a"),
        ])
      }
    }
    add(Securable(database), database.oid, in: SystemOID.database)
    for subscription in try SubscriptionStore(session)?.definitions(in: database.oid) ?? [] {
      add(subscription.oid, in: SubscriptionListing.list, owner: subscription.owner, mentioned: [])
    }
    for (oid, list) in policy.defaultLists(in: database) {
      add(oid, in: SystemOID.defaultPrivileges, owner: list.owner, mentioned: list.items.map { $0.grantee })
    }
    var catalog = view.catalog.stored
    var relations = view.sources.userRelations
    if database != session.identity.database {
      guard let table = CatalogTable(database, in: session.node.directory) else { return rows }
      catalog = try session.node.autonomously { try CatalogReader(table, in: $0, session.node).loadCommitted(database) }
      relations = catalog.relations
    }
    for schema in catalog.schemas { add(Securable(schema, in: database), schema.oid, in: SystemOID.namespace) }
    for relation in relations where relation.kind != .index {
      add(Securable(relation, in: database), relation.identity.oid, in: SystemOID.relation)
    }
    for rule in catalog.securedTables.flatMap({ $0.rowSecurity.policies }) {
      add(rule.oid, in: SystemOID.policy, owner: Role.administratorName, mentioned: rule.roles)
    }
    for type in catalog.types { add(Securable(type, in: database), type.oid, in: SystemOID.type) }
    for item in catalog.publications { add(item.oid, in: SystemOID.publication, owner: item.owner, mentioned: []) }
    for addOn in catalog.addOns { add(addOn.oid, in: addOn.kind.list, owner: addOn.owner, mentioned: []) }
    for routine in catalog.routines { add(Securable(routine, in: database), routine.oid, in: SystemOID.routine) }
    for function in RevocableFunctions.all {
      add(Securable(builtIn: function, in: database), function.oid, in: SystemOID.routine)
    }
    return rows
  }
}

extension SystemView {
  /// Returns the comments on the objects of `pg_authid` or `pg_database`.
  func sharedComments(in list: OID) throws -> [(object: OID, text: String)] {
    let policy = try self.policy
    var comments: [(object: OID, text: String)] = []
    for role in list == SystemOID.role ? policy.roles : [] {
      if let text = role.comment { comments.append((Role.oid(role.name), text)) }
    }
    for database in list == SystemOID.database ? try session.node.databases() : [] {
      if let text = DatabaseProperties(of: database, in: policy).comment { comments.append((database.oid, text)) }
    }
    return comments
  }
}

extension SessionDefaults {
  var datum: Datum {
    assignments.isEmpty ? .null : .list(assignments.map { .text("\($0.name)=\($0.value)") }, of: .text)
  }
}
