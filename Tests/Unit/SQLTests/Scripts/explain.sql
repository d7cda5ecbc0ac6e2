-- The formats and options of EXPLAIN, for plans that both systems choose.
create table "<t>" (a int, b text)
> CREATE TABLE
insert into "<t>" values (1, 'x'), (2, 'y')
> INSERT 0 2
explain (costs off, verbose) select * from "<t>" order by a desc, b
> Sort
>   Output: a, b
>   Sort Key: "<t>".a DESC, "<t>".b
>   ->  Seq Scan on script."<t>"
>         Output: a, b
> EXPLAIN
explain (costs off, verbose, format json) select * from "<t>" order by a desc, b
> [\n  {\n    "Plan": {\n      "Node Type": "Sort",\n      "Parallel Aware": false,\n      "Async Capable": false,\n      "Output": ["a", "b"],\n      "Sort Key": ["\"<t>\".a DESC", "\"<t>\".b"],\n      "Plans": [\n        {\n          "Node Type": "Seq Scan",\n          "Parent Relationship": "Outer",\n          "Parallel Aware": false,\n          "Async Capable": false,\n          "Relation Name": "<t>",\n          "Schema": "script",\n          "Alias": "<t>",\n          "Output": ["a", "b"]\n        }\n      ]\n    }\n  }\n]
> EXPLAIN
explain (costs off, verbose, format yaml) select * from "<t>" order by a desc, b
> - Plan: \n    Node Type: "Sort"\n    Parallel Aware: false\n    Async Capable: false\n    Output: \n      - "a"\n      - "b"\n    Sort Key: \n      - "\"<t>\".a DESC"\n      - "\"<t>\".b"\n    Plans: \n      - Node Type: "Seq Scan"\n        Parent Relationship: "Outer"\n        Parallel Aware: false\n        Async Capable: false\n        Relation Name: "<t>"\n        Schema: "script"\n        Alias: "<t>"\n        Output: \n          - "a"\n          - "b"
> EXPLAIN
explain (costs off, verbose, format xml) select * from "<t>" order by a desc, b
> <explain xmlns="http://www.postgresql.org/2009/explain">\n  <Query>\n    <Plan>\n      <Node-Type>Sort</Node-Type>\n      <Parallel-Aware>false</Parallel-Aware>\n      <Async-Capable>false</Async-Capable>\n      <Output>\n        <Item>a</Item>\n        <Item>b</Item>\n      </Output>\n      <Sort-Key>\n        <Item>"&lt;t&gt;".a DESC</Item>\n        <Item>"&lt;t&gt;".b</Item>\n      </Sort-Key>\n      <Plans>\n        <Plan>\n          <Node-Type>Seq Scan</Node-Type>\n          <Parent-Relationship>Outer</Parent-Relationship>\n          <Parallel-Aware>false</Parallel-Aware>\n          <Async-Capable>false</Async-Capable>\n          <Relation-Name>&lt;t&gt;</Relation-Name>\n          <Schema>script</Schema>\n          <Alias>&lt;t&gt;</Alias>\n          <Output>\n            <Item>a</Item>\n            <Item>b</Item>\n          </Output>\n        </Plan>\n      </Plans>\n    </Plan>\n  </Query>\n</explain>
> EXPLAIN
create function plan(options text, query text = 'table "<t>"') returns jsonb language plpgsql as $$ declare p json; begin execute format('explain (format json, %s) %s', options, query) into p; return p -> 0; end $$
> CREATE FUNCTION
select plan('costs off', 'select count(distinct b) from "<t>" x')
> {"Plan": {"Plans": [{"Alias": "x", "Node Type": "Seq Scan", "Async Capable": false, "Relation Name": "<t>", "Parallel Aware": false, "Parent Relationship": "Outer"}], "Strategy": "Plain", "Node Type": "Aggregate", "Partial Mode": "Simple", "Async Capable": false, "Parallel Aware": false}}
select plan('costs off', 'delete from "<t>"')
> {"Plan": {"Alias": "<t>", "Plans": [{"Alias": "<t>", "Node Type": "Seq Scan", "Async Capable": false, "Relation Name": "<t>", "Parallel Aware": false, "Parent Relationship": "Outer"}], "Node Type": "ModifyTable", "Operation": "Delete", "Async Capable": false, "Relation Name": "<t>", "Parallel Aware": false}}
-- Only FileStore has shards.
select (plan('analyze, costs off, timing off') -> 'Plan') - 'Shards'
> {"Alias": "<t>", "Node Type": "Seq Scan", "Actual Rows": 2, "Actual Loops": 1, "Async Capable": false, "Relation Name": "<t>", "Parallel Aware": false}
select jsonb_object_keys((plan('analyze') -> 'Plan') - 'Shards')
> Alias
> Node Type
> Plan Rows
> Plan Width
> Total Cost
> Actual Rows
> Actual Loops
> Startup Cost
> Async Capable
> Relation Name
> Parallel Aware
> Actual Total Time
> Actual Startup Time
select plan('summary') ? 'Planning Time', plan('analyze') ? 'Execution Time', plan('analyze, summary off') ? 'Planning Time'
> t|t|f
set enable_sort = off
> SET
select plan('settings') #>> '{Settings,enable_sort}', plan('settings') #>> '{Settings,enable_seqscan}'
> off|NULL
reset enable_sort
> RESET
prepare p(int) as insert into "<t>" values ($1)
> PREPARE
explain (analyze, costs off, timing off, summary off) execute q(1)
> ERROR 26000
explain execute p
> ERROR 42601
do 'begin execute ''explain execute p(3)''; execute ''explain analyze execute p(4)''; end'
> DO
select a from "<t>" order by a
> 1
> 2
> 4
explain (timing) select
> ERROR 22023
explain (format csv) select
> ERROR 22023
explain (costs 7) select
> ERROR 42601
explain (unknown off) select
> ERROR 42601
