"""The generator's forms for grouping sets, special aggregates, graph traversal, sampling, locks, operators and casts."""

# Equal values of these types are spelled alike, so it does not matter which one represents a group.
KEYS = ["bool", "int2", "int4", "text", "date", "uuid", "ints"]
STATISTICS = ("corr covar_pop covar_samp regr_avgx regr_avgy regr_count regr_intercept regr_r2 regr_slope regr_sxx regr_sxy regr_syy").split()


class QueryForms:
    def setup_operators(self):
        return ["create function same_parity(int8, int8) returns bool language sql immutable as 'select ($1 & 1) = coalesce($2 & 1, 0)'",
                "create operator === (function = same_parity, leftarg = int8, rightarg = int8)",
                "create operator === (function = starts_with, leftarg = text, rightarg = text)",
                "create type tagged as (length int, label text)",
                "create function tag(text) returns tagged language sql strict as 'select length($1), $1'",
                "create cast (text as tagged) with function tag(text)",
                "create aggregate moving_sum(int8) (stype = int8, sfunc = int8pl, mstype = int8, msfunc = int8pl, minvfunc = int8mi)"]

    def form_grouping_sets(self):
        source = self.source("a")
        x, y, z = self.random.sample([self.column(kind) for kind in KEYS] + ["id % 3"], 3)
        groups = self.pick([f"rollup ({x}, {y}, {z})", f"cube ({x}, ({y}, {z}))", f"{x}, cube ({y}, {z})", f"grouping sets ({x}, {y}, {z})",
                            f"grouping sets (({x}, {y}), (), rollup ({z}))", f"rollup ({x}, {y}), rollup ({x}, {z})"])
        having = self.pick(["", "having count(*) <> 1", f"having {y} is null", f"having grouping({z}) = 0"])
        return (f"select {x}, {y}, {z}, grouping({z}, {x}), count(*), {self.aggregate()} from {source} where {self.condition()} "
                f"group by {self.pick(['', 'distinct'])} {groups} {having}")

    def form_ordered_set(self):
        source, kind = self.source("a"), self.pick(KEYS[:-1])
        key = f"{self.column(kind)} {self.pick(['', 'desc', 'nulls first', 'using >'])}"
        rank = self.pick(["rank", "dense_rank", "percent_rank", "cume_dist"])
        call = self.pick([f"{rank}({self.literal(kind)}) within group (order by {key})",
                          f"{rank}({self.literal(kind)}, 1) within group (order by {key}, id % 3)",
                          f"percentile_disc(array[0, 0.3, null, 1]) within group (order by {key})",
                          "percentile_cont(array[0.25, 0.7]) within group (order by c_int2)",
                          "percentile_cont(0.3) within group (order by id * interval '25 hours')"])
        return f"select {call} from {source} where {self.condition()} group by rollup (c_bool)"

    def form_regression(self):
        source = self.source("a")
        return f"select {self.pick(STATISTICS)}(c_int2, {self.pick(['c_int4', 'id % 2'])} order by id) from {source} where {self.condition()}"

    def form_moving_aggregate(self):
        source = self.source("a")
        frame = self.pick(["2 preceding and 1 following", "current row and unbounded following", "1 following and 3 following"])
        return f"select id, moving_sum(c_int4) filter (where id <> 5) over (partition by c_bool order by id rows between {frame}) from {source}"

    def form_traversal(self):
        source = self.source("a")
        search = self.pick(["", "search depth first by n set s", "search breadth first by v, n set s"])
        mark = self.pick(["", "to 1 default 0"])
        return (f"with recursive r(n, v) as (select id, {self.column(self.pick(KEYS))} from {source} where {self.condition()} "
                f"union {self.pick(['', 'all'])} select n * {self.pick([2, 3])} % 7, v from r) {search} "
                f"cycle {self.pick(['n', 'n, v'])} set m {mark} using p select r::text from r")

    def form_column_definitions(self):
        source = self.source("a")
        call = self.pick(["jsonb_to_record(jsonb_build_object('x', <int2>, 'y', <any>)) as f (x int8, y text, z date)",
                          "json_to_recordset(json_build_array(json_build_object('x', <ints>), '{}'::json)) as f (x numeric[])",
                          "unnest(array[row(<int4>, <text>)]) as f (x int, y text)",
                          "rows from (json_to_record(to_json(a)) as (c_date date, c_texts text[]), unnest(<ints>)) with ordinality f"])
        return f"select id, f.* from {source}, {self.fill(call)}"

    def form_sample(self):
        source = self.source("a")
        return (f"select id from {source} tablesample {self.pick(['system', 'bernoulli'])} ({self.pick([0, 100, 100])}) "
                f"{self.pick(['', 'repeatable (3)'])} where {self.condition()}")

    def form_locked_subquery(self):
        source = self.source("a")
        return (f"select id, twice from (select *, id * 2 as twice from {source} where id > 2) a where {self.condition()} "
                f"order by id using > limit 4 for {self.pick(['update', 'share of a'])}")

    def form_user_operator(self):
        source = self.source("a")
        value = self.pick(["<int4> === <int2>", "<text> === <text>", "<int8> === any (<ints>)", "(<text>::tagged).length",
                           "<text> ~<~ <text>", "<char> ~>=~ <char>", "(<text>, <text>) ~>~ (<text>, <text>)"])
        return f"select id, {self.fill(value)} from {source}"
