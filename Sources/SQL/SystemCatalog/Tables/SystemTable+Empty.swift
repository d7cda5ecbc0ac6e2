extension SystemTable {
  /// The tables for kinds of objects that FileStore neither has built in nor can create. A table must leave this list
  /// when its feature is added.
  static let emptyTables: [SystemTable] =
    [
      // The functions that implement conversions, transforms and operator classes.
      "pg_conversion pg_transform pg_amproc",
      "transforms",
      // Foreign data.
      "pg_foreign_data_wrapper pg_foreign_server pg_foreign_table pg_user_mapping pg_user_mappings column_options",
      "foreign_data_wrappers foreign_data_wrapper_options foreign_servers foreign_server_options foreign_tables",
      "foreign_table_options user_mappings user_mapping_options",
      // Rules other than those of views.
      "pg_rules",
      // Event triggers, and user-defined functions.
      "pg_event_trigger pg_stat_user_functions",
      "pg_stat_xact_user_functions",
      // Large objects and prepared transactions.
      "pg_largeobject pg_largeobject_metadata",
      "pg_prepared_xacts",
      // Security labels, and privileges on parameters.
      "pg_seclabel pg_shseclabel pg_parameter_acl",
      // Streaming replication, and work that FileStore never does.
      "pg_stat_wal_receiver pg_stat_progress_basebackup pg_stat_progress_cluster pg_stat_progress_vacuum",
      // Logical replication.
      "pg_stat_replication_slots",
    ].flatMap { $0.split(separator: " ") }.map { SystemTable(String($0)) { _ in [] } } + [
      SystemTable("pg_seclabels", oid: 12_006) { _ in [] }
    ]
}
