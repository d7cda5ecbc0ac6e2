create table t (id int primary key, a int, state text, data jsonb)
> CREATE TABLE
create index by_a on t (a)
> CREATE INDEX
create index ready on t (id) where state = 'ready'
> CREATE INDEX
create index by_key on t ((data ->> 'key'))
> CREATE INDEX
insert into t values (1, 1, 'ready', '{"key": "x"}'), (2, 2, 'done', '{"other": "x"}')
> INSERT 0 2
-- parameter_conditions
prepare optional(int) as select state from t where $1 is null or a = $1
> PREPARE
explain (costs off, rules) execute optional(2)
> Index Scan using by_a on t
>   Index Cond: (a = 2)
> Rules: parameter_conditions
> EXPLAIN
execute optional(2)
> done
explain (costs off, rules) execute optional(null)
> Seq Scan on t
> Rules: parameter_conditions
> EXPLAIN
execute optional(null)
> ready
> done
-- It applies neither to a stable condition nor to an assignment.
prepare timed(timestamptz) as select id from t where $1 < now() or a = 1
> PREPARE
explain (costs off, rules) execute timed('2000-01-01')
> Seq Scan on t
>   Shard Filter: (('2000-01-01 00:00:00+00'::timestamp with time zone < now()) OR (a = 1))
> Rules: evaluate_stable_once
> EXPLAIN
prepare change(int) as update t set a = coalesce($1, a) where id = 1
> PREPARE
explain (costs off, rules) execute change(1)
> Update on t
>   ->  Index Scan using t_pkey on t
>         Index Cond: (id = 1)
> Rules: 
> EXPLAIN
-- parameter_indexes
prepare by_state(text) as select a from t where state = $1
> PREPARE
explain (costs off, rules) execute by_state('ready')
> Index Scan using ready on t
>   Filter: (state = 'ready'::text)
> Rules: parameter_indexes
> EXPLAIN
execute by_state('ready')
> 1
explain (costs off, rules) execute by_state('done')
> Seq Scan on t
>   Shard Filter: (state = 'done'::text)
> Rules: 
> EXPLAIN
execute by_state('done')
> 2
prepare by_member(text, text) as select a from t where data ->> $1 = $2
> PREPARE
explain (costs off, rules) execute by_member('key', 'x')
> Index Scan using by_key on t
>   Index Cond: ((data ->> 'key'::text) = 'x'::text)
> Rules: parameter_indexes
> EXPLAIN
execute by_member('key', 'x')
> 1
explain (costs off, rules) execute by_member('other', 'x')
> Seq Scan on t
>   Shard Filter: ((data ->> 'other'::text) = 'x'::text)
> Rules: 
> EXPLAIN
execute by_member('other', 'x')
> 2
