"""Reads the committed state of a server: its catalog, its rows and the output of its slot."""

import re

from pgoutput import Decoder

SLOT = "tester"

# Each query returns the name of an object, and then its properties. The placeholders are lists of OIDs, with which FileStore needs no scan.
CATALOG_QUERIES = {
    "relations": """
        select oid::regclass, relkind, relowner::regrole, relispartition, pg_get_expr(relpartbound, oid), pg_get_partkeydef(oid), relrowsecurity,
          relforcerowsecurity, relreplident::text || relpersistence::text, relispopulated, reloptions, relchecks, reloftype::regtype,
          obj_description(oid, 'pg_class')
        from pg_class where relnamespace in ({spaces})""",
    "privileges": """
        select oid::regclass,
          array(select item::text from unnest(coalesce(relacl, acldefault(case relkind when 'S' then 's' else 'r' end::"char", relowner))) item order by 1)
        from pg_class where relnamespace in ({spaces}) and relkind in ('r', 'p', 'v', 'm', 'S')""",
    "columns": """
        select attrelid::regclass || ' ' || attname, attnum, format_type(atttypid, atttypmod), attnotnull, attidentity, attgenerated, attislocal,
          attinhcount, pg_get_expr(adbin, adrelid), array(select item::text from unnest(attacl) item order by 1), attstattarget, attoptions,
          col_description(attrelid, attnum), (select collname from pg_collation where oid = attcollation)
        from pg_attribute left join pg_attrdef on adrelid = attrelid and adnum = attnum
        where attrelid in ({relations}) and attnum > 0 and not attisdropped""",
    "constraints": """
        select conrelid::regclass || ' ' || contypid::regtype || ' ' || conname, pg_get_constraintdef(oid), convalidated, conislocal, coninhcount,
          conparentid <> 0, obj_description(oid, 'pg_constraint')
        from pg_constraint k where connamespace in ({spaces})
          and not exists (select from pg_constraint p where p.oid = k.conparentid and p.conrelid = k.conrelid)""",
    "indexes": """
        select indexrelid::regclass, pg_get_indexdef(indexrelid), indisvalid, indisprimary, indisreplident, indimmediate
        from pg_index where indrelid in ({relations})""",
    "parents": "select inhrelid::regclass || ' ' || inhparent::regclass from pg_inherits where inhrelid in ({relations}, {indexes})",
    "triggers": """
        select tgrelid::regclass || ' ' || tgname, pg_get_triggerdef(oid), tgenabled, tgparentid <> 0, obj_description(oid, 'pg_trigger')
        from pg_trigger where not tgisinternal and tgrelid in ({relations})""",
    "policies": "select tablename || ' ' || policyname, permissive, roles, cmd, qual, with_check from pg_policies where schemaname !~ '^pg_temp'",
    "views": "select oid::regclass, pg_get_viewdef(oid) from pg_class where relnamespace in ({spaces}) and relkind in ('v', 'm')",
    "sequences": """
        select schemaname || '.' || sequencename, data_type, start_value, min_value, max_value, increment_by, cycle, last_value
        from pg_sequences where schemaname !~ '^pg_temp'""",
    "types": """
        select t.oid::regtype, typtype, typowner::regrole, typnotnull, pg_get_expr(typdefaultbin, 0), obj_description(t.oid, 'pg_type'),
          array(select item::text from unnest(coalesce(typacl, acldefault('T', typowner))) item order by 1),
          array(select enumlabel from pg_enum where enumtypid = t.oid order by enumsortorder)
        from pg_type t where typnamespace in ({spaces}) and typname ~ '^y'""",
    "routines": """
        select oid::regproc, proowner::regrole, prosecdef, provolatile, proconfig, obj_description(oid, 'pg_proc'),
          array(select item::text from unnest(coalesce(proacl, acldefault('f', proowner))) item order by 1)
        from pg_proc where pronamespace in ({spaces})""",
    "schemas": """
        select nspname, nspowner::regrole, array(select item::text from unnest(coalesce(nspacl, acldefault('n', nspowner))) item order by 1)
        from pg_namespace where oid in ({spaces})""",
    "default privileges": """
        select defaclrole::regrole || ' ' || defaclnamespace::regnamespace || ' ' || defaclobjtype::text,
          array(select item::text from unnest(defaclacl) item order by 1)
        from pg_default_acl""",
    "owners of sequences": """
        select objid::regclass, refobjid::regclass, refobjsubid, deptype from pg_depend
        where objid in ({sequences}) and classid = 'pg_class'::regclass and refclassid = 'pg_class'::regclass""",
    "statistics": "select stxnamespace::regnamespace || '.' || stxname, stxrelid::regclass, stxkeys::text, stxowner::regrole from pg_statistic_ext",
    "publications": "select pubname || ' ' || schemaname || '.' || tablename, attnames, rowfilter from pg_publication_tables",
}
# A query is left out unless a step of the program matches its pattern, because most programs have no such objects.
_NEEDED_AFTER = {
    "privileges": "grant|revoke|owner to", "triggers": "trigger", "policies": "policy", "views": "view", "sequences": "serial|identity|sequence",
    "types": "create (type|domain)", "routines": "function|procedure", "statistics": "statistics", "publications": "alter publication",
    "schemas": "on schema|alter schema|owned by u", "default privileges": "default privileges", "owners of sequences": "serial|identity|sequence"}


