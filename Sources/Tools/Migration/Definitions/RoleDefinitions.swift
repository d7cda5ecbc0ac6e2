/// The definitions that pg_dump leaves out: the roles, and the properties of the database under its new name.
struct RoleDefinitions {
  private struct Entry {
    /// The role that the definition changes for the whole cluster, or an empty string.
    let role: String
    let definition: ObjectDefinition
  }

  private let entries: [Entry]

  // Each query returns the role, the label, the statement, and whether the definition is advisory.
  private static let roles = """
    SELECT rolname, 'ROLE ' || rolname, concat_ws(' ', 'CREATE ROLE', quote_ident(rolname),
      CASE WHEN rolsuper THEN 'SUPERUSER' END, CASE WHEN NOT rolinherit THEN 'NOINHERIT' END,
      CASE WHEN rolcreaterole THEN 'CREATEROLE' END, CASE WHEN rolcreatedb THEN 'CREATEDB' END,
      CASE WHEN rolcanlogin THEN 'LOGIN' END, CASE WHEN rolreplication THEN 'REPLICATION' END,
      CASE WHEN rolbypassrls THEN 'BYPASSRLS' END, 'CONNECTION LIMIT ' || nullif(rolconnlimit, -1),
      CASE WHEN rolpassword LIKE 'SCRAM-SHA-256$%' THEN 'PASSWORD ' || quote_literal(rolpassword) END,
      'VALID UNTIL ' || quote_literal(rolvaliduntil),
      format('; COMMENT ON ROLE %I IS ', rolname) || quote_literal(shobj_description(oid, 'pg_authid'))), false
    """
  /// From version 16 on, a member can have a role from several grantors, and has an option if any of them gave it. The options INHERIT
  /// and SET are written only if they differ from the meaning in version 15. A predefined role that FileStore lacks gives rights
  /// over machinery that it lacks too.
  private static let memberships = """
    SELECT r.rolname, format('MEMBERSHIP %s in %s', r.rolname, g.rolname),
      format('GRANT %I TO %I%s', g.rolname, r.rolname, ' WITH ' || nullif(concat_ws(', ',
        CASE WHEN bool_or(m.admin_option) THEN 'ADMIN OPTION' END,
        'INHERIT ' || nullif(bool_or((to_jsonb(m) ->> 'inherit_option')::bool), r.rolinherit),
        'SET ' || nullif(bool_or((to_jsonb(m) ->> 'set_option')::bool), true)), '')), g.rolname ~ '^pg_'
    FROM pg_auth_members m JOIN pg_roles r ON r.oid = m.member JOIN pg_roles g ON g.oid = m.roleid
    WHERE r.rolname !~ '^pg_' GROUP BY r.rolname, r.rolinherit, g.rolname ORDER BY 2, 3
    """
  /// A search path is stored as a list of identifiers, and each needs a literal of its own. The settings of all roles become those
  /// of the database, and come first so that the database's own replace them.
  ///
  /// A setting is advisory unless it is in a category that changes the meaning of statements, and can apply to a session of this
  /// database. The others tune PostgreSQL or its log.
  private static let settings = """
    SELECT CASE WHEN setdatabase = 0 THEN rolname END, format('SETTING %s of %s', name, coalesce(rolname, 'the database')),
      format('ALTER %s SET %I = %s',
        CASE WHEN setrole = 0 THEN format('DATABASE %I', $1::text) WHEN setdatabase = 0 THEN format('ROLE %I', rolname)
          ELSE format('ROLE %I IN DATABASE %I', rolname, $1::text) END,
        name,
        coalesce((
          SELECT string_agg(quote_literal(coalesce(replace(part[1], '""', '"'), lower(part[2]))), ', ')
          FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^", ]+)', 'g') part WHERE name = 'search_path'), quote_literal(value))),
      setrole <> 0 AND NOT (rolcanlogin AND has_database_privilege(r.oid, current_database(), 'CONNECT'))
        OR name ~ '^(vacuum_|gin_|lc_messages$|default_table|default_toast|temp_tablespaces$)'
        OR name NOT IN (SELECT s.name FROM pg_settings s WHERE s.category ~ 'Statement Behavior|Locale and Formatting|Compatibility')
    FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole, unnest(setconfig) setting,
      split_part(setting, '=', 1) name, substr(setting, length(name) + 2) value
    WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())) ORDER BY setdatabase, 2
    """
  private static let properties = """
    SELECT '', 'DATABASE PROPERTIES', concat_ws('; ', format('ALTER DATABASE %I OWNER TO %s', $1::text, datdba::regrole),
      format('COMMENT ON DATABASE %I IS ', $1::text) || quote_literal(shobj_description(oid, 'pg_database')),
      CASE WHEN datacl IS NOT NULL THEN format('REVOKE ALL ON DATABASE %I FROM PUBLIC, %s', $1::text, datdba::regrole) END,
      (SELECT string_agg(format('GRANT %s ON DATABASE %I TO %s%s', privilege_type, $1::text,
         CASE WHEN grantee = 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END), '; ')
       FROM aclexplode(datacl))), false
    FROM pg_database WHERE datname = current_database()
    """

  init(_ source: MigratedDatabase, targetName: String) throws {
    var rows = try source.query("\(Self.roles) FROM \(Self.roleTable(of: source)) WHERE rolname !~ '^pg_' ORDER BY 2")
    rows += try source.query(Self.memberships)
    rows += try source.query(Self.properties, targetName)
    rows += try source.query(Self.settings, targetName)
    entries = rows.map { (row: [String]) -> Entry in
      let kind = String(row[1].prefix { $0 != " " })
      return Entry(
        role: row[0],
        definition: ObjectDefinition(label: row[1], kind: kind, isAdvisory: row[3] == "t", statements: [row[2]]))
    }
  }

  /// Returns `pg_authid` if the user may read it, and otherwise `pg_roles`, which has the same columns but hides the passwords.
  static func roleTable(of source: MigratedDatabase) throws -> String {
    try source.value("SELECT has_table_privilege('pg_authid', 'SELECT')") == "t" ? "pg_authid" : "pg_roles"
  }

  /// Returns the definitions that leave the `existing` roles as they are.
  func definitions(except existing: Set<String> = []) -> [ObjectDefinition] {
    entries.filter { !existing.contains($0.role) }.map(\.definition)
  }

  /// Returns the statement that creates a database with the locale of another. The provider `builtin` sorts by code point.
  static func createDatabaseStatement(_ name: String, like model: MigratedDatabase) throws -> String {
    try model.query(
      """
      SELECT format('CREATE DATABASE %I ', $1::text) || CASE coalesce(to_jsonb(d) ->> 'datlocprovider', 'c')
        WHEN 'c' THEN format('LC_COLLATE %L LC_CTYPE %L', datcollate, datctype)
        WHEN 'i' THEN format('LOCALE_PROVIDER icu ICU_LOCALE %L', locale)
        ELSE format('LOCALE %L', CASE locale WHEN 'C' THEN 'C' ELSE 'C.UTF-8' END) END
      FROM pg_database d, coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale') locale
      WHERE datname = current_database()
      """, name)[0][0]
  }
}
