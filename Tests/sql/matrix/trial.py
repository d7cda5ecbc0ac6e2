"""Runs all features in one cluster, through one event."""

import collections
import contextlib
import json
import threading

from cluster import free_ports
from source_server import SourceServer

from . import catalog
from .feature import Feature
from .limits import DIFFERENCE
from .scripts import PHASES
from .site import Failure, Session, Site, in_parallel


class Trial(contextlib.ExitStack):
    """The features and the clusters of one event. `site` is the cluster that the scripts use now."""

    def __init__(self, scripts):
        """`scripts` has a pair of a script and the name of a feature for each feature."""
        super().__init__()
        self.features = [Feature(script, name, self) for script, name in scripts]
        self.site = None
        self._source = None
        self._source_databases = set()
        self._source_lock = threading.Lock()

    def new_site(self, settings=None):
        return Site(self.callback, settings)

    def switch_to(self, site):
        """Removes the present cluster, and lets the scripts continue in another."""
        self.disconnect()
        self.site.destroy()
        self.site = site

    def disconnect(self):
        for feature in self.features:
            feature.disconnect()

    # -- PostgreSQL

    def source_of(self, feature):
        """Returns the connection string of a feature's database in PostgreSQL. No event touches that server."""
        with self._source_lock:
            self._source = self._source or SourceServer(self.callback, free_ports(1)[0], settings={"max_replication_slots": 20, "max_wal_senders": 20})
            if feature not in self._source_databases:
                with self._source.connect() as connection:
                    connection.execute(f"create database {feature.identifier}")
                self._source_databases.add(feature)
        return self._source.connection_string(feature.identifier)

    def connect_to_source(self, feature):
        return Session(self.source_of(feature))

    # -- working on the features that have not failed

    def each_database(self, action):
        """Calls `action` with the name and the features of each database, for several databases at a time. A `Failure` ends those features."""
        databases = collections.defaultdict(list)
        for feature in self.features:
            if not feature.outcome:
                databases[feature.database].append(feature)

        def attempt(database):
            try:
                action(database, databases[database])
            except Failure as failure:
                for feature in databases[database]:
                    feature.outcome = feature.outcome or failure.outcome

        in_parallel(attempt, sorted(databases, key=lambda name: -len(databases[name])))

    def each(self, action):
        """Calls `action` with each feature. The features of one database take turns."""
        def attempt(_, features):
            for feature in features:
                try:
                    action(feature)
                except Failure as failure:
                    feature.outcome = failure.outcome

        self.each_database(attempt)

    @contextlib.contextmanager
    def preserving(self, *descriptions):
        """Fails each feature for which one of these functions returns another set after the body than before it."""
        before = {}

        def describe(feature):
            return set().union(*(description(feature) for description in descriptions))

        def compare(feature):
            after = describe(feature)
            if changed := sorted({line[0] for line in before[feature] ^ after}):
                detail = f"only before: {sorted(before[feature] - after, key=str)}\n    only after: {sorted(after - before[feature], key=str)}"
                raise Failure(DIFFERENCE, f"The event keeps {', '.join(changed)}", detail)

        self.each(lambda feature: before.update({feature: describe(feature)}))
        yield
        self.each(compare)

    def preserving_all(self):
        return self.preserving(catalog.rows, catalog.definitions)

    # -- the whole trial

    def check(self, site):
        # A migration advances its sequences only in its last step.
        unfinished = {feature.database for feature in self.features if feature.outcome}
        problems = [one for one in site.check() if one["kind"] != "sequence" or one["database"] not in unfinished]
        assert not problems, "fscluster check has found damage:\n" + "\n".join(json.dumps(problem)[:1000] for problem in problems)

    def run(self, events):
        """Sets the outcomes of the features. Raises `AssertionError` if an event itself fails, or if the data is damaged.

        Several events happen one after the other, in the cluster that the first one creates.
        """
        self.callback(lambda: [feature.close() for feature in self.features])
        self.site = events[0].create_site()
        self.site.create_roles()
        self.each_database(lambda database, _: database == "filestore" or self.site.execute(f"create database {database}"))
        for hook, phase in zip(("before_set_up", "after_set_up", "occur", "occur_again"), PHASES):
            for event in events:
                getattr(event, hook)()
            self.each(lambda feature: feature.run(phase))
        for event in events:
            event.finish()
        self.check(self.site)
