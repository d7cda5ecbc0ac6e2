-- Addresses
create table host (ip inet primary key, net cidr, mac macaddr, long macaddr8, aliases inet[])
> CREATE TABLE
insert into host (ip) values ('::1'), ('10.1.0.0/16'), ('10.200.0.1/8'), ('10.0.0.0/9'), ('10.0.0.2/8'), ('9.255.255.255'), ('::/0')
> INSERT 0 7
update host set net = ip, mac = '0800.2b01.0203', long = '08-00-2b-01-02-03', aliases = array[ip, ip + 1]
> UPDATE 7
create index on host (net desc)
> CREATE INDEX
select * from host order by ip
> 9.255.255.255|9.255.255.255/32|08:00:2b:01:02:03|08:00:2b:ff:fe:01:02:03|{9.255.255.255,10.0.0.0}
> 10.0.0.2/8|10.0.0.0/8|08:00:2b:01:02:03|08:00:2b:ff:fe:01:02:03|{10.0.0.2/8,10.0.0.3/8}
> 10.200.0.1/8|10.0.0.0/8|08:00:2b:01:02:03|08:00:2b:ff:fe:01:02:03|{10.200.0.1/8,10.200.0.2/8}
> 10.0.0.0/9|10.0.0.0/9|08:00:2b:01:02:03|08:00:2b:ff:fe:01:02:03|{10.0.0.0/9,10.0.0.1/9}
> 10.1.0.0/16|10.1.0.0/16|08:00:2b:01:02:03|08:00:2b:ff:fe:01:02:03|{10.1.0.0/16,10.1.0.1/16}
> ::/0|::/0|08:00:2b:01:02:03|08:00:2b:ff:fe:01:02:03|{::/0,::1/0}
> ::1|::1/128|08:00:2b:01:02:03|08:00:2b:ff:fe:01:02:03|{::1,::2}
select ip from host where net = '10/8' order by ip desc
> 10.200.0.1/8
> 10.0.0.2/8
select ip from host where ip > '10.200.0.1/8' and ip <<= '10/8' order by ip
> 10.0.0.0/9
> 10.1.0.0/16
select min(ip), max(net), count(distinct net), count(distinct mac) from host
> 9.255.255.255|::1|6|1
insert into host (ip) values ('0:0::1/128')
> ERROR 23505
create table route (net cidr references host)
> CREATE TABLE
insert into route values ('10.1')
> INSERT 0 1
insert into route values ('10.2')
> ERROR 23503
select '10.1'::inet
> ERROR 22P02
select '10.0.0.1/8'::cidr
> ERROR 22P02
select '1.2.3.4/33'::inet
> ERROR 22P02
select '1.2.3.256'::inet
> ERROR 22P02
select '1::2::3'::inet
> ERROR 22P02
select ''::cidr
> ERROR 22P02
select '1:2:3:4:5:100'::macaddr
> ERROR 22003
select '08:00-2b:01:02:03:04:05'::macaddr8
> ERROR 22P02
select inet '1.2.3.4' || '', concat(inet '1.2.3.4'), inet_send('1.2.3.4/8'), cidr_send('1::/16'), '1.2.3.4' <<= '1/8'
> 1.2.3.4/32|1.2.3.4|\x0208000401020304|\x0310011000010000000000000000000000000000|t
-- Bit strings
create table flags (one bit, four bit(4) default B'0101' unique, few varbit(3), many bit(2)[], n int check (n::bit(3) <> B'111'))
> CREATE TABLE
insert into flags (one, few, many, n) values ('1', '', '{01,10}', 5)
> INSERT 0 1
insert into flags (four, few, n) values (X'C', B'101', -2)
> INSERT 0 1
insert into flags (four, n) values (X'D', 15)
> ERROR 23514
insert into flags (four) values ('101')
> ERROR 22026
insert into flags (few) values ('1010')
> ERROR 22001
insert into flags (many) values ('{1}')
> ERROR 22026
select *, n::bit(4), array[n]::bit(2)[], four::int as number from flags order by four
> 1|0101||{01,10}|5|0101|{01}|5
> NULL|1100|101|NULL|-2|1110|{10}|12
select bit_and(four), bit_or(four), bit_xor(four) from flags
> 0100|1101|1001
select column_name, data_type, character_maximum_length, column_default from information_schema.columns where table_name = 'flags' order by ordinal_position
> one|bit|1|NULL
> four|bit|4|'0101'::"bit"
> few|bit varying|3|NULL
> many|ARRAY|NULL|NULL
> n|integer|NULL|NULL
select to_json(t) from (select B'10', varbit_send(B'100000001')) t
> {"?column?":"10","varbit_send":"\\x000000098080"}
select 5::bit(3), 5::bit, get_bit('01', 1)
> 101|1|1
select 6::bit(3), 6::bit, get_bit('01', 0)
> 110|0|0
select B'12'
> ERROR 22P02
select '1'::bit(0)
> ERROR 22023
create domain nibble as bit(4)
> CREATE DOMAIN
select 11::nibble, '1'::varbit::nibble
> 1011|1000
-- Times with zones
create table shift (start timetz(1) primary key)
> CREATE TABLE
insert into shift values ('12:00+01'), ('11:00+00'), ('23:30-02'), ('00:30+02'), ('11:29:59.96Z')
> INSERT 0 5
select start, start at time zone 'EST', to_json(start) from shift order by start
> 00:30:00+02|17:30:00-05|"00:30:00+02"
> 12:00:00+01|06:00:00-05|"12:00:00+01"
> 11:00:00+00|06:00:00-05|"11:00:00+00"
> 11:30:00+00|06:30:00-05|"11:30:00+00"
> 23:30:00-02|20:30:00-05|"23:30:00-02"
select count(*) over w, rank() over w from shift window w as (order by start range '30 minutes' preceding) order by start
> 1|1
> 1|2
> 2|3
> 2|4
> 1|5
select pg_typeof(current_time), current_time = now()::timetz, current_time(0) = now()::timetz(0), timetz_send('01:00+01')
> time with time zone|t|t|\x00000000d693a400fffff1f0
set timezone = 'Asia/Kolkata'
> SET
select timetz '01:00', time '01:00'::timetz, timestamptz '1999-12-31 20:00Z'::timetz, 'infinity'::timestamptz::timetz
> 01:00:00+05:30|01:00:00+05:30|01:30:00+05:30|NULL
reset timezone
> RESET
select timetz '01:00 Europe/Paris'
> ERROR 22007
select timetz '01:00+16'
> ERROR 22009
select extract(day from timetz '01:00Z')
> ERROR 0A000
-- Money and log positions
create table ledger (amount money primary key, position pg_lsn unique, parts money[])
> CREATE TABLE
insert into ledger values (1, '0/A', '{1,"$2,000"}')
> INSERT 0 1
insert into ledger values (-1234.565, 'F0000000/0', null)
> INSERT 0 1
select *, to_json(amount), amount::numeric from ledger order by position
> $1.00|0/A|{$1.00,"$2,000.00"}|"$1.00"|1.00
> -$1,234.57|F0000000/0|NULL|"-$1,234.57"|-1234.57
select sum(amount), min(amount), max(position) - min(position) from ledger
> -$1,233.57|-$1,234.57|17293822569102704630
select amount from ledger where amount < '0'
> -$1,234.57
select '1x'::money
> ERROR 22P02
select 1.5::float8::money
> ERROR 42846
select 'NaN'::numeric::money
> ERROR 0A000
select '1/123456789'::pg_lsn
> ERROR 22P02
-- jsonpath
create table rule (path jsonpath, doc jsonb check (doc @? '$.a'))
> CREATE TABLE
insert into rule values ('lax $.a [ * ] ? (@>$min /* note */)', '{"a": [1, 2, 3]}')
> INSERT 0 1
insert into rule values ('$', '{}')
> ERROR 23514
select path, jsonb_path_query(doc, path, '{"min": 1}'), jsonb_path_query_first(doc, path, vars => '{"min": 2}') from rule
> $."a"[*]?(@ > $"min")|2|3
> $."a"[*]?(@ > $"min")|3|3
select jsonb_path_query(doc, path, silent => true) from rule
> ERROR 42704
select jsonb_path_query(doc, path, '[]') from rule
> ERROR 22023
select distinct path from rule
> ERROR 42883
select '$.\u0061\x62."\ud83d\ude00\u{e9}\n".last'::jsonpath, '1.e2 + .5 - -(-1)'::jsonpath, '(1).type()'::jsonpath, jsonpath_send('$')
> $."ab"."😀é\n"."last"|((100 + 0.5) - 1)|(1).type()|\x0124
select jsonb_path_query('2', '(-$).abs() + 1'), jsonb_path_query('2', '(exists($)).type()')
> 3|"boolean"
select count(distinct p -> 'id') from jsonb_path_query('[{"a": 1, "b": 2}, {"a": 1, "b": 2}]', '$.keyvalue()') p
> 2
select jsonb_path_query('"29/02/2020 13 -03"', '$.datetime("DD/MM/YYYY HH24 TZH")')
> "2020-02-29T13:00:00-03:00"
select jsonb_path_query('"29-02-2020"', '$.datetime("DD/MM/YYYY")')
> ERROR 22007
select jsonb_path_match('1', '$')
> ERROR 22038
select ''::jsonpath
> ERROR 22P02
select '@'::jsonpath
> ERROR 42601
select '$ ? (1)'::jsonpath
> ERROR 42601
select '(1 == 1) + 1'::jsonpath
> ERROR 42601
select '01'::jsonpath
> ERROR 42601
select '"\ud83d"'::jsonpath
> ERROR 22P02
select '"\u0000"'::jsonpath
> ERROR 22P05
select '$ like_regex "a" flag "x"'::jsonpath
> ERROR 0A000
-- hstore
select 'a=>1'::hstore
> ERROR 42704
create extension hstore
> CREATE EXTENSION
create table item (id int primary key, tags hstore default 'new=>t', history hstore[])
> CREATE TABLE
insert into item values (1, 'color=>red, size=>NULL', array[hstore('a', null)]), (2, 'color=>blue', null), (3, default, null), (4, null, null)
> INSERT 0 4
create index on item using gin (tags)
> CREATE INDEX
create index on item using gist (tags)
> CREATE INDEX
create unique index on item (tags)
> CREATE INDEX
create index on item ((tags -> 'color'))
> CREATE INDEX
update item set tags['size'] = 'L' where id in (2, 4)
> UPDATE 2
select *, tags['color'], to_json(item) from item order by id
> 1|"size"=>NULL, "color"=>"red"|{"\"a\"=>NULL"}|red|{"id":1,"tags":{"size": null, "color": "red"},"history":[{"a": null}]}
> 2|"size"=>"L", "color"=>"blue"|NULL|blue|{"id":2,"tags":{"size": "L", "color": "blue"},"history":null}
> 3|"new"=>"t"|NULL|NULL|{"id":3,"tags":{"new": "t"},"history":null}
> 4|"size"=>"L"|NULL|NULL|{"id":4,"tags":{"size": "L"},"history":null}
set enable_seqscan = off
> SET
select id from item where tags ? 'size' order by id
> 1
> 2
> 4
select id from item where tags @> 'size=>NULL'
> 1
select id from item where tags @> '' order by id
> 1
> 2
> 3
> 4
select id from item where tags ?& '{color,size}' order by id
> 1
> 2
select id from item where tags ?| '{new,color}' order by id
> 1
> 2
> 3
select id from item where tags = 'size=>L, color=>blue'
> 2
reset enable_seqscan
> RESET
select id, key, value from item, each(tags) order by id, key
> 1|color|red
> 1|size|NULL
> 2|color|blue
> 2|size|L
> 3|new|t
> 4|size|L
select each(tags), (each(tags)).key, skeys(tags), svals(tags) from item where id = 1
> (size,)|size|size|NULL
> (color,red)|color|color|red
select hstore(item) - 'tags'::text, item #= 'id=>7, tags=>NULL' from item where id = 3
> "id"=>"3", "history"=>NULL|(7,,)
select * from populate_record(null::item, 'id=>9, other=>1')
> 9|NULL|NULL
select hstore(row(1, 'x')), hstore(null::item), hstore(array['a'], null), array['a', 'b']::hstore, %% 'a=>1', defined('a=>NULL', 'a')
> "f1"=>"1", "f2"=>"x"|"id"=>NULL, "tags"=>NULL, "history"=>NULL|"a"=>NULL|"a"=>"b"|{a,1}|f
select hstore(array['a'], array['b', 'c'])
> ERROR 2202E
select hstore(array[null, 'b'])
> ERROR 22004
create function tagged(h hstore) returns hstore language plpgsql as $$ begin h['n'] := 1; return h; end $$
> CREATE FUNCTION
select tagged(null), tagged('n=>0, m=>0')
> "n"=>"1"|"m"=>"0", "n"=>"1"
create view colors as select tags -> 'color' as color, akeys(tags) from item where id = 1
> CREATE VIEW
table colors
> red|{size,color}
select typname, typcategory from pg_type where typname like '%hstore' and typname not like '%ghstore' order by typname
> _hstore|A
> hstore|U
drop extension hstore
> ERROR 2BP01
drop extension hstore cascade
> DROP EXTENSION
select * from item where id = 1
> 1
