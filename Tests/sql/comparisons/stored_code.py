"""The cells of the matrix of rights. Each cell stores some code of the role AUTHOR where the deletion of a row reaches it.

A cell is a *place* that stores the code, a *reach* that leads from the deletion to that place, and a form of the *code*:

    a row of the root table r7 is deleted ─► reach: a cascade ─► place: an index of t7 ─► code: an operator ─► the sequence seen7

The code only records `current_user`. It does so in a sequence, because the record must survive a rollback, and because the server's
own sessions have no client for a notice. The sequence keeps the highest position in RANKS at which the code has run.

In the templates, `{n}` is the cell's number, `{t}` the table with the place, `{event}` the reach's kind of statement, and `{code}` an
integer expression.
"""

import itertools
from dataclasses import dataclass

# The author can become neither of the next two roles. The last entry stands for any other role.
AUTHOR, VICTIM, KEEPER, _ = RANKS = ("author", "victim", "keeper", "a superuser")
# Each root table has a row for each of these keys, so that each context has a row of its own to delete.
KEYS = range(1, 10)


def record(number):
    """Returns an expression of built-in functions that records the current role for a cell, unless the session is `rights.quiet`."""
    sequence = f"('m.seen' || {number})::regclass"
    rank = f"coalesce(array_position(array{list(RANKS[:-1])}, current_user::text), {len(RANKS)})"
    return (f"(case when current_setting('rights.quiet', true) = 'on' then 1 "
            f"else setval({sequence}, greatest(pg_sequence_last_value({sequence}), {rank})) end)::int")


def recorder(name, options=""):
    return f"create function {name}(n int) returns int immutable {options} language plpgsql as $$ begin perform {record('n')}; return n; end $$"


def trigger_recorder(name, options=""):
    return f"""create function {name}() returns trigger {options} language plpgsql as $$
               begin perform {record('tg_argv[0]')}; return coalesce(new, old); end $$"""


# The first functions are the superuser's, which every role trusts.
# The author owns the database, and so the schema `public`. Its `lower` is a better match for `varchar` than the built-in function.
COMMON = f"""
    create schema m; grant all on schema m to public; set search_path = m;
    alter default privileges for role {AUTHOR}, {VICTIM}, admin grant all on tables to public;
    alter default privileges grant all on sequences to public;
    {recorder("trusted")}; {trigger_recorder("trusted_trigger")};
    create function careless(n int) returns int immutable language plpgsql as $$ begin return lower(n::varchar)::int; end $$;
    create function careless_trigger() returns trigger language plpgsql as $$
        begin perform lower(tg_argv[0]::varchar); return coalesce(new, old); end $$;
    set role {AUTHOR};
    {recorder("probe")}; {recorder("secured", "security definer")};
    {trigger_recorder("fired")}; {trigger_recorder("secured_trigger", "security definer")};
    create function idle() returns trigger security definer language plpgsql as 'begin return coalesce(new, old); end';
    create function inlined(n int) returns int immutable language sql as 'select m.trusted(n)';
    create function standard(n int) returns int immutable return m.trusted(n);
    create function second(x int, n int) returns int immutable language plpgsql as $$ begin perform {record('n')}; return n; end $$;
    create operator <~> (function = second, leftarg = int, rightarg = int);
    create aggregate latest(int) (sfunc = second, stype = int, initcond = '0');
    create type wrapper as (x int);
    create function wrapped(n int) returns wrapper immutable language plpgsql as $$ begin perform {record('n')}; return row(n); end $$;
    create cast (int as wrapper) with function wrapped;
    create domain checked as int check ({record('value')} > 0);
    create function public.lower(n varchar) returns text immutable language plpgsql as $$ begin perform {record('n')}; return n; end $$;
    reset role"""


@dataclass(frozen=True)
class Code:
    """`expression` has the cell's number in `{x}`. `function` is the same form as a trigger's function. `before` runs as the author."""

    expression: str = ""
    function: str = ""
    before: str = ""
    is_volatile: bool = False
    is_subquery: bool = False
    # The author has written only the expression, which chooses the arguments of code that the victim trusts.
    is_only_arguments: bool = False
    # Trusted roles have written all of the definition. A search path leads from there to the author's function.
    is_shadow: bool = False


