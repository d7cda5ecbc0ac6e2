// Generated from PostgreSQL 16 and 17 by Tests/sql/generators/system_tables.py. Do not edit.

extension PostgresTables {
  /// For each table or view that differs from version 15: its name, its columns as `name:type`, and a semicolon.
  static let changesIn16 = """
    pg_attribute attrelid:oid attname:name atttypid:oid attlen:int2 attnum:int2 attcacheoff:int4 atttypmod:int4
    attndims:int2 attbyval:bool attalign:char attstorage:char attcompression:char attnotnull:bool atthasdef:bool
    atthasmissing:bool attidentity:char attgenerated:char attisdropped:bool attislocal:bool attinhcount:int2
    attstattarget:int2 attcollation:oid attacl:_aclitem attoptions:_text attfdwoptions:_text attmissingval:anyarray;
    pg_auth_members oid:oid roleid:oid member:oid grantor:oid admin_option:bool inherit_option:bool set_option:bool;
    pg_collation oid:oid collname:name collnamespace:oid collowner:oid collprovider:char collisdeterministic:bool
    collencoding:int4 collcollate:text collctype:text colliculocale:text collicurules:text collversion:text;
    pg_constraint oid:oid conname:name connamespace:oid contype:char condeferrable:bool condeferred:bool
    convalidated:bool conrelid:oid contypid:oid conindid:oid conparentid:oid confrelid:oid confupdtype:char
    confdeltype:char confmatchtype:char conislocal:bool coninhcount:int2 connoinherit:bool conkey:_int2 confkey:_int2
    conpfeqop:_oid conppeqop:_oid conffeqop:_oid confdelsetcols:_int2 conexclop:_oid conbin:pg_node_tree; pg_database
    oid:oid datname:name datdba:oid encoding:int4 datlocprovider:char datistemplate:bool datallowconn:bool
    datconnlimit:int4 datfrozenxid:xid datminmxid:xid dattablespace:oid datcollate:text datctype:text daticulocale:text
    daticurules:text datcollversion:text datacl:_aclitem; pg_hba_file_rules rule_number:int4 file_name:text
    line_number:int4 type:text database:_text user_name:_text address:text netmask:text auth_method:text options:_text
    error:text; pg_ident_file_mappings map_number:int4 file_name:text line_number:int4 map_name:text sys_name:text
    pg_username:text error:text; pg_prepared_statements name:text statement:text prepare_time:timestamptz
    parameter_types:_regtype result_types:_regtype from_sql:bool generic_plans:int8 custom_plans:int8;
    pg_replication_slots slot_name:name plugin:name slot_type:text datoid:oid database:name temporary:bool active:bool
    active_pid:int4 xmin:xid catalog_xmin:xid restart_lsn:pg_lsn confirmed_flush_lsn:pg_lsn wal_status:text
    safe_wal_size:int8 two_phase:bool conflicting:bool; pg_stat_all_indexes relid:oid indexrelid:oid schemaname:name
    relname:name indexrelname:name idx_scan:int8 last_idx_scan:timestamptz idx_tup_read:int8 idx_tup_fetch:int8;
    pg_stat_all_tables relid:oid schemaname:name relname:name seq_scan:int8 last_seq_scan:timestamptz seq_tup_read:int8
    idx_scan:int8 last_idx_scan:timestamptz idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8
    n_tup_hot_upd:int8 n_tup_newpage_upd:int8 n_live_tup:int8 n_dead_tup:int8 n_mod_since_analyze:int8
    n_ins_since_vacuum:int8 last_vacuum:timestamptz last_autovacuum:timestamptz last_analyze:timestamptz
    last_autoanalyze:timestamptz vacuum_count:int8 autovacuum_count:int8 analyze_count:int8 autoanalyze_count:int8;
    pg_stat_database_conflicts datid:oid datname:name confl_tablespace:int8 confl_lock:int8 confl_snapshot:int8
    confl_bufferpin:int8 confl_deadlock:int8 confl_active_logicalslot:int8; pg_stat_gssapi pid:int4
    gss_authenticated:bool principal:text encrypted:bool credentials_delegated:bool; pg_stat_io backend_type:text
    object:text context:text reads:int8 read_time:float8 writes:int8 write_time:float8 writebacks:int8
    writeback_time:float8 extends:int8 extend_time:float8 op_bytes:int8 hits:int8 evictions:int8 reuses:int8 fsyncs:int8
    fsync_time:float8 stats_reset:timestamptz; pg_stat_subscription subid:oid subname:name pid:int4 leader_pid:int4
    relid:oid received_lsn:pg_lsn last_msg_send_time:timestamptz last_msg_receipt_time:timestamptz latest_end_lsn:pg_lsn
    latest_end_time:timestamptz; pg_stat_sys_indexes relid:oid indexrelid:oid schemaname:name relname:name
    indexrelname:name idx_scan:int8 last_idx_scan:timestamptz idx_tup_read:int8 idx_tup_fetch:int8; pg_stat_sys_tables
    relid:oid schemaname:name relname:name seq_scan:int8 last_seq_scan:timestamptz seq_tup_read:int8 idx_scan:int8
    last_idx_scan:timestamptz idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8
    n_tup_newpage_upd:int8 n_live_tup:int8 n_dead_tup:int8 n_mod_since_analyze:int8 n_ins_since_vacuum:int8
    last_vacuum:timestamptz last_autovacuum:timestamptz last_analyze:timestamptz last_autoanalyze:timestamptz
    vacuum_count:int8 autovacuum_count:int8 analyze_count:int8 autoanalyze_count:int8; pg_stat_user_indexes relid:oid
    indexrelid:oid schemaname:name relname:name indexrelname:name idx_scan:int8 last_idx_scan:timestamptz
    idx_tup_read:int8 idx_tup_fetch:int8; pg_stat_user_tables relid:oid schemaname:name relname:name seq_scan:int8
    last_seq_scan:timestamptz seq_tup_read:int8 idx_scan:int8 last_idx_scan:timestamptz idx_tup_fetch:int8
    n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8 n_tup_newpage_upd:int8 n_live_tup:int8
    n_dead_tup:int8 n_mod_since_analyze:int8 n_ins_since_vacuum:int8 last_vacuum:timestamptz last_autovacuum:timestamptz
    last_analyze:timestamptz last_autoanalyze:timestamptz vacuum_count:int8 autovacuum_count:int8 analyze_count:int8
    autoanalyze_count:int8; pg_stat_xact_all_tables relid:oid schemaname:name relname:name seq_scan:int8
    seq_tup_read:int8 idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8
    n_tup_newpage_upd:int8; pg_stat_xact_sys_tables relid:oid schemaname:name relname:name seq_scan:int8
    seq_tup_read:int8 idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8
    n_tup_newpage_upd:int8; pg_stat_xact_user_tables relid:oid schemaname:name relname:name seq_scan:int8
    seq_tup_read:int8 idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8
    n_tup_newpage_upd:int8; pg_subscription oid:oid subdbid:oid subskiplsn:pg_lsn subname:name subowner:oid
    subenabled:bool subbinary:bool substream:char subtwophasestate:char subdisableonerr:bool subpasswordrequired:bool
    subrunasowner:bool subconninfo:text subslotname:name subsynccommit:text subpublications:_text suborigin:text;
    """

