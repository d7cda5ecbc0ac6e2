"""The steps of the scenario. Each one checks that it has had its effect."""

import json
import re

from .application import KEYS, Application
from .consumers import Subscriber, Watcher
from .jobs import DisturbedJobs, PlainJobs, Request
from .site import NODES_MAX, Site, log, require, require_equal

STEPS = ("distribute", "grow", "split", "isolate", "undistribute", "shrink")
# The step without which another one cannot run.
NEEDS = {"split": "distribute", "isolate": "distribute", "undistribute": "distribute", "shrink": "grow"}
GROUPS = 4
TENANT = 1
DEFINITIONS = """
    with own as (select * from pg_class where relnamespace = 'public'::regnamespace)
    select concat_ws(' ', relname, relkind, case relkind when 'r' then oid end, relrowsecurity, relreplident, reloptions, relacl) from own
    union all select pg_get_indexdef(indexrelid) || ' ' || indisvalid from pg_index where indrelid in (select oid from own)
    union all select concat_ws(' ', conrelid::regclass, conname, pg_get_constraintdef(oid)) from pg_constraint where conrelid in (select oid from own)
    union all select pg_get_triggerdef(oid) from pg_trigger where not tgisinternal
    union all select concat_ws(' ', tablename, policyname, qual) from pg_policies
    union all select concat_ws(' ', pubname, tablename) from pg_publication_tables"""


def text_array(values):
    return f"array[{', '.join(map(repr, values))}]"


class Scenario:
    """With `has_faults`, jobs are cancelled and nodes are killed."""

    def __init__(self, scale, rate, has_faults, add_cleanup):
        self._has_faults = has_faults
        self._site = Site(add_cleanup)
        if not has_faults:
            # A busy machine must not cause an election.
            self._site.eventually("the setting is stored", lambda: self._site.call("PUT", "/v1/settings/election-timeout", {"value": "2s"}))
        self._application = Application(self._site, scale, rate, add_cleanup)
        self._consumers = [Subscriber(self._site, has_faults, add_cleanup), Watcher(self._site, add_cleanup)]
        self._jobs = DisturbedJobs(self._site, self._application) if has_faults else PlainJobs(self._site)

    def run(self, steps):
        """Raises `Failure` at the first thing that is wrong."""
        site = self._site
        self._application.start_clients(*site.cluster.processes)
        self._verify("the start")
        definitions, tables, shards = set(site.sql(DEFINITIONS)), site.stored_tables(), site.shards()
        for step in steps:
            log(f"== {step}")
            getattr(self, f"_{step}")()
            self._verify(step)
        self._application.finish()
        for consumer in self._consumers:
            consumer.verify()
        if "distribute" not in steps or "undistribute" in steps:
            require_equal("definitions", set(site.sql(DEFINITIONS)), definitions)
            site.eventually("no storage is left", lambda: self._require_no_more_storage(tables, shards))
        result = json.loads(site.fscluster("check", "--json"))
        problems = result["problems"] + [note for note in result["notes"] if note["kind"] == "unchecked"]
        require(not problems, f"fscluster check has found: {problems[:5]}")
        log("all checks have passed")

    def _verify(self, step):
        self._application.verify()
        for consumer in self._consumers:
            consumer.catch_up()
        log(f"the application and its consumers are correct after {step}")

    def _require_no_more_storage(self, tables, shards):
        """The storage of a rewritten table has another name, so only the numbers can be compared."""
        present = self._site.stored_tables()
        require(len(present) <= len(tables), f"{len(present)} stored tables instead of {len(tables)}. The new ones are {sorted(present - tables)}")
        require_equal("further shards", set(self._site.shards()) - set(shards), set())

    def _require_groups(self, count):
        """Checks that each table has this many partitions, and that they are in as many shards."""
        shards = set()
        for table in KEYS:
            leaves = self._site.leaves(table)
            require(len(leaves) == count, f"{table} has not {count} partitions: {leaves}")
            shards.update(shard for leaf in leaves for shard in self._site.shards(leaf))
        require(len(shards) == count, f"the partitions are not in {count} shards, but in {sorted(shards)}")

    def _leaf_of_tenant(self, table):
        return self._site.value(f"select tableoid::regclass::text from {table} where {KEYS[table]} = {TENANT} limit 1")

    # -- jobs

    def _distribute(self):
        tables = [f"{table}:{column}" for table, column in KEYS.items()]
        self._jobs.run(Request(["distribute", *tables, "--groups", str(GROUPS)], "fs_distribute", f"{text_array(tables)}, groups => {GROUPS}"))
        self._require_groups(GROUPS)

    def _split(self):
        count = len(self._site.leaves("warehouse"))
        bound = self._site.value(f"select pg_get_expr(relpartbound, oid) from pg_class where oid = '{self._leaf_of_tenant('warehouse')}'::regclass")
        remainder = re.search(r"remainder (\d+)", bound)[1]
        self._jobs.run(Request(["split-group", "warehouse", remainder], "fs_split_group", f"'warehouse', {remainder}"))
        self._require_groups(count + 1)

    def _isolate(self):
        count = len(self._site.leaves("warehouse"))
        self._jobs.run(Request(["isolate", "warehouse", str(TENANT)], "fs_isolate", f"'warehouse', '{TENANT}'"))
        self._require_groups(count + 1)
        for table in ("warehouse", "order_line"):
            bound = self._site.value(f"select pg_get_expr(relpartbound, oid) from pg_class where oid = '{self._leaf_of_tenant(table)}'::regclass")
            require(bound == f"FOR VALUES IN ({TENANT})", f"the tenant's partition of {table} has the bound {bound}")

    def _undistribute(self):
        self._jobs.run(Request(["undistribute", *KEYS], "fs_undistribute", text_array(KEYS)))
        self._require_groups(1)

    # -- nodes

    def _grow(self):
        def require_new_leader():
            leaders = {shard.get("leader") for leaf in self._site.leaves("warehouse") for shard in self._site.shards(leaf).values()}
            require(leaders & {f"n{node}" for node in added}, f"the leaders are {leaders}")

        added = []
        while len(self._site.cluster.processes) < NODES_MAX:
            added.append(self._site.add_node())
            self._application.start_clients(added[-1])
        if len(self._site.leaves("warehouse")) > 1:
            self._site.eventually("a new node leads a group", require_new_leader, self._application.require_no_errors)
        if self._has_faults:
            node = self._site.leader_of(self._leaf_of_tenant("warehouse"))
            log(f"the leader n{node} is killed")
            self._application.kill_node(node)

    def _shrink(self):
        for node in range(NODES_MAX, 3, -1):
            self._application.stop_clients(node)
            self._site.remove_node(node)