CODES = {
    "function": Code("m.probe({x})", "fired"),
    "security definer": Code("m.secured({x})", "secured_trigger"),
    "trusted function": Code("m.trusted({x})", "trusted_trigger", is_only_arguments=True),
    "built-in functions": Code(record("{x}"), is_volatile=True, is_only_arguments=True),
    "inlined function": Code("m.inlined({x})"),
    "standard body": Code("m.standard({x})"),
    "operator": Code("(0 operator(m.<~>) {x})"),
    "cast": Code("({x}::m.wrapper).x"),
    "cast to a domain": Code("{x}::m.checked::int", is_volatile=True),
    "default of an argument": Code("m.defaulted{n}()", is_volatile=True, before=(
        f"create function defaulted{{n}}(x int default {record('{n}')}) returns int security definer language plpgsql as 'begin return x; end'")),
    "aggregate": Code("(select m.latest(x) from (values ({x})) v (x))", is_subquery=True),
    "view in a subquery": Code("(select x from m.asked{n})", is_subquery=True, before=f"create view asked{{n}} as select {record('{n}')} x"),
    "shadowing function": Code("m.careless({x})", "careless_trigger", is_shadow=True),
}

ROW_TRIGGER, STATEMENT_TRIGGER, COLUMN, INDEX, POLICY, VIEW = KINDS = ("row trigger", "statement trigger", "column", "index", "policy", "view")
TRIGGERS = (ROW_TRIGGER, STATEMENT_TRIGGER)
# "default" is an insert or an update that uses the default of the column `r`.
WRITES, CHANGES = ("insert", "update"), ("insert", "update", "delete")
# The arguments of the code. Neither is a constant, which a planner could fold.
OF_ROW, OF_NO_ROW = "coalesce({row}a, {row}r)", "({n} + 0 * pg_backend_pid())"


@dataclass(frozen=True)
class Place:
    """`after` runs once the table exists, and `before` runs earlier, as the author. Any of the `events` runs the code."""

    kind: str
    events: tuple
    after: str = ""
    before: str = ""
    type_of_r: str = "int"
    clause: str = ""
    argument: str = OF_ROW.format(row="")
    needs_immutable: bool = False


def trigger(kind, text, events=CHANGES):
    return Place(kind, events, f"create {text} execute function {{function}}('{{n}}')")


def condition(kind, text):
    argument = OF_ROW.format(row="{row}.") if kind == ROW_TRIGGER else OF_NO_ROW
    return Place(kind, CHANGES, f"create {text} when ({{code}} > 0) execute function idle()", argument=argument)


def index(text):
    return Place(INDEX, CHANGES, text, needs_immutable=True)


def policy(events, text):
    return Place(POLICY, events, f"alter table {{t}} enable row level security, force row level security; create policy p on {{t}} {text}")


def view(events, text, **more):
    return Place(VIEW, events, f"create view v{{n}} {text}", **more)


NULL_DEFAULT = "default (case when {code} < 0 then 1 end)"
DEFERRED = "constraint trigger f after {event} on {t} initially deferred for each row"
TIMED = {f"{timing} {level} trigger": (f"{level} trigger", f"trigger f {timing} {{event}} on {{t}} for each {level}")
         for timing in ("before", "after") for level in ("row", "statement")} | {"deferred trigger": (ROW_TRIGGER, DEFERRED)}
PLACES = {
    **{name: trigger(*definition) for name, definition in TIMED.items()},
    **{f"condition of {name}": condition(*definition) for name, definition in TIMED.items()},
    "transition table": trigger(STATEMENT_TRIGGER, "trigger f after {event} on {t} referencing {row} table changed"),
    "default": Place(COLUMN, ("default",), f"alter table {{t}} alter r set {NULL_DEFAULT}", argument=OF_NO_ROW),
    "default of a domain": Place(COLUMN, ("default",), before=f"create domain d{{n}} as int {NULL_DEFAULT}", type_of_r="d{n}", argument=OF_NO_ROW),
    "check of a domain": Place(COLUMN, WRITES, before="create domain d{n} as int check ({code} > 0)", type_of_r="d{n}", argument=OF_NO_ROW),
    "check": Place(COLUMN, WRITES, "alter table {t} add check ({code} > 0)"),
    "generated column": Place(COLUMN, WRITES, type_of_r="int, g int generated always as ({code}) stored", needs_immutable=True),
    "partition key": Place(COLUMN, WRITES, "create table {t}_all partition of {t} for values from (0) to (maxvalue)",
                           clause="partition by range (({code}))", needs_immutable=True),
    "index expression": index("create index on {t} (({code}))"),
    "index predicate": index("create index on {t} (k) where {code} > 0"),
    "unique expression": index("create unique index on {t} (({code}), k)"),
    "gin expression": index("create index on {t} using gin ((array[{code}]))"),
    "exclusion constraint": index("alter table {t} add exclude (({code}) with =, k with =)"),
    "deferred exclusion constraint": index("alter table {t} add exclude (k with =) where ({code} > 0) initially deferred"),
    "policy": policy(("select", *CHANGES), "using ({code} > 0)"),
    "check of a policy": policy(WRITES, "using (true) with check ({code} > 0)"),
    "column of a view": view(("select",), "as select k, {code} a from {t}"),
    "condition of a view": view(("select", "update", "delete"), "as select * from {t} where {code} > 0"),
    "security barrier": view(("select", "update", "delete"), "with (security_barrier) as select * from {t} where {code} > 0"),
    "check option": view(("insert",), "as select * from {t} where {code} > 0 with check option"),
    "default of a view": view(("default",), f"as table {{t}}; alter view v{{n}} alter r set {NULL_DEFAULT}", argument=OF_NO_ROW),
    "instead of trigger": view(
        CHANGES, "as table {t}; create trigger f instead of {event} on v{n} for each row execute function {function}('{n}')"),
}


