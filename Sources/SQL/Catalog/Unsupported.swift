/// The names of things that PostgreSQL 15 has and FileStore does not. Using one raises 0A000 instead of "does not exist".
enum Unsupported {
  /// Also true for a function of which only some signatures are supported.
  static func isFunction(_ name: String) -> Bool {
    functions.contains(name) || name.hasPrefix("pg_") && Function.named(name).isEmpty
  }
  static func isType(_ name: String) -> Bool { types.contains(name) }
  static func isSetting(_ name: String) -> Bool {
    settings.contains(name) || name.hasPrefix("enable_") || name.hasPrefix("log_")
  }
  static func isSystemTable(_ name: String) -> Bool { name.hasPrefix("pg_") }

  private static func words(_ text: String) -> Set<String> {
    Set(text.split(whereSeparator: \.isWhitespace).map(String.init))
  }

  private static let functions = words(
    """
    abbrev acosd age area array_fill array_to_json array_to_tsvector asind atan2d atand bit_count broadcast center
    convert corr cosd cotd covar_pop covar_samp current_query cursor_to_xml cursor_to_xmlschema database_to_xml
    database_to_xml_and_xmlschema database_to_xmlschema daterange_canonical daterange_subdiff diagonal diameter
    enum_send family fmgr_c_validator fmgr_internal_validator fmgr_sql_validator gcd
    get_bit get_current_ts_config has_any_column_privilege has_column_privilege
    has_foreign_data_wrapper_privilege has_function_privilege has_language_privilege has_parameter_privilege
    has_server_privilege has_tablespace_privilege
    has_type_privilege height host hostmask inet_client_addr inet_client_port inet_server_addr inet_server_port
    intervaltypmodin is_normalized isclosed isempty ishorizontal isopen isparallel isperp isvertical json_object
    json_populate_record json_populate_recordset json_strip_nulls json_to_record json_to_recordset json_to_tsvector
    jsonb_object jsonb_path_exists jsonb_path_exists_tz jsonb_path_match jsonb_path_match_tz jsonb_path_query
    jsonb_path_query_array jsonb_path_query_array_tz jsonb_path_query_first jsonb_path_query_first_tz
    jsonb_path_query_tz jsonb_populate_record jsonb_populate_recordset jsonb_set_lax jsonb_to_record jsonb_to_recordset
    jsonb_to_tsvector lcm lo_close lo_creat lo_create lo_export lo_from_bytea lo_get lo_import lo_lseek lo_lseek64
    lo_open lo_put lo_tell lo_tell64 lo_truncate lo_truncate64 lo_unlink loread lower_inc lower_inf lowrite
    macaddr8_set7bit makeaclitem masklen multirange netmask network normalize npoints numerictypmodin numnode
    numrange_subdiff overlaps parse_ident pclose percentile_cont percentile_disc phraseto_tsquery plainto_tsquery
    plpgsql_validator popen query_to_xml query_to_xml_and_xmlschema query_to_xmlschema querytree radius range_agg
    range_intersect_agg range_merge regexp_count regexp_instr regexp_replace regexp_substr regr_avgx regr_avgy
    regr_count regr_intercept regr_r2 regr_slope regr_sxx regr_sxy regr_syy row_security_active row_to_json
    schema_to_xml schema_to_xml_and_xmlschema schema_to_xmlschema set_bit set_masklen setseed setweight sind slope strip
    substring table_to_xml table_to_xml_and_xmlschema table_to_xmlschema tand timeofday timestamptypmodin
    timestamptztypmodin timetypmodin timetztypmodin to_ascii to_char to_number to_regcollation to_regoper to_regoperator
    to_regproc to_regprocedure to_regrole to_tsquery to_tsvector ts_debug ts_delete ts_filter ts_headline ts_lexize
    ts_parse ts_rank ts_rank_cd ts_rewrite ts_stat ts_token_type tsquery_phrase tsrange_subdiff tstzrange_subdiff
    tsvector_to_array txid_current txid_current_if_assigned txid_current_snapshot txid_snapshot_xip txid_snapshot_xmax
    txid_snapshot_xmin txid_status txid_visible_in_snapshot unistr upper_inc upper_inf varbittypmodin varchartypmodin
    websearch_to_tsquery width_bucket xml_is_well_formed xml_is_well_formed_content xml_is_well_formed_document xmlagg
    xmlcomment xmlexists xmlvalidate xpath xpath_exists @@ @? <-> ~<~ ~<=~ ~>=~ ~>~
    """)

  private static let types = words(
    """
    aclitem bit box cid cidr circle datemultirange daterange gtsvector inet int4multirange int4range int8multirange
    int8range jsonpath line lseg macaddr macaddr8 money nummultirange numrange path point polygon refcursor regcollation
    regdictionary regoper regoperator regprocedure regrole tid timetz tsmultirange tsrange
    tstzmultirange tstzrange txid_snapshot varbit xid xid8 xml
    """)

  private static let settings = words(
    """
    array_nulls backend_flush_after backslash_quote block_size client_connection_check_interval commit_siblings
    constraint_exclusion cpu_index_tuple_cost cpu_operator_cost cpu_tuple_cost cursor_tuple_fraction data_checksums
    data_directory_mode default_statistics_target default_text_search_config default_toast_compression
    effective_cache_size effective_io_concurrency exit_on_error force_parallel_mode from_collapse_limit geqo
    gin_fuzzy_search_limit gin_pending_list_limit hash_mem_multiplier idle_session_timeout jit_above_cost
    jit_expressions jit_inline_above_cost jit_optimize_above_cost jit_tuple_deforming join_collapse_limit lc_monetary
    lc_numeric lc_time local_preload_libraries logical_decoding_work_mem maintenance_io_concurrency maintenance_work_mem
    max_connections max_function_args max_parallel_maintenance_workers max_parallel_workers
    max_parallel_workers_per_gather min_parallel_index_scan_size min_parallel_table_scan_size
    parallel_leader_participation parallel_setup_cost parallel_tuple_cost plan_cache_mode
    quote_all_identifiers random_page_cost recursive_worktable_factor restrict_nonsystem_relation_kind seed
    segment_size seq_page_cost session_replication_role shared_buffers shared_memory_size
    shared_memory_size_in_huge_pages ssl_library stats_fetch_consistency tcp_keepalives_count
    tcp_keepalives_idle tcp_keepalives_interval tcp_user_timeout temp_buffers temp_tablespaces timezone_abbreviations
    transform_null_equals wal_block_size wal_segment_size wal_sender_timeout wal_skip_threshold xmlbinary
    """)
}
