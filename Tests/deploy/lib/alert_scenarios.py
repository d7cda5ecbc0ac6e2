"""Synthetic time series for `promtool test rules`: a healthy cluster, and faults with the exact alerts that they cause.

A series is named by its node and its selector without the prefix `filestore_`. Its values are in promtool's notation,
with one sample per minute.
"""

MINUTES = 80
NODES = (1, 2, 3)
DAY = 86400
GIB = 1 << 30


def constant(value):
    return f"{value}x{MINUTES}"


def per_second(rate):
    return f"0+{rate * 60:g}x{MINUTES}"


def last(minutes, value, before):
    """A gauge that has had `value` only for the last `minutes`."""
    return f"{before}x{MINUTES - minutes - 1} {value}x{minutes}"


def histogram(name, labels, rate, slow=0.0):
    """Observations of which the share `slow` takes up to a second, and the rest up to a millisecond."""
    series = {f'{name}_bucket{{{labels},le="{bound}"}}': per_second(rate * share) for bound, share in (
        ("0.001", 1 - slow), ("0.6", 1 - slow), ("1", 1), ("+Inf", 1))}
    return {**series, f"{name}_count{{{labels}}}": per_second(rate)}


def healthy(node):
    """A busy node with a full page cache and the occasional error."""
    gauges = {
        "up": 1, "ready": 1, "failed": 0, f'info{{node_id="n{node}"}}': 1, "members": 3, "membership_changing": 0,
        "shards": 30, "shards_led": 10, "shards_under_replicated": 0, "replicas_without_leader": 0,
        "replication_lag_entries": 40, "oldest_job_id": 0, 'raft_term{shard="1"}': 2, "log_full": 0,
        "disk_data_bytes": 7 * GIB, "disk_available_bytes": 3 * GIB, "process_resident_memory_bytes": 30 * GIB,
        "memory_budget_bytes": 32 * GIB, 'memory_budget_part_bytes{part="working"}': 3 * GIB,
        'memory_budget_part_bytes{part="pages"}': 29 * GIB, 'limit_exhausted{limit="connections"}': 0,
        'apply_lasting_delay_seconds{work="none",resource="none"}': 0,
        'lost_consumers{kind="slot"}': 0, 'lost_consumers{kind="backup"}': 0,
        'certificate_expiry_timestamp_seconds{certificate="node"}': 30 * DAY,
        **{f'links_open{{peer="n{peer}"}}': 1 for peer in NODES if peer != node}}
    rates = {
        "uptime_seconds": 1, 'http_responses_total{class="2xx"}': 100, 'http_responses_total{class="4xx"}': 50,
        'http_responses_total{class="5xx"}': 1, "http_overloaded_total": 1, "scrub_damage_total": 0,
        "corrupt_replicas_total": 0, "undecided_divergences_total": 0, "dns_lookup_failures_total": 0,
        "certificate_reload_failures_total": 0}
    return {
        **{name: constant(value) for name, value in gauges.items()}, **{name: per_second(rate) for name, rate in rates.items()},
        **histogram("journal_write_seconds", 'lane="0"', 100, slow=0.005),
        **histogram("http_request_seconds", 'kind="write"', 100, slow=0.005),
        **histogram("http_request_seconds", 'kind="scan"', 10, slow=0.9)}


def on(nodes, series):
    return {(node, name): values for node in nodes for name, values in series.items()}


def gone(*nodes):
    """Nodes that are not targets."""
    return {(node, name): None for node in nodes for name in healthy(node)}


def unscraped(*nodes):
    return {**gone(*nodes), **on(nodes, {"up": constant(0)})}


# What n1 and n2 report after they have taken over from n3.
WITHOUT_N3 = on((1, 2), {'links_open{peer="n3"}': constant(0), "shards_led": constant(15)})
NO_LEADER = {"ready": constant(0), "shards_led": constant(0), "replicas_without_leader": constant(30),
             'http_responses_total{class="5xx"}': per_second(100)}
RESOLVING = 'apply_lasting_delay_seconds{work="resolve",resource="page-reads"}'
COLLECTING = 'apply_lasting_delay_seconds{work="garbage-collection",resource="page-reads"}'
EXPIRY = 'certificate_expiry_timestamp_seconds{certificate="node"}'