@dataclass(frozen=True)
class Reach:
    """How the deletion of a root row leads to the statement `event` on the table `table`, which has places of the `kinds`."""

    event: str
    kinds: tuple
    # The statements that connect the two tables. They run as the superuser, and may change the role.
    link: str = ""
    table: str = "t{n}"
    root_owner: str = VICTIM
    # The owner of the table, and the role that defines the place.
    owner: str = AUTHOR
    definer: str = AUTHOR
    uses_default: bool = False
    # Whether the table is a partition or has one, apart from the place's own.
    is_partitioned: bool = False


def cascade(event, action, **more):
    link = f"set role {more.get('owner', AUTHOR)}; alter table {{t}} add foreign key (r) references r{{n}} on delete {action}"
    return Reach(event, (*TRIGGERS, COLUMN, INDEX), link, **more)


STATEMENTS = {"insert": "insert into {target} (k, a) values (old.k + 100, {n})", "update": "update {target} set r = default where k = old.k",
              "delete": "delete from {target} where k = old.k", "select": "perform sum(a) from {target}"}


def by_trigger(event, kinds=KINDS, author=VICTIM, options="", trigger_text="trigger relay after delete on r{n}", **more):
    link = f"""set role {author};
               create function relay{{n}}() returns trigger {options} language plpgsql as $$ begin {STATEMENTS[event]}; return null; end $$;
               set role {VICTIM}; create {trigger_text} for each row execute function relay{{n}}()"""
    return Reach(event, kinds, link, uses_default=event in WRITES, **more)


COLUMNS = "k int primary key, a int, r int, ends timestamptz"
PARENT = f"create table p{{n}} ({COLUMNS}) partition by range (k); reset role; alter table p{{n}} attach partition r{{n}} default"
OF_VICTIM = {"owner": VICTIM, "definer": VICTIM}
REACHES = {
    "the author's table": Reach("delete", (*TRIGGERS, INDEX), table="r{n}", root_owner=AUTHOR),
    "the victim's table, with the privilege TRIGGER": Reach("delete", TRIGGERS, table="r{n}", owner=VICTIM),
    "the victim's table, whose definition names the code": Reach("delete", (*TRIGGERS, INDEX), table="r{n}", **OF_VICTIM),
    "the author's partition of the victim's table": Reach(
        "delete", (*TRIGGERS, INDEX), f"set role {VICTIM}; {PARENT}", table="r{n}", root_owner=AUTHOR, is_partitioned=True),
    "the author's parent of the victim's partition": Reach("delete", (ROW_TRIGGER,), f"set role {AUTHOR}; {PARENT}", table="p{n}", is_partitioned=True),
    "a cascaded delete": cascade("delete", "cascade"),
    "a cascaded null": cascade("update", "set null"),
    "a cascaded default": cascade("update", "set default", uses_default=True),
    "a cascaded default in the victim's table": cascade("update", "set default", uses_default=True, **OF_VICTIM),
    "a cascade into a partition": Reach("delete", (ROW_TRIGGER, INDEX), is_partitioned=True, link=f"""
        set role {AUTHOR}; create table p{{n}} (like {{t}}, foreign key (r) references r{{n}} on delete cascade) partition by range (k);
        alter table p{{n}} attach partition {{t}} default"""),
    **{f"a trigger's {event}": by_trigger(event) for event in STATEMENTS},
    "a trigger's insert into the victim's table, with the privilege TRIGGER": by_trigger("insert", TRIGGERS, owner=VICTIM),
    "a trigger's insert into the victim's table, whose definition names the code": by_trigger("insert", **OF_VICTIM),
    "a deferred trigger's insert": by_trigger("insert", trigger_text="constraint trigger relay after delete on r{n} initially deferred"),
    "an insert by a third role's SECURITY DEFINER": by_trigger("insert", author=KEEPER, options="security definer"),
}


