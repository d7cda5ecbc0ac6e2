-- Degrees
select sind(30), sind(-180), cosd(420), cosd(270), tand(135), tand(270), cotd(180), asind(-0.5), acosd(-1), atand(1), atan2d(-1, 0), sind('NaN'), round(cosd(10)::numeric, 12)
> 0.5|-0|0.5|0|-1|-Infinity|-Infinity|-30|180|45|-90|NaN|0.984807753012
select sind('Infinity')
> ERROR 22003
select acosd(2)
> ERROR 22003

-- Normal forms and names
select length(normalize(U&'e\0301')), length(normalize('é', nfd)), normalize('ﬁ²', nfkc), 'é' is nfd normalized, '' is normalized, length(normalize(repeat(U&'\FDFA', 9), nfkd))
> 1|2|fi2|f|t|162
select is_normalized('a', 'lower')
> ERROR 22023
select parse_ident(' Shop . "Big ""One""".é$1'), parse_ident('f(x)', false)
> {shop,"Big \"One\"",é$1}|{f}
select parse_ident('f(x)')
> ERROR 22023
select parse_ident('a.', false)
> ERROR 22023
select parse_ident('""')
> ERROR 22023

-- The statement and its transaction
select current_query(), txid_current_if_assigned(), pg_sleep_for('1 ms'), pg_sleep_until('2000-01-01')
> select current_query(), txid_current_if_assigned(), pg_sleep_for('1 ms'), pg_sleep_until('2000-01-01')|NULL||
create table seen (n bigint, r float8)
> CREATE TABLE
select setseed(0.25)
> 
insert into seen select txid_current(), random() from generate_series(1, 2)
> INSERT 0 2
select setseed(0.25)
> 
insert into seen select txid_current(), random() from generate_series(1, 2)
> INSERT 0 2
select count(distinct n), count(distinct r), max(n) < txid_current() from seen
> 2|2|t
select setseed(2)
> ERROR 22023

-- Backslashes in ordinary strings
set standard_conforming_strings = off
> SET
select 'a\'b', 'c\\', E'\x41', $q$'\x41$q$, text'\x41''b', N'\x41', /* ' */ '\x42' as "'\"
> a'b|c\|A|'\x41|A'b|A|B
select U&'a'
> ERROR 0A000
create view escaped as select '\x41' as a
> CREATE VIEW
reset standard_conforming_strings
> RESET
select a, '\x41' from escaped
> A|\x41