  static let changesIn17 = """
    element_types object_catalog:name object_schema:name object_name:name object_type:varchar
    collection_type_identifier:name data_type:varchar character_maximum_length:int4 character_octet_length:int4
    character_set_catalog:name character_set_schema:name character_set_name:name collation_catalog:name
    collation_schema:name collation_name:name numeric_precision:int4 numeric_precision_radix:int4 numeric_scale:int4
    datetime_precision:int4 interval_type:varchar interval_precision:int4 udt_catalog:name udt_schema:name udt_name:name
    scope_catalog:name scope_schema:name scope_name:name maximum_cardinality:int4 dtd_identifier:name; pg_attribute
    attrelid:oid attname:name atttypid:oid attlen:int2 attnum:int2 attcacheoff:int4 atttypmod:int4 attndims:int2
    attbyval:bool attalign:char attstorage:char attcompression:char attnotnull:bool atthasdef:bool atthasmissing:bool
    attidentity:char attgenerated:char attisdropped:bool attislocal:bool attinhcount:int2 attcollation:oid
    attstattarget:int2 attacl:_aclitem attoptions:_text attfdwoptions:_text attmissingval:anyarray; pg_auth_members
    oid:oid roleid:oid member:oid grantor:oid admin_option:bool inherit_option:bool set_option:bool; pg_collation
    oid:oid collname:name collnamespace:oid collowner:oid collprovider:char collisdeterministic:bool collencoding:int4
    collcollate:text collctype:text colllocale:text collicurules:text collversion:text; pg_constraint oid:oid
    conname:name connamespace:oid contype:char condeferrable:bool condeferred:bool convalidated:bool conrelid:oid
    contypid:oid conindid:oid conparentid:oid confrelid:oid confupdtype:char confdeltype:char confmatchtype:char
    conislocal:bool coninhcount:int2 connoinherit:bool conkey:_int2 confkey:_int2 conpfeqop:_oid conppeqop:_oid
    conffeqop:_oid confdelsetcols:_int2 conexclop:_oid conbin:pg_node_tree; pg_database oid:oid datname:name datdba:oid
    encoding:int4 datlocprovider:char datistemplate:bool datallowconn:bool dathasloginevt:bool datconnlimit:int4
    datfrozenxid:xid datminmxid:xid dattablespace:oid datcollate:text datctype:text datlocale:text daticurules:text
    datcollversion:text datacl:_aclitem; pg_hba_file_rules rule_number:int4 file_name:text line_number:int4 type:text
    database:_text user_name:_text address:text netmask:text auth_method:text options:_text error:text;
    pg_ident_file_mappings map_number:int4 file_name:text line_number:int4 map_name:text sys_name:text pg_username:text
    error:text; pg_prepared_statements name:text statement:text prepare_time:timestamptz parameter_types:_regtype
    result_types:_regtype from_sql:bool generic_plans:int8 custom_plans:int8; pg_replication_slots slot_name:name
    plugin:name slot_type:text datoid:oid database:name temporary:bool active:bool active_pid:int4 xmin:xid
    catalog_xmin:xid restart_lsn:pg_lsn confirmed_flush_lsn:pg_lsn wal_status:text safe_wal_size:int8 two_phase:bool
    inactive_since:timestamptz conflicting:bool invalidation_reason:text failover:bool synced:bool; pg_stat_all_indexes
    relid:oid indexrelid:oid schemaname:name relname:name indexrelname:name idx_scan:int8 last_idx_scan:timestamptz
    idx_tup_read:int8 idx_tup_fetch:int8; pg_stat_all_tables relid:oid schemaname:name relname:name seq_scan:int8
    last_seq_scan:timestamptz seq_tup_read:int8 idx_scan:int8 last_idx_scan:timestamptz idx_tup_fetch:int8
    n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8 n_tup_newpage_upd:int8 n_live_tup:int8
    n_dead_tup:int8 n_mod_since_analyze:int8 n_ins_since_vacuum:int8 last_vacuum:timestamptz last_autovacuum:timestamptz
    last_analyze:timestamptz last_autoanalyze:timestamptz vacuum_count:int8 autovacuum_count:int8 analyze_count:int8
    autoanalyze_count:int8; pg_stat_bgwriter buffers_clean:int8 maxwritten_clean:int8 buffers_alloc:int8
    stats_reset:timestamptz; pg_stat_checkpointer num_timed:int8 num_requested:int8 restartpoints_timed:int8
    restartpoints_req:int8 restartpoints_done:int8 write_time:float8 sync_time:float8 buffers_written:int8
    stats_reset:timestamptz; pg_stat_database_conflicts datid:oid datname:name confl_tablespace:int8 confl_lock:int8
    confl_snapshot:int8 confl_bufferpin:int8 confl_deadlock:int8 confl_active_logicalslot:int8; pg_stat_gssapi pid:int4
    gss_authenticated:bool principal:text encrypted:bool credentials_delegated:bool; pg_stat_io backend_type:text
    object:text context:text reads:int8 read_time:float8 writes:int8 write_time:float8 writebacks:int8
    writeback_time:float8 extends:int8 extend_time:float8 op_bytes:int8 hits:int8 evictions:int8 reuses:int8 fsyncs:int8
    fsync_time:float8 stats_reset:timestamptz; pg_stat_progress_copy pid:int4 datid:oid datname:name relid:oid
    command:text type:text bytes_processed:int8 bytes_total:int8 tuples_processed:int8 tuples_excluded:int8
    tuples_skipped:int8; pg_stat_progress_vacuum pid:int4 datid:oid datname:name relid:oid phase:text
    heap_blks_total:int8 heap_blks_scanned:int8 heap_blks_vacuumed:int8 index_vacuum_count:int8
    max_dead_tuple_bytes:int8 dead_tuple_bytes:int8 num_dead_item_ids:int8 indexes_total:int8 indexes_processed:int8;
    pg_stat_subscription subid:oid subname:name worker_type:text pid:int4 leader_pid:int4 relid:oid received_lsn:pg_lsn
    last_msg_send_time:timestamptz last_msg_receipt_time:timestamptz latest_end_lsn:pg_lsn latest_end_time:timestamptz;
    pg_stat_sys_indexes relid:oid indexrelid:oid schemaname:name relname:name indexrelname:name idx_scan:int8
    last_idx_scan:timestamptz idx_tup_read:int8 idx_tup_fetch:int8; pg_stat_sys_tables relid:oid schemaname:name
    relname:name seq_scan:int8 last_seq_scan:timestamptz seq_tup_read:int8 idx_scan:int8 last_idx_scan:timestamptz
    idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8 n_tup_newpage_upd:int8
    n_live_tup:int8 n_dead_tup:int8 n_mod_since_analyze:int8 n_ins_since_vacuum:int8 last_vacuum:timestamptz
    last_autovacuum:timestamptz last_analyze:timestamptz last_autoanalyze:timestamptz vacuum_count:int8
    autovacuum_count:int8 analyze_count:int8 autoanalyze_count:int8; pg_stat_user_indexes relid:oid indexrelid:oid
    schemaname:name relname:name indexrelname:name idx_scan:int8 last_idx_scan:timestamptz idx_tup_read:int8
    idx_tup_fetch:int8; pg_stat_user_tables relid:oid schemaname:name relname:name seq_scan:int8
    last_seq_scan:timestamptz seq_tup_read:int8 idx_scan:int8 last_idx_scan:timestamptz idx_tup_fetch:int8
    n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8 n_tup_newpage_upd:int8 n_live_tup:int8
    n_dead_tup:int8 n_mod_since_analyze:int8 n_ins_since_vacuum:int8 last_vacuum:timestamptz last_autovacuum:timestamptz
    last_analyze:timestamptz last_autoanalyze:timestamptz vacuum_count:int8 autovacuum_count:int8 analyze_count:int8
    autoanalyze_count:int8; pg_stat_xact_all_tables relid:oid schemaname:name relname:name seq_scan:int8
    seq_tup_read:int8 idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8
    n_tup_newpage_upd:int8; pg_stat_xact_sys_tables relid:oid schemaname:name relname:name seq_scan:int8
    seq_tup_read:int8 idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8
    n_tup_newpage_upd:int8; pg_stat_xact_user_tables relid:oid schemaname:name relname:name seq_scan:int8
    seq_tup_read:int8 idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8
    n_tup_newpage_upd:int8; pg_statistic_ext oid:oid stxrelid:oid stxname:name stxnamespace:oid stxowner:oid
    stxkeys:int2vector stxstattarget:int2 stxkind:_char stxexprs:pg_node_tree; pg_stats schemaname:name tablename:name
    attname:name inherited:bool null_frac:float4 avg_width:int4 n_distinct:float4 most_common_vals:anyarray
    most_common_freqs:_float4 histogram_bounds:anyarray correlation:float4 most_common_elems:anyarray
    most_common_elem_freqs:_float4 elem_count_histogram:_float4 range_length_histogram:anyarray range_empty_frac:float4
    range_bounds_histogram:anyarray; pg_subscription oid:oid subdbid:oid subskiplsn:pg_lsn subname:name subowner:oid
    subenabled:bool subbinary:bool substream:char subtwophasestate:char subdisableonerr:bool subpasswordrequired:bool
    subrunasowner:bool subfailover:bool subconninfo:text subslotname:name subsynccommit:text subpublications:_text
    suborigin:text; pg_wait_events type:text name:text description:text;
    """
}
