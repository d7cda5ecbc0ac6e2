/// The definitions that pg_dump leaves out: the roles, and the properties of the database under its new name.
struct RoleDefinitions {
  private struct Entry {
    /// The role that the definition changes for the whole cluster, or an empty string.
    let role: String
    let definition: ObjectDefinition
  }

  private let entries: [Entry]

  // Each query returns the role, the label and the statement.
  private static let roles = """
    SELECT rolname, 'ROLE ' || rolname, concat_ws(' ', 'CREATE ROLE', quote_ident(rolname),
      CASE WHEN rolsuper THEN 'SUPERUSER' END, CASE WHEN NOT rolinherit THEN 'NOINHERIT' END,
      CASE WHEN rolcreaterole THEN 'CREATEROLE' END, CASE WHEN rolcreatedb THEN 'CREATEDB' END,
      CASE WHEN rolcanlogin THEN 'LOGIN' END, CASE WHEN rolreplication THEN 'REPLICATION' END,
      CASE WHEN rolbypassrls THEN 'BYPASSRLS' END, 'CONNECTION LIMIT ' || nullif(rolconnlimit, -1),
      CASE WHEN rolpassword LIKE 'SCRAM-SHA-256$%' THEN 'PASSWORD ' || quote_literal(rolpassword) END,
      'VALID UNTIL ' || quote_literal(rolvaliduntil),
      format('; COMMENT ON ROLE %I IS ', rolname) || quote_literal(shobj_description(oid, 'pg_authid')))
    FROM pg_authid WHERE rolname !~ '^pg_' ORDER BY 2
    """
  /// From version 16 on, a member can have a role from several grantors, and has an option if any of them gave it. The options INHERIT
  /// and SET are written only if they differ from the meaning in version 15.
  private static let memberships = """
    SELECT r.rolname, format('MEMBERSHIP %s in %s', r.rolname, g.rolname),
      format('GRANT %I TO %I%s', g.rolname, r.rolname, ' WITH ' || nullif(concat_ws(', ',
        CASE WHEN bool_or(m.admin_option) THEN 'ADMIN OPTION' END,
        'INHERIT ' || nullif(bool_or((to_jsonb(m) ->> 'inherit_option')::bool), r.rolinherit),
        'SET ' || nullif(bool_or((to_jsonb(m) ->> 'set_option')::bool), true)), ''))
    FROM pg_auth_members m JOIN pg_roles r ON r.oid = m.member JOIN pg_roles g ON g.oid = m.roleid
    WHERE r.rolname !~ '^pg_' GROUP BY r.rolname, r.rolinherit, g.rolname ORDER BY 2, 3
    """
  /// A search path is stored as a list of identifiers, and each needs a literal of its own. The settings of all roles become those
  /// of the database, and come first so that the database's own replace them.
  private static let settings = """
    SELECT CASE WHEN setdatabase = 0 THEN rolname END, format('SETTING %s of %s', name, coalesce(rolname, 'the database')),
      format('ALTER %s SET %I = %s',
        CASE WHEN setrole = 0 THEN format('DATABASE %I', $1::text) WHEN setdatabase = 0 THEN format('ROLE %I', rolname)
          ELSE format('ROLE %I IN DATABASE %I', rolname, $1::text) END,
        name,
        coalesce((
          SELECT string_agg(quote_literal(coalesce(replace(part[1], '""', '"'), lower(part[2]))), ', ')
          FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^", ]+)', 'g') part WHERE name = 'search_path'), quote_literal(value)))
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
       FROM aclexplode(datacl)))
    FROM pg_database WHERE datname = current_database()
    """

  init(_ source: MigratedDatabase, targetName: String) throws {
    var rows = try source.query(Self.roles)
    rows += try source.query(Self.memberships)
    rows += try source.query(Self.properties, targetName)
    rows += try source.query(Self.settings, targetName)
    entries = rows.map { Entry(role: $0[0], definition: ObjectDefinition(label: $0[1], statements: [$0[2]])) }
  }

  /// Returns the definitions that leave the `existing` roles as they are.
  func definitions(except existing: Set<String> = []) -> [ObjectDefinition] {
    entries.filter { !existing.contains($0.role) }.map(\.definition)
  }

  /// Returns the statement that creates a database with the source's locale. The provider `builtin` sorts by code point.
  static func createDatabaseStatement(_ name: String, like source: MigratedDatabase) throws -> String {
    try source.query(
      """
      SELECT format('CREATE DATABASE %I ', $1::text) || CASE datlocprovider
        WHEN 'c' THEN format('LC_COLLATE %L LC_CTYPE %L', datcollate, datctype)
        WHEN 'i' THEN format('LOCALE_PROVIDER icu ICU_LOCALE %L', locale)
        ELSE format('LOCALE %L', CASE locale WHEN 'C' THEN 'C' ELSE 'C.UTF-8' END) END
      FROM pg_database d, coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale') locale
      WHERE datname = current_database()
      """, name)[0][0]
  }
}
