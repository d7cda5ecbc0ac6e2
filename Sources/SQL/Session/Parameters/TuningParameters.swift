import FSSQLCatalog
import FSSQLTypes

/// The parameters that tune parts of PostgreSQL that FileStore does not have. They are checked and shown, and have no effect.
package enum TuningParameters {
  /// Each with its default.
  static let all: [(name: String, initial: String)] = """
    backend_flush_after=0 client_connection_check_interval=0 commit_delay=0 commit_siblings=5 compute_query_id=auto
    constraint_exclusion=partition cpu_index_tuple_cost=0.005 cpu_operator_cost=0.0025 cpu_tuple_cost=0.01
    cursor_tuple_fraction=0.1 deadlock_timeout=1s default_statistics_target=100 default_toast_compression=pglz
    effective_cache_size=4GB effective_io_concurrency=1 enable_async_append=on enable_gathermerge=on enable_hashagg=on
    enable_incremental_sort=on enable_material=on enable_memoize=on enable_mergejoin=on enable_parallel_append=on
    enable_parallel_hash=on enable_partition_pruning=on enable_partitionwise_aggregate=off enable_partitionwise_join=off
    enable_tidscan=on force_parallel_mode=off from_collapse_limit=8 geqo=on geqo_effort=5 geqo_generations=0
    geqo_pool_size=0 geqo_seed=0 geqo_selection_bias=2 geqo_threshold=12 gin_pending_list_limit=4MB hash_mem_multiplier=2
    jit=off jit_above_cost=100000 jit_expressions=on jit_inline_above_cost=500000 jit_optimize_above_cost=500000
    jit_tuple_deforming=on join_collapse_limit=8 logical_decoding_work_mem=64MB maintenance_io_concurrency=10
    maintenance_work_mem=64MB max_parallel_maintenance_workers=0 max_stack_depth=2MB min_parallel_index_scan_size=512kB
    min_parallel_table_scan_size=8MB parallel_leader_participation=on parallel_setup_cost=1000 parallel_tuple_cost=0.1
    random_page_cost=4 recursive_worktable_factor=10 seq_page_cost=1 stats_fetch_consistency=none
    synchronize_seqscans=on synchronous_commit=on tcp_keepalives_count=0 tcp_keepalives_idle=0 tcp_keepalives_interval=0
    tcp_user_timeout=0 temp_buffers=8MB update_process_title=off vacuum_cost_delay=0 vacuum_cost_limit=200
    vacuum_cost_page_dirty=20 vacuum_cost_page_hit=1 vacuum_cost_page_miss=2 vacuum_failsafe_age=1600000000
    vacuum_freeze_min_age=50000000 vacuum_freeze_table_age=150000000 vacuum_multixact_failsafe_age=1600000000
    vacuum_multixact_freeze_min_age=5000000 vacuum_multixact_freeze_table_age=150000000 wal_compression=off
    wal_init_zero=on wal_recycle=on wal_skip_threshold=2MB
    """.utf8.split(whereSeparator: \.isSpace).map { entry in
      let parts = entry.split(separator: UInt8(ascii: "="))
      return (String(utf8: parts[0]), String(utf8: parts[1]))
    }

  package static func contains(_ name: String) -> Bool { all.contains { $0.name == name } }

  /// Returns the canonical form of a value, or nil unless it has the type and the range that PostgreSQL demands.
  static func normalize(_ value: String, of name: String) -> String? {
    guard let parameter = PostgresBuiltins.parameter(named: name) else { return nil }
    let switchValue = TextFormat.boolean(value).map { $0 ? "on" : "off" }
    if parameter.valueType == "bool" { return switchValue }
    if parameter.valueType == "enum" { return parameter.choices.first { $0 == switchValue ?? value.asciiLowercased } }
    let unit = ParameterUnit(parameter.unit)
    guard var number = unit.number(in: value) else { return nil }
    if parameter.valueType == "integer" { number.round(.toNearestOrEven) }
    guard let minimum = Double(parameter.minimum ?? ""), let maximum = Double(parameter.maximum ?? "") else {
      return nil
    }
    return number >= minimum && number <= maximum ? unit.text(of: number) : nil
  }
}
