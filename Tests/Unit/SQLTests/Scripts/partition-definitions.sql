-- Keys.
create table bad (a int, j json, g int generated always as (a) stored) partition by list (a, a)
> ERROR 42P17
create table bad (a int, j json, g int generated always as (a) stored) partition by ring (a)
> ERROR 22023
create table bad (a int, j json, g int generated always as (a) stored) partition by range (b)
> ERROR 42703
create table bad (a int, j json, g int generated always as (a) stored) partition by range (j)
> ERROR 42704
create table bad (a int, j json, g int generated always as (a) stored) partition by hash (g)
> ERROR 42P17
create table bad (a int, j json, g int generated always as (a) stored) partition by range (ctid)
> ERROR 42P17
create table bad (a int, j json, g int generated always as (a) stored) partition by range ((a + random()))
> ERROR 42P17
create table bad (a int, j json, g int generated always as (a) stored) partition by range ((1))
> ERROR 42P17
create table bad (a int, j json, g int generated always as (a) stored) partition by range ((sum(a)))
> ERROR 42803
create table bad (a int, j json, g int generated always as (a) stored) partition by range (a collate "C")
> ERROR 42804
create table bad (a int primary key, b int) partition by list (b)
> ERROR 0A000
create table bad (a int check (a > 0) no inherit) partition by list (a)
> ERROR 42P16
create table bad (a int) partition by list (a) with (fillfactor = 50)
> ERROR 22023

