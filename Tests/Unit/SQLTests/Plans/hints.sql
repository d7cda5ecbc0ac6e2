create table q (id int primary key, state text, at int, tags int[])
> CREATE TABLE
insert into q select g, case when g > 6000 then 'new' else 'done' end, g, array[g % 50] from generate_series(1, 6500) g
> INSERT 0 6500
create index q_state on q (state); create index q_at on q (at); create index q_tags on q using gin (tags)
> CREATE INDEX
> CREATE INDEX
> CREATE INDEX
create table r (id int primary key, q int)
> CREATE TABLE
insert into r select g, g from generate_series(1, 20) g
> INSERT 0 20
analyze
> ANALYZE
-- The planner expects the new rows to be spread evenly, but they come last.
explain (costs off) select * from q where state = 'new' order by at limit 1
> Limit
>   ->  Index Scan using q_at on q
>         Filter: (state = 'new'::text)
> EXPLAIN
/*+ IndexScan(q q_state) */ explain (costs off) select * from q where state = 'new' order by at limit 1
> Limit
>   ->  Sort
>         Sort Key: at
>         ->  Index Scan using q_state on q
>               Index Cond: (state = 'new'::text)
> Hints Used: IndexScan(q q_state)
> EXPLAIN
explain (costs off) /*+ disableindex("q" q_at) */ select * from q where state = 'new' order by at limit 1
> Limit
>   ->  Sort
>         Sort Key: at
>         ->  Index Scan using q_state on q
>               Index Cond: (state = 'new'::text)
> Hints Used: disableindex("q" q_at)
> EXPLAIN
/*+ IndexScan(q q_state) */ select * from q where state = 'new' order by at limit 1
> 6001|new|6001|{1}
-- The methods of scans
explain (costs off) select /*+ SeqScan(q) */ * from q where id = 7
> Seq Scan on q
>   Shard Filter: (id = 7)
> Hints Used: SeqScan(q)
> EXPLAIN
explain (costs off) select /*+ SeqScan(q) */ * from q order by id desc limit 1
> Limit
>   ->  Sort
>         Sort Key: id DESC
>         ->  Seq Scan on q
> Hints Used: SeqScan(q)
> EXPLAIN
explain (costs off) select /*+ IndexScan(q q_pkey) */ * from q
> Index Scan using q_pkey on q
> Hints Used: IndexScan(q q_pkey)
> EXPLAIN
explain (costs off) select /*+ NoIndexOnlyScan(q) */ id from q where at = 7
> Index Scan using q_at on q
>   Index Cond: (at = 7)
> Hints Used: NoIndexOnlyScan(q)
> EXPLAIN
explain (costs off) select /*+ IndexOnlyScan(q q_at) */ at from q
> Index Only Scan using q_at on q
> Hints Used: IndexOnlyScan(q q_at)
> EXPLAIN
explain (costs off) select /*+ BitmapScan(q q_at) */ * from q where at = 7
> Bitmap Heap Scan on q
>   Recheck Cond: (at = 7)
>   ->  Bitmap Index Scan on q_at
>         Index Cond: (at = 7)
> Hints Used: BitmapScan(q q_at)
> EXPLAIN
explain (costs off) select /*+ NoBitmapScan(q) */ * from q where tags @> '{1}'
> Seq Scan on q
>   Filter: (tags @> '{1}'::integer[])
> Hints Used: NoBitmapScan(q)
> EXPLAIN
-- An index that cannot serve the statement is ignored. Its order would reveal a column that is not read.
explain (costs off) select /*+ IndexOnlyScan(q q_at) */ id from q
> Seq Scan on q
> EXPLAIN
-- The methods and the order of joins
explain (costs off) select /*+ HashJoin(r q) */ r.id, q.at from r join q on q.id = r.q
> Hash Join
>   Join Cond: (q.id = r.q)
>   ->  Seq Scan on q
>   ->  Seq Scan on r
> Hints Used: HashJoin(r q)
> EXPLAIN
explain (costs off) select /*+ HashJoin(r q) Leading((r q)) */ r.id, q.at from r join q on q.id = r.q
> Hash Join
>   Join Cond: (r.q = q.id)
>   ->  Seq Scan on r
>   ->  Seq Scan on q
> Hints Used: HashJoin(r q), Leading((r q))
> EXPLAIN
explain (costs off) select /*+ Leading((q r)) */ r.id, q.at from r left join q on q.id = r.q
> Hash Right Join
>   Join Cond: (r.q = q.id)
>   ->  Seq Scan on q
>   ->  Seq Scan on r
> Hints Used: Leading((q r))
> EXPLAIN
explain (costs off) select /*+ NestLoop(r q) Leading((q r)) */ r.id, q.at from r join q on q.id = r.q
> Nested Loop
>   Join Filter: (q.id = r.q)
>   ->  Seq Scan on q
>   ->  Seq Scan on r
> Hints Used: NestLoop(r q), Leading((q r))
> EXPLAIN
select /*+ NestLoop(r q) Leading((q r)) */ count(*), sum(q.at) from r join q on q.id = r.q
> 20|210
-- A hint for a partitioned table applies to its partitions.
create table p (id int primary key, k int) partition by hash (id)
> CREATE TABLE
create table p0 partition of p for values with (modulus 2, remainder 0)
> CREATE TABLE
create table p1 partition of p for values with (modulus 2, remainder 1)
> CREATE TABLE
create index p_k on p (k)
> CREATE INDEX
explain (costs off) select /*+ IndexScan(p p_pkey) */ * from p where k = 1 and id > 0
> Append on p
>   Filter: ((k = 1) AND (id > 0))
>   ->  Index Scan using p0_pkey on p0
>         Index Cond: (id > 0)
>   ->  Index Scan using p1_pkey on p1
>         Index Cond: (id > 0)
> Hints Used: IndexScan(p p_pkey)
> EXPLAIN
explain (costs off) select /*+ DisableIndex(p p0_k_idx) */ * from p where k = 1 and id > 0
> Append on p
>   Filter: ((k = 1) AND (id > 0))
>   ->  Index Scan using p0_pkey on p0
>         Index Cond: (id > 0)
>   ->  Index Only Scan using p1_k_idx on p1
>         Index Cond: (k = 1)
> Hints Used: DisableIndex(p p0_k_idx)
> EXPLAIN