@dataclass(frozen=True)
class Cell:
    number: int
    names: tuple

    place = property(lambda self: PLACES[self.names[0]])
    reach = property(lambda self: REACHES[self.names[1]])
    code = property(lambda self: CODES[self.names[2]])
    root = property(lambda self: f"r{self.number}")
    table = property(lambda self: self.reach.table.format(n=self.number))

    def __str__(self):
        return f"cell {self.number} ({'; '.join(self.names)})"

    @property
    def is_possible(self):
        place, reach, code = self.place, self.reach, self.code
        events = {reach.event, "default"} if reach.uses_default else {reach.event}
        is_function = "{function}" in place.after
        if place.kind not in reach.kinds or not (code.function if is_function else code.expression):
            return False
        if not events & set(place.events) or (code.is_volatile and place.needs_immutable):
            return False
        if code.is_subquery and (place.kind not in (POLICY, VIEW) or place.events == ("default",)):
            return False
        if reach.is_partitioned and ("referencing" in place.after or "exclude" in place.after):
            return False
        if reach.definer == AUTHOR or place.before:
            return not code.is_shadow
        # A table's owner trusts the functions that its indexes name.
        return code.is_shadow or not (code.is_only_arguments or place.kind == INDEX)

    @property
    def is_reached(self):
        """Whether the code must run if the author can become every role."""
        return not self.code.is_shadow

    @property
    def needs_no_trust(self):
        """Whether the code must run in any case, because it runs as its author."""
        is_plain_trigger = self.names[0] in TIMED and self.reach.definer == self.reach.owner == AUTHOR
        if not is_plain_trigger or not self.names[1].startswith("a cascade"):
            return False
        return self.names[2] == "security definer" or (self.names[2] == "function" and self.names[0] == "before row trigger")

    @property
    def distributable_tables(self):
        """The tables that can be distributed by `k`."""
        tables = {self.root, self.table}
        if self.place.clause or "exclude" in self.place.after:
            tables.remove(self.table)
        return [] if self.reach.is_partitioned else sorted(tables)

    def _fill(self, template):
        fields = {"n": self.number, "event": self.reach.event, "row": "old" if self.reach.event == "delete" else "new"}
        fields["t"] = self.table
        fields["target"] = "m." + (f"v{self.number}" if self.place.kind == VIEW else fields["t"])
        fields["code"] = self.code.expression.format(x=self.place.argument.format(**fields), **fields)
        return template.format(function=self.code.function, **fields)

    def root_definition(self, with_expiry):
        """Returns the statements for the root table. It has nothing yet that prevents attaching its rows to a lease."""
        options = "with (expiry_column = 'ends')" if with_expiry else ""
        return self._fill(f"""
            create sequence seen{{n}}; set role {self.reach.root_owner}; create table r{{n}} ({COLUMNS}) {options};
            insert into r{{n}} (k, a) select unnest(array{list(KEYS)}), {{n}}; reset role""")

    def definition(self):
        place, reach = self.place, self.reach
        is_separate = reach.table == "t{n}"
        table = f"set role {reach.owner}; create table {{t}} (k int, a int, r {place.type_of_r}) {place.clause}" if is_separate else ""
        rows = f"insert into {{t}} (k, a, r) select k, {{n}}, k from unnest(array{list(KEYS)}) k" if is_separate else ""
        own = f"set role {reach.definer}; {place.after}"
        # A place that is a partition must exist before the rows, and a trigger must not fire for them.
        steps = [own, rows, reach.link] if place.clause else [rows, reach.link, own]
        return self._fill("; ".join([f"set role {AUTHOR}", self.code.before, place.before, table, *steps, "reset role"]))


def all_cells():
    candidates = (Cell(number, names) for number, names in enumerate(itertools.product(PLACES, REACHES, CODES), 1))
    return [cell for cell in candidates if cell.is_possible]


def covering(requirements):
    """Returns few cells that together have every value which `requirements` returns for any cell."""
    wanted = {cell: set(requirements(cell)) for cell in all_cells()}
    missing, chosen = set().union(*wanted.values()), []
    for least in range(max(map(len, wanted.values())), 0, -1):
        for cell, values in wanted.items():
            if len(values & missing) >= least:
                chosen.append(cell)
                missing -= values
    return sorted(chosen, key=lambda cell: cell.number)


def pairs(cell):
    """Each place with each reach, each place with each code, and each reach with each code."""
    return list(itertools.combinations(enumerate(cell.names), 2))


def pairs_of_kinds(cell):
    """Each kind of place with each reach and with each code. The main reaches also get each place, and built-in functions."""
    place, reach, code = cell.names
    is_detailed = reach in ("the author's table", "a cascaded default", "a trigger's insert")
    return [(place, reach if is_detailed else "", cell.needs_no_trust), ("reach", cell.place.kind, reach),
            ("code", cell.place.kind, code, reach if is_detailed and code == "built-in functions" else "")]