class Objects:
    """The schemas and relations of a program. `stored` maps the names of tables and materialized views to their kinds."""

    def __init__(self, session):
        self.spaces = _oid_list(session.rows(r"select oid from pg_namespace where nspname ~ '^(public|bank|s\d+)$'"))
        rows = session.rows(f"select oid, oid::regclass, relkind, relispopulated from pg_class where relnamespace in ({self.spaces})")
        self.relations = _oid_list(row for row in rows if row[2] in "rpvmc")
        self.sequences = _oid_list(row for row in rows if row[2] == "S")
        self.indexes = _oid_list(row for row in rows if row[2] in "iI")
        self.stored = {name: kind for _, name, kind, is_populated in sorted(rows, key=lambda row: row[1]) if kind in "rpm" and is_populated == "t"}


def _oid_list(rows):
    return ", ".join(row[0] for row in rows) or "1"


def catalog(session, objects, program):
    """Returns the rows of each part of the catalog."""
    text = "\n".join(program)
    return {part: session.rows(query.format_map(vars(objects))) for part, query in CATALOG_QUERIES.items() if re.search(_NEEDED_AFTER.get(part, ""), text)}


def contents(session, objects):
    """Returns all rows of the tables and of the triggers' log, as pairs of a name and a text."""
    return session.rows(" union all ".join(f"select '{name}', (t.*)::text from only {name} t" for name in [*objects.stored, "tester.log"]))


class Slot:
    def __init__(self, session, plugin):
        self._session = session
        self._plugin = plugin
        self._decoder = Decoder()
        session.require(f"select pg_create_logical_replication_slot('{SLOT}', '{plugin}')")

    def read(self):
        """Returns a text for each change since the last call. A truncation has one for each table."""
        return self._read_text() if self._plugin == "test_decoding" else self._read_messages()

    def _read_text(self):
        changes = []
        for (line,) in self._session.rows(f"select data from pg_logical_slot_get_changes('{SLOT}', null, null)"):
            if truncation := re.fullmatch(r"table (.*): TRUNCATE: (.*)", line):
                changes += [f"table {name}: TRUNCATE: {truncation[2]}" for name in truncation[1].split(", ")]
            elif line.startswith("table "):
                changes.append(line)
        return changes

    def _read_messages(self):
        options = "'proto_version', '1', 'publication_names', 'pub1,pub2'"
        result = self._session.run(f"select data from pg_logical_slot_get_binary_changes('{SLOT}', null, null, {options})")
        if result.state:
            return [f"error {result.state}"]
        changes = []
        for (data,) in result.rows:
            message = self._decoder.decode(bytes.fromhex(data[2:]))
            if message.kind == "T":
                changes += [f"table {name}: TRUNCATE: {message.fields[0]}" for name in message.fields[1:]]
            elif message.kind in "IUD":
                changes.append(f"table {message.fields[0]}: {message.kind}: {message.fields[1:]}")
        return changes
