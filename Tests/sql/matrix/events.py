"""The events. Docs/Operating/Features-and-events.md describes each one for users, under the same name."""

import base64
import contextlib
import dataclasses
import os
import pathlib
import re
import subprocess
import unittest.mock

from client import NODES, retrying
from cluster import encode

from . import catalog
from .limits import ERROR
from .site import SECONDS_MAX, Failure

EVENTS = {}
# pg_dump refuses a database that reports a later version than its own.
PG_DUMP = 'PGOPTIONS="-c filestore.postgres_version=15" pg_dump --dbname "$SOURCE"'


class Event:
    """An event happens between the two changes of each script, and again before the validation.

    A subclass registers itself under its name. It asserts that it has really happened wherever a silent no-op would be possible.
    """

    # Environment variables of the nodes.
    settings = {}
    # Patterns for the features to which the event cannot happen.
    omitted = ()

    def __init_subclass__(cls, name=None):
        if name:
            EVENTS[name] = cls

    def __init__(self, trial):
        self.trial = trial

    @property
    def site(self):
        return self.trial.site

    def create_site(self):
        return self.trial.new_site(self.settings)

    def before_set_up(self):
        pass

    def after_set_up(self):
        pass

    def occur(self):
        pass

    def occur_again(self):
        self.occur()

    def finish(self):
        """Prepares the cluster for `fscluster check`."""


class Nothing(Event, name="none"):
    pass


# -- Nodes

class Restart(Event, name="restart"):
    def restart(self, stop):
        with self.trial.preserving_all():
            self.trial.disconnect()
            stop()
            self.site.start()

    def occur(self):
        self.restart(self.site.cluster.kill_all)

    def occur_again(self):
        self.restart(lambda: [self.site.cluster.stop(node) for node in NODES])


class Failover(Event, name="failover"):
    """The sessions are on n1, and stay open. The next phase runs while the former leader is down."""

    def kill_leader(self, node):
        with self.trial.preserving_all():
            self.site.move_leaders(node)
            self.site.cluster.kill(node)
            self.site.wait_for_leaders()

    def occur(self):
        self.kill_leader(2)

    def occur_again(self):
        self.site.start(2)
        self.kill_leader(3)

    def finish(self):
        self.site.start(3)


class Follower(Event, name="follower"):
    """The sessions are on n1."""

    def before_set_up(self):
        self.site.move_leaders(2)

    after_set_up = occur = before_set_up


class FourLanes(Event, name="lanes"):
    settings = {"FILESTORED_CORES": "4", "FILESTORED_SESSION_LANES": "spread"}

    def occur(self):
        self.site.move_leaders(self.site.node)
        lanes = {shard.get("leader_lane") for shard in self.site.shards()}
        assert len(lanes) > 1, f"only these lanes lead shards: {lanes}"


class Upgrade(Event, name="upgrade"):
    """The second change runs on the new programs at the old cluster version."""

    def create_site(self):
        provider = pathlib.Path(__file__).resolve().parents[2] / "upgrade/previous-release"
        folder = os.environ.get("FS_PREVIOUS_RELEASE") or subprocess.check_output([provider], text=True).strip()
        with unittest.mock.patch.multiple("cluster", FILESTORED=f"{folder}/filestored", FSCLUSTER=f"{folder}/fscluster"):
            return super().create_site()

    def version(self):
        return retrying(self.site.client().call, "GET", "/v1/upgrade").json["cluster_version"]

    def occur(self):
        with self.trial.preserving_all():
            self.trial.disconnect()
            for node in NODES:
                self.site.cluster.stop(node)
                self.site.start(node)

    def occur_again(self):
        with self.trial.preserving_all():
            old = self.version()
            self.site.shell("fscluster upgrade finalize --yes")
            self.site.cluster.wait(lambda: self.site.database.metrics("cluster_version")[0] == len(NODES) * (old + 1), "all nodes know the version")


# -- Shards

