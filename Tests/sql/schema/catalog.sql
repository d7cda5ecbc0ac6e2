-- The functions that only PostgreSQL has.

-- Describes the objects of a program as the calling session sees them. catalog.py has the shape of the result.
create function tester.catalog() returns json language plpgsql stable as $$
declare
  spaces oid[] := array(select oid from pg_namespace where nspname ~ '^(public|s\d)$' or oid = pg_my_temp_schema());
begin
  return json_build_object(
    'user', current_user,
    'relations', array(
      select json_build_object(
        'name', c.oid::regclass::text, 'kind', relkind, 'is_temporary', relpersistence = 't', 'is_partition', relispartition,
        'schema', relnamespace::regnamespace::text,
        'partition_key', case relkind when 'p' then pg_get_partkeydef(c.oid) end,
        'parents', array(select inhparent::regclass::text from pg_inherits where inhrelid = c.oid order by inhseqno),
        'columns', array(
          select json_build_object(
            'name', attname, 'type', format_type(atttypid, atttypmod), 'is_required', attnotnull and not atthasdef and attidentity = '',
            'is_generated', attgenerated <> '', 'is_identity', attidentity <> '',
            'serial_sequences', (
              select coalesce(json_object_agg(seqrelid::regclass::text, seqtypid::regtype::text order by seqrelid), '{}')
              from pg_depend join pg_sequence on classid = 'pg_class'::regclass and objid = seqrelid
              where refclassid = 'pg_class'::regclass and refobjid = c.oid and refobjsubid = attnum and deptype = 'a'))
          from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped order by attnum),
        'constraints', array(
          select json_build_object(
            'name', conname, 'kind', contype, 'is_deferrable', condeferrable, 'references', nullif(confrelid, 0)::regclass::text,
            'columns', array(select attname from unnest(conkey) with ordinality k (number, place)
                             join pg_attribute on attrelid = c.oid and attnum = number order by place))
          from pg_constraint k where conrelid = c.oid
            -- FileStore does not have the constraints that PostgreSQL adds for each referenced partition.
            and not exists (select from pg_constraint p where p.oid = k.conparentid and p.conrelid = k.conrelid)
          order by conname),
        'indexes', array(select indexrelid::regclass::text from pg_index where indrelid = c.oid order by 1),
        'triggers', array(select tgname from pg_trigger where tgrelid = c.oid and not tgisinternal order by 1),
        'policies', array(select polname from pg_policy where polrelid = c.oid order by 1))
      from pg_class c where c.oid >= 16384 and relnamespace = any(spaces) and relkind in ('r', 'p', 'v', 'm', 'S') order by c.oid),
    'types', array(
      select json_build_object(
        'name', format_type(t.oid, null), 'kind', typtype, 'base', format_type(nullif(typbasetype, 0), null),
        'labels', array(select enumlabel from pg_enum where enumtypid = t.oid order by enumsortorder),
        'attributes', array(select attname from pg_attribute where attrelid = typrelid and not attisdropped order by attnum),
        'constraints', array(select conname from pg_constraint where contypid = t.oid order by 1))
      from pg_type t where t.oid >= 16384 and typnamespace = any(spaces) and typname ~ '^y\d' order by t.oid),
    'routines', array(select oid::regproc::text from pg_proc where oid >= 16384 and pronamespace = any(spaces) order by oid),
    'schemas', array(select nspname from pg_namespace where nspname ~ '^s\d$' order by 1),
    'prepared', array(select name from pg_prepared_statements order by 1),
    'cursors', array(select name from pg_cursors where name <> '' order by 1));
end $$;
alter function tester.catalog() set enable_seqscan = off;

create function tester.set_sequence(name text, value bigint) returns bigint language sql security definer as $$
  select setval(name, coalesce(value, seqstart), value is not null) from pg_sequence where seqrelid = name::regclass
$$;