# The name of each scenario, its changes to the healthy series (None removes one), and all alerts that fire at the end.
SCENARIOS = [
    ("a healthy cluster", {}, []),
    ("a node has been restarting for two minutes", {
        **on([3], {"up": last(2, 0, before=1)}), **on((1, 2), {"shards_under_replicated": last(2, 15, before=0)}),
        **on((1, 2), {'links_open{peer="n3"}': last(2, 0, before=1), "dns_lookup_failures_total": last(2, 100, before=0)})}, []),
    ("a rolling restart", on(NODES, {"uptime_seconds": "9000+60x70 0+60x9", 'raft_term{shard="1"}': "2x70 3 4 5x7"}), []),
    ("a node is down", {**unscraped(3), **WITHOUT_N3, **on([1], {"shards_under_replicated": constant(15)})},
     ["NodeDown", "ShardsUnderReplicated"]),
    ("only Prometheus cannot reach a leader", unscraped(3), ["NodeDown"]),
    ("two nodes are down", {**unscraped(2, 3), **on([1], NO_LEADER)}, ["NodeDown", "QuorumLost"]),
    ("all nodes are down", unscraped(*NODES), ["NodeDown", "QuorumLost"]),
    ("all nodes run without a leader", on(NODES, NO_LEADER), ["QuorumLost"]),
    ("the only replica of a shard is down", {**unscraped(3), **WITHOUT_N3, **on([1], {"shards_led": constant(14)})},
     ["NodeDown", "ShardsWithoutLeader"]),
    ("a shard cannot elect a leader", on([1], {"shards_led": constant(9), "replicas_without_leader": constant(1)}),
     ["ShardsWithoutLeader"]),
    ("a node is not ready", {**on([3], NO_LEADER), **on((1, 2), {"shards_led": constant(15)})}, ["NodeNotReady"]),
    ("a disk fails", {**on([3], {**NO_LEADER, "failed": constant(1)}), **on((1, 2), {"shards_led": constant(15)})}, ["NodeFailed"]),
    ("a node crashes repeatedly", on([1], {"uptime_seconds": "0+60x60 " + "0+60x3 " * 5}), ["NodeRestarting"]),
    ("a member is not a target", gone(3), ["TargetsMissing"]),
    ("the scrape job is missing", gone(*NODES), ["TargetsMissing"]),
    ("a firewall separates two nodes", on([1], {'links_open{peer="n2"}': constant(0)}), ["PeerUnreachable"]),
    ("a prepared node has not started", on(NODES, {'links_open{peer="n4"}': constant(0)}), []),
    ("a name does not resolve", on([1], {"dns_lookup_failures_total": per_second(1)}), ["DNSLookupsFailing"]),
    ("an election every minute", on(NODES, {'raft_term{shard="1"}': f"2+1x{MINUTES}"}), ["FrequentElections"]),
    ("a follower lags", on([1], {"replication_lag_entries": constant(50_000)}), ["ReplicationLag"]),
    ("applying is briefly delayed", on([1], {RESOLVING: last(1, 2, before=0)}), []),
    ("applying is delayed by changing causes", on([1], {RESOLVING: "2 0 " * 41, COLLECTING: "0 2 " * 41}), ["ApplyDelayed"]),
    ("jobs follow each other", on(NODES, {"oldest_job_id": f"7+1x{MINUTES}"}), []),
    ("a job does not end", on(NODES, {"oldest_job_id": constant(7)}), ["JobStuck"]),
    ("a node has been joining for 30 minutes", on(NODES, {"membership_changing": last(30, 1, before=0)}), []),
    ("a node does not finish joining", on(NODES, {"membership_changing": constant(1)}), ["MembershipChangeStuck"]),
    ("a scrub finds damage", on([1], {"scrub_damage_total": last(1, 1, before=0)}), ["CorruptionFound"]),
    ("a replica was corrupt before the first scrape", on([1], {"corrupt_replicas_total": constant(1)}), ["CorruptionFound"]),
    ("replicas differ", on([1], {"undecided_divergences_total": constant(1)}), ["ReplicasDiverged"]),
    ("a disk is nearly full", on([1], {"disk_available_bytes": constant(GIB)}), ["DiskNearlyFull"]),
    ("a disk is full", on([1], {"disk_available_bytes": constant(0), "log_full": constant(1)}), ["DiskFull"]),
    ("a disk is slow", on([1], histogram("journal_write_seconds", 'lane="0"', 100, slow=0.05)), ["DiskSlow"]),
    ("memory is low", on([1], {"process_resident_memory_bytes": constant(63 * GIB // 2)}), ["MemoryLow"]),
    ("a burst of connections", on([1], {'limit_exhausted{limit="connections"}': last(1, 1, before=0)}), []),
    ("connections run out repeatedly", on([1], {'limit_exhausted{limit="connections"}': "1 0 " * 41}), ["LimitExhausted"]),
    ("requests fail", on(NODES, {'http_responses_total{class="5xx"}': per_second(20)}), ["ErrorRateHigh"]),
    ("an idle cluster has a few slow and failed requests", on(NODES, {
        'http_responses_total{class="2xx"}': per_second(0.05), 'http_responses_total{class="4xx"}': per_second(0),
        'http_responses_total{class="5xx"}': per_second(0.02), "http_overloaded_total": per_second(0),
        **histogram("http_request_seconds", 'kind="write"', 0.05, slow=0.5)}), []),
    ("a node is overloaded", on([1], {"http_overloaded_total": per_second(40)}), ["Overloaded"]),
    ("writes are slow", on(NODES, histogram("http_request_seconds", 'kind="write"', 100, slow=0.05)), ["LatencyHigh"]),
    ("expired rows cannot be deleted", on([1], {"sql_expiry_failing_tables": constant(1)}), ["ExpiryFailing"]),
    ("a statement has trapped", on([1], {"sql_contained_traps_total": last(5, 1, before=0)}), ["TrapContained"]),
    ("a role is refused after earlier traps", on([1], {"sql_contained_traps_total": constant(500), "sql_trap_refused_owners": constant(1)}),
     ["TrapLimitReached"]),
    ("a certificate has two weeks left", on([1], {EXPIRY: constant(14 * DAY)}), ["CertificateExpiresSoon"]),
    ("a certificate has two days left", on([1], {EXPIRY: constant(2 * DAY)}), ["CertificateExpiryImminent"]),
    ("a certificate has expired", on([1], {EXPIRY: constant(60)}), ["CertificateExpiryImminent"]),
    ("a new certificate is rejected", on([1], {"certificate_reload_failures_total": last(5, 1, before=0)}), ["CertificateReloadFailed"]),
    ("a clock is slightly off", on([1], {"clock_difference_seconds": constant(2)}), []),
    ("a clock is wrong", on([1], {"clock_difference_seconds": constant(3600)}), ["ClockWrong"]),
    ("a backup is running late", on([1], {"fscluster_backup_newest_timestamp_seconds": constant(-3600)}), []),
    ("backups have stopped", on([1], {"fscluster_backup_newest_timestamp_seconds": constant(-DAY)}), ["BackupTooOld"]),
    ("the recorded backup is old", on(NODES, {'backup_age_seconds{kind="backup"}': constant(DAY)}), ["BackupTooOld"]),
    ("a backup is damaged", on(NODES, {'backups_failed{kind="verification"}': constant(1)}), ["BackupDamaged"]),
    ("the backups were verified yesterday", on(NODES, {'backup_age_seconds{kind="verification"}': constant(DAY)}), []),
    ("the verification has stopped", on(NODES, {'backup_age_seconds{kind="verification"}': constant(4 * DAY)}), ["BackupNotVerified"]),
    ("the backups were never verified", on(NODES, {"backups_unverified": constant(1)}), ["BackupNotVerified"]),
    ("the backups have a gap", on([2], {'lost_consumers{kind="backup"}': constant(1)}), ["BackupGap"]),
    ("a slot is lost", on([2], {'lost_consumers{kind="slot"}': constant(1)}), ["ReplicationSlotLost"]),
    ("the CronJob fails", on([1], {'kube_cronjob_status_last_successful_time{cronjob="filestore-backup"}': constant(-DAY)}), ["BackupTooOld"]),
    ("the standby keeps up", on([1], {"replication_lag_seconds": constant(1)}), []),
    ("the standby is far behind", on([1], {"replication_lag_seconds": constant(600)}), ["StandbyLagging"]),
    ("the other datacenter is unreachable", on([1], {"replication_failing": constant(1)}), ["LinkFailing"]),
    ("the primary was deposed", on(NODES, {"replication_fenced": constant(1)}), ["PrimaryFenced"]),
    ("the witness is unreachable", on([1], {"failover_degraded": constant(1)}), ["FailoverDegraded"]),
    ("the primary has no lease", on(NODES, {"failover_lease_missing": constant(1)}), ["LeaseMissing"]),
]


def input_series(cluster, changes):
    """Returns the healthy series of a cluster with `changes` applied, as promtool expects them."""
    found = []
    for (node, selector), values in {**{key: values for node in NODES for key, values in on([node], healthy(node)).items()}, **changes}.items():
        name, _, labels = selector.rstrip("}").partition("{")
        name = name if name == "up" or name.startswith(("fscluster_", "kube_")) else f"filestore_{name}"
        if values:
            found.append({"series": f'{name}{{job="filestore",cluster="{cluster}",instance="{cluster}-{node}",{labels}}}', "values": values})
    return found