class Split(Event, name="split"):
    """Detaches every table and index, and splits it at its middle key. Merges the shards again the second time."""

    def __init__(self, trial):
        super().__init__(trial)
        self.split_tables = []

    def stored_names(self, feature):
        # The rows are stored in the primary key.
        names = catalog.relations(feature, "rmi", "not exists (select from pg_index where indexrelid = c.oid and indisprimary)")
        return [self.site.client().stored_name(f"{feature.database}.public.{name}") for name in names]

    def split(self, feature):
        database = self.site.database
        for table in self.stored_names(feature):
            if table.startswith("sql."):
                database.detach(table)
                keys = [row["key"] for row in self.site.storage().call("GET", f"/v1/tables/{table}/rows?columns=key").json["rows"]]
                keys = [encode(base64.b64decode(key)[:200]) for key in keys]
            else:
                keys = [row["id"] for row in self.site.client().call("GET", f"/v1/tables/{table}/rows?columns=id").json["rows"]]
            if keys:
                database.split(table, 0, keys[len(keys) // 2])
                self.split_tables.append(table)
            database.spread_leaders(table)

    def merge(self, feature):
        for table in self.stored_names(feature):
            if table in self.split_tables:
                self.site.database.merge(table, 0)

    def occur(self):
        with self.trial.preserving_all():
            self.trial.each(self.split)
        assert self.split_tables

    def occur_again(self):
        with self.trial.preserving_all():
            self.trial.each(self.merge)


def storage_of_main_table(site, feature):
    """Returns the stored name of that table, or of its first partition."""
    table = feature.main_table
    leaf, = feature.session().column(f"select coalesce(min(relid::text), '{table}') from pg_partition_tree('{table}') where isleaf")
    return site.client().stored_name(f"{feature.database}.public.{leaf}")


class Rewriting(Event):
    def rewrite(self, *statements, tables=catalog.top_tables):
        """Runs the statements for each table, and checks that the feature's main table has got other storage."""
        def rewrite(feature):
            before = storage_of_main_table(self.site, feature)
            for table in tables(feature):
                for statement in statements:
                    feature.session().rows(statement.format(table=table))
            assert storage_of_main_table(self.site, feature) != before, f"{feature.name} was not rewritten"

        with self.trial.preserving_all():
            self.trial.each(rewrite)


def stored_tables(feature):
    return catalog.relations(feature, "r")


class Move(Rewriting, name="move"):
    def occur(self):
        self.rewrite("alter table only {table} set (colocation = '{table}')", tables=stored_tables)

    def occur_again(self):
        self.rewrite("alter table only {table} reset (colocation)", tables=stored_tables)


class Rewrite(Rewriting, name="rewrite"):
    def occur(self):
        self.rewrite("alter table {table} add noise float8 default random()", "alter table {table} drop noise")

    def occur_again(self):
        self.rewrite("alter table only {table} set (auto_split = false)", tables=stored_tables)


# -- Definitions

KINDS = {"r": "table", "p": "table", "v": "view", "m": "materialized view", "S": "sequence", "i": "index", "I": "index", "c": "type"}


class Rename(Event, name="rename"):
    """As in PostgreSQL, the quoted body of a routine does not follow a new name. So the names that occur in one stay."""

    def rename(self, feature):
        routines = catalog.routines(feature)
        kept = set(re.findall(r"\w+", " ".join(body or "" for _, _, body in routines)))
        commands = [(name, f"alter {KINDS[kind]} {relation} rename {'attribute' if kind == 'c' else 'column'} {name}")
                    for kind, relation, name in catalog.columns(feature)]
        commands += [(name, f"alter routine {signature} rename") for name, signature, _ in routines]
        commands += [(name, f"alter type {name} rename") for name in catalog.types(feature)]
        commands += [(name, f"alter {KINDS[kind]} {name} rename") for kind in "rpvmSiI" for name in catalog.relations(feature, kind)]
        names = {name: f"{name}_r" for name, _ in commands if name not in kept}
        feature.session().rows("; ".join(f"{command} to {names[name]}" for name, command in commands if name in names))
        feature.renamings.append(names)

    def occur(self):
        with self.trial.preserving(lambda feature: {(re.sub(r"(_r)+$", "", name), *digest) for name, *digest in catalog.rows(feature)}):
            self.trial.each(self.rename)


class Owner(Event, name="owner"):
    def give_away(self, feature):
        # The sequence of a column follows its table.
        free = "not (relkind = 'S' and exists (select from pg_depend where objid = c.oid and deptype in ('a', 'i')))"
        objects = [f"{KINDS[kind]} {name}" for kind in "rpvmS" for name in catalog.relations(feature, kind, free)]
        objects += [f"type {name}" for name in catalog.types(feature)] + [f"routine {signature}" for _, signature, _ in catalog.routines(feature)]
        feature.session().rows("; ".join(f"alter {one} owner to keeper" for one in objects))

    def occur(self):
        with self.trial.preserving_all():
            self.trial.each(self.give_away)

    def occur_again(self):
        # This includes the databases of features that have failed, so that the role can be dropped.
        with self.trial.preserving(catalog.rows):
            for database in {feature.database for feature in self.trial.features}:
                self.site.execute("reassign owned by keeper to heir", database)
            self.site.execute("drop role keeper")


def hash_partitions(table):
    return "; ".join(f"create table {table}_{n} partition of {table} for values with (modulus 2, remainder {n})" for n in (0, 1))


class Partitions(Event, name="partitions"):
    """Changes the scripts, so that each table whose first column is `id` is partitioned by it."""

    omitted = ("*/typed",)
    # The list of columns, with up to three further levels of parentheses.
    DEFINITION = re.compile(r"(create table (\w+) \(id (?:[^()]|\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\))*\))( with .*)?")

    def partitioned(self, step):
        if not (match := self.DEFINITION.fullmatch(step.text)):
            return step
        text = f"set local filestore.shard_by = 'partition'; {match[1]} partition by hash (id){match[3] or ''}; {hash_partitions(match[2])}"
        return dataclasses.replace(step, text=text)

    def before_set_up(self):
        for feature in self.trial.features:
            phases = {phase: [self.partitioned(step) for step in steps] for phase, steps in feature.script.phases.items()}
            feature.script = dataclasses.replace(feature.script, phases=phases)

    def after_set_up(self):
        def require_partitions(feature):
            assert catalog.relations(feature, "p"), f"{feature.name} has no table that this event can partition"

        self.trial.each(require_partitions)


class Attach(Event, name="attach"):
    """The scripts continue to name the table that has become a partition."""

    def attach(self, feature):
        table = feature.main_table
        feature.session().rows(f"""
            create table {table}_parent (like {table} including generated) partition by hash (id);
            alter table {table}_parent attach partition {table} for values with (modulus 1, remainder 0)""")

    def detach(self, feature):
        feature.session().rows(f"alter table {feature.main_table}_parent detach partition {feature.main_table}; drop table {feature.main_table}_parent")

    def occur(self):
        with self.trial.preserving(catalog.rows):
            self.trial.each(self.attach)

    def occur_again(self):
        with self.trial.preserving(catalog.rows):
            self.trial.each(self.detach)


# -- Online rewrites

class OnlineJobs(Event):
    """Each feature has one job at a time for its main table. The job can be held, so that the writes of a script go to both copies."""

    def __init__(self, trial):
        super().__init__(trial)
        self.held_jobs = {}

    def before_set_up(self):
        # A role can have only a few unfinished jobs.
        self.site.execute("; ".join(f"create role {feature.identifier}_operator superuser" for feature in self.trial.features))

    def call(self, feature, statement):
        with contextlib.closing(self.site.connect(feature.database)) as session:
            session.rows(f"set role {feature.identifier}_operator; set statement_timeout = '{SECONDS_MAX}s'")
            return session.rows(f"call {statement}")

    def require_state(self, feature, job, state):
        found = feature.session().rows(f"select state, phase, waiting_for, error from fs_rewrites where id = {job}")
        assert found[0][0] == state, f"the job of {feature.name} is not {state}: {found}"

    def hold(self, feature, procedure, arguments, phase):
        (job, _), = self.call(feature, f"{procedure}({arguments}, pause_before => '{phase}')")
        self.held_jobs[feature] = job
        self.require_state(feature, job, "paused")

    def complete(self, feature):
        """Lets the feature's job finish, and checks that the main table has got other storage."""
        before = storage_of_main_table(self.site, feature)
        job = self.held_jobs.pop(feature)
        self.call(feature, f"fs_resume_rewrite({job})")
        self.require_state(feature, job, "done")
        assert storage_of_main_table(self.site, feature) != before, f"{feature.name} was not rewritten"

    def finish(self):
        """Cancels the jobs of the features that have failed meanwhile."""
        for feature, job in self.held_jobs.items():
            self.call(feature, f"fs_cancel_rewrite({job})")


class OnlineRewrite(OnlineJobs, name="online-rewrite"):
    """The first change happens before a job's copy, and the second one after another job's copy. A third job changes a type."""

    # These fail with 55006 during a job.
    SCHEMA_CHANGE = re.compile(r"(create index|create table \w+ partition of|alter type) ")
    # A change of a type ends feeds and watches, and is refused while rows are attached to leases. That would hide whether they survive the other jobs.
    WITHOUT_TYPE_CHANGE = ("feeds", "watches", "leases")

    def hold_rewrite(self, feature, phase, actions=""):
        self.hold(feature, "fs_rewrite", f"'{feature.main_table}', '{actions}'", phase)

    def hold_for_second_change(self, feature):
        if not any(self.SCHEMA_CHANGE.match(step.text) for step in feature.script.phases["second change"]):
            self.hold_rewrite(feature, "compare")

    def change_type(self, feature):
        if feature.script.name not in self.WITHOUT_TYPE_CHANGE:
            feature.session().rows(f"alter table {feature.main_table} add noise int default 1")
            self.hold_rewrite(feature, "exchange", "alter noise type bigint")
            self.complete(feature)
            feature.session().rows(f"alter table {feature.main_table} drop noise")

    def after_set_up(self):
        self.trial.each(lambda feature: self.hold_rewrite(feature, "copy"))

    def occur(self):
        with self.trial.preserving_all():
            self.trial.each(self.complete)
            self.trial.each(self.hold_for_second_change)

    def occur_again(self):
        with self.trial.preserving_all():
            self.trial.each(lambda feature: feature in self.held_jobs and self.complete(feature))
            self.trial.each(self.change_type)


class Distribution(OnlineJobs, name="distribution"):
    """The first change happens after the job's copy, and the second one on the distributed table."""

    omitted = ("partitioning",)

    def complete_with(self, feature, leaves):
        self.complete(feature)
        query = f"select from pg_partition_tree('{feature.main_table}') where isleaf and level > 0"
        assert len(feature.session().rows(query)) == leaves, f"{feature.name} has not {leaves} partitions"

    def undistribute(self, feature):
        self.hold(feature, "fs_undistribute", f"'{{{feature.main_table}}}'", "exchange")
        self.complete_with(feature, leaves=0)

    def after_set_up(self):
        self.trial.each(lambda feature: self.hold(feature, "fs_distribute", f"'{{{feature.main_table}}}', 'id', 2", "compare"))

    def occur(self):
        with self.trial.preserving(catalog.rows_of_top_tables, catalog.definitions_without_partitioning):
            self.trial.each(lambda feature: self.complete_with(feature, leaves=2))

    def occur_again(self):
        with self.trial.preserving(catalog.rows_of_top_tables, catalog.definitions_without_partitioning):
            self.trial.each(self.undistribute)


# -- Copies

def dump_and_load(source, target, database, options=""):
    create = "" if database == "filestore" else "--create"
    source.shell(
        f'{PG_DUMP} {create} {options} | psql --no-psqlrc --quiet --set ON_ERROR_STOP=1 --set VERBOSITY=verbose "$TARGET" > /dev/null',
        SOURCE=source.connection_string(database), TARGET=target.connection_string("filestore"))


class Dump(Event, name="dump"):
    def occur(self):
        with self.trial.preserving_all():
            target = self.trial.new_site()
            target.advance_timestamps()
            target.create_roles()
            self.trial.each_database(lambda database, _: dump_and_load(self.site, target, database))
            self.trial.switch_to(target)


class Template(Event, name="template"):
    """The scripts continue in a copy of their database, and the original is dropped."""

    omitted = ("*/typed",)

    def copy(self, feature):
        feature.close()
        self.site.execute(f"create database {feature.database}_copy template {feature.database}")
        original, feature.database = feature.database, f"{feature.database}_copy"
        self.site.execute(f"drop database {original}")

    def occur(self):
        with self.trial.preserving_all():
            self.trial.each(self.copy)


class Restoring(Event):
    """The first restore needs a full backup and an incremental one."""

    def back_up(self):
        """Returns the destination."""
        self.site.shell("fscluster backup create backups --incremental")
        return f"{self.site.cluster.directory}/backups"

    def after_set_up(self):
        self.back_up()


class RestoreCluster(Restoring, name="restore-cluster"):
    def occur(self):
        with self.trial.preserving_all():
            backups = self.back_up()
            target = self.trial.new_site()
            target.advance_timestamps()
            target.shell(f"fscluster restore {backups}")
            self.trial.switch_to(target)


class RestoreDatabase(Restoring, name="restore-database"):
    def occur(self):
        def restore(database, features):
            # Every cluster has the database `filestore` already.
            name = "restored" if database == "filestore" else database
            target.shell(f"fscluster restore {backups} --database {database}" + (f" --as {name}" if name != database else ""))
            for feature in features:
                feature.database = name

        with self.trial.preserving_all():
            backups = self.back_up()
            target = self.trial.new_site()
            target.advance_timestamps()
            target.create_roles()
            self.trial.each_database(restore)
            self.trial.switch_to(target)


class RestoreTable(Restoring, name="restore-table"):
    """The table comes first from a backup, and then from the retained history."""

    settings = {"FILESTORED_HISTORY_RETENTION": "1h"}

    def occur(self):
        self.drop_and_restore(self.back_up)

    def occur_again(self):
        self.drop_and_restore(self.name_the_present)

    def name_the_present(self):
        snapshot = self.site.shell("fscluster snapshots pin").strip()
        self.site.shell(f"fscluster snapshots release {snapshot}")
        return f"--to {snapshot}"

    def drop_and_restore(self, prepare_source):
        def restore(feature):
            feature.session().rows(f"drop table {feature.main_table} cascade")
            self.site.shell(f"fscluster restore {source} --database {feature.database} --table {feature.main_table}")

        with self.trial.preserving(catalog.rows, lambda feature: catalog.definitions(feature, feature.main_table)):
            source = prepare_source()
            self.trial.each(restore)


class Standby(Event):
    """The standby copies what the scripts have set up, and receives the first change as changes."""

    def after_set_up(self):
        self.standby = self.trial.new_site()
        token = self.site.shell("fscluster dc token").strip()
        self.standby.shell(f"fscluster dc link --yes --primary 127.0.0.1:{self.site.cluster.ports[0]} --token {token}")


class Promotion(Standby, name="promotion"):
    def occur(self):
        def has_caught_up():
            with contextlib.suppress(Failure):
                return self.standby.execute("select from pg_roles where rolname = 'latest'")

        with self.trial.preserving_all():
            self.site.execute("create role latest")
            self.site.cluster.wait(has_caught_up, "the standby has all changes", SECONDS_MAX)
            self.site.cluster.kill_all()
            self.trial.switch_to(self.standby)
            self.site.shell("fscluster dc promote --yes")

    def occur_again(self):
        pass


class Switchover(Standby, name="switchover"):
    def occur(self):
        with self.trial.preserving_all():
            self.trial.disconnect()
            self.site.shell("fscluster dc switchover --yes")
            self.trial.site, self.standby = self.standby, self.site

    def finish(self):
        self.standby.shell("fscluster dc verify")
        self.trial.check(self.standby)


class Subscriber(Event, name="subscriber"):
    """Another cluster copies the tables, and receives the first change through a subscription. The scripts then continue there."""

    def subscribe(self, database, features):
        for feature in features:
            for table in catalog.relations(feature, "r", "not exists (select from pg_index where indrelid = c.oid and indisprimary and indimmediate)"):
                feature.session().rows(f"alter table {table} replica identity full")
        dump_and_load(self.site, self.target, database, "--schema-only")
        self.site.execute("create publication follow for all tables", database)
        source = self.site.connection_string(database).replace("verify-full", "require").split(" sslrootcert=")[0]
        self.target.execute(f"create subscription follow_{database} connection '{source}' publication follow", database)
        self.wait(database, lambda session: session.column("select count(*) from pg_subscription_rel r join pg_subscription s on s.oid = srsubid "
                                                           f"where subname = 'follow_{database}' and srsubstate <> 'r'") == ["0"])

    def wait(self, database, condition):
        """Waits for a condition on a session of the subscriber. Raises `Failure` if the subscription stops."""
        def has_ended():
            if stopped := session.column(f"select error from fs_subscription_status where name = 'follow_{database}' and state = 'stopped'"):
                raise Failure(ERROR, stopped[0], "the subscription has stopped")
            return condition(session)

        with contextlib.closing(self.target.connect(database)) as session:
            self.target.cluster.wait(has_ended, f"the subscriber of {database} has caught up", SECONDS_MAX, pause=0.25)

    def cut_over(self, database, features):
        lsn, = features[0].session().column("select pg_current_wal_lsn()")
        has_applied = f"select from pg_stat_subscription where subname = 'follow_{database}' and latest_end_lsn >= '{lsn}'"
        self.wait(database, lambda session: session.rows(has_applied))
        self.target.execute(f"drop subscription follow_{database}", database)
        # Sequences are not replicated.
        used = "select schemaname || '.' || sequencename, last_value from pg_sequences where last_value is not null"
        for sequence, value in features[0].session().rows(used):
            self.target.execute(f"select setval('{sequence}', {value})", database)

    def after_set_up(self):
        self.target = self.trial.new_site()
        self.target.advance_timestamps()
        self.target.create_roles()
        self.trial.each_database(self.subscribe)

    def occur(self):
        with self.trial.preserving_all():
            self.trial.each_database(self.cut_over)
            self.trial.switch_to(self.target)

    def occur_again(self):
        pass
