"""Runs the random tester of Tests/sql/schema with fixed seeds, and shows that each of its checks can fail."""

import unittest

import marks
from schema import ledger, steps
from schema.operations import rewrites
from schema.search import Search, Testbed

TABLE = ["create table t1 (id int primary key, a int, trail text)", "insert into t1 values (1, 1, '#1.0'), (2, 2, '#1.1')"]


class Case(unittest.TestCase):
    sessions = 1
    nodes = 1

    @classmethod
    def setUpClass(cls):
        cls.testbed = cls.enterClassContext(Testbed(cls.sessions, cls.nodes))

    def search(self, seeds):
        search = Search(shrinks=False)
        options = f"--sessions {self.sessions} --nodes {self.nodes}"
        for seed in seeds:
            if difference := search.examine(self.testbed, seed, self.testbed.generate(seed)):
                self.fail(f"{difference.step}\n{difference.describe()}\nShrink it with: Tests/sql/schema/run --seed {seed} {options}")
        print(search.summary())

    def assert_finds(self, aspect, *program):
        difference = self.testbed.run([*TABLE, *program, steps.CHECK]).difference
        self.assertEqual(difference and difference.aspect, aspect, program)


class OneSession(Case):
    def test_programs_have_no_unexplained_difference(self):
        self.search(range(1, 16))

    @marks.full
    def test_further_programs_have_no_unexplained_difference(self):
        self.search(range(16, 61))

    def test_a_seed_determines_its_program(self):
        first = self.testbed.generate(1)
        self.assertNotEqual(self.testbed.generate(2), first)
        self.assertEqual(self.testbed.generate(1), first)

    def test_each_kind_of_observation_is_compared(self):
        self.assert_finds("outcome", "select 1 /*filestore / 0*/")
        self.assert_finds("tag", "delete from t1 /*filestore where id = 1*/")
        self.assert_finds("rows", "select a /*filestore + 1*/ as a from t1")
        self.assert_finds("types of the result", "select a /*filestore ::bigint*/ from t1")
        self.assert_finds("traces", "select 0 * tester.tick(1 /*filestore + 1*/)")
        self.assert_finds("table contents", "update t1 set a = 5 /*filestore + 1*/")
        self.assert_finds("slot", "/*slot test_decoding*/", "update t1 set a = 5 /*filestore + 1*/")
        self.assert_finds("catalog of columns", "alter table t1 add b int /*filestore default null::int + 1*/")

    def test_jobs_are_compared_with_their_equivalents(self):
        widen = "alter table t1 alter a type bigint /*job call fs_rewrite('t1', 'alter a type {}')*/"
        hold, undo = (rewrites.call(*call) for call in (
            ("fs_distribute", "'{public.t1:id}', groups => 2, pause_before => 'compare'"), ("fs_undistribute", "'{public.t1}'")))
        program = [*TABLE, "/*slot test_decoding*/", widen.format("bigint"), hold, "update t1 set a = 7", rewrites.FINISH, "delete from t1 where id = 1"]
        outcome = self.testbed.run([*program, undo, rewrites.FINISH, steps.CHECK])
        self.assertEqual((outcome.difference and outcome.difference.describe(), outcome.uses), (None, set()))
        self.assert_finds("catalog of columns", widen.format("smallint"))
        self.assert_finds("rows", hold, rewrites.FINISH, "select bool_or(tableoid = 't1'::regclass) from t1")

    def test_a_program_continues_after_an_explained_difference(self):
        refused = ["create table t2 (a numeric primary key)", "alter table t1 add foreign key (a) references t2"]
        self.assert_finds("rows", *refused, "select 1 /*filestore + 1*/ as a")

    def test_a_program_ends_with_fscluster_check(self):
        function = "create or replace function f(n int) returns bool immutable language plpgsql as 'begin return n > 0 {}; end'"
        self.assert_finds("check", function.format(""), "alter table t1 add check (f(a))", function.format("and false"))

    def test_no_rule_excuses_damage(self):
        """The rule for the order of rows explains the outcome of this update, after which FileStore's rows violate the check."""
        function = "create or replace function f(n int) returns bool immutable language plpgsql as 'begin return n < {}; end'"
        damage = ["begin", function.format(9), "alter table t1 add check (f(a))", function.format(0), "create table t2 (a int unique)"]
        self.assert_finds("violated check", *damage, "insert into t2 values (1), (2)", "update t2 set a = 1 /*filestore * a*/")

    def test_a_program_is_shrunk(self):
        program = [*TABLE, "create table t2 (id int)", "begin", "update t1 set a = 5 /*filestore + 1*/", "insert into t2 values (1)", "commit"]
        difference = Search().examine(self.testbed, "planted", program)
        self.assertEqual(difference.history, [*TABLE, program[4], steps.CHECK])


class ThreeNodes(Case):
    nodes = 3

    def test_programs_have_no_unexplained_difference(self):
        self.search(range(101, 104))


class SeveralSessions(Case):
    sessions = 3

    def test_programs_keep_the_invariants(self):
        self.search(range(1, 9))

    def test_a_waiting_session_continues_after_the_others(self):
        program = ["/*session 1*/ begin", "/*session 1*/ delete from t1", "/*session 2*/ delete from t1 where id = 1", "/*session 1*/ rollback"]
        outcome = self.testbed.run([*TABLE, steps.CHECK, *program, steps.CHECK])
        self.assertIsNone(outcome.difference)
        self.assertGreater(outcome.waits, 0)

    def test_each_invariant_of_the_ledger_is_checked(self):
        self.assert_finds("statement applied twice", "update t1 set trail = trail || ' #2' || ' #2'")
        self.assert_finds("lost update", "update t1 set trail = trail || ' #2'", steps.CHECK, "update t1 set trail = left(trail, 4)")
        self.assert_finds("count disagrees with effect", "update t1 set trail = trail || case id when 1 then ' #2' else '' end")
        self.assert_finds("count disagrees with effect", steps.CHECK, "do $$ begin execute 'del' || 'ete from t1'; end $$")
        self.assert_finds("broken sum", *ledger.SETUP, "update bank.account set balance = 0 where id = 1")

    def test_an_orphan_is_found(self):
        child = ["create table t2 (a int references t1)", "set session_replication_role = replica", "insert into t2 values (7)"]
        self.assert_finds("orphan", *child)