-- Bounds.
create table grid (x int, y text) partition by range (x, lower(y) collate "C")
> CREATE TABLE
create table grid_a partition of grid for values from (minvalue, minvalue) to (-1, 'm')
> CREATE TABLE
create table grid_b partition of grid for values from (-1, 'm') to (-1, maxvalue)
> CREATE TABLE
create table grid_c partition of grid for values from (2 + 3, 'it''s') to (9, minvalue) partition by list (y)
> CREATE TABLE
create table grid_c1 partition of grid_c (x not null default 6) for values in ('b', null, 'a', 'b')
> CREATE TABLE
create table grid_c2 partition of grid_c default
> CREATE TABLE
create table grid_rest partition of grid default
> CREATE TABLE
select relname, relkind, relispartition, pg_get_partkeydef(oid), pg_get_expr(relpartbound, oid), pg_get_partition_constraintdef(oid) from pg_partition_tree('grid') join pg_class on oid = relid order by 1
> grid|p|f|RANGE (x, lower(y) COLLATE "C")|NULL|NULL
> grid_a|r|t|NULL|FOR VALUES FROM (MINVALUE, MINVALUE) TO ('-1', 'm')|((x IS NOT NULL) AND (lower(y) IS NOT NULL) AND ((x < '-1'::integer) OR ((x = '-1'::integer) AND ((lower(y))::text < 'm'::text COLLATE "C"))))
> grid_b|r|t|NULL|FOR VALUES FROM ('-1', 'm') TO ('-1', MAXVALUE)|((x IS NOT NULL) AND (lower(y) IS NOT NULL) AND (x = '-1'::integer) AND ((lower(y))::text >= 'm'::text COLLATE "C"))
> grid_c|p|t|LIST (y)|FOR VALUES FROM (5, 'it''s') TO (9, MINVALUE)|((x IS NOT NULL) AND (lower(y) IS NOT NULL) AND ((x > 5) OR ((x = 5) AND ((lower(y))::text >= 'it''s'::text COLLATE "C"))) AND (x < 9))
> grid_c1|r|t|NULL|FOR VALUES IN ('b', NULL, 'a')|((x IS NOT NULL) AND (lower(y) IS NOT NULL) AND ((x > 5) OR ((x = 5) AND ((lower(y))::text >= 'it''s'::text COLLATE "C"))) AND (x < 9) AND ((y IS NULL) OR (y = ANY (ARRAY['b'::text, 'a'::text]))))
> grid_c2|r|t|NULL|DEFAULT|((x IS NOT NULL) AND (lower(y) IS NOT NULL) AND ((x > 5) OR ((x = 5) AND ((lower(y))::text >= 'it''s'::text COLLATE "C"))) AND (x < 9) AND (NOT ((y IS NULL) OR (y = ANY (ARRAY['a'::text, 'b'::text])))))
> grid_rest|r|t|NULL|DEFAULT|(NOT ((x IS NOT NULL) AND (lower(y) IS NOT NULL) AND (((x < '-1'::integer) OR ((x = '-1'::integer) AND ((lower(y))::text < 'm'::text COLLATE "C"))) OR ((x = '-1'::integer) AND ((lower(y))::text >= 'm'::text COLLATE "C")) OR (((x > 5) OR ((x = 5) AND ((lower(y))::text >= 'it''s'::text COLLATE "C"))) AND (x < 9)))))
create table bad partition of grid default
> ERROR 42P17
create table bad partition of grid for values in (1)
> ERROR 42P16
create table bad partition of grid for values from (1) to (2)
> ERROR 42P16
create table bad partition of grid for values from (1, 'a') to (1, 'a')
> ERROR 42P17
create table bad partition of grid for values from (1, 'a') to (5, 'j')
> ERROR 42P17
create table bad partition of grid for values from (1, null) to (2, 'a')
> ERROR 42P17
create table bad partition of grid for values from (minvalue, 'a') to (2, 'a')
> ERROR 42804
create table bad partition of grid for values from (true, 'a') to (2, 'a')
> ERROR 42804
create table bad partition of grid for values from (x, 'a') to (2, 'a')
> ERROR 0A000
create table bad partition of grid_c for values in (null)
> ERROR 42P17
create table bad partition of grid_a default
> ERROR 42P17
create temp table bad partition of grid_c for values in ('t')
> ERROR 42809
insert into grid values (-1, 'L'), (-1, 'M'), (0, 'a'), (6, 'a'), (6, 'z'), (9, ''), (6, null)
> INSERT 0 7
select tableoid::regclass::text, * from grid order by 1, 2, 3
> grid_a|-1|L
> grid_b|-1|M
> grid_c1|6|a
> grid_c2|6|z
> grid_rest|0|a
> grid_rest|6|NULL
> grid_rest|9|
create table bad partition of grid for values from (0, minvalue) to (1, minvalue)
> ERROR 23514
select * from pg_partition_tree('grid')
> grid|NULL|f|0
> grid_a|grid|t|1
> grid_b|grid|t|1
> grid_c|grid|f|1
> grid_rest|grid|t|1
> grid_c1|grid_c|t|2
> grid_c2|grid_c|t|2
select pg_partition_root('grid_c1'), array(select pg_partition_ancestors('grid_c1')), pg_partition_root('pg_class')
> grid|{grid_c1,grid_c,grid}|NULL
select partstrat, partnatts, partdefid::regclass, partattrs, partcollation, pg_get_expr(partexprs, partrelid) from pg_partitioned_table where partrelid = 'grid'::regclass
> r|2|grid_rest|1 0|0 950|lower(y)
drop table grid_c
> DROP TABLE
insert into grid_rest values (6, 'a')
> INSERT 0 1
truncate only grid
> ERROR 42809
truncate grid
> TRUNCATE TABLE
select count(*) from grid_rest
> 0
drop table grid
> DROP TABLE
select to_regclass('grid_a')
> NULL

