-- One object of each kind, for test_tools.py.
create schema extensions;
create extension citext schema extensions;
create extension pg_trgm schema extensions;
create extension "uuid-ossp" schema extensions;
create extension unaccent schema extensions;
create extension pgcrypto schema extensions;
select format('comment on extension %I is ''Installed''', extname) from pg_extension where extname <> 'plpgsql' \gexec
create collation extensions.caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
create table glossary (term text collate extensions.caseless primary key, german text collate "de-x-icu" check (german < 'Zz'));
create index on glossary (german collate extensions.caseless);
insert into glossary values ('Oil', 'Öl');
create text search dictionary stems (template = snowball, language = german);
create text search configuration words (copy = english);
alter text search configuration words alter mapping for word with extensions.unaccent, stems;

create type mood as enum ('sad', 'fine');
create domain years as integer default 1 not null constraint plausible check (value between 0 and 200);
create type address as (street text, zip varchar(5));
comment on domain years is 'An age';
comment on column address.zip is 'Five digits';

create function doubled(n integer, factor integer default 2) returns integer language sql immutable strict as 'select n * factor';
create function total(variadic numbers integer[], out sum bigint) language sql as 'select sum(n) from unnest(numbers) n';
create function first_of(anyarray) returns anyelement language sql stable as 'select $1[1]';
create function successor(n integer) returns integer language sql immutable return (n + 1);
comment on function doubled is 'Multiplies';

create table owner (id serial primary key, name text collate "C" unique, mood mood default 'fine', home address) with (fillfactor = 70);
create statistics owner_moods (mcv) on mood, lower(name), (id % 2) from owner;
alter statistics owner_moods set statistics 20;
comment on statistics owner_moods is 'Correlated';
create table pet (
  id integer generated always as identity primary key,
  owner integer references owner,
  age years,
  weight integer check (doubled(weight) > 0),
  grams integer generated always as (weight * 1000) stored,
  name extensions.citext,
  notes text,
  terms tsvector generated always as (to_tsvector('english', notes)) stored,
  pattern integer[][]
);
create index pet_weight on pet (doubled(weight), owner desc) with (fillfactor = 80);
create index pet_terms on pet using gin (terms) with (fastupdate = off);
create index pet_notes on pet using gin (notes extensions.gin_trgm_ops);
alter table pet alter notes set statistics 500, alter notes set storage external, alter owner set (n_distinct = 5), cluster on pet_weight;
comment on table pet is 'Animals';
create unlogged table cache (id serial, key text);
create table history (event text, previous owner);
alter table history replica identity full;
create view owners as select id, name from owner;

create function pets_of(who integer) returns table (pet integer, kilograms integer) language plpgsql security definer set search_path = public as $$
begin
  return query select id, weight from pet where owner = who;
end $$;
create procedure feed(amount integer, inout fed bigint default null) language plpgsql as $$
begin
  update public.pet set weight = weight + amount;
  get diagnostics fed = row_count;
end $$;
create function record_event() returns trigger language plpgsql as $$
begin
  insert into public.history (event) values (concat_ws(' ', tg_name, tg_op, tg_argv[0]));
  return new;
end $$;
create trigger weighed before update of weight on pet for each row when (new.weight > old.weight) execute function record_event('more');
create trigger added after insert on pet referencing new table as pets for each statement execute function record_event();
create constraint trigger checked after insert on owner deferrable initially deferred for each row execute function record_event();
create trigger redirected instead of insert on owners for each row execute function record_event();
create trigger unused after delete on pet execute function record_event();
alter table pet disable trigger unused;
comment on trigger weighed on pet is 'Records growth';

create publication adoptions for table pet (id, weight) where (id > 0), history;
create publication additions for tables in schema extensions with (publish = 'insert', publish_via_partition_root);
comment on publication adoptions is 'For the shelter';

revoke execute on function pets_of from public;
grant execute on function pets_of to keeper;
grant select, update on pet to keeper;

insert into owner (name, home) values ('Ann', ('High "Street"', '12345')), ('Bob', null);
insert into pet (owner, weight, name, notes, pattern) values (1, 4, 'Tom', 'Chases running mice', '{{1,2},{3,4}}'), (2, 30, 'Rex', 'Sleeps', null);
insert into history select 'copied', owner from owner;
