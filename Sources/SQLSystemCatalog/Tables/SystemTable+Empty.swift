extension SystemTable {
  /// The tables for kinds of objects that FileStore neither has built in nor can create. A table must leave this list
  /// when its feature is added.
  static let emptyTables: [SystemTable] =
    [
      // Extensions, and the functions that implement conversions, transforms and operator classes.
      "pg_extension pg_available_extensions pg_available_extension_versions pg_conversion pg_transform pg_amproc",
      "transforms",
      // Foreign data.
      "pg_foreign_data_wrapper pg_foreign_server pg_foreign_table pg_user_mapping pg_user_mappings column_options",
      "foreign_data_wrappers foreign_data_wrapper_options foreign_servers foreign_server_options foreign_tables",
      "foreign_table_options user_mappings user_mapping_options",
      // Inheritance, partitions, rules other than those of views, row-level security and generated columns.
      "pg_inherits pg_partitioned_table pg_rules pg_policy pg_policies column_column_usage",
      // Triggers, and user-defined functions. Foreign keys are not implemented by triggers.
      "pg_trigger pg_event_trigger triggers triggered_update_columns pg_stat_user_functions",
      "pg_stat_xact_user_functions check_constraint_routine_usage view_routine_usage routine_column_usage",
      "routine_routine_usage routine_sequence_usage routine_table_usage",
      // Ranges, domains and composite types.
      "pg_range domains domain_constraints domain_udt_usage column_domain_usage user_defined_types attributes",
      // Large objects, extended statistics and prepared transactions.
      "pg_largeobject pg_largeobject_metadata pg_statistic_ext pg_statistic_ext_data pg_stats_ext pg_stats_ext_exprs",
      "pg_prepared_xacts",
      // Security labels, comments on databases and roles, their own settings, and privileges on parameters.
      "pg_seclabel pg_shseclabel pg_shdescription pg_db_role_setting pg_parameter_acl",
      // Logical replication.
      "pg_publication pg_publication_rel pg_publication_namespace pg_publication_tables pg_subscription",
      "pg_subscription_rel pg_stat_subscription pg_stat_subscription_stats pg_replication_slots",
      "pg_stat_replication_slots pg_replication_origin pg_replication_origin_status",
    ].flatMap { $0.split(separator: " ") }.map { SystemTable(String($0)) { _ in [] } } + [
      SystemTable("pg_seclabels", oid: 12_006) { _ in [] },
      SystemTable("pg_matviews", oid: 12_007) { _ in [] },
    ]
}
