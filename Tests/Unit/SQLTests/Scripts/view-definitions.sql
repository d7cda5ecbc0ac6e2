-- The text of views and of standard bodies.
create table t (a int, b varchar(9), n numeric, d date)
> CREATE TABLE
create table u (a int, c text)
> CREATE TABLE
create view v0 as select a, b as c, 1, 'x' as d, null as e, -a as f, (a + 1) * 2 - (a - n) / 3 as g from t where a > 0 and (b = 'x' or not a in (1, 2))
> CREATE VIEW
select pg_get_viewdef('v0'), pg_get_viewdef('v0', true)
>  SELECT t.a,\n    t.b AS c,\n    1 AS "?column?",\n    'x'::text AS d,\n    NULL::text AS e,\n    (- t.a) AS f,\n    ((((t.a + 1) * 2))::numeric - (((t.a)::numeric - t.n) / (3)::numeric)) AS g\n   FROM t\n  WHERE ((t.a > 0) AND (((t.b)::text = 'x'::text) OR (NOT (t.a = ANY (ARRAY[1, 2])))));| SELECT t.a,\n    t.b AS c,\n    1 AS "?column?",\n    'x'::text AS d,\n    NULL::text AS e,\n    - t.a AS f,\n    ((t.a + 1) * 2)::numeric - (t.a::numeric - t.n) / 3::numeric AS g\n   FROM t\n  WHERE t.a > 0 AND (t.b::text = 'x'::text OR NOT (t.a = ANY (ARRAY[1, 2])));
create view v1 as select case a when 1 then 'x' else b end as c, 1 + case when a > 0 then case when n is null then 1 end end as d, 'ab'::varchar(1), n::int from t
> CREATE VIEW
select pg_get_viewdef('v1'), pg_get_viewdef('v1', true)
>  SELECT\n        CASE t.a\n            WHEN 1 THEN 'x'::character varying\n            ELSE t.b\n        END AS c,\n    (1 +\n        CASE\n            WHEN (t.a > 0) THEN\n            CASE\n                WHEN (t.n IS NULL) THEN 1\n                ELSE NULL::integer\n            END\n            ELSE NULL::integer\n        END) AS d,\n    'ab'::character varying(1) AS "varchar",\n    (t.n)::integer AS n\n   FROM t;| SELECT\n        CASE t.a\n            WHEN 1 THEN 'x'::character varying\n            ELSE t.b\n        END AS c,\n    1 +\n        CASE\n            WHEN t.a > 0 THEN\n            CASE\n                WHEN t.n IS NULL THEN 1\n                ELSE NULL::integer\n            END\n            ELSE NULL::integer\n        END AS d,\n    'ab'::character varying(1) AS "varchar",\n    t.n::integer AS n\n   FROM t;
create view v2 as select distinct on (a) a, lower(b) from t order by a desc nulls last, 2, n + 1 offset 1 limit 5
> CREATE VIEW
select pg_get_viewdef('v2'), pg_get_viewdef('v2', true)
>  SELECT DISTINCT ON (t.a) t.a,\n    lower((t.b)::text) AS lower\n   FROM t\n  ORDER BY t.a DESC NULLS LAST, (lower((t.b)::text)), (t.n + (1)::numeric)\n OFFSET 1\n LIMIT 5;| SELECT DISTINCT ON (t.a) t.a,\n    lower(t.b::text) AS lower\n   FROM t\n  ORDER BY t.a DESC NULLS LAST, (lower(t.b::text)), (t.n + 1::numeric)\n OFFSET 1\n LIMIT 5;
create view v3 as select a, count(*), string_agg(distinct b, ',' order by b) filter (where n > 1), mode() within group (order by n) from t group by 1 having sum(n) > 0
> CREATE VIEW
select pg_get_viewdef('v3'), pg_get_viewdef('v3', true)
>  SELECT t.a,\n    count(*) AS count,\n    string_agg(DISTINCT (t.b)::text, ','::text ORDER BY (t.b)::text) FILTER (WHERE (t.n > (1)::numeric)) AS string_agg,\n    mode() WITHIN GROUP (ORDER BY t.n) AS mode\n   FROM t\n  GROUP BY t.a\n HAVING (sum(t.n) > (0)::numeric);| SELECT t.a,\n    count(*) AS count,\n    string_agg(DISTINCT t.b::text, ','::text ORDER BY (t.b::text)) FILTER (WHERE t.n > 1::numeric) AS string_agg,\n    mode() WITHIN GROUP (ORDER BY t.n) AS mode\n   FROM t\n  GROUP BY t.a\n HAVING sum(t.n) > 0::numeric;
create view v4 as select a, grouping(a, b) from t group by distinct rollup (a, (b, n)), grouping sets (a, (), cube (b))
> CREATE VIEW
select pg_get_viewdef('v4'), pg_get_viewdef('v4', true)
>  SELECT t.a,\n    GROUPING(t.a, t.b) AS "grouping"\n   FROM t\n  GROUP BY DISTINCT ROLLUP(t.a, (t.b, t.n)), GROUPING SETS ((t.a), (), CUBE(t.b));| SELECT t.a,\n    GROUPING(t.a, t.b) AS "grouping"\n   FROM t\n  GROUP BY DISTINCT ROLLUP(t.a, (t.b, t.n)), GROUPING SETS ((t.a), (), CUBE(t.b));
create view v5 as select sum(a) over w, rank() over (partition by b order by a), min(a) over (w rows 1 preceding exclude ties), max(a) over (order by d range between '1 day' preceding and current row) from t window w as (order by a)
> CREATE VIEW
select pg_get_viewdef('v5'), pg_get_viewdef('v5', true)
>  SELECT sum(t.a) OVER w AS sum,\n    rank() OVER (PARTITION BY t.b ORDER BY t.a) AS rank,\n    min(t.a) OVER (w ROWS 1 PRECEDING EXCLUDE TIES) AS min,\n    max(t.a) OVER (ORDER BY t.d RANGE BETWEEN '1 day'::interval PRECEDING AND CURRENT ROW) AS max\n   FROM t\n  WINDOW w AS (ORDER BY t.a);| SELECT sum(t.a) OVER w AS sum,\n    rank() OVER (PARTITION BY t.b ORDER BY t.a) AS rank,\n    min(t.a) OVER (w ROWS 1 PRECEDING EXCLUDE TIES) AS min,\n    max(t.a) OVER (ORDER BY t.d RANGE BETWEEN '1 day'::interval PRECEDING AND CURRENT ROW) AS max\n   FROM t\n  WINDOW w AS (ORDER BY t.a);
create view v6 as select * from t join u using (a) left join (select 1 as x) s on x = a, generate_series(1, a) with ordinality g
> CREATE VIEW
select pg_get_viewdef('v6'), pg_get_viewdef('v6', true)
>  SELECT t.a,\n    t.b,\n    t.n,\n    t.d,\n    u.c,\n    s.x,\n    g.g,\n    g.ordinality\n   FROM ((t\n     JOIN u USING (a))\n     LEFT JOIN ( SELECT 1 AS x) s ON ((s.x = t.a))),\n    LATERAL generate_series(1, t.a) WITH ORDINALITY g(g, ordinality);| SELECT t.a,\n    t.b,\n    t.n,\n    t.d,\n    u.c,\n    s.x,\n    g.g,\n    g.ordinality\n   FROM t\n     JOIN u USING (a)\n     LEFT JOIN ( SELECT 1 AS x) s ON s.x = t.a,\n    LATERAL generate_series(1, t.a) WITH ORDINALITY g(g, ordinality);
create view v7 as select a from t full join u using (a) natural join (values (1, 'x'), (2, null)) v (a)
> CREATE VIEW
select pg_get_viewdef('v7'), pg_get_viewdef('v7', true)
>  SELECT a\n   FROM ((t\n     FULL JOIN u USING (a))\n     JOIN ( VALUES (1,'x'::text), (2,NULL::text)) v(a, column2) USING (a));| SELECT a\n   FROM t\n     FULL JOIN u USING (a)\n     JOIN ( VALUES (1,'x'::text), (2,NULL::text)) v(a, column2) USING (a);
create view v8 as select * from (t cross join (u join u w on true)) j (p, q, r, s, k, l, m)
> CREATE VIEW
select pg_get_viewdef('v8'), pg_get_viewdef('v8', true)
>  SELECT j.p,\n    j.q,\n    j.r,\n    j.s,\n    j.k,\n    j.l,\n    j.m,\n    j.c\n   FROM (t\n     CROSS JOIN (u\n     JOIN u w ON (true))) j(p, q, r, s, k, l, m, c);| SELECT j.p,\n    j.q,\n    j.r,\n    j.s,\n    j.k,\n    j.l,\n    j.m,\n    j.c\n   FROM (t\n     CROSS JOIN (u\n     JOIN u w ON true)) j(p, q, r, s, k, l, m, c);
create view v9 as select (select max(a) from t), array(select c from u), exists (select from u where u.a = t.a) from t where a in (select a from u) and (a, b) <> all (select 1, 'x')
> CREATE VIEW
select pg_get_viewdef('v9'), pg_get_viewdef('v9', true)
>  SELECT ( SELECT max(t_1.a) AS max\n           FROM t t_1) AS max,\n    ARRAY( SELECT u.c\n           FROM u) AS "array",\n    (EXISTS ( SELECT\n           FROM u\n          WHERE (u.a = t.a))) AS "exists"\n   FROM t\n  WHERE ((t.a IN ( SELECT u.a\n           FROM u)) AND ((t.a, (t.b)::text) <> ALL ( SELECT 1,\n            'x'::text)));| SELECT ( SELECT max(t_1.a) AS max\n           FROM t t_1) AS max,\n    ARRAY( SELECT u.c\n           FROM u) AS "array",\n    (EXISTS ( SELECT\n           FROM u\n          WHERE u.a = t.a)) AS "exists"\n   FROM t\n  WHERE (t.a IN ( SELECT u.a\n           FROM u)) AND ((t.a, t.b::text) <> ALL ( SELECT 1,\n            'x'::text));
create view v10 as select null as a union select a from t union all (select 1 intersect (select a from u limit 1)) order by a limit all
> CREATE VIEW
select pg_get_viewdef('v10'), pg_get_viewdef('v10', true)
> (\n         SELECT NULL::integer AS a\n        UNION\n         SELECT t.a\n           FROM t\n) UNION ALL (\n         SELECT 1 AS a\n        INTERSECT\n        ( SELECT u.a\n           FROM u\n         LIMIT 1)\n)\n  ORDER BY 1\n LIMIT ALL;|(\n         SELECT NULL::integer AS a\n        UNION\n         SELECT t.a\n           FROM t\n) UNION ALL (\n         SELECT 1 AS a\n        INTERSECT\n        ( SELECT u.a\n           FROM u\n         LIMIT 1)\n)\n  ORDER BY 1\n LIMIT ALL;
create view v11 as with recursive r (n) as (select 1 union all select n + 1 from r where n < 3), s as materialized (select * from r) select * from s, r x (m)
> CREATE VIEW
select pg_get_viewdef('v11'), pg_get_viewdef('v11', true)
>  WITH RECURSIVE r(n) AS (\n         SELECT 1 AS "?column?"\n        UNION ALL\n         SELECT (r.n + 1)\n           FROM r\n          WHERE (r.n < 3)\n        ), s AS MATERIALIZED (\n         SELECT r.n\n           FROM r\n        )\n SELECT s.n,\n    x.m\n   FROM s,\n    r x(m);| WITH RECURSIVE r(n) AS (\n         SELECT 1 AS "?column?"\n        UNION ALL\n         SELECT r.n + 1\n           FROM r\n          WHERE r.n < 3\n        ), s AS MATERIALIZED (\n         SELECT r.n\n           FROM r\n        )\n SELECT s.n,\n    x.m\n   FROM s,\n    r x(m);
create view v12 as with recursive r as (select a from t union all select * from r) search depth first by a set o cycle a set c using p select a, c from r
> CREATE VIEW
select pg_get_viewdef('v12'), pg_get_viewdef('v12', true)
>  WITH RECURSIVE r AS (\n         SELECT t.a\n           FROM t\n        UNION ALL\n         SELECT r_1.a\n           FROM r r_1\n        ) SEARCH DEPTH FIRST BY a SET o CYCLE a SET c USING p\n SELECT r.a,\n    r.c\n   FROM r;| WITH RECURSIVE r AS (\n         SELECT t.a\n           FROM t\n        UNION ALL\n         SELECT r_1.a\n           FROM r r_1\n        ) SEARCH DEPTH FIRST BY a SET o CYCLE a SET c USING p\n SELECT r.a,\n    r.c\n   FROM r;
create view v13 as values (1, 'a'), (2, 'b')
> CREATE VIEW
select pg_get_viewdef('v13'), pg_get_viewdef('v13', true)
>  VALUES (1,'a'::text), (2,'b'::text);| VALUES (1,'a'::text), (2,'b'::text);
create view v14 as select t, row_to_json(t), (t).a, row(a, b) < row(1, 'x') as c, (array[a])[1], b collate "C" from only t tablesample system (50) repeatable (1)
> CREATE VIEW
select pg_get_viewdef('v14'), pg_get_viewdef('v14', true)
>  SELECT t.*::t AS t,\n    row_to_json(t.*) AS row_to_json,\n    t.a,\n    (ROW(t.a, (t.b)::text) < ROW(1, 'x'::text)) AS c,\n    (ARRAY[t.a])[1] AS "array",\n    (t.b COLLATE "C") AS b\n   FROM ONLY t TABLESAMPLE system (50) REPEATABLE (1);| SELECT t.*::t AS t,\n    row_to_json(t.*) AS row_to_json,\n    t.a,\n    (ROW(t.a, t.b::text) < ROW(1, 'x'::text)) AS c,\n    (ARRAY[t.a])[1] AS "array",\n    t.b COLLATE "C" AS b\n   FROM ONLY t TABLESAMPLE system (50) REPEATABLE (1);
create view v15 as select trim(both 'x' from b), substring(b from 1 for 2), position('x' in b), extract(year from d), now() at time zone b, current_date from t
> CREATE VIEW
select pg_get_viewdef('v15'), pg_get_viewdef('v15', true)
>  SELECT TRIM(BOTH 'x'::text FROM t.b) AS btrim,\n    SUBSTRING(t.b FROM 1 FOR 2) AS "substring",\n    POSITION(('x'::text) IN (t.b)) AS "position",\n    EXTRACT(year FROM t.d) AS "extract",\n    (now() AT TIME ZONE t.b) AS timezone,\n    CURRENT_DATE AS "current_date"\n   FROM t;| SELECT TRIM(BOTH 'x'::text FROM t.b) AS btrim,\n    SUBSTRING(t.b FROM 1 FOR 2) AS "substring",\n    POSITION(('x'::text) IN (t.b)) AS "position",\n    EXTRACT(year FROM t.d) AS "extract",\n    (now() AT TIME ZONE t.b) AS timezone,\n    CURRENT_DATE AS "current_date"\n   FROM t;
create view v16 as select * from json_to_record('{}') r (a int, b varchar(2)), unnest(array[1], array['x']) u (c, d), rows from (abs(1), lower('X')) f
> CREATE VIEW
select pg_get_viewdef('v16'), pg_get_viewdef('v16', true)
>  SELECT r.a,\n    r.b,\n    u.c,\n    u.d,\n    f.abs,\n    f.lower\n   FROM json_to_record('{}'::json) r(a integer, b character varying(2)),\n    UNNEST(ARRAY[1], ARRAY['x'::text]) u(c, d),\n    ROWS FROM(abs(1), lower('X'::text)) f(abs, lower);| SELECT r.a,\n    r.b,\n    u.c,\n    u.d,\n    f.abs,\n    f.lower\n   FROM json_to_record('{}'::json) r(a integer, b character varying(2)),\n    UNNEST(ARRAY[1], ARRAY['x'::text]) u(c, d),\n    ROWS FROM(abs(1), lower('X'::text)) f(abs, lower);
create view v17 as select a from t where d < now() and a < 5000000000 for update skip locked
> CREATE VIEW
select pg_get_viewdef('v17'), pg_get_viewdef('v17', true)
>  SELECT t.a\n   FROM t\n  WHERE ((t.d < now()) AND (t.a < '5000000000'::bigint))\n FOR UPDATE OF t SKIP LOCKED;| SELECT t.a\n   FROM t\n  WHERE t.d < now() AND t.a < '5000000000'::bigint\n FOR UPDATE OF t SKIP LOCKED;
select pg_get_viewdef('v0'::regclass, 40)
>  SELECT t.a, t.b AS c, 1 AS "?column?",\n    'x'::text AS d, NULL::text AS e,\n    - t.a AS f,\n    ((t.a + 1) * 2)::numeric - (t.a::numeric - t.n) / 3::numeric AS g\n   FROM t\n  WHERE t.a > 0 AND (t.b::text = 'x'::text OR NOT (t.a = ANY (ARRAY[1, 2])));
-- Renamed and added columns.
alter table u rename a to k
> ALTER TABLE
alter table u add a int, add b int
> ALTER TABLE
alter table u rename to s
> ALTER TABLE
alter view v13 rename column1 to first
> ALTER VIEW
select pg_get_viewdef('v6'), pg_get_viewdef('v7'), pg_get_viewdef('v8'), pg_get_viewdef('v13')
>  SELECT t.a,\n    t.b,\n    t.n,\n    t.d,\n    s.c,\n    s_1.x,\n    g.g,\n    g.ordinality\n   FROM ((t\n     JOIN s s(a, c, a_1, b) USING (a))\n     LEFT JOIN ( SELECT 1 AS x) s_1 ON ((s_1.x = t.a))),\n    LATERAL generate_series(1, t.a) WITH ORDINALITY g(g, ordinality);| SELECT a\n   FROM ((t\n     FULL JOIN s s(a, c, a_1, b) USING (a))\n     JOIN ( VALUES (1,'x'::text), (2,NULL::text)) v(a, column2) USING (a));| SELECT j.p,\n    j.q,\n    j.r,\n    j.s,\n    j.k,\n    j.l,\n    j.m,\n    j.c\n   FROM (t\n     CROSS JOIN (s\n     JOIN s w ON (true))) j(p, q, r, s, k, l, a, b, m, c, a_1, b_1);| SELECT "*VALUES*".column1 AS first,\n    "*VALUES*".column2\n   FROM (VALUES (1,'a'::text), (2,'b'::text)) "*VALUES*";
create recursive view counting (n) as values (1) union all select n + 1 from counting where n < 2
> CREATE VIEW
select n, pg_get_viewdef('counting') from counting
> 1| WITH RECURSIVE counting(n) AS (\n         VALUES (1)\n        UNION ALL\n         SELECT (counting_1.n + 1)\n           FROM counting counting_1\n          WHERE (counting_1.n < 2)\n        )\n SELECT counting.n\n   FROM counting;
> 2| WITH RECURSIVE counting(n) AS (\n         VALUES (1)\n        UNION ALL\n         SELECT (counting_1.n + 1)\n           FROM counting counting_1\n          WHERE (counting_1.n < 2)\n        )\n SELECT counting.n\n   FROM counting;
create view typed as select 's'::regtype::text as name
> CREATE VIEW
alter table s rename to u
> ALTER TABLE
table typed
> u
-- Stored expressions.
create table c (a int constraint c_a check (a + 1 > 2 and a in (3, 4) and case when a = 3 then true end), b text default 'ab'::varchar(1))
> CREATE TABLE
select pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) from pg_constraint where conname = 'c_a'
> CHECK ((((a + 1) > 2) AND (a = ANY (ARRAY[3, 4])) AND\nCASE\n    WHEN (a = 3) THEN true\n    ELSE NULL::boolean\nEND))|CHECK ((a + 1) > 2 AND (a = ANY (ARRAY[3, 4])) AND\nCASE\n    WHEN a = 3 THEN true\n    ELSE NULL::boolean\nEND)
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'c'::regclass
> 'ab'::character varying(1)
-- Routines.
create table w (k int primary key, v text)
> CREATE TABLE
create function f(x int, y int) returns int return case when x > $2 then (select max(k) from w where k < x) end
> CREATE FUNCTION
create procedure p(x int) begin atomic insert into w values (x, 'a') on conflict (k) do update set v = excluded.v where w.k > 0; insert into w select 1; update w set v = default from t where a = k returning k, 1; delete from w y using t where k = x; end
> CREATE PROCEDURE
create procedure m() begin atomic merge into w using t on a = k when matched and a > 0 then update set v = 'x' when matched then delete when not matched then insert values (a); end
> CREATE PROCEDURE
select pg_get_function_sqlbody('f'::regproc)
> RETURN CASE WHEN (x > y) THEN (SELECT max(w.k) AS max FROM w WHERE (w.k < f.x)) ELSE NULL::integer END
select pg_get_function_sqlbody('p'::regproc)
> BEGIN ATOMIC\n INSERT INTO w (k, v)\n   VALUES (p.x, 'a'::text) ON CONFLICT(k) DO UPDATE SET v = excluded.v\n   WHERE (w.k > 0);\n INSERT INTO w (k)  SELECT 1;\n UPDATE w SET v = DEFAULT\n    FROM t\n   WHERE (t.a = w.k)\n   RETURNING w.k,\n     1;\n DELETE FROM w y\n    USING t\n   WHERE (y.k = p.x);\nEND
select pg_get_function_sqlbody('m'::regproc)
> BEGIN ATOMIC\n MERGE INTO w\n    USING t\n    ON (t.a = w.k)\n    WHEN MATCHED\n     AND (t.a > 0)\n     THEN UPDATE SET v = 'x'::text\n    WHEN MATCHED\n     THEN DELETE\n    WHEN NOT MATCHED\n     THEN INSERT (k)\n      VALUES (t.a);\nEND
-- ANY and ALL show only the casts that PostgreSQL's operators need.
create domain quantity as int
> CREATE DOMAIN
create table mixed (s int2, i int, b int8, q quantity, d date, n name, v varchar, ints int[], times timestamp[], names name[], quantities quantity[], check (i not in (2, 2147483648)), check (b = any (ints)))
> CREATE TABLE
create view mixed_tests as select s in (1, 2) as a, i not in (2, 2147483648) as b, b < any (ints) as c, q = any (ints) as d, b = any (quantities) as e, d > all (times) as f, v = any (names) as g, n = any (array[v]) as h, i = any (array[1.5]) as j from mixed
> CREATE VIEW
select pg_get_viewdef('mixed_tests', true)
>  SELECT mixed.s = ANY (ARRAY[1, 2]) AS a,\n    mixed.i <> ALL (ARRAY[2::bigint, '2147483648'::bigint]) AS b,\n    mixed.b < ANY (mixed.ints) AS c,\n    mixed.q::integer = ANY (mixed.ints) AS d,\n    mixed.b = ANY (mixed.quantities::integer[]) AS e,\n    mixed.d > ALL (mixed.times) AS f,\n    mixed.v::text = ANY (mixed.names) AS g,\n    mixed.n = ANY (ARRAY[mixed.v]::text[]) AS h,\n    mixed.i::numeric = ANY (ARRAY[1.5]) AS j\n   FROM mixed;
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'mixed'::regclass order by conname
> CHECK ((b = ANY (ints)))
> CHECK ((i <> ALL (ARRAY[(2)::bigint, '2147483648'::bigint])))
