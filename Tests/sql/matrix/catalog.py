"""Finds the objects of a feature, and describes what an event must not change."""

import re

PUBLIC = "'public'::regnamespace"


def is_own(feature, name, oid, namespace):
    """Returns the condition that an object belongs to a feature, and not to an extension."""
    return f"""{namespace} = {PUBLIC} and starts_with({name}::text, '{feature.prefix}')
        and not exists (select from pg_depend where objid = {oid} and deptype = 'e')"""


def relations(feature, kinds, condition="true"):
    """Returns the names of the relations with one of these values of `relkind`, oldest first."""
    return feature.session().column(f"""
        select relname from pg_class c where strpos('{kinds}', relkind::text) > 0 and {condition}
        and {is_own(feature, "relname", "c.oid", "relnamespace")} order by oid""")


def top_tables(feature):
    """Returns the tables that have no parent."""
    return relations(feature, "rp", "not exists (select from pg_inherits where inhrelid = c.oid)")


def columns(feature):
    """Returns the kind of relation, the relation and the name of each column that is not inherited."""
    return feature.session().rows(f"""
        select relkind, relname, attname from pg_class c join pg_attribute on attrelid = c.oid
        where relkind in ('r', 'p', 'v', 'm', 'c') and attnum > 0 and not attisdropped and attinhcount = 0
        and {is_own(feature, "relname", "c.oid", "relnamespace")} order by c.oid, attnum""")


def types(feature):
    return feature.session().column(f"""
        select typname from pg_type t left join pg_class c on c.oid = typrelid where (typtype in ('d', 'e', 'r') or relkind = 'c')
        and {is_own(feature, "typname", "t.oid", "typnamespace")}""")


def routines(feature):
    """Returns the name, the signature and the quoted body of each routine, apart from the constructors of ranges."""
    return feature.session().rows(f"""
        select proname, p.oid::regprocedure, prosrc from pg_proc p where {is_own(feature, "proname", "p.oid", "pronamespace")}
        and not exists (select from pg_type where typname = proname and typtype in ('r', 'm'))""")


def rows(feature, session=None):
    """Returns the number and a digest of the rows of each table."""
    return digests(session or feature.session(), relations(feature, "r"), "only")


def rows_of_top_tables(feature):
    """Like `rows`, but the rows of a partition count as those of its table."""
    return digests(feature.session(), top_tables(feature), "")


def digests(session, tables, only):
    queries = [f"select 'the rows of {table}', count(*), md5(string_agg(r::text, ',' order by r::text collate \"C\")) from {only} {table} r"
               for table in tables]
    return set(session.rows(" union all ".join(queries))) if queries else set()


def definitions(feature, table=None):
    """Returns a line for each definition of the feature's relations, or of one table and its partitions."""
    scope = f"and (relname = '{table}' or c.oid in (select relid from pg_partition_tree('{table}')))" if table else ""
    return definitions_where(feature, scope)


def definitions_without_partitioning(feature):
    """Returns the lines of `definitions` that a distribution must keep. They describe a partitioned table as a plain one."""
    # Only the partitions have the automatic index of expiry.
    lines = [line for line in definitions_where(feature, "and not relispartition") if not line[0].endswith("_expiry_idx")]
    return {(name, re.sub(r"^p ", "r ", text) if name.startswith("the properties") else text.replace(" ON ONLY ", " ON ")) for name, text in lines}


def definitions_where(feature, scope):
    return set(feature.session().rows(f"""
        with own as (select * from pg_class c where relkind in ('r', 'p', 'v', 'm', 'S') {scope}
                     and {is_own(feature, "relname", "c.oid", "relnamespace")})
        select 'the properties of ' || relname, concat_ws(' ', relkind, relpersistence, relrowsecurity, relforcerowsecurity, relreplident, reloptions,
            pg_get_expr(relpartbound, oid), obj_description(oid, 'pg_class')) from own
        union all select 'the privileges on ' || relname, concat_ws(' ', grantee::regrole, privilege_type, is_grantable)
            from own, aclexplode(relacl) where grantee <> relowner
        union all select 'the view ' || relname, pg_get_viewdef(oid) from own where relkind in ('v', 'm')
        union all select format('the column %s.%s', relname, attname), concat_ws(' ', format_type(atttypid, atttypmod), attnotnull, attidentity,
            attgenerated, pg_get_expr(adbin, adrelid), (select collname from pg_collation where oid = attcollation), cardinality(attacl),
            col_description(own.oid, attnum))
            from own join pg_attribute on attrelid = own.oid left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
            where attnum > 0 and not attisdropped
        union all select 'the index ' || indexrelid::regclass, pg_get_indexdef(indexrelid) || indisvalid from own join pg_index on indrelid = own.oid
        union all select 'the constraint ' || conname, replace(pg_get_constraintdef(k.oid), ' NOT VALID', '')
            from own join pg_constraint k on conrelid = own.oid
        union all select 'the trigger ' || tgname, pg_get_triggerdef(t.oid) || tgenabled::text
            from own join pg_trigger t on tgrelid = own.oid where not tgisinternal
        union all select 'the policy ' || policyname, concat_ws(' ', permissive, roles, cmd, qual, with_check)
            from own join pg_policies on tablename = relname
        union all select 'the statistics ' || stxname, pg_get_statisticsobjdef(s.oid) from own join pg_statistic_ext s on stxrelid = own.oid"""))