-- A hash depends on every column, so a wrong one for any type changes the remainders.
create type pair as (n int, t text)
> CREATE TYPE
create table h0 (a int2, b int4, c int8, d oid, e bool, f "char") partition by hash (a, b, c, d, e, f)
> CREATE TABLE
create table h0_all partition of h0 for values with (modulus 1, remainder 0)
> CREATE TABLE
insert into h0 values (-1, -70000, -5000000000, 4000000000, true, 'x'), (0, 7, 5000000000, null, false, '')
> INSERT 0 2
select r from h0, generate_series(0, 100) r where satisfies_hash_partition('h0'::regclass, 101, r, a, b, c, d, e, f) order by 1
> 6
> 6
create table h1 (a text, b varchar, c char(5), d name, e bytea, f uuid) partition by hash (a, b, c, d, e, f)
> CREATE TABLE
create table h1_all partition of h1 for values with (modulus 1, remainder 0)
> CREATE TABLE
insert into h1 values ('a longer text, with ü', '', 'ab', 'n', '\x00ff', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11')
> INSERT 0 1
select r from h1, generate_series(0, 100) r where satisfies_hash_partition('h1'::regclass, 101, r, a, b, c, d, e, f) order by 1
> 80
create table h2 (a float4, b float8, c numeric) partition by hash (a, b, c)
> CREATE TABLE
create table h2_all partition of h2 for values with (modulus 1, remainder 0)
> CREATE TABLE
insert into h2 values (1.1, '-0', 0), ('NaN', -2.5e300, -12345.678900), (0, 1, 0.00000012), (1, 2, 'NaN'), (1, 2, 1e12)
> INSERT 0 5
select r from h2, generate_series(0, 100) r where satisfies_hash_partition('h2'::regclass, 101, r, a, b, c) order by 1
> 2
> 11
> 44
> 54
> 89
create table h3 (a date, b time, c timetz, d timestamp, e timestamptz, f interval) partition by hash (a, b, c, d, e, f)
> CREATE TABLE
create table h3_all partition of h3 for values with (modulus 1, remainder 0)
> CREATE TABLE
insert into h3 values ('1990-02-03', '04:05', '04:05+02', '2030-01-01 01:02', '1970-01-01Z', '1 mon -40 days 1 s'), ('infinity', null, null, '-infinity', null, null)
> INSERT 0 2
select r from h3, generate_series(0, 100) r where satisfies_hash_partition('h3'::regclass, 101, r, a, b, c, d, e, f) order by 1
> 7
> 39
create table h4 (a jsonb, b int[], c pair) partition by hash (a, b, c)
> CREATE TABLE
create table h4_all partition of h4 for values with (modulus 1, remainder 0)
> CREATE TABLE
insert into h4 values ('{"b": [1, null, {}], "aa": true}', '{1,null,3}', '(1,)'), ('"s"', '{}', '(2,x)'), ('[]', null, null)
> INSERT 0 3
select r from h4, generate_series(0, 100) r where satisfies_hash_partition('h4'::regclass, 101, r, a, b, c) order by 1
> 7
> 23
> 25
create table h5 (a inet, b cidr, c macaddr, d macaddr8, e pg_lsn) partition by hash (a, b, c, d, e)
> CREATE TABLE
create table h5_all partition of h5 for values with (modulus 1, remainder 0)
> CREATE TABLE
insert into h5 values ('10.1.2.3/8', '2001:db8::/32', '08:00:2b:01:02:03', '08:00:2b:01:02:03:04:05', 'F0000001/2')
> INSERT 0 1
select r from h5, generate_series(0, 100) r where satisfies_hash_partition('h5'::regclass, 101, r, a, b, c, d, e) order by 1
> 29
create table spread (k int) partition by hash (k)
> CREATE TABLE
create table spread_0 partition of spread for values with (modulus 2, remainder 0)
> CREATE TABLE
create table spread_1 partition of spread for values with (modulus 4, remainder 1)
> CREATE TABLE
create table bad partition of spread for values with (modulus 6, remainder 3)
> ERROR 42P17
create table bad partition of spread for values with (modulus 8, remainder 5)
> ERROR 42P17
create table bad partition of spread for values with (modulus 4, remainder 4)
> ERROR 42P16
create table bad partition of spread default
> ERROR 42P16
create table spread_3 partition of spread for values with (modulus 4, remainder 3)
> CREATE TABLE
insert into spread select generate_series(1, 12)
> INSERT 0 12
select tableoid::regclass::text, array_agg(k order by k) from spread group by 1 order by 1
> spread_0|{1,2,12}
> spread_1|{3,5,8,9,11}
> spread_3|{4,6,7,10}

-- Attaching a table whose columns have another order.
create table shop (id int primary key)
> CREATE TABLE
insert into shop values (1), (2)
> INSERT 0 2
create table sale (id int primary key, shop int references shop on delete cascade, price int constraint positive check (price > 0)) partition by range (id)
> CREATE TABLE
create index on sale ((price * 2)) include (shop) where shop > 0
> CREATE INDEX
create function stamp() returns trigger language plpgsql as 'begin new.price = 99; return new; end'
> CREATE FUNCTION
create trigger stamp before insert or update of price on sale for each row when (new.price = 13) execute function stamp()
> CREATE TRIGGER
create table sale_low partition of sale (constraint positive check (price > 0)) for values from (0) to (10)
> CREATE TABLE
create table sale_high (gone int, price int, shop int, id int)
> CREATE TABLE
insert into sale_high values (0, 5, 3, 10), (0, 5, 1, 10), (0, 5, 1, 20)
> INSERT 0 3
alter table sale attach partition sale_high for values from (10) to (20)
> ERROR 42804
alter table sale_high drop gone
> ALTER TABLE
alter table sale attach partition sale_high for values from (10) to (20)
> ERROR 42804
alter table sale_high alter id set not null
> ALTER TABLE
alter table sale attach partition sale_high for values from (10) to (20)
> ERROR 42804
alter table sale_high add constraint positive check (price > 0), add unique (price, id, shop)
> ALTER TABLE
delete from sale_high where id = 20
> DELETE 1
alter table sale attach partition sale_high for values from (10) to (20)
> ERROR 23505
update sale_high set id = 11 where shop = 1
> UPDATE 1
alter table sale attach partition sale_high for values from (10) to (20)
> ERROR 23503
update sale_high set shop = 2, id = 20 where shop = 3
> UPDATE 1
alter table sale attach partition sale_high for values from (10) to (20)
> ERROR 23514
update sale_high set id = 10 where id = 20
> UPDATE 1
alter table sale attach partition sale_high for values from (10) to (20)
> ALTER TABLE
alter table sale attach partition sale_high for values from (10) to (20)
> ERROR 42809
alter table sale attach partition sale default
> ERROR 42P07
select indexrelid::regclass::text, indisvalid, inhparent::regclass, pg_get_indexdef(indexrelid) from pg_partition_tree('sale') join pg_index on indrelid = relid left join pg_inherits on inhrelid = indexrelid order by 1
> sale_expr_shop_idx|t|NULL|CREATE INDEX sale_expr_shop_idx ON ONLY script.sale USING btree (((price * 2))) INCLUDE (shop) WHERE (shop > 0)
> sale_high_expr_shop_idx|t|sale_expr_shop_idx|CREATE INDEX sale_high_expr_shop_idx ON script.sale_high USING btree (((price * 2))) INCLUDE (shop) WHERE (shop > 0)
> sale_high_pkey|t|sale_pkey|CREATE UNIQUE INDEX sale_high_pkey ON script.sale_high USING btree (id)
> sale_high_price_id_shop_key|t|NULL|CREATE UNIQUE INDEX sale_high_price_id_shop_key ON script.sale_high USING btree (price, id, shop)
> sale_low_expr_shop_idx|t|sale_expr_shop_idx|CREATE INDEX sale_low_expr_shop_idx ON script.sale_low USING btree (((price * 2))) INCLUDE (shop) WHERE (shop > 0)
> sale_low_pkey|t|sale_pkey|CREATE UNIQUE INDEX sale_low_pkey ON script.sale_low USING btree (id)
> sale_pkey|t|NULL|CREATE UNIQUE INDEX sale_pkey ON ONLY script.sale USING btree (id)
select conrelid::regclass::text, conname, conislocal, convalidated, conparentid <> 0, pg_get_constraintdef(oid) from pg_partition_tree('sale') join pg_constraint on conrelid = relid order by 1, 2
> sale|positive|t|t|f|CHECK ((price > 0))
> sale|sale_pkey|t|t|f|PRIMARY KEY (id)
> sale|sale_shop_fkey|t|t|f|FOREIGN KEY (shop) REFERENCES shop(id) ON DELETE CASCADE
> sale_high|positive|f|t|f|CHECK ((price > 0))
> sale_high|sale_high_pkey|f|t|t|PRIMARY KEY (id)
> sale_high|sale_high_price_id_shop_key|t|t|f|UNIQUE (price, id, shop)
> sale_high|sale_shop_fkey|f|t|t|FOREIGN KEY (shop) REFERENCES shop(id) ON DELETE CASCADE
> sale_low|positive|f|t|f|CHECK ((price > 0))
> sale_low|sale_low_pkey|f|t|t|PRIMARY KEY (id)
> sale_low|sale_shop_fkey|f|t|t|FOREIGN KEY (shop) REFERENCES shop(id) ON DELETE CASCADE
insert into sale values (1, 1, 13), (12, 1, 13)
> INSERT 0 2
delete from shop where id = 2
> DELETE 1
select tableoid::regclass::text, * from sale order by 1, 2
> sale_high|11|1|5
> sale_high|12|1|99
> sale_low|1|1|99

-- What is inherited changes only together with the parent.
alter table sale_low add extra int
> ERROR 42809
alter table only sale add extra int
> ERROR 42P16
alter table sale_low drop price
> ERROR 42P16
alter table only sale drop price
> ERROR 42P16
alter table sale drop id
> ERROR 42P16
alter table sale alter id type bigint
> ERROR 42P16
alter table sale_low alter price type bigint
> ERROR 42P16
alter table sale_low rename price to cost
> ERROR 42P16
alter table sale_low drop constraint positive
> ERROR 42P16
alter table sale_low drop constraint sale_low_pkey
> ERROR 42P16
alter table sale_low drop constraint sale_shop_fkey
> ERROR 42P16
alter table only sale add check (price < 100)
> ERROR 42P16
alter table only sale alter price set not null
> ERROR 42P16
alter table sale add check (price < 50)
> ERROR 23514
drop index sale_low_expr_shop_idx
> ERROR 2BP01
drop trigger stamp on sale_low
> ERROR 2BP01
create unique index on sale (price)
> ERROR 0A000
alter table sale add note text default 'none', add n serial, add twice int generated always as (id * 2) stored, alter shop type bigint, alter price set not null
> ALTER TABLE
alter table sale_low alter price drop not null
> ERROR 42P16
alter table sale rename price to cost
> ALTER TABLE
alter table sale rename constraint positive to paid
> ALTER TABLE
alter table sale add constraint cheap check (cost < 100) not valid, alter note set default 'new', drop n
> ALTER TABLE
alter table sale validate constraint cheap, alter constraint sale_shop_fkey deferrable
> ALTER TABLE
alter trigger stamp on sale rename to stamped
> ALTER TRIGGER
alter table sale disable trigger stamped
> ALTER TABLE
insert into sale_high (id, cost) values (13, 13)
> INSERT 0 1
select * from sale_high order by id
> 5|1|11|none|22
> 99|1|12|none|24
> 13|NULL|13|new|26
select conrelid::regclass::text, conname, conislocal, convalidated, conparentid <> 0, pg_get_constraintdef(oid) from pg_partition_tree('sale') join pg_constraint on conrelid = relid order by 1, 2
> sale|cheap|t|t|f|CHECK ((cost < 100))
> sale|paid|t|t|f|CHECK ((cost > 0))
> sale|sale_pkey|t|t|f|PRIMARY KEY (id)
> sale|sale_shop_fkey|t|t|f|FOREIGN KEY (shop) REFERENCES shop(id) ON DELETE CASCADE DEFERRABLE
> sale_high|cheap|f|t|f|CHECK ((cost < 100))
> sale_high|paid|f|t|f|CHECK ((cost > 0))
> sale_high|sale_high_pkey|f|t|t|PRIMARY KEY (id)
> sale_high|sale_high_price_id_shop_key|t|t|f|UNIQUE (cost, id, shop)
> sale_high|sale_shop_fkey|f|t|t|FOREIGN KEY (shop) REFERENCES shop(id) ON DELETE CASCADE DEFERRABLE
> sale_low|cheap|f|t|f|CHECK ((cost < 100))
> sale_low|paid|f|t|f|CHECK ((cost > 0))
> sale_low|sale_low_pkey|f|t|t|PRIMARY KEY (id)
> sale_low|sale_shop_fkey|f|t|t|FOREIGN KEY (shop) REFERENCES shop(id) ON DELETE CASCADE DEFERRABLE
select tgrelid::regclass::text, tgenabled, tgparentid <> 0, pg_get_triggerdef(oid) from pg_trigger where tgname like 'stamp%' order by 1
> sale|D|f|CREATE TRIGGER stamped BEFORE INSERT OR UPDATE OF cost ON script.sale FOR EACH ROW WHEN ((new.cost = 13)) EXECUTE FUNCTION stamp()
> sale_high|D|t|CREATE TRIGGER stamped BEFORE INSERT OR UPDATE OF cost ON script.sale_high FOR EACH ROW WHEN ((new.cost = 13)) EXECUTE FUNCTION stamp()
> sale_low|D|t|CREATE TRIGGER stamped BEFORE INSERT OR UPDATE OF cost ON script.sale_low FOR EACH ROW WHEN ((new.cost = 13)) EXECUTE FUNCTION stamp()
analyze sale
> ANALYZE
select relname, reltuples from pg_class where relname in ('sale', 'sale_low') order by 1
> sale|4
> sale_low|1

-- An index is valid once all partitions have theirs.
drop index sale_expr_shop_idx
> DROP INDEX
create index by_cost on only sale (cost)
> CREATE INDEX
create index low_cost on sale_low (cost)
> CREATE INDEX
create index high_cost on sale_high (cost)
> CREATE INDEX
alter index by_cost attach partition low_cost
> ALTER INDEX
alter index by_cost attach partition sale_high_price_id_shop_key
> ERROR 42P17
select indexrelid::regclass::text, indisvalid, inhparent::regclass, pg_get_indexdef(indexrelid) from pg_partition_tree('sale') join pg_index on indrelid = relid left join pg_inherits on inhrelid = indexrelid order by 1
> by_cost|f|NULL|CREATE INDEX by_cost ON ONLY script.sale USING btree (cost)
> high_cost|t|NULL|CREATE INDEX high_cost ON script.sale_high USING btree (cost)
> low_cost|t|by_cost|CREATE INDEX low_cost ON script.sale_low USING btree (cost)
> sale_high_pkey|t|sale_pkey|CREATE UNIQUE INDEX sale_high_pkey ON script.sale_high USING btree (id)
> sale_high_price_id_shop_key|t|NULL|CREATE UNIQUE INDEX sale_high_price_id_shop_key ON script.sale_high USING btree (cost, id, shop)
> sale_low_pkey|t|sale_pkey|CREATE UNIQUE INDEX sale_low_pkey ON script.sale_low USING btree (id)
> sale_pkey|t|NULL|CREATE UNIQUE INDEX sale_pkey ON ONLY script.sale USING btree (id)
alter index by_cost attach partition high_cost
> ALTER INDEX
create index own_note on sale_high (note)
> CREATE INDEX
create index on sale (note)
> CREATE INDEX
reindex table sale
> REINDEX
select indexrelid::regclass::text, indisvalid, inhparent::regclass, pg_get_indexdef(indexrelid) from pg_partition_tree('sale') join pg_index on indrelid = relid left join pg_inherits on inhrelid = indexrelid order by 1
> by_cost|t|NULL|CREATE INDEX by_cost ON ONLY script.sale USING btree (cost)
> high_cost|t|by_cost|CREATE INDEX high_cost ON script.sale_high USING btree (cost)
> low_cost|t|by_cost|CREATE INDEX low_cost ON script.sale_low USING btree (cost)
> own_note|t|sale_note_idx|CREATE INDEX own_note ON script.sale_high USING btree (note)
> sale_high_pkey|t|sale_pkey|CREATE UNIQUE INDEX sale_high_pkey ON script.sale_high USING btree (id)
> sale_high_price_id_shop_key|t|NULL|CREATE UNIQUE INDEX sale_high_price_id_shop_key ON script.sale_high USING btree (cost, id, shop)
> sale_low_note_idx|t|sale_note_idx|CREATE INDEX sale_low_note_idx ON script.sale_low USING btree (note)
> sale_low_pkey|t|sale_pkey|CREATE UNIQUE INDEX sale_low_pkey ON script.sale_low USING btree (id)
> sale_note_idx|t|NULL|CREATE INDEX sale_note_idx ON ONLY script.sale USING btree (note)
> sale_pkey|t|NULL|CREATE UNIQUE INDEX sale_pkey ON ONLY script.sale USING btree (id)

-- Referenced rows cannot leave.
create table refund (sale int references sale)
> CREATE TABLE
insert into refund values (11)
> INSERT 0 1
truncate sale_low
> ERROR 0A000
drop table sale_low
> ERROR 2BP01
alter table sale detach partition sale_high
> ERROR 23503
delete from refund
> DELETE 1
alter table sale detach partition sale_high concurrently
> ALTER TABLE
alter table sale detach partition sale_high
> ERROR 42P01
insert into refund values (11)
> ERROR 23503
select conname, conislocal, pg_get_constraintdef(oid) from pg_constraint where conrelid = 'sale_high'::regclass order by 1
> cheap|t|CHECK ((cost < 100))
> paid|t|CHECK ((cost > 0))
> sale_high_id_check|t|CHECK (((id IS NOT NULL) AND (id >= 10) AND (id < 20)))
> sale_high_pkey|t|PRIMARY KEY (id)
> sale_high_price_id_shop_key|t|UNIQUE (cost, id, shop)
> sale_shop_fkey|t|FOREIGN KEY (shop) REFERENCES shop(id) ON DELETE CASCADE DEFERRABLE
select tgrelid::regclass::text, tgenabled, tgparentid <> 0, pg_get_triggerdef(oid) from pg_trigger where tgname like 'stamp%' order by 1
> sale|D|f|CREATE TRIGGER stamped BEFORE INSERT OR UPDATE OF cost ON script.sale FOR EACH ROW WHEN ((new.cost = 13)) EXECUTE FUNCTION stamp()
> sale_low|D|t|CREATE TRIGGER stamped BEFORE INSERT OR UPDATE OF cost ON script.sale_low FOR EACH ROW WHEN ((new.cost = 13)) EXECUTE FUNCTION stamp()
delete from shop
> DELETE 1
select id from sale_high
> 13
alter table sale attach partition sale_high for values from (10) to (20)
> ALTER TABLE
alter table sale drop constraint sale_shop_fkey, drop constraint sale_pkey cascade, drop constraint paid
> ALTER TABLE
select conrelid::regclass::text, conname, conislocal, convalidated, conparentid <> 0, pg_get_constraintdef(oid) from pg_partition_tree('sale') join pg_constraint on conrelid = relid order by 1, 2
> sale|cheap|t|t|f|CHECK ((cost < 100))
> sale_high|cheap|f|t|f|CHECK ((cost < 100))
> sale_high|sale_high_id_check|t|t|f|CHECK (((id IS NOT NULL) AND (id >= 10) AND (id < 20)))
> sale_high|sale_high_price_id_shop_key|t|t|f|UNIQUE (cost, id, shop)
> sale_low|cheap|f|t|f|CHECK ((cost < 100))
drop table shop
> DROP TABLE

-- A table is dropped with what its key needs.
create type size as enum ('small', 'large')
> CREATE TYPE
create function half(int) returns int immutable return $1 / 2
> CREATE FUNCTION
create table box (s size, n int) partition by list (s)
> CREATE TABLE
create table box_small partition of box for values in ('small') partition by range (half(n))
> CREATE TABLE
alter type size rename value 'small' to 'tiny'
> ALTER TYPE
select relname, relkind, relispartition, pg_get_partkeydef(oid), pg_get_expr(relpartbound, oid), pg_get_partition_constraintdef(oid) from pg_partition_tree('box') join pg_class on oid = relid order by 1
> box|p|f|LIST (s)|NULL|NULL
> box_small|p|t|RANGE (half(n))|FOR VALUES IN ('tiny')|((s IS NOT NULL) AND (s = 'tiny'::size))
drop function half
> ERROR 2BP01
drop function half cascade
> DROP FUNCTION
select count(*) from pg_partition_tree('box')
> 1
drop type size cascade
> DROP TYPE
select to_regclass('box')
> NULL

-- ON DELETE can assign to a part of the key.
create table author (tenant int, id int, primary key (tenant, id))
> CREATE TABLE
create table post (tenant int, author int, n int, foreign key (tenant, author) references author on delete set null (n))
> ERROR 42P10
create table post (tenant int, author int, foreign key (tenant, author) references author on delete set null (author)) partition by list (tenant)
> CREATE TABLE
create table post_1 partition of post for values in (1)
> CREATE TABLE
insert into author values (1, 2)
> INSERT 0 1
insert into post values (1, 2)
> INSERT 0 1
delete from author
> DELETE 1
select * from post
> 1|NULL
select conrelid::regclass::text, conname, conislocal, convalidated, conparentid <> 0, pg_get_constraintdef(oid) from pg_partition_tree('post') join pg_constraint on conrelid = relid order by 1, 2
> post|post_tenant_author_fkey|t|t|f|FOREIGN KEY (tenant, author) REFERENCES author(tenant, id) ON DELETE SET NULL (author)
> post_1|post_tenant_author_fkey|f|t|t|FOREIGN KEY (tenant, author) REFERENCES author(tenant, id) ON DELETE SET NULL (author)

-- Keys of other types, and a tree of two levels that refers to itself.
create domain code as varchar(3)
> CREATE DOMAIN
create table tag (v varchar(3), d code, n numeric(4, 1), a int[], at date) partition by range (v, n, a, at)
> CREATE TABLE
create table tag_1 partition of tag for values from ('a', 1.26, '{1}', '2020-01-01') to ('b', -2, '{}', 'infinity') partition by list (d)
> CREATE TABLE
create table tag_2 partition of tag_1 for values in ('x')
> CREATE TABLE
select pg_get_expr(relpartbound, oid) from pg_class where relname in ('tag_1', 'tag_2') order by 1
> FOR VALUES FROM ('a', 1.3, '{1}', '2020-01-01') TO ('b', '-2.0', '{}', 'infinity')
> FOR VALUES IN ('x')
select pg_get_partition_constraintdef('tag_1'::regclass)
> ((v IS NOT NULL) AND (n IS NOT NULL) AND (a IS NOT NULL) AND (at IS NOT NULL) AND (((v)::text > 'a'::character varying(3)) OR (((v)::text = 'a'::character varying(3)) AND (n > 1.3::numeric(4,1))) OR (((v)::text = 'a'::character varying(3)) AND (n = 1.3::numeric(4,1)) AND (a > '{1}'::integer[])) OR (((v)::text = 'a'::character varying(3)) AND (n = 1.3::numeric(4,1)) AND (a = '{1}'::integer[]) AND (at >= '2020-01-01'::date))) AND (((v)::text < 'b'::character varying(3)) OR (((v)::text = 'b'::character varying(3)) AND (n < '-2.0'::numeric(4,1))) OR (((v)::text = 'b'::character varying(3)) AND (n = '-2.0'::numeric(4,1)) AND (a < '{}'::integer[])) OR (((v)::text = 'b'::character varying(3)) AND (n = '-2.0'::numeric(4,1)) AND (a = '{}'::integer[]) AND (at < 'infinity'::date))))
create table node (id int primary key, up int references node, unique (up, id) deferrable) partition by range (id)
> CREATE TABLE
create table branch (up int, id int not null) partition by list (id)
> CREATE TABLE
create table twig_1 partition of branch for values in (1)
> CREATE TABLE
create table twig_2 partition of branch for values in (2)
> CREATE TABLE
insert into branch values (2, 1), (1, 2)
> INSERT 0 2
alter table node attach partition branch default
> ALTER TABLE
alter table node alter up type bigint using up + 5
> ERROR 23503
alter table node alter up type bigint using 1, add r float default random()
> ALTER TABLE
delete from twig_1
> ERROR 23503
alter table node drop constraint node_pkey cascade, add primary key (id, up)
> ALTER TABLE
select conrelid::regclass::text, conname from pg_partition_tree('node') join pg_constraint on conrelid = relid order by 1, 2
> branch|branch_pkey
> branch|branch_up_id_key
> node|node_pkey
> node|node_up_id_key
> twig_1|twig_1_pkey
> twig_1|twig_1_up_id_key
> twig_2|twig_2_pkey
> twig_2|twig_2_up_id_key
reindex table concurrently node
> REINDEX
select id, up, r < 1 from node order by id
> 1|1|t
> 2|1|t
create temp table scratch (k int primary key) partition by list (k)
> CREATE TABLE
create temp table scratch_1 partition of scratch for values in (1)
> CREATE TABLE
insert into scratch values (1)
> INSERT 0 1
alter table scratch detach partition scratch_1
> ALTER TABLE
drop table scratch, scratch_1
> DROP TABLE
