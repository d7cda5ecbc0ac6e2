-- The objects that all programs share. Both servers run this file once.
create extension btree_gist schema pg_catalog;
-- Release 1.2 lacks this one.
do $$ begin
  if exists (select from pg_available_extensions where name = 'earthdistance') then
    create extension earthdistance schema pg_catalog cascade;
  end if;
end $$;
create role u1;
create role u2;
create schema tester;
grant usage on schema tester to public;

create table tester.log (entry text);
grant all on tester.log to public;

-- A volatile function whose calls are counted, because each one sends a notice.
create function tester.tick(value int) returns int language plpgsql volatile as $$
begin
  raise notice 'trace: tick % as %', value, current_user;
  return value;
end $$;

create function tester.twice(value bigint) returns bigint language plpgsql immutable as $$ begin return value * 2; end $$;

-- Returns a text that FileStore stores outside its row.
create function tester.large(variant int) returns text language sql immutable return repeat(variant::text || 'x', 40000);

-- Returns a text of about 2, 4, 6 or 20 KB. That with an even variant compresses far better. FileStore compresses it, or stores it outside its row.
create function tester.medium(variant int) returns text language sql immutable return (
  select string_agg(md5((case variant % 2 when 0 then variant else g end)::text), '' order by g)
  from generate_series(1, (array[70, 120, 190, 630])[variant]) g);

-- Reports a trigger's variables. The arguments choose what else it does.
create function tester.trace() returns trigger language plpgsql as $$
declare
  entry text := format('%s %s %s %s on %s.%s as %s', tg_name, tg_when, tg_level, tg_op, tg_table_schema, tg_table_name, current_user);
begin
  if tg_level = 'ROW' then
    entry := format('%s old %s new %s', entry, to_jsonb(old), to_jsonb(new));
  end if;
  if 'old_rows' = any(tg_argv) then
    entry := format('%s old rows %s', entry, (select string_agg(to_jsonb(o)::text, ' ' order by to_jsonb(o)::text) from old_rows o));
  end if;
  if 'new_rows' = any(tg_argv) then
    entry := format('%s new rows %s', entry, (select string_agg(to_jsonb(n)::text, ' ' order by to_jsonb(n)::text) from new_rows n));
  end if;
  entry := regexp_replace(entry, 'pg_temp_\d+', 'pg_temp');
  raise notice 'trace: %', entry;
  if 'log' = any(tg_argv) then
    insert into tester.log values (entry);
  end if;
  if 'skip' = any(tg_argv) and to_jsonb(coalesce(new, old)) ->> 'a' in ('1', '2') then
    return null;
  end if;
  if 'fail' = any(tg_argv) and to_jsonb(coalesce(new, old)) ->> 'a' = '3' then
    raise exception 'the trigger rejects the row';
  end if;
  if tg_op = 'DELETE' then
    return old;
  end if;
  if 'change' = any(tg_argv) then
    new.a := (new.a + 1) % 5;
  end if;
  return new;
end $$;

create function tester.is_first_call(name text) returns boolean language plpgsql as $$
begin
  if current_setting('tester.' || name, true) = 'called' then
    return false;
  end if;
  return set_config('tester.' || name, 'called', true) is not null;
end $$;

create function tester.pass() returns trigger language plpgsql as $$
begin
  if tg_op = 'DELETE' then
    return old;
  end if;
  return new;
end $$;

-- Lets a session read the sequences whatever its role is.
create function tester.sequences() returns table (name text, value bigint) language sql security definer as $$
  select format('%s.%I', regexp_replace(schemaname, '^pg_temp.*', 'pg_temp'), sequencename), last_value from pg_sequences
$$;
