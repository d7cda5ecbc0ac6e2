"""Random transactions whose changes a replication slot has to return in order.

No statement's result depends on the order in which it visits its rows, so two servers end with the same tables.
"""

import random
from dataclasses import dataclass

# In FileStore, the placeholders put the tables in several shards.
PLACEMENT = {"first": "with (colocation = 'first')", "second": "with (colocation = 'second')", "hashed": "with (partition = 'hash', shards = 3)"}
SCHEMA = """
    create table child (id int primary key, parent int, v int) {first};
    create table parent (id int primary key, code int unique, v int) {hashed};
    alter table child add foreign key (parent) references parent on delete cascade on update cascade;
    create table outbox (id text primary key, body text);
    create table journal (what text, id int) {second};
    create table total (id int primary key, changes int);
    create table stay (id int, room int, v int, primary key (id, room)) partition by list (room);
    create table stay_0 partition of stay for values in (0) {second};
    create table stay_1 partition of stay for values in (1) {first};
    create table stay_2 partition of stay for values in (2);
    create table loaded (id int primary key, v int);
    create table private (id int primary key, v int);
    alter table outbox replica identity full;
    alter table journal replica identity full;
    alter table child replica identity full;
    insert into total values (0, 0);
    create function note_change() returns trigger language plpgsql as $$
    begin
      insert into journal values (tg_when || ' ' || tg_op, coalesce(new.id, old.id));
      if tg_when = 'AFTER' then update total set changes = changes + 1; end if;
      return coalesce(new, old);
    end $$;
    create trigger early before insert or delete on stay for each row execute function note_change();
    create trigger late after insert or update on child for each row execute function note_change()"""
PUBLISHED = ("child", "parent", "outbox", "journal", "total", "stay", "loaded")
TABLES = (*PUBLISHED, "private")

# The second publication makes FileStore record the changes of `loose`.
CHANGING_SCHEMA = """
    create table t (k int primary key, v text); create table loose (k int primary key, v text);
    create table r (k int primary key, v text) partition by range (k); create table low partition of r for values from (0) to (100);
    insert into t values (1, null); insert into r values (1, 'old');
    create publication p for table t, r {}; create publication other for table loose"""
# Each is one transaction that changes the schema between changes of rows.
SCHEMA_CHANGES = [
    "update t set v = 'a'; alter table t alter v set not null; create unique index by_v on t (v); alter table t replica identity using index by_v",
    "update t set v = 'b'; alter table t replica identity full; update t set v = 'c'; alter table t replica identity default; delete from t",
    "insert into loose values (101, 'gone'); truncate loose; alter table r attach partition loose default",
    "insert into r values (2, 'new'); delete from r where k = 1; alter table r detach partition low",
    "alter table r attach partition low for values from (0) to (100)",
    "insert into r values (3, 'new'); alter table r detach partition low; update low set v = 'private'; truncate low",
    "insert into t values (2, 'd'); alter table t add n int not null default 7; update t set v = 'e'; truncate t",
    "alter table t rename v to w; insert into t values (3, 'f'); alter table t rename to u; alter table u drop n; update u set w = 'g'",
    "insert into u values (4, 'h'); savepoint s; alter table u rename w to x; insert into u values (5, 'i'); rollback to s; insert into u values (6, 'j')",
    "alter table u add m int; insert into u values (7, 'k', 1); savepoint s; alter table u drop m; rollback to s; alter table u rename m to n",
    "delete from u where k = 7; alter publication p drop table u; insert into u values (7, 'private'); alter publication p add table u",
    "insert into u values (8, 'l', 2); alter publication p drop table u; delete from u where k = 8",
    "insert into r values (102, 'm')",
]


