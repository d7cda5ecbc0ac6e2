import FSSQLCatalog

/// The files of the extension `pg_hint_plan`, which every node has. Its table has the columns that pg_hint_plan 1.7 gives it.
///
/// After each change of the table, its trigger has `StoredHintEditor` copy the rows into the catalog.
///
/// A superuser runs the script, and any role may have created the schema `hint_plan` before. The script therefore searches only
/// `pg_catalog`, and takes the schema from its owner. Refusing such a schema would keep some dumps from loading.
enum HintExtension {
  private static let version = "1.7.0"

  static var files: ExtensionFiles {
    let name = StoredHint.extensionName
    return ExtensionFiles(name: name, files: ["\(name)--\(version).sql"]) {
      Array(($0.hasSuffix(".sql") ? script : control).utf8)
    }
  }

  private static let control = """
    comment = 'hints that choose the plans of statements'
    default_version = '\(version)'
    schema = hint_plan
    """

  private static let script = """
    SET search_path = pg_catalog, pg_temp;
    DO $$
    DECLARE
      former name := (
        SELECT rolname FROM pg_namespace JOIN pg_roles r ON r.oid = nspowner WHERE nspname = 'hint_plan' AND NOT rolsuper);
    BEGIN
      IF former IS NOT NULL THEN
        RAISE WARNING 'schema "hint_plan" belonged to role "%", and now belongs to role "%"', former, current_user
          USING HINT = 'Review the other objects in the schema, and the privileges on it.';
      END IF;
    END $$;
    ALTER SCHEMA hint_plan OWNER TO CURRENT_USER;
    CREATE TABLE hint_plan.hints (
      id serial PRIMARY KEY,
      query_id bigint NOT NULL,
      application_name text NOT NULL DEFAULT '',
      hints text NOT NULL,
      CONSTRAINT hints_id_and_app UNIQUE (query_id, application_name));
    CREATE FUNCTION hint_plan.apply_hints() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
    BEGIN
      IF TG_OP = 'TRUNCATE' THEN
        RAISE feature_not_supported USING MESSAGE = 'TRUNCATE of the stored hints is not supported', HINT = 'Use DELETE.';
      END IF;
      ALTER EXTENSION pg_hint_plan UPDATE;
      RETURN NULL;
    END $$;
    CREATE TRIGGER apply_hints AFTER INSERT OR UPDATE OR DELETE OR TRUNCATE ON hint_plan.hints
      EXECUTE FUNCTION hint_plan.apply_hints();
    GRANT USAGE ON SCHEMA hint_plan TO PUBLIC;
    GRANT SELECT ON hint_plan.hints, hint_plan.hints_id_seq TO PUBLIC;
    GRANT INSERT, UPDATE, DELETE ON hint_plan.hints TO pg_database_owner;
    GRANT USAGE, UPDATE ON hint_plan.hints_id_seq TO pg_database_owner;
    SELECT pg_extension_config_dump('hint_plan.hints', '');
    SELECT pg_extension_config_dump('hint_plan.hints_id_seq', '');
    """
}
