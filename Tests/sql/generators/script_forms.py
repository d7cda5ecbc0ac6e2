"""The generator's forms that need several statements: cursors, writable views, COPY, partitions, privileges and stored special types.

The caller runs a script in one transaction, compares the result of each statement up to the first error, and rolls back.
"""

import scalar_forms

SEPARATOR = ";\n"
# The input of every COPY FROM STDIN: an id, a number and a text.
COPY_DATA = b"101\t1\ta\n102\t\\N\tabc\n103\t-4\t\\N\n104\t42\t\n3\t0\tb\n"
# The scripts that use the generator's tables, and those that create their own.
ON_SHARED_TABLES = ("scroll", "current_of", "writable_view", "copy_where", "element_assignment", "policy_write", "column_privilege",
                    "system_column")
ON_OWN_TABLES = ("materialized_view", "field_assignment", "partition_change", "schema_elements", "deferred_constraint", "stored_special_type",
                 "inheritance")
SCRIPTS = ON_SHARED_TABLES + ON_OWN_TABLES


def script(*statements):
    return SEPARATOR.join(statements)


class ScriptForms:
    def setup_scripts(self):
        return ["do $$ begin execute format('grant usage on schema %I to pg_monitor', current_schema); end $$"]

    def safe_condition(self):
        """Returns a condition on id, c_int4 and c_text that cannot fail."""
        simple = self.fill(self.pick(["id % 3 <comparison> 1", "id <comparison> 6", "c_int4 <comparison> <int4>", "c_text <comparison> <text>",
                                      "c_int4 is not null", "c_text not like <like>", "id not in (2, <small>)"]))
        return f"({simple} {self.pick(['and', 'or', 'or'])} {self.safe_condition()})" if self.random.random() < 0.4 else simple

    def write_to(self, target):
        """Returns a modification of a table or view with the columns id, c_int4 and c_text."""
        return self.fill(self.pick([
            f"insert into {target} (id, c_int4, c_text) values ({self.random.randint(100, 102)}, <int4>, <text>)",
            f"update {target} set c_int4 = <int4> where {self.safe_condition()}", f"update {target} set c_text = <text>",
            f"delete from {target} where {self.safe_condition()}"])) + self.pick(["", " returning id", " returning c_int4, c_text"])

    def form_scroll(self):
        directions = ["next", "prior", "first", "last", "all", "backward all", "absolute {}", "relative {}", "forward {}", "backward {}"]
        moves = (f"{self.pick(['fetch', 'fetch', 'move'])} {self.pick(directions).format(self.random.randint(-4, 6))} from c" for _ in range(6))
        return script(f"declare c scroll cursor for select id, c_text from t2 where {self.safe_condition()} order by c_int4, id", *moves)

    def form_current_of(self):
        table = self.pick(["t1", "t2", "t3"])
        changes = [f"update {table} set c_int4 = {self.literal('int4')}", f"delete from {table}"]
        return script(f"declare c cursor for select id from {table} where {self.safe_condition()} order by id for update",
                      f"move {self.random.randint(0, 4)} in c", *(f"{self.pick(changes)} where current of c returning id" for _ in range(2)),
                      "fetch c", f"select id, c_int4 from {table}")

    def form_system_column(self):
        """The values differ from PostgreSQL's, so only what follows from them is compared. A ctid is unique only within a partition."""
        chosen = f"select tableoid, ctid from t1 where {self.safe_condition()} order by id limit {self.random.randint(0, 5)}"
        own = "xmin = pg_current_xact_id()::xid"
        change = self.pick([
            f"delete from t1 where (tableoid, ctid) in ({chosen}) returning id",
            f"update t1 set c_int4 = <int4> from ({chosen}) s where t1.ctid = s.ctid and t1.tableoid = s.tableoid returning id, {own}",
            f"update t1 set c_text = <text> where {self.safe_condition()} and not {own} returning id"])
        return script(self.write_to("t1"), self.fill(change), f"select id, {own} from t1", "select count(distinct (tableoid, ctid)) from t1")

    def form_writable_view(self):
        options = ["", "with local check option", "with cascaded check option"]
        return script(f"create view lower_view as select c_text, id, c_int4 from t1 where {self.safe_condition()} {self.pick(options)}",
                      f"create view upper_view as select *, -id as negated from lower_view where {self.safe_condition()} {self.pick(options)}",
                      f"select pg_get_viewdef('upper_view', {self.pick(['true', 'false'])})", self.write_to("upper_view"),
                      "select id, c_int4, c_text from t1")

    def form_copy_where(self):
        table = self.pick(["t1", "t3"])
        return script(f"copy {table} (id, c_int4, c_text) from stdin where {self.safe_condition()}", f"select id, c_int4, c_text from {table}")

    def form_element_assignment(self):
        assignment = self.pick(["c_ints[<small>] = <int4>", "c_ints[<small>:<small>] = <ints>", "c_ints[:2] = <ints>",
                                "c_texts[<small>] = <text>, c_texts[<small>] = <text>", "c_jsonb[<key>] = <jsonb>",
                                "c_jsonb[<small>] = <jsonb>", "c_jsonb[<key>][<small>] = <jsonb>"])
        return f"update t1 set {self.fill(assignment)} where id = {self.random.randint(1, self.rows)} returning c_ints, c_texts, c_jsonb"

    def as_other_role(self, *statements):
        return script(f"set local {self.pick(['role', 'session authorization'])} pg_monitor",
                      *statements, "reset session authorization", "reset role", "select id, c_int4, c_text from t1")

    def form_policy_write(self):
        clauses = ["using ({0})", "using ({0}) with check ({1})", "for select using ({0})", "for insert with check ({0})",
                   "for update using ({0}) with check ({1})", "for delete using ({0})", "as restrictive using ({0})"]
        policies = (f"create policy p{number} on t1 {self.pick(clauses).format(self.safe_condition(), self.safe_condition())}" for number in range(3))
        return script("alter table t1 enable row level security", "grant all on t1 to pg_monitor", *policies,
                      self.as_other_role("select id from t1", self.write_to("t1")))

    def form_column_privilege(self):
        grants = (f"{verb} ({', '.join(self.random.sample(['id', 'c_int4', 'c_text'], self.pick([1, 2, 3, 3])))})"
                  for verb in ("select", "insert", "update"))
        use = self.pick([self.write_to("t1"), f"select {self.pick(['count(*)', 'id', 't1::text'])} from t1 where {self.safe_condition()}"])
        return script(f"grant delete, {', '.join(grants)} on t1 to pg_monitor", self.as_other_role(use))

    def form_materialized_view(self):
        query = self.pick(["select id, c_int4 from t1 where {}", "select id % 4 as id, max(c_text), sum(c_int4) from t1 where {} group by 1"])
        return script(f"create materialized view kept as {query.format(self.safe_condition())}", "create unique index on kept (id)",
                      self.write_to("t1"), "table kept",
                      f"refresh materialized view {self.pick(['kept', 'kept', 'concurrently kept', 'kept with no data'])}", "table kept")

    def form_inheritance(self):
        """The tables form a diamond. The columns of `late` have another order, because it gets its parent afterwards."""
        tables = ["top", "early", "late", "bottom"]
        setup = ["create table top (id int, c_int4 int, c_text text)", "create table early (extra int default 7, primary key (id)) inherits (top)",
                 "create table late (c_text text, own bool, c_int4 int, id int); alter table late inherit top",
                 "create table bottom () inherits (early, late)", f"create index on {self.pick(tables)} ({self.pick(['c_int4', 'c_text'])})"]
        setup += [f"insert into {table} (id, c_int4, c_text) select id, c_int4, c_text from t1 where {self.safe_condition()}" for table in tables]

        def target():
            return self.pick(["", "", "", "only "]) + self.pick(tables + ["top"] * 3)

        def change():
            table, column = self.pick([("top", "c_text"), ("early", "extra"), ("late", "own")])
            alteration = self.pick(["drop {}", "rename {} to renamed", "alter {} type varchar", "alter {} set not null"]).format(column)
            return self.fill(self.pick([
                f"update {target()} set c_int4 = <int4> where {self.safe_condition()} returning tableoid::regclass, *",
                f"delete from {target()} where {self.safe_condition()} returning *", f"truncate {target()}",
                f"merge into {target()} a using (select id as k from t2) b on id = k when matched and {self.safe_condition()} then delete "
                "when matched then update set c_int4 = k when not matched then insert (id) values (k)",
                f"alter table {table} add {self.pick(['fresh', 'fresh', 'extra'])} int default <small>", f"alter table {table} {alteration}",
                f"alter table {table} add check ({self.safe_condition()}) {self.pick(['not valid', 'no inherit'])}",
                f"alter table {self.pick(['bottom no inherit early', 'late no inherit top', 'bottom inherit top'])}"]))

        return script(*setup, *(statement for _ in range(2) for statement in (change(), f"select tableoid::regclass, * from {target()}")))

    def form_field_assignment(self):
        assignment = self.pick(["one.length = <int4>", "one.label = <text>, one.length = <int2>", "many[<small>].label = (one).label"])
        return self.fill(script("create table tags (one tagged, many tagged[])",
                                "insert into tags (one.label, many[<small>].length) values (<text>, <int4>)", "insert into tags default values",
                                f"update tags set {assignment} returning tags::text"))

    def form_partition_change(self):
        def bound():
            low = self.random.randint(0, 12)
            return {"range": f"from ({self.pick([low, low, 'minvalue'])}) to ({low + self.random.randint(1, 4)})", "list": f"in ({low}, {low + 3})",
                    "hash": f"with (modulus 4, remainder {low % 4})"}[method]

        method = self.pick(["range", "list", "hash"])
        first, rest = bound(), "default"
        if method == "hash":
            first, rest = "with (modulus 2, remainder 0)", "for values with (modulus 2, remainder 1)"
        rows = f"select tableoid::regclass::text, id from whole where {self.safe_condition()}"
        return script(f"create table whole (id int, c_int4 int, c_text text) partition by {method} (id)",
                      f"create table part partition of whole for values {first}", f"create table rest partition of whole {rest}",
                      "insert into whole select id, c_int4, c_text from t1", f"update whole set id = id + 1 where {self.safe_condition()}", rows,
                      "alter table whole detach partition part", rows,
                      f"alter table whole attach partition part for values {self.pick([first, first, bound()])}", "drop table rest", rows)

    def form_schema_elements(self):
        elements = [f"create table base (id int, c_int4 int, c_text text, constraint valid check ({self.safe_condition()}))",
                    f"create view shown as select * from base where {self.safe_condition()}",
                    f"create index partial on base (c_int4 desc) where {self.safe_condition()}"]
        return script(f"create schema elements {' '.join(self.random.sample(elements, 3))}", "select pg_get_indexdef('elements.partial'::regclass)",
                      "select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'elements.base'::regclass",
                      self.write_to("elements.shown"), "table elements.shown")

    def form_deferred_constraint(self):
        constraint = self.pick(["unique (n)", "primary key (n)", "exclude using gist (n with =, r with &&)",
                                "exclude using gist (n with <>, r with &&)"])
        rows = (f"insert into bookings values ({row}, {self.random.randrange(2)}, {self.ranges('ts', 'range')})" for row in range(3))
        return script("create extension if not exists btree_gist",
                      f"create table bookings (id int, n int, r tsrange, {constraint} initially deferred)", *rows,
                      self.pick(["update bookings set n = id", "update bookings set n = 0", "delete from bookings where id = 1"]),
                      "set constraints all immediate", "table bookings")

    def form_stored_special_type(self):
        def value():
            return f"'{self.pick(scalar_forms.LITERALS[kind])}'"

        kind = self.pick(scalar_forms.ORDERED)
        index = self.pick(["(v)", "(v desc)"] + (["using brin (v)"] if kind not in ("money", "xid8") else []))
        rows = ", ".join(f"({row}, {value()})" for row in range(8))
        return script(f"create table special (id int, v {kind})", f"create index on special {index}", f"insert into special values {rows}, (8, null)",
                      f"select array(select v from special where v {self.fill('<comparison>')} {value()} order by v)",
                      "select v, count(*) from special a join special b using (v) group by v")
