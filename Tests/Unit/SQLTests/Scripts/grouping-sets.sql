-- Grouping sets, and the aggregates that depend on an order or on two variables.
create table sale (id int primary key, region text, product text, amount int)
> CREATE TABLE
insert into sale values (1, 'east', 'tea', 10), (2, 'east', 'jam', 20), (3, 'west', 'tea', 40), (4, null, 'tea', 80)
> INSERT 0 4
select region, product, grouping(region, product), sum(amount) from sale group by cube (region, product) order by 3, 1, 2
> east|jam|0|20
> east|tea|0|10
> west|tea|0|40
> NULL|tea|0|80
> east|NULL|1|30
> west|NULL|1|40
> NULL|NULL|1|80
> NULL|jam|2|20
> NULL|tea|2|130
> NULL|NULL|3|150
select region, count(distinct product), string_agg(product, ',' order by id) from sale group by rollup (1) order by 3, 1
> west|1|tea
> NULL|1|tea
> east|2|tea,jam
> NULL|2|tea,jam,tea,tea
select count(*) from (select from sale group by distinct rollup (region), rollup (region, product)) s
> 8
select region, product, grouping(region) from sale group by (region, product) order by 1, 2
> east|jam|0
> east|tea|0
> west|tea|0
> NULL|tea|0
select upper(region), max(region), rank() over (order by sum(amount)) from sale group by rollup (upper(region)) order by 3
> EAST|east|1
> WEST|west|2
> NULL|NULL|3
> NULL|west|4
-- An empty set has a group without any rows.
select region, count(*), count(1) filter (where amount is null), array_agg(id) from sale where id > 9 group by grouping sets (region, (), ())
> NULL|0|0|NULL
> NULL|0|0|NULL
select count(*) from sale where false group by region, rollup (product)
select 1 from sale group by ()
> 1
select n, (select count(*) from sale where id > n group by rollup (product) order by 1 desc limit 1) from generate_series(2, 5) n
> 2|2
> 3|1
> 4|0
> 5|0
-- Conditions and subqueries see the nulls of a set.
select * from (select product, sum(amount) from sale group by rollup (product)) s where product is null
> NULL|150
select (select product || '!'), (select grouping(product)) from sale group by rollup (product) order by 1
> jam!|0
> tea!|0
> NULL|1
select product from sale s group by rollup (product) having not exists (select from sale where product = s.product)
> NULL
select id, amount, region from sale where id = 1 group by id, rollup (region) order by 3
> 1|10|east
> 1|10|NULL
create sequence ticket
> CREATE SEQUENCE
select sum(nextval('ticket')) from sale group by grouping sets ((), ())
> 10
> 10
select amount from sale group by rollup (id)
> ERROR 42803
select grouping(product) from sale group by region
> ERROR 42803
select 1 from sale where grouping(id) = 0 group by id
> ERROR 42803
select sum(grouping(id)) from sale group by id
> ERROR 42803
select 1 from sale group by cube (id, id, id, id, id, id, id), cube (id, id, id, id, id, id)
> ERROR 54001
select generate_series(1, id) % 2, count(*) from sale group by 1 order by 1
> 0|4
> 1|6
select generate_series(1, id), count(*) over (partition by generate_series(1, id)) from sale where id < 3 order by 1
> 1|2
> 1|2
> 2|1
create view totals as select product, grouping(product), sum(amount) from sale group by rollup (product)
> CREATE VIEW
select * from totals order by 3
> jam|0|20
> tea|0|130
> NULL|1|150
-- WITHIN GROUP
select rank('u') within group (order by product), dense_rank('u') within group (order by product), cume_dist(20) within group (order by amount desc) from sale
> 5|3|0.8
select rank(1) within group (order by id), percent_rank(1) within group (order by id) from sale where false
> 1|0
select product, rank(product) within group (order by product) from sale group by rollup (product) order by 1
> jam|1
> tea|1
> NULL|5
select percentile_cont(array[0.5, null]) within group (order by amount * interval '1 day'), percentile_disc('{{0},{1}}'::float8[]) within group (order by product) from sale
> {"30 days",NULL}|{{jam},{tea}}
select rank(id) within group (order by id) from sale
> ERROR 42803
select rank(1) within group (order by id, amount) from sale
> ERROR 42883
select rank(1) within group (order by product) from sale
> ERROR 42804
select max() within group (order by id) from sale
> ERROR 42809
-- Statistics and moving aggregates
select corr(amount, id), regr_slope(amount, id), regr_intercept(amount, id), regr_r2(1, id), covar_samp(amount, id), corr(id, 1), regr_count(id, length(region)) from sale
> 0.9591663046625439|23|-20|1|38.333333333333336|NULL|3
create aggregate spread(float8) (stype = float8[], sfunc = float8_accum, finalfunc = float8_var_pop, initcond = '{0,0,0}', sspace = 48, finalfunc_modify = shareable)
> CREATE AGGREGATE
select spread(amount) from sale
> 718.75
select spread(amount) over () from sale
> ERROR 0A000
create function enter(text, int) returns text strict return $1 || '+' || $2
> CREATE FUNCTION
create function leave(text, int) returns text strict return $1 || '-' || nullif($2, 2)
> CREATE FUNCTION
create aggregate history(int) (stype = text, sfunc = enter, initcond = '', mstype = text, msfunc = enter, minvfunc = leave, minitcond = 'm')
> CREATE AGGREGATE
select history(id) over (order by id), history(id) over (order by id rows 1 preceding) from sale order by id
> +1|m+1
> +1+2|m+1+2
> +1+2+3|m+1+2-1+3
> +1+2+3+4|m+3+4
drop function leave
> ERROR 2BP01
create aggregate broken(int) (stype = int, sfunc = int4pl, mstype = int, msfunc = int4pl)
> ERROR 42P13
create aggregate highest(int) (stype = int, sfunc = int4larger, sortop = >)
> CREATE AGGREGATE
select aggfnoid, aggsortop::regoperator, aggminvtransfn, aggminitval, aggfinalmodify, aggtransspace from pg_aggregate where aggfnoid in ('highest'::regproc, 'history'::regproc, 'spread'::regproc) order by 1
> spread|0|-|NULL|s|48
> history|0|leave|m|r|0
> highest|>(integer,integer)|-|NULL|r|0
-- An output that repeats another is a key of its own.
select product as a, product as b from sale group by a, rollup (b) order by 1, 2
> jam|jam
> jam|NULL
> tea|tea
> tea|NULL
select * from (select (select product) p, count(*) from sale group by rollup (product) having (select product) is null) s where p is null
> NULL|4