@dataclass
class Statement:
    text: str
    # Whether the order of its changes is defined. Otherwise they compare as a set.
    is_ordered: bool = True
    copy_data: bytes = b""


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.serial = 0

    def key(self):
        return self.random.randrange(8)

    def fresh(self):
        self.serial += 1
        return self.serial

    def event(self):
        return f"'{self.random.getrandbits(32):08x}'"

    def load(self):
        start, count = 1000 * self.fresh(), self.random.choice((3, 40, 700))
        ids = self.random.sample(range(start, start + count), count)
        return Statement("copy loaded from stdin", copy_data="".join(f"{number}\t0\n" for number in ids).encode())

    def change(self):
        a, b, c, v, room = self.key(), self.key(), self.key(), self.fresh(), self.random.randrange(3)
        # Large values are never updated, because PostgreSQL would leave out those that are unchanged.
        body = self.random.choice(9 * [f"'body {v}'"] + [f"repeat(md5('{v}'), 10000)"])
        event = self.event()
        ordered = (
            f"insert into parent values ({a}, {v}, 0) on conflict (id) do update set v = parent.v + 1",
            f"insert into parent values ({a}, {v}, 0), ({a + 1}, -{v}, 0) on conflict do nothing",
            f"update parent set v = {v} where id = {a}",
            f"update parent set code = {b} where id = {a}",
            f"insert into child select {b}, id, {v} from parent where id = {a} on conflict do nothing",
            f"update child set parent = (select max(id) from parent where id <= {a}) where id = {b}",
            f"update child set id = {c} where id = {b}",
            f"delete from child where id = {b}",
            f"insert into outbox values ({event}, {body})",
            f"insert into outbox values ({event}, {body}), ({self.event()}, 'second'), ({self.event()}, 'third')",
            f"do $$ begin insert into outbox values ({event}, {body}); delete from outbox where id = {event}; end $$",
            f"insert into stay values ({a}, {room}, {v}) on conflict do nothing",
            f"update stay set room = {(room + 1 + v % 2) % 3} where id = {a} and room = {room}",
            f"update stay set v = {v} where id = {a} and room = {room}",
            "update loaded set v = v + 1 where id = (select max(id) from loaded)",
            f"insert into private values ({a}, {v}) on conflict (id) do update set v = excluded.v",
            f"""merge into parent using (values ({a})) s (id) on parent.id = s.id
                when matched then update set v = {v} when not matched then insert values (s.id, {v}, 1)""",
            f"""do $$ begin
                  update total set changes = changes + 100;
                  begin update total set changes = -1; insert into parent values ({a}, {v}, 2);
                  exception when unique_violation then insert into journal values ('caught', {a}); end;
                  update total set changes = abs(changes) + 1000;
                end $$""",
            f"select pg_logical_emit_message(true, 'inside', 'message {v}')",
        )
        unordered = (
            f"update parent set id = {b} where id = {a}",
            f"delete from parent where id = {a}",
            f"update parent set v = v + 1 where id > {a}",
            f"update child set v = {v} where id <> {a}",
            "delete from outbox",
            f"delete from journal where id <= {a}",
            f"update stay set room = {room} where id = {a} and room = {(room + 1) % 3} or id = {a + 1} and room = {(room + 2) % 3}",
            f"delete from stay where id >= {a + 3}",
            "update loaded set v = v + 1 where id % 7 = 0",
            "delete from loaded where id % 5 <> 0",
            f"with gone as (delete from child where id = {b} returning id) insert into journal select 'gone', id from gone",
        )
        choice = self.random.random()
        if choice < 0.03:
            return self.load()
        if choice < 0.05:
            return Statement(f"truncate {self.random.choice(('loaded', 'outbox', 'journal, loaded', 'stay_1'))}")
        if choice < 0.06:
            return Statement(f"select pg_logical_emit_message(false, 'outside', 'message {v}')")
        return Statement(self.random.choice(ordered)) if choice < 0.75 else Statement(self.random.choice(unordered), is_ordered=False)

    def transaction(self, run):
        """Passes each statement to `run`, which returns whether it has succeeded."""
        run(Statement(f"begin isolation level {self.random.choice(3 * ['read committed'] + ['repeatable read', 'serializable'])}"))
        depth = 0
        for _ in range(self.random.choice((1, 2, 4, 8, 16))):
            choice = self.random.random()
            if choice < 0.15:
                run(Statement("savepoint s"))
                depth += 1
            elif choice < 0.23 and depth:
                run(Statement("rollback to s"))
            elif choice < 0.28 and depth:
                run(Statement("release s"))
                depth -= 1
            if not run(self.change()):
                if not depth:
                    return run(Statement("rollback"))
                run(Statement("rollback to s"))
        return run(Statement("rollback" if self.random.random() < 0.05 else "commit"))
