"""Planted faults, which show that the checks of the matrix can fail."""

from .events import Event
from .trial import Trial

# For each script, a silent loss such as an event could cause.
NOTICED_BY_SCRIPTS = {
    "triggers": "alter table item disable trigger raised",
    "sequences": "select setval('ticket', 100)",
    "foreign-keys": "alter table item drop constraint item_maker_fkey",
    "row-security": "drop policy small on item",
    "privileges": "grant insert on item to bob",
    "indexes": "drop index item_by_length",
    "large-values": "update item set body = left(body, -1) where id = 1",
    "medium-values": "update item set body = left(body, -1) where id = 1",
    "publications": "select pg_replication_slot_advance('publications', pg_current_wal_lsn())",
    "output-plugins": "select pg_replication_slot_advance('output_plugins_json', pg_current_wal_lsn())",
    "feeds": "update item set label = label",
    "leases": "update item set label = label",
    "notifications": "notify added, '1'",
}
# The same for the comparison of rows and definitions.
NOTICED_BY_COMPARISON = {"keyless-tables": "update item set label = 'x' where id = 3", "collations": "comment on column item.town is 'x'"}
# This makes an index wrong, which the script does not use afterwards.
NOTICED_BY_CHECK = "create or replace function gross(net numeric, rate numeric default 0.2) returns numeric immutable return 0"


class Sabotage(Event):
    def plant(self, faults):
        self.trial.each(lambda feature: feature.name in faults and feature.session().rows(faults[feature.name]))
        assert not any(feature.outcome for feature in self.trial.features if feature.name in faults), "a fault could not be planted"

    def occur(self):
        with self.trial.preserving_all():
            self.plant(NOTICED_BY_COMPARISON)
        self.plant(NOTICED_BY_SCRIPTS)

    def occur_again(self):
        pass

    def finish(self):
        self.plant({"functions": NOTICED_BY_CHECK})


def are_noticed(scripts):
    """Plants the faults, prints how each is noticed, and returns whether all are."""
    names = {*NOTICED_BY_SCRIPTS, *NOTICED_BY_COMPARISON}
    with Trial([(script, script.name) for script in scripts if script.name in {*names, "functions"}]) as trial:
        try:
            trial.run([Sabotage(trial)])
            damage = ""
        except AssertionError as error:
            damage = str(error)
        trial.site.cluster.is_damaged = True
    outcomes = {feature.name: feature.outcome for feature in trial.features}
    for name in sorted(names):
        print(f"planted in {name}: {outcomes[name].text if outcomes[name] else 'NOT NOTICED'}")
    is_damage_found = "missing-entry" in damage
    print(f"planted in an index: {'found by fscluster check' if is_damage_found else 'NOT NOTICED ' + damage}", flush=True)
    return is_damage_found and all(outcomes[name] for name in names)
