import FSSQLTypes

/// The signatures that release 1.0 lacks.
///
/// A node binds a stored expression or a view again whenever it uses one. A node of release 1.0 could therefore neither write to a
/// table whose default or check calls one of these functions, nor describe that table. The catalog may refer to them only from
/// cluster version 2 on. `UpgradeFromPreviousRelease` in Tests/api compares this list with the release itself.
enum FunctionVersions {
  /// The functions of which release 1.0 has no signature. Never iterated.
  private static let newNames = Set(
    """
    inet_client_addr inet_client_port inet_server_addr inet_server_port pg_lsn
    corr int2_sum int4_sum int8_avg ~<~ ~<=~ ~>~ ~>=~ *= *<> *< *<= *> *>=
    acosd asind atan2d atand cosd cotd sind tand current_query is_normalized normalize parse_ident pg_collation_actual_version
    pg_collation_for pg_current_xact_id pg_current_xact_id_if_assigned pg_jit_available pg_sleep_for pg_sleep_until setseed
    pg_sequence_last_value pg_sequence_parameters
    pg_create_logical_replication_slot pg_drop_replication_slot pg_current_wal_lsn pg_current_wal_insert_lsn
    pg_current_wal_flush_lsn pg_last_wal_receive_lsn pg_last_wal_replay_lsn
    txid_current txid_current_if_assigned
    pg_get_publication_tables pg_get_replica_identity_index
    array_to_tsvector get_current_ts_config json_to_tsvector jsonb_to_tsvector pg_describe_object phraseto_tsquery
    to_tsquery ts_debug ts_lexize ts_parse ts_stat ts_token_type websearch_to_tsquery
    _pg_expandarray bit_count boolsend byteasend date_send float4send float8send get_bit int2send int4send int8send
    interval_send json_object jsonb_concat jsonb_contained jsonb_contains jsonb_delete jsonb_delete_path
    jsonb_exists_all jsonb_exists_any jsonb_object jsonb_set_lax numeric_send oidsend oidvectortypes overlaps
    has_type_privilege pg_char_to_encoding pg_conversion_is_visible pg_function_is_visible pg_get_function_arg_default
    pg_get_function_arguments pg_get_function_identity_arguments pg_get_function_result pg_get_function_sqlbody
    pg_get_functiondef pg_get_keywords pg_get_ruledef pg_opclass_is_visible pg_operator_is_visible
    pg_opfamily_is_visible pg_statistics_obj_is_visible pg_tablespace_location pg_ts_config_is_visible
    pg_ts_dict_is_visible pg_ts_parser_is_visible pg_ts_template_is_visible regexp_instr set_bit textsend time_send
    timestamp_send timestamptz_send to_number to_regoper to_regoperator to_regproc to_regprocedure to_regrole unistr
    uuid_send pg_export_snapshot has_function_privilege has_language_privilege
    has_any_column_privilege has_column_privilege row_security_active
    pg_column_is_updatable pg_relation_is_updatable pg_trigger_depth suppress_redundant_updates_trigger
    tsvector_update_trigger tsvector_update_trigger_column hashtext hashtextextended timeofday
    pg_is_other_temp_schema pg_listening_channels pg_my_temp_schema pg_notification_queue_usage pg_notify
    _pg_char_max_length _pg_char_octet_length _pg_numeric_precision _pg_numeric_precision_radix _pg_numeric_scale
    _pg_datetime_precision aclexplode convert pg_column_size pg_database_size pg_get_partition_constraintdef
    pg_get_partkeydef pg_get_statisticsobjdef pg_index_column_has_property pg_index_has_property
    pg_indexam_has_property pg_indexes_size pg_partition_root satisfies_hash_partition pg_relation_filenode
    pg_partition_tree pg_postmaster_start_time
    pg_relation_size pg_size_bytes pg_size_pretty pg_stat_clear_snapshot pg_stat_force_next_flush pg_stat_reset
    pg_stat_reset_single_table_counters pg_table_size pg_tablespace_size pg_total_relation_size
    """.split(whereSeparator: \.isWhitespace).map(String.init))

  static func requiresSecondVersion(_ name: String, _ parameters: [SQLType]) -> Bool {
    switch name {
    case _ where parameters.contains { $0.isSpecialScalar }: true
    case "array_agg": parameters.first == .anyArray
    case "percentile_cont", "percentile_disc": parameters[0] != .float8 || parameters[1] == .interval
    case _ where ["larger", "smaller", "_statefunc", "_accum", "_accum_inv"].contains(where: name.hasSuffix): true
    case _ where ["regr_", "covar_", "float8_", "int8inc", "int8dec"].contains(where: name.hasPrefix): true
    case "array_fill": parameters.count == 3
    case "array_to_json", "row_to_json": parameters.count == 2
    case _ where JSONRecords.names.contains(name): true
    case "gcd", "lcm": parameters.first == .numeric
    case "length" where parameters.count == 2: true
    case "like_escape": parameters.first == .bytea
    case "regexp_count", "regexp_substr": parameters.count > 2
    case "regexp_replace": parameters.contains(.int4)
    case "substring": parameters == [.text, .text, .text]
    case "timestamp", "timestamptz", "width_bucket": parameters.count == 2
    case "to_char": parameters.first == .interval
    case "to_tsvector", "plainto_tsquery": parameters != [.regconfig, .text]
    case "@@": parameters.contains(.text)
    case _ where parameters.contains { $0.isTextSearch || $0 == .citext }: true
    default: newNames.contains(name)
    }
  }
}
