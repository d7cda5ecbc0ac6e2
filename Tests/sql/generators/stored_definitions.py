"""Generates stored definitions, and reads them under other settings than those of their author.

Each case combines a kind of definition with a probe: a constant or a call that would change its meaning if it were resolved again.
The table `t` has a few values of the probe's type, and each kind reveals how they compare with the probe.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Probe:
    type: str
    expression: str
    # The values in `t`. They do not depend on settings.
    values: tuple
    operator: str = "<"
    # Whether release 1.1 has stored enough to keep the meaning, if the author had the default settings.
    survives_upgrade: bool = True


def around(template, *points):
    return tuple(template.format(point) for point in points)


INSTANTS = around("'{}+00'", "2029-12-28 00:00", "2030-01-01 14:00", "2030-01-01 16:00", "2030-01-02 01:00", "2030-01-31 16:00", "2030-02-05 00:00")
PROBES = {
    "instant": Probe("timestamptz", "'01/02/2030'", INSTANTS),
    "typed instant": Probe("timestamptz", "timestamp with time zone '2030-01-02 00:00'", INSTANTS),
    "date": Probe("date", "'01/02/2030'", around("'2030-{}'", "01-01", "01-15", "02-15")),
    "time": Probe("timetz", "'12:00'", around("'{}+00'", "02:00", "04:00", "13:00", "18:00")),
    "interval": Probe("interval", "'-1 2:00'", around("'{} hours'", -27, -24, -21)),
    "array": Probe("timestamptz[]", "'{01/02/2030}'", around("array[{}::timestamptz]", *INSTANTS)),
    "range": Probe("tstzrange", "'[01/02/2030,)'", around("tstzrange({}, null)", *INSTANTS)),
    "composite": Probe("stamp", "'(01/02/2030)'::stamp", around("row({}::timestamptz)::stamp", *INSTANTS)),
    "float": Probe("float8[]", "'{0.123456}'", around("'{{{}}}'", 0.11, 0.12345, 0.13)),
    "now": Probe("timestamptz", "'now'", ("now()", "now() - interval '1 second'"), "=", survives_upgrade=False),
    "today": Probe("date", "'today'", ("current_date", "current_date + 7"), "=", survives_upgrade=False),
    "label": Probe("mood", "'ok'", ("'sad'", "'ok'", "'happy'")),
    "relation": Probe("regclass", "'named'::regclass", ("'common.named'", "'shadow.named'"), "="),
    "relations": Probe("regclass[]", "'{named}'", ("'{common.named}'", "'{shadow.named}'"), "="),
    "type": Probe("regtype", "'mood'::regtype", ("'common.mood'", "'shadow.mood'"), "="),
    "routine": Probe("regproc", "'marker'::regproc", ("'common.marker'", "'shadow.marker'"), "="),
    "configuration": Probe("regconfig", "'words'::regconfig", ("'common.words'", "'shadow.words'"), "="),
    "function": Probe("int", "pick(1)", ("0", "1", "2")),
    "newer keyword": Probe("int", "json_value(1, 0)", ("0", "1", "2")),
    "built-in function": Probe("numeric", "round(1, 0)", ("0", "1", "2")),
    "operator": Probe("int", "(1 ### 1)", ("1", "2", "3")),
    "built-in operator": Probe("numeric", "(1 + 0.5)", ("1", "2", "3")),
    "collation": Probe("text", "('B'::text collate ordering)", ("'A'", "'a'", "'c'")),
}

# A row filter is compared by its text, in which the present differs between servers. It cannot depend on a user's objects.
NOT_IN_ROW_FILTERS = (
    "now", "today", "composite", "label", "relation", "relations", "type", "routine", "configuration", "function", "operator", "collation",
    "newer keyword")

# What the probes mean. The schema `shadow` has other objects with the same names.
COMMON = """
    create schema common; create schema shadow;
    create type common.mood as enum ('sad', 'ok', 'happy'); create type shadow.mood as enum ('happy', 'ok', 'sad');
    create type common.stamp as (at timestamptz); create type shadow.stamp as (at date);
    create table common.named (); create table shadow.named ();
    create function common.marker() returns int return 1; create function shadow.marker() returns int return 2;
    create text search configuration common.words (copy = simple); create text search configuration shadow.words (copy = english);
    create function common.pick(bigint) returns int immutable return 1; create function shadow.pick(bigint) returns int immutable return 2;
    create function common.json_value(system_user int, json int) returns int immutable return system_user + json;
    create function common.plus(bigint, bigint) returns int immutable return 2;
    create operator common.### (leftarg = bigint, rightarg = bigint, function = common.plus);
    create collation common.ordering from "C"; create collation shadow.ordering (provider = icu, locale = 'en');
    create role reader; grant usage on schema common, shadow to reader"""
# These fit the probes better, and appear after the definitions.
OVERLOADS = """
    create function common.pick(int) returns int immutable return 9;
    create function common.round(int, int) returns numeric immutable return 9;
    create function common.nine(int, int) returns int immutable return 9;
    create function common.nine(int, numeric) returns numeric immutable return 9;
    create operator common.### (leftarg = int, rightarg = int, function = common.nine);
    create operator common.+ (leftarg = int, rightarg = numeric, function = common.nine)"""

DEFAULT_SETTINGS = "set timezone = 'UTC'; set datestyle = 'ISO, MDY'; set intervalstyle = postgres; reset extra_float_digits"
OTHER_SETTINGS = "set timezone = 'Asia/Tokyo'; set datestyle = 'German, DMY'; set intervalstyle = sql_standard; set extra_float_digits = -13"
READERS = (
    f"{DEFAULT_SETTINGS}; set search_path = common",
    f"{OTHER_SETTINGS}; set search_path = shadow, pg_catalog",
    "set timezone = 'UTC+167'; set datestyle = 'SQL, YMD'; set intervalstyle = iso_8601; set search_path = ''",
)


def each_row(statement):
    """Runs a statement once for each row of `t`, because it can fail for some."""
    return [statement.replace("{row}", "select * from {s}.t where k = " + str(k)) for k in range(6)]


COPY = "create table x (k int, c {type})"
INSERT_EACH = each_row("insert into {s}.x {row}")
INSERT_TWICE = each_row("insert into {s}.x ({row}) union all ({row})")
# The value in `x` is compared in the server, so that its text form does not matter.
RANK = "(select array_agg(k order by k) from {s}.t where t.c {operator} %s)"
INSERT_DEFAULT = ["insert into {s}.x (k) values (0); select " + RANK % "x.c" + " from {s}.x"]
SECURED = "alter table x enable row level security; grant usage on schema {s} to reader; grant all on t, x to reader"

# For each kind: the statements that define it, and those that read it. `{s}` is the schema of the case.
KINDS = {
    "view": ("create view v as select k from t where {condition}", ["select k from {s}.v order by k"]),
    "nested view": (
        "create view v as with w as (select k from t u where exists (select where {condition})) table w; create view o as table v",
        ["select k from {s}.o order by k"]),
    "updatable view": (
        COPY + "; create view v as select * from x where {condition} with check option", each_row("insert into {s}.v {row}")),
    "materialized view": (
        "create materialized view v as select k from t where {condition} with no data",
        ["refresh materialized view {s}.v; select k from {s}.v order by k"]),
    "policy": (
        f"create table x as table t; {SECURED}; create policy p on x using ({{condition}})",
        ["set local role reader; select k from {s}.x order by k"]),
    "policy for new rows": (
        f"{COPY}; {SECURED}; create policy p on x using (true); alter policy p on x with check ({{condition}})",
        each_row("set local role reader; insert into {s}.x {row}")),
    "default": ("create table x (k int, c {type} default {expression})", INSERT_DEFAULT),
    "default of a view": (
        COPY + "; create view v as table x; alter view v alter c set default {expression}",
        [INSERT_DEFAULT[0].replace("into {s}.x", "into {s}.v")]),
    "default of a domain": (
        "create domain d as {type} default {expression}; create table x (k int, c d)",
        ["insert into {s}.x (k) values (0); select " + RANK % "x.c::{qualified}" + " from {s}.x"]),
    "generated column": (
        "create table x (k int, c {type}, g bool generated always as ({condition}) stored)",
        ["insert into {s}.x table {s}.t; select k, g from {s}.x order by k"]),
    "check": ("create table x (k int, c {type} check ({condition}))", INSERT_EACH),
    "check of a domain": (
        "create domain d as {type} check (value::{type} {operator} {expression}); create table x (k int, c d)", INSERT_EACH),
    "index expression": (COPY + "; create unique index on x (nullif({condition}, false))", INSERT_TWICE),
    "index predicate": (COPY + "; create unique index on x (k) where {condition}", INSERT_TWICE),
    "exclusion constraint": (COPY + "; alter table x add exclude (k with =) where ({condition})", INSERT_TWICE),
    "partition key": (COPY + " partition by list (({condition})); create table y partition of x for values in (true)", INSERT_EACH),
    "trigger condition": (
        COPY + "; create function f() returns trigger language plpgsql as 'begin return null; end';"
        "create trigger g before insert on x for each row when (new.{condition}) execute function f()",
        ["insert into {s}.x table {s}.t; select k from {s}.x order by k"]),
    "row filter": (
        "create publication {s} for table t where ({condition})", ["select rowfilter from pg_publication_tables where pubname = '{s}'"]),
    "default of a parameter": (
        "create function f(c {type} default {expression}) returns {type} return c", ["select " + RANK % "{s}.f()"]),
    "standard body": (
        "create function f(c {type}) returns bool return {condition}", ["select k, {s}.f(c) from {s}.t order by k"]),
    "atomic body": (
        "create procedure p() begin atomic delete from t where {condition}; end", ["call {s}.p(); select k from {s}.t order by k"]),
}


@dataclass(frozen=True)
class Case:
    name: str
    schema: str
    definition: str
    reads: tuple


def cases(only_upgradable=False):
    result = []
    for kind, (definition, reads) in KINDS.items():
        for name, probe in PROBES.items():
            if only_upgradable and not probe.survives_upgrade or kind == "row filter" and name in NOT_IN_ROW_FILTERS:
                continue
            schema = f"case{len(result)}"
            fields = {
                "s": schema, "type": probe.type, "expression": probe.expression, "operator": probe.operator,
                "qualified": f"common.{probe.type}" if probe.type in ("mood", "stamp") else probe.type,
                "condition": f"c {probe.operator} {probe.expression}"}
            rows = ", ".join(f"({k}, {value})" for k, value in enumerate(probe.values))
            prelude = f"create schema {schema}; set search_path = {schema}, common; create table t (k int, c {probe.type}); insert into t values {rows}"
            needed = reads[:len(probe.values)]
            result.append(Case(f"{kind} with {name}", schema, f"{prelude}; {definition.format(**fields)}", tuple(read.format(**fields) for read in needed)))
    return result


def define(connection, selected, settings):
    """Creates each case in one transaction, and then the overloads. Returns the errors."""
    connection.require(COMMON)
    connection.require(settings)
    errors = [f"{case.name}: {result.message}" for case in selected if (result := connection.run(case.definition)).state]
    connection.require(OVERLOADS)
    return errors


def read(connection, selected):
    """Returns the outcomes by case, reader and statement. No statement leaves a change."""
    outcomes = {}
    for settings in READERS:
        connection.require(settings)
        for case in selected:
            for statement in case.reads:
                result = connection.run("begin; " + statement)
                connection.require("rollback")
                outcomes[case.name, settings, statement] = result.state or result.rows or result.tag
    return outcomes


def differences(ours, theirs):
    return [f"{key}: got {outcome}, expected {theirs[key]}" for key, outcome in ours.items() if outcome != theirs[key]]
