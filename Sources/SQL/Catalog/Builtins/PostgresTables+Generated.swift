// Generated from PostgreSQL 15 by Tests/sql/generators/system_tables.py. Do not edit.

extension PostgresTables {
  /// For each table or view: its OID, its schema, its name, its columns as `name:type`, and a semicolon.
  static let tableText = """
    14000 information_schema _pg_foreign_data_wrappers oid:oid fdwowner:oid fdwoptions:_text
    foreign_data_wrapper_catalog:name foreign_data_wrapper_name:name authorization_identifier:name
    foreign_data_wrapper_language:varchar; 14001 information_schema _pg_foreign_servers oid:oid srvoptions:_text
    foreign_server_catalog:name foreign_server_name:name foreign_data_wrapper_catalog:name
    foreign_data_wrapper_name:name foreign_server_type:varchar foreign_server_version:varchar
    authorization_identifier:name; 14002 information_schema _pg_foreign_table_columns nspname:name relname:name
    attname:name attfdwoptions:_text; 14003 information_schema _pg_foreign_tables foreign_table_catalog:name
    foreign_table_schema:name foreign_table_name:name ftoptions:_text foreign_server_catalog:name
    foreign_server_name:name authorization_identifier:name; 14004 information_schema _pg_user_mappings oid:oid
    umoptions:_text umuser:oid authorization_identifier:name foreign_server_catalog:name foreign_server_name:name
    srvowner:name; 14005 information_schema administrable_role_authorizations grantee:name role_name:name
    is_grantable:varchar; 14006 information_schema applicable_roles grantee:name role_name:name is_grantable:varchar;
    14007 information_schema attributes udt_catalog:name udt_schema:name udt_name:name attribute_name:name
    ordinal_position:int4 attribute_default:varchar is_nullable:varchar data_type:varchar character_maximum_length:int4
    character_octet_length:int4 character_set_catalog:name character_set_schema:name character_set_name:name
    collation_catalog:name collation_schema:name collation_name:name numeric_precision:int4 numeric_precision_radix:int4
    numeric_scale:int4 datetime_precision:int4 interval_type:varchar interval_precision:int4 attribute_udt_catalog:name
    attribute_udt_schema:name attribute_udt_name:name scope_catalog:name scope_schema:name scope_name:name
    maximum_cardinality:int4 dtd_identifier:name is_derived_reference_attribute:varchar; 14008 information_schema
    character_sets character_set_catalog:name character_set_schema:name character_set_name:name
    character_repertoire:name form_of_use:name default_collate_catalog:name default_collate_schema:name
    default_collate_name:name; 14009 information_schema check_constraint_routine_usage constraint_catalog:name
    constraint_schema:name constraint_name:name specific_catalog:name specific_schema:name specific_name:name; 14010
    information_schema check_constraints constraint_catalog:name constraint_schema:name constraint_name:name
    check_clause:varchar; 14011 information_schema collation_character_set_applicability collation_catalog:name
    collation_schema:name collation_name:name character_set_catalog:name character_set_schema:name
    character_set_name:name; 14012 information_schema collations collation_catalog:name collation_schema:name
    collation_name:name pad_attribute:varchar; 14013 information_schema column_column_usage table_catalog:name
    table_schema:name table_name:name column_name:name dependent_column:name; 14014 information_schema
    column_domain_usage domain_catalog:name domain_schema:name domain_name:name table_catalog:name table_schema:name
    table_name:name column_name:name; 14015 information_schema column_options table_catalog:name table_schema:name
    table_name:name column_name:name option_name:name option_value:varchar; 14016 information_schema column_privileges
    grantor:name grantee:name table_catalog:name table_schema:name table_name:name column_name:name
    privilege_type:varchar is_grantable:varchar; 14017 information_schema column_udt_usage udt_catalog:name
    udt_schema:name udt_name:name table_catalog:name table_schema:name table_name:name column_name:name; 14018
    information_schema columns table_catalog:name table_schema:name table_name:name column_name:name
    ordinal_position:int4 column_default:varchar is_nullable:varchar data_type:varchar character_maximum_length:int4
    character_octet_length:int4 numeric_precision:int4 numeric_precision_radix:int4 numeric_scale:int4
    datetime_precision:int4 interval_type:varchar interval_precision:int4 character_set_catalog:name
    character_set_schema:name character_set_name:name collation_catalog:name collation_schema:name collation_name:name
    domain_catalog:name domain_schema:name domain_name:name udt_catalog:name udt_schema:name udt_name:name
    scope_catalog:name scope_schema:name scope_name:name maximum_cardinality:int4 dtd_identifier:name
    is_self_referencing:varchar is_identity:varchar identity_generation:varchar identity_start:varchar
    identity_increment:varchar identity_maximum:varchar identity_minimum:varchar identity_cycle:varchar
    is_generated:varchar generation_expression:varchar is_updatable:varchar; 14019 information_schema
    constraint_column_usage table_catalog:name table_schema:name table_name:name column_name:name
    constraint_catalog:name constraint_schema:name constraint_name:name; 14020 information_schema constraint_table_usage
    table_catalog:name table_schema:name table_name:name constraint_catalog:name constraint_schema:name
    constraint_name:name; 14021 information_schema data_type_privileges object_catalog:name object_schema:name
    object_name:name object_type:varchar dtd_identifier:name; 14022 information_schema domain_constraints
    constraint_catalog:name constraint_schema:name constraint_name:name domain_catalog:name domain_schema:name
    domain_name:name is_deferrable:varchar initially_deferred:varchar; 14023 information_schema domain_udt_usage
    udt_catalog:name udt_schema:name udt_name:name domain_catalog:name domain_schema:name domain_name:name; 14024
    information_schema domains domain_catalog:name domain_schema:name domain_name:name data_type:varchar
    character_maximum_length:int4 character_octet_length:int4 character_set_catalog:name character_set_schema:name
    character_set_name:name collation_catalog:name collation_schema:name collation_name:name numeric_precision:int4
    numeric_precision_radix:int4 numeric_scale:int4 datetime_precision:int4 interval_type:varchar
    interval_precision:int4 domain_default:varchar udt_catalog:name udt_schema:name udt_name:name scope_catalog:name
    scope_schema:name scope_name:name maximum_cardinality:int4 dtd_identifier:name; 14025 information_schema
    element_types object_catalog:name object_schema:name object_name:name object_type:varchar
    collection_type_identifier:name data_type:varchar character_maximum_length:int4 character_octet_length:int4
    character_set_catalog:name character_set_schema:name character_set_name:name collation_catalog:name
    collation_schema:name collation_name:name numeric_precision:int4 numeric_precision_radix:int4 numeric_scale:int4
    datetime_precision:int4 interval_type:varchar interval_precision:int4 domain_default:varchar udt_catalog:name
    udt_schema:name udt_name:name scope_catalog:name scope_schema:name scope_name:name maximum_cardinality:int4
    dtd_identifier:name; 14026 information_schema enabled_roles role_name:name; 14027 information_schema
    foreign_data_wrapper_options foreign_data_wrapper_catalog:name foreign_data_wrapper_name:name option_name:name
    option_value:varchar; 14028 information_schema foreign_data_wrappers foreign_data_wrapper_catalog:name
    foreign_data_wrapper_name:name authorization_identifier:name library_name:varchar
    foreign_data_wrapper_language:varchar; 14029 information_schema foreign_server_options foreign_server_catalog:name
    foreign_server_name:name option_name:name option_value:varchar; 14030 information_schema foreign_servers
    foreign_server_catalog:name foreign_server_name:name foreign_data_wrapper_catalog:name
    foreign_data_wrapper_name:name foreign_server_type:varchar foreign_server_version:varchar
    authorization_identifier:name; 14031 information_schema foreign_table_options foreign_table_catalog:name
    foreign_table_schema:name foreign_table_name:name option_name:name option_value:varchar; 14032 information_schema
    foreign_tables foreign_table_catalog:name foreign_table_schema:name foreign_table_name:name
    foreign_server_catalog:name foreign_server_name:name; 14033 information_schema information_schema_catalog_name
    catalog_name:name; 14034 information_schema key_column_usage constraint_catalog:name constraint_schema:name
    constraint_name:name table_catalog:name table_schema:name table_name:name column_name:name ordinal_position:int4
    position_in_unique_constraint:int4; 14035 information_schema parameters specific_catalog:name specific_schema:name
    specific_name:name ordinal_position:int4 parameter_mode:varchar is_result:varchar as_locator:varchar
    parameter_name:name data_type:varchar character_maximum_length:int4 character_octet_length:int4
    character_set_catalog:name character_set_schema:name character_set_name:name collation_catalog:name
    collation_schema:name collation_name:name numeric_precision:int4 numeric_precision_radix:int4 numeric_scale:int4
    datetime_precision:int4 interval_type:varchar interval_precision:int4 udt_catalog:name udt_schema:name udt_name:name
    scope_catalog:name scope_schema:name scope_name:name maximum_cardinality:int4 dtd_identifier:name
    parameter_default:varchar; 14036 information_schema referential_constraints constraint_catalog:name
    constraint_schema:name constraint_name:name unique_constraint_catalog:name unique_constraint_schema:name
    unique_constraint_name:name match_option:varchar update_rule:varchar delete_rule:varchar; 14037 information_schema
    role_column_grants grantor:name grantee:name table_catalog:name table_schema:name table_name:name column_name:name
    privilege_type:varchar is_grantable:varchar; 14038 information_schema role_routine_grants grantor:name grantee:name
    specific_catalog:name specific_schema:name specific_name:name routine_catalog:name routine_schema:name
    routine_name:name privilege_type:varchar is_grantable:varchar; 14039 information_schema role_table_grants
    grantor:name grantee:name table_catalog:name table_schema:name table_name:name privilege_type:varchar
    is_grantable:varchar with_hierarchy:varchar; 14040 information_schema role_udt_grants grantor:name grantee:name
    udt_catalog:name udt_schema:name udt_name:name privilege_type:varchar is_grantable:varchar; 14041 information_schema
    role_usage_grants grantor:name grantee:name object_catalog:name object_schema:name object_name:name
    object_type:varchar privilege_type:varchar is_grantable:varchar; 14042 information_schema routine_column_usage
    specific_catalog:name specific_schema:name specific_name:name routine_catalog:name routine_schema:name
    routine_name:name table_catalog:name table_schema:name table_name:name column_name:name; 14043 information_schema
    routine_privileges grantor:name grantee:name specific_catalog:name specific_schema:name specific_name:name
    routine_catalog:name routine_schema:name routine_name:name privilege_type:varchar is_grantable:varchar; 14044
    information_schema routine_routine_usage specific_catalog:name specific_schema:name specific_name:name
    routine_catalog:name routine_schema:name routine_name:name; 14045 information_schema routine_sequence_usage
    specific_catalog:name specific_schema:name specific_name:name routine_catalog:name routine_schema:name
    routine_name:name sequence_catalog:name sequence_schema:name sequence_name:name; 14046 information_schema
    routine_table_usage specific_catalog:name specific_schema:name specific_name:name routine_catalog:name
    routine_schema:name routine_name:name table_catalog:name table_schema:name table_name:name; 14047 information_schema
    routines specific_catalog:name specific_schema:name specific_name:name routine_catalog:name routine_schema:name
    routine_name:name routine_type:varchar module_catalog:name module_schema:name module_name:name udt_catalog:name
    udt_schema:name udt_name:name data_type:varchar character_maximum_length:int4 character_octet_length:int4
    character_set_catalog:name character_set_schema:name character_set_name:name collation_catalog:name
    collation_schema:name collation_name:name numeric_precision:int4 numeric_precision_radix:int4 numeric_scale:int4
    datetime_precision:int4 interval_type:varchar interval_precision:int4 type_udt_catalog:name type_udt_schema:name
    type_udt_name:name scope_catalog:name scope_schema:name scope_name:name maximum_cardinality:int4 dtd_identifier:name
    routine_body:varchar routine_definition:varchar external_name:varchar external_language:varchar
    parameter_style:varchar is_deterministic:varchar sql_data_access:varchar is_null_call:varchar sql_path:varchar
    schema_level_routine:varchar max_dynamic_result_sets:int4 is_user_defined_cast:varchar
    is_implicitly_invocable:varchar security_type:varchar to_sql_specific_catalog:name to_sql_specific_schema:name
    to_sql_specific_name:name as_locator:varchar created:timestamptz last_altered:timestamptz
    new_savepoint_level:varchar is_udt_dependent:varchar result_cast_from_data_type:varchar
    result_cast_as_locator:varchar result_cast_char_max_length:int4 result_cast_char_octet_length:int4
    result_cast_char_set_catalog:name result_cast_char_set_schema:name result_cast_char_set_name:name
    result_cast_collation_catalog:name result_cast_collation_schema:name result_cast_collation_name:name
    result_cast_numeric_precision:int4 result_cast_numeric_precision_radix:int4 result_cast_numeric_scale:int4
    result_cast_datetime_precision:int4 result_cast_interval_type:varchar result_cast_interval_precision:int4
    result_cast_type_udt_catalog:name result_cast_type_udt_schema:name result_cast_type_udt_name:name
    result_cast_scope_catalog:name result_cast_scope_schema:name result_cast_scope_name:name
    result_cast_maximum_cardinality:int4 result_cast_dtd_identifier:name; 14048 information_schema schemata
    catalog_name:name schema_name:name schema_owner:name default_character_set_catalog:name
    default_character_set_schema:name default_character_set_name:name sql_path:varchar; 14049 information_schema
    sequences sequence_catalog:name sequence_schema:name sequence_name:name data_type:varchar numeric_precision:int4
    numeric_precision_radix:int4 numeric_scale:int4 start_value:varchar minimum_value:varchar maximum_value:varchar
    increment:varchar cycle_option:varchar; 14050 information_schema sql_features feature_id:varchar
    feature_name:varchar sub_feature_id:varchar sub_feature_name:varchar is_supported:varchar is_verified_by:varchar
    comments:varchar; 14051 information_schema sql_implementation_info implementation_info_id:varchar
    implementation_info_name:varchar integer_value:int4 character_value:varchar comments:varchar; 14052
    information_schema sql_parts feature_id:varchar feature_name:varchar is_supported:varchar is_verified_by:varchar
    comments:varchar; 14053 information_schema sql_sizing sizing_id:int4 sizing_name:varchar supported_value:int4
    comments:varchar; 14054 information_schema table_constraints constraint_catalog:name constraint_schema:name
    constraint_name:name table_catalog:name table_schema:name table_name:name constraint_type:varchar
    is_deferrable:varchar initially_deferred:varchar enforced:varchar nulls_distinct:varchar; 14055 information_schema
    table_privileges grantor:name grantee:name table_catalog:name table_schema:name table_name:name
    privilege_type:varchar is_grantable:varchar with_hierarchy:varchar; 14056 information_schema tables
    table_catalog:name table_schema:name table_name:name table_type:varchar self_referencing_column_name:name
    reference_generation:varchar user_defined_type_catalog:name user_defined_type_schema:name
    user_defined_type_name:name is_insertable_into:varchar is_typed:varchar commit_action:varchar; 14057
    information_schema transforms udt_catalog:name udt_schema:name udt_name:name specific_catalog:name
    specific_schema:name specific_name:name group_name:name transform_type:varchar; 14058 information_schema
    triggered_update_columns trigger_catalog:name trigger_schema:name trigger_name:name event_object_catalog:name
    event_object_schema:name event_object_table:name event_object_column:name; 14059 information_schema triggers
    trigger_catalog:name trigger_schema:name trigger_name:name event_manipulation:varchar event_object_catalog:name
    event_object_schema:name event_object_table:name action_order:int4 action_condition:varchar action_statement:varchar
    action_orientation:varchar action_timing:varchar action_reference_old_table:name action_reference_new_table:name
    action_reference_old_row:name action_reference_new_row:name created:timestamptz; 14060 information_schema
    udt_privileges grantor:name grantee:name udt_catalog:name udt_schema:name udt_name:name privilege_type:varchar
    is_grantable:varchar; 14061 information_schema usage_privileges grantor:name grantee:name object_catalog:name
    object_schema:name object_name:name object_type:varchar privilege_type:varchar is_grantable:varchar; 14062
    information_schema user_defined_types user_defined_type_catalog:name user_defined_type_schema:name
    user_defined_type_name:name user_defined_type_category:varchar is_instantiable:varchar is_final:varchar
    ordering_form:varchar ordering_category:varchar ordering_routine_catalog:name ordering_routine_schema:name
    ordering_routine_name:name reference_type:varchar data_type:varchar character_maximum_length:int4
    character_octet_length:int4 character_set_catalog:name character_set_schema:name character_set_name:name
    collation_catalog:name collation_schema:name collation_name:name numeric_precision:int4 numeric_precision_radix:int4
    numeric_scale:int4 datetime_precision:int4 interval_type:varchar interval_precision:int4 source_dtd_identifier:name
    ref_dtd_identifier:name; 14063 information_schema user_mapping_options authorization_identifier:name
    foreign_server_catalog:name foreign_server_name:name option_name:name option_value:varchar; 14064 information_schema
    user_mappings authorization_identifier:name foreign_server_catalog:name foreign_server_name:name; 14065
    information_schema view_column_usage view_catalog:name view_schema:name view_name:name table_catalog:name
    table_schema:name table_name:name column_name:name; 14066 information_schema view_routine_usage table_catalog:name
    table_schema:name table_name:name specific_catalog:name specific_schema:name specific_name:name; 14067
    information_schema view_table_usage view_catalog:name view_schema:name view_name:name table_catalog:name
    table_schema:name table_name:name; 14068 information_schema views table_catalog:name table_schema:name
    table_name:name view_definition:varchar check_option:varchar is_updatable:varchar is_insertable_into:varchar
    is_trigger_updatable:varchar is_trigger_deletable:varchar is_trigger_insertable_into:varchar; 2600 pg_catalog
    pg_aggregate aggfnoid:regproc aggkind:char aggnumdirectargs:int2 aggtransfn:regproc aggfinalfn:regproc
    aggcombinefn:regproc aggserialfn:regproc aggdeserialfn:regproc aggmtransfn:regproc aggminvtransfn:regproc
    aggmfinalfn:regproc aggfinalextra:bool aggmfinalextra:bool aggfinalmodify:char aggmfinalmodify:char aggsortop:oid
    aggtranstype:oid aggtransspace:int4 aggmtranstype:oid aggmtransspace:int4 agginitval:text aggminitval:text; 2601
    pg_catalog pg_am oid:oid amname:name amhandler:regproc amtype:char; 2602 pg_catalog pg_amop oid:oid amopfamily:oid
    amoplefttype:oid amoprighttype:oid amopstrategy:int2 amoppurpose:char amopopr:oid amopmethod:oid amopsortfamily:oid;
    2603 pg_catalog pg_amproc oid:oid amprocfamily:oid amproclefttype:oid amprocrighttype:oid amprocnum:int2
    amproc:regproc; 2604 pg_catalog pg_attrdef oid:oid adrelid:oid adnum:int2 adbin:pg_node_tree; 1249 pg_catalog
    pg_attribute attrelid:oid attname:name atttypid:oid attstattarget:int4 attlen:int2 attnum:int2 attndims:int4
    attcacheoff:int4 atttypmod:int4 attbyval:bool attalign:char attstorage:char attcompression:char attnotnull:bool
    atthasdef:bool atthasmissing:bool attidentity:char attgenerated:char attisdropped:bool attislocal:bool
    attinhcount:int4 attcollation:oid attacl:_aclitem attoptions:_text attfdwoptions:_text attmissingval:anyarray; 1261
    pg_catalog pg_auth_members roleid:oid member:oid grantor:oid admin_option:bool; 1260 pg_catalog pg_authid oid:oid
    rolname:name rolsuper:bool rolinherit:bool rolcreaterole:bool rolcreatedb:bool rolcanlogin:bool rolreplication:bool
    rolbypassrls:bool rolconnlimit:int4 rolpassword:text rolvaliduntil:timestamptz; 14077 pg_catalog
    pg_available_extension_versions name:name version:text installed:bool superuser:bool trusted:bool relocatable:bool
    schema:name requires:_name comment:text; 14078 pg_catalog pg_available_extensions name:name default_version:text
    installed_version:text comment:text; 14079 pg_catalog pg_backend_memory_contexts name:text ident:text parent:text
    level:int4 total_bytes:int8 total_nblocks:int8 free_bytes:int8 free_chunks:int8 used_bytes:int8; 2605 pg_catalog
    pg_cast oid:oid castsource:oid casttarget:oid castfunc:oid castcontext:char castmethod:char; 1259 pg_catalog
    pg_class oid:oid relname:name relnamespace:oid reltype:oid reloftype:oid relowner:oid relam:oid relfilenode:oid
    reltablespace:oid relpages:int4 reltuples:float4 relallvisible:int4 reltoastrelid:oid relhasindex:bool
    relisshared:bool relpersistence:char relkind:char relnatts:int2 relchecks:int2 relhasrules:bool relhastriggers:bool
    relhassubclass:bool relrowsecurity:bool relforcerowsecurity:bool relispopulated:bool relreplident:char
    relispartition:bool relrewrite:oid relfrozenxid:xid relminmxid:xid relacl:_aclitem reloptions:_text
    relpartbound:pg_node_tree; 3456 pg_catalog pg_collation oid:oid collname:name collnamespace:oid collowner:oid
    collprovider:char collisdeterministic:bool collencoding:int4 collcollate:text collctype:text colliculocale:text
    collversion:text; 14083 pg_catalog pg_config name:text setting:text; 2606 pg_catalog pg_constraint oid:oid
    conname:name connamespace:oid contype:char condeferrable:bool condeferred:bool convalidated:bool conrelid:oid
    contypid:oid conindid:oid conparentid:oid confrelid:oid confupdtype:char confdeltype:char confmatchtype:char
    conislocal:bool coninhcount:int4 connoinherit:bool conkey:_int2 confkey:_int2 conpfeqop:_oid conppeqop:_oid
    conffeqop:_oid confdelsetcols:_int2 conexclop:_oid conbin:pg_node_tree; 2607 pg_catalog pg_conversion oid:oid
    conname:name connamespace:oid conowner:oid conforencoding:int4 contoencoding:int4 conproc:regproc condefault:bool;
    14086 pg_catalog pg_cursors name:text statement:text is_holdable:bool is_binary:bool is_scrollable:bool
    creation_time:timestamptz; 1262 pg_catalog pg_database oid:oid datname:name datdba:oid encoding:int4
    datlocprovider:char datistemplate:bool datallowconn:bool datconnlimit:int4 datfrozenxid:xid datminmxid:xid
    dattablespace:oid datcollate:text datctype:text daticulocale:text datcollversion:text datacl:_aclitem; 2964
    pg_catalog pg_db_role_setting setdatabase:oid setrole:oid setconfig:_text; 826 pg_catalog pg_default_acl oid:oid
    defaclrole:oid defaclnamespace:oid defaclobjtype:char defaclacl:_aclitem; 2608 pg_catalog pg_depend classid:oid
    objid:oid objsubid:int4 refclassid:oid refobjid:oid refobjsubid:int4 deptype:char; 2609 pg_catalog pg_description
    objoid:oid classoid:oid objsubid:int4 description:text; 3501 pg_catalog pg_enum oid:oid enumtypid:oid
    enumsortorder:float4 enumlabel:name; 3466 pg_catalog pg_event_trigger oid:oid evtname:name evtevent:name
    evtowner:oid evtfoid:oid evtenabled:char evttags:_text; 3079 pg_catalog pg_extension oid:oid extname:name
    extowner:oid extnamespace:oid extrelocatable:bool extversion:text extconfig:_oid extcondition:_text; 14095
    pg_catalog pg_file_settings sourcefile:text sourceline:int4 seqno:int4 name:text setting:text applied:bool
    error:text; 2328 pg_catalog pg_foreign_data_wrapper oid:oid fdwname:name fdwowner:oid fdwhandler:oid
    fdwvalidator:oid fdwacl:_aclitem fdwoptions:_text; 1417 pg_catalog pg_foreign_server oid:oid srvname:name
    srvowner:oid srvfdw:oid srvtype:text srvversion:text srvacl:_aclitem srvoptions:_text; 3118 pg_catalog
    pg_foreign_table ftrelid:oid ftserver:oid ftoptions:_text; 14099 pg_catalog pg_group groname:name grosysid:oid
    grolist:_oid; 14100 pg_catalog pg_hba_file_rules line_number:int4 type:text database:_text user_name:_text
    address:text netmask:text auth_method:text options:_text error:text; 14101 pg_catalog pg_ident_file_mappings
    line_number:int4 map_name:text sys_name:text pg_username:text error:text; 2610 pg_catalog pg_index indexrelid:oid
    indrelid:oid indnatts:int2 indnkeyatts:int2 indisunique:bool indnullsnotdistinct:bool indisprimary:bool
    indisexclusion:bool indimmediate:bool indisclustered:bool indisvalid:bool indcheckxmin:bool indisready:bool
    indislive:bool indisreplident:bool indkey:int2vector indcollation:oidvector indclass:oidvector indoption:int2vector
    indexprs:pg_node_tree indpred:pg_node_tree; 14103 pg_catalog pg_indexes schemaname:name tablename:name
    indexname:name tablespace:name indexdef:text; 2611 pg_catalog pg_inherits inhrelid:oid inhparent:oid inhseqno:int4
    inhdetachpending:bool; 3394 pg_catalog pg_init_privs objoid:oid classoid:oid objsubid:int4 privtype:char
    initprivs:_aclitem; 2612 pg_catalog pg_language oid:oid lanname:name lanowner:oid lanispl:bool lanpltrusted:bool
    lanplcallfoid:oid laninline:oid lanvalidator:oid lanacl:_aclitem; 2613 pg_catalog pg_largeobject loid:oid
    pageno:int4 data:bytea; 2995 pg_catalog pg_largeobject_metadata oid:oid lomowner:oid lomacl:_aclitem; 14109
    pg_catalog pg_locks locktype:text database:oid relation:oid page:int4 tuple:int2 virtualxid:text transactionid:xid
    classid:oid objid:oid objsubid:int2 virtualtransaction:text pid:int4 mode:text granted:bool fastpath:bool
    waitstart:timestamptz; 14110 pg_catalog pg_matviews schemaname:name matviewname:name matviewowner:name
    tablespace:name hasindexes:bool ispopulated:bool definition:text; 2615 pg_catalog pg_namespace oid:oid nspname:name
    nspowner:oid nspacl:_aclitem; 2616 pg_catalog pg_opclass oid:oid opcmethod:oid opcname:name opcnamespace:oid
    opcowner:oid opcfamily:oid opcintype:oid opcdefault:bool opckeytype:oid; 2617 pg_catalog pg_operator oid:oid
    oprname:name oprnamespace:oid oprowner:oid oprkind:char oprcanmerge:bool oprcanhash:bool oprleft:oid oprright:oid
    oprresult:oid oprcom:oid oprnegate:oid oprcode:regproc oprrest:regproc oprjoin:regproc; 2753 pg_catalog pg_opfamily
    oid:oid opfmethod:oid opfname:name opfnamespace:oid opfowner:oid; 6243 pg_catalog pg_parameter_acl oid:oid
    parname:text paracl:_aclitem; 3350 pg_catalog pg_partitioned_table partrelid:oid partstrat:char partnatts:int2
    partdefid:oid partattrs:int2vector partclass:oidvector partcollation:oidvector partexprs:pg_node_tree; 14117
    pg_catalog pg_policies schemaname:name tablename:name policyname:name permissive:text roles:_name cmd:text qual:text
    with_check:text; 3256 pg_catalog pg_policy oid:oid polname:name polrelid:oid polcmd:char polpermissive:bool
    polroles:_oid polqual:pg_node_tree polwithcheck:pg_node_tree; 14119 pg_catalog pg_prepared_statements name:text
    statement:text prepare_time:timestamptz parameter_types:_regtype from_sql:bool generic_plans:int8 custom_plans:int8;
    14120 pg_catalog pg_prepared_xacts transaction:xid gid:text prepared:timestamptz owner:name database:name; 1255
    pg_catalog pg_proc oid:oid proname:name pronamespace:oid proowner:oid prolang:oid procost:float4 prorows:float4
    provariadic:oid prosupport:regproc prokind:char prosecdef:bool proleakproof:bool proisstrict:bool proretset:bool
    provolatile:char proparallel:char pronargs:int2 pronargdefaults:int2 prorettype:oid proargtypes:oidvector
    proallargtypes:_oid proargmodes:_char proargnames:_text proargdefaults:pg_node_tree protrftypes:_oid prosrc:text
    probin:text prosqlbody:pg_node_tree proconfig:_text proacl:_aclitem; 6104 pg_catalog pg_publication oid:oid
    pubname:name pubowner:oid puballtables:bool pubinsert:bool pubupdate:bool pubdelete:bool pubtruncate:bool
    pubviaroot:bool; 6237 pg_catalog pg_publication_namespace oid:oid pnpubid:oid pnnspid:oid; 6106 pg_catalog
    pg_publication_rel oid:oid prpubid:oid prrelid:oid prqual:pg_node_tree prattrs:int2vector; 14125 pg_catalog
    pg_publication_tables pubname:name schemaname:name tablename:name attnames:_name rowfilter:text; 3541 pg_catalog
    pg_range rngtypid:oid rngsubtype:oid rngmultitypid:oid rngcollation:oid rngsubopc:oid rngcanonical:regproc
    rngsubdiff:regproc; 6000 pg_catalog pg_replication_origin roident:oid roname:text; 14128 pg_catalog
    pg_replication_origin_status local_id:oid external_id:text remote_lsn:pg_lsn local_lsn:pg_lsn; 14129 pg_catalog
    pg_replication_slots slot_name:name plugin:name slot_type:text datoid:oid database:name temporary:bool active:bool
    active_pid:int4 xmin:xid catalog_xmin:xid restart_lsn:pg_lsn confirmed_flush_lsn:pg_lsn wal_status:text
    safe_wal_size:int8 two_phase:bool; 2618 pg_catalog pg_rewrite oid:oid rulename:name ev_class:oid ev_type:char
    ev_enabled:char is_instead:bool ev_qual:pg_node_tree ev_action:pg_node_tree; 14131 pg_catalog pg_roles rolname:name
    rolsuper:bool rolinherit:bool rolcreaterole:bool rolcreatedb:bool rolcanlogin:bool rolreplication:bool
    rolconnlimit:int4 rolpassword:text rolvaliduntil:timestamptz rolbypassrls:bool rolconfig:_text oid:oid; 14132
    pg_catalog pg_rules schemaname:name tablename:name rulename:name definition:text; 3596 pg_catalog pg_seclabel
    objoid:oid classoid:oid objsubid:int4 provider:text label:text; 14134 pg_catalog pg_seclabels objoid:oid
    classoid:oid objsubid:int4 objtype:text objnamespace:oid objname:text provider:text label:text; 2224 pg_catalog
    pg_sequence seqrelid:oid seqtypid:oid seqstart:int8 seqincrement:int8 seqmax:int8 seqmin:int8 seqcache:int8
    seqcycle:bool; 14136 pg_catalog pg_sequences schemaname:name sequencename:name sequenceowner:name data_type:regtype
    start_value:int8 min_value:int8 max_value:int8 increment_by:int8 cycle:bool cache_size:int8 last_value:int8; 14137
    pg_catalog pg_settings name:text setting:text unit:text category:text short_desc:text extra_desc:text context:text
    vartype:text source:text min_val:text max_val:text enumvals:_text boot_val:text reset_val:text sourcefile:text
    sourceline:int4 pending_restart:bool; 14138 pg_catalog pg_shadow usename:name usesysid:oid usecreatedb:bool
    usesuper:bool userepl:bool usebypassrls:bool passwd:text valuntil:timestamptz useconfig:_text; 1214 pg_catalog
    pg_shdepend dbid:oid classid:oid objid:oid objsubid:int4 refclassid:oid refobjid:oid deptype:char; 2396 pg_catalog
    pg_shdescription objoid:oid classoid:oid description:text; 14141 pg_catalog pg_shmem_allocations name:text off:int8
    size:int8 allocated_size:int8; 3592 pg_catalog pg_shseclabel objoid:oid classoid:oid provider:text label:text; 14143
    pg_catalog pg_stat_activity datid:oid datname:name pid:int4 leader_pid:int4 usesysid:oid usename:name
    application_name:text client_addr:inet client_hostname:text client_port:int4 backend_start:timestamptz
    xact_start:timestamptz query_start:timestamptz state_change:timestamptz wait_event_type:text wait_event:text
    state:text backend_xid:xid backend_xmin:xid query_id:int8 query:text backend_type:text; 14144 pg_catalog
    pg_stat_all_indexes relid:oid indexrelid:oid schemaname:name relname:name indexrelname:name idx_scan:int8
    idx_tup_read:int8 idx_tup_fetch:int8; 14145 pg_catalog pg_stat_all_tables relid:oid schemaname:name relname:name
    seq_scan:int8 seq_tup_read:int8 idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8
    n_tup_hot_upd:int8 n_live_tup:int8 n_dead_tup:int8 n_mod_since_analyze:int8 n_ins_since_vacuum:int8
    last_vacuum:timestamptz last_autovacuum:timestamptz last_analyze:timestamptz last_autoanalyze:timestamptz
    vacuum_count:int8 autovacuum_count:int8 analyze_count:int8 autoanalyze_count:int8; 14146 pg_catalog pg_stat_archiver
    archived_count:int8 last_archived_wal:text last_archived_time:timestamptz failed_count:int8 last_failed_wal:text
    last_failed_time:timestamptz stats_reset:timestamptz; 14147 pg_catalog pg_stat_bgwriter checkpoints_timed:int8
    checkpoints_req:int8 checkpoint_write_time:float8 checkpoint_sync_time:float8 buffers_checkpoint:int8
    buffers_clean:int8 maxwritten_clean:int8 buffers_backend:int8 buffers_backend_fsync:int8 buffers_alloc:int8
    stats_reset:timestamptz; 14148 pg_catalog pg_stat_database datid:oid datname:name numbackends:int4 xact_commit:int8
    xact_rollback:int8 blks_read:int8 blks_hit:int8 tup_returned:int8 tup_fetched:int8 tup_inserted:int8
    tup_updated:int8 tup_deleted:int8 conflicts:int8 temp_files:int8 temp_bytes:int8 deadlocks:int8
    checksum_failures:int8 checksum_last_failure:timestamptz blk_read_time:float8 blk_write_time:float8
    session_time:float8 active_time:float8 idle_in_transaction_time:float8 sessions:int8 sessions_abandoned:int8
    sessions_fatal:int8 sessions_killed:int8 stats_reset:timestamptz; 14149 pg_catalog pg_stat_database_conflicts
    datid:oid datname:name confl_tablespace:int8 confl_lock:int8 confl_snapshot:int8 confl_bufferpin:int8
    confl_deadlock:int8; 14150 pg_catalog pg_stat_gssapi pid:int4 gss_authenticated:bool principal:text encrypted:bool;
    14151 pg_catalog pg_stat_progress_analyze pid:int4 datid:oid datname:name relid:oid phase:text
    sample_blks_total:int8 sample_blks_scanned:int8 ext_stats_total:int8 ext_stats_computed:int8 child_tables_total:int8
    child_tables_done:int8 current_child_table_relid:oid; 14152 pg_catalog pg_stat_progress_basebackup pid:int4
    phase:text backup_total:int8 backup_streamed:int8 tablespaces_total:int8 tablespaces_streamed:int8; 14153 pg_catalog
    pg_stat_progress_cluster pid:int4 datid:oid datname:name relid:oid command:text phase:text cluster_index_relid:oid
    heap_tuples_scanned:int8 heap_tuples_written:int8 heap_blks_total:int8 heap_blks_scanned:int8
    index_rebuild_count:int8; 14154 pg_catalog pg_stat_progress_copy pid:int4 datid:oid datname:name relid:oid
    command:text type:text bytes_processed:int8 bytes_total:int8 tuples_processed:int8 tuples_excluded:int8; 14155
    pg_catalog pg_stat_progress_create_index pid:int4 datid:oid datname:name relid:oid index_relid:oid command:text
    phase:text lockers_total:int8 lockers_done:int8 current_locker_pid:int8 blocks_total:int8 blocks_done:int8
    tuples_total:int8 tuples_done:int8 partitions_total:int8 partitions_done:int8; 14156 pg_catalog
    pg_stat_progress_vacuum pid:int4 datid:oid datname:name relid:oid phase:text heap_blks_total:int8
    heap_blks_scanned:int8 heap_blks_vacuumed:int8 index_vacuum_count:int8 max_dead_tuples:int8 num_dead_tuples:int8;
    14157 pg_catalog pg_stat_recovery_prefetch stats_reset:timestamptz prefetch:int8 hit:int8 skip_init:int8
    skip_new:int8 skip_fpw:int8 skip_rep:int8 wal_distance:int4 block_distance:int4 io_depth:int4; 14158 pg_catalog
    pg_stat_replication pid:int4 usesysid:oid usename:name application_name:text client_addr:inet client_hostname:text
    client_port:int4 backend_start:timestamptz backend_xmin:xid state:text sent_lsn:pg_lsn write_lsn:pg_lsn
    flush_lsn:pg_lsn replay_lsn:pg_lsn write_lag:interval flush_lag:interval replay_lag:interval sync_priority:int4
    sync_state:text reply_time:timestamptz; 14159 pg_catalog pg_stat_replication_slots slot_name:text spill_txns:int8
    spill_count:int8 spill_bytes:int8 stream_txns:int8 stream_count:int8 stream_bytes:int8 total_txns:int8
    total_bytes:int8 stats_reset:timestamptz; 14160 pg_catalog pg_stat_slru name:text blks_zeroed:int8 blks_hit:int8
    blks_read:int8 blks_written:int8 blks_exists:int8 flushes:int8 truncates:int8 stats_reset:timestamptz; 14161
    pg_catalog pg_stat_ssl pid:int4 ssl:bool version:text cipher:text bits:int4 client_dn:text client_serial:numeric
    issuer_dn:text; 14162 pg_catalog pg_stat_subscription subid:oid subname:name pid:int4 relid:oid received_lsn:pg_lsn
    last_msg_send_time:timestamptz last_msg_receipt_time:timestamptz latest_end_lsn:pg_lsn latest_end_time:timestamptz;
    14163 pg_catalog pg_stat_subscription_stats subid:oid subname:name apply_error_count:int8 sync_error_count:int8
    stats_reset:timestamptz; 14164 pg_catalog pg_stat_sys_indexes relid:oid indexrelid:oid schemaname:name relname:name
    indexrelname:name idx_scan:int8 idx_tup_read:int8 idx_tup_fetch:int8; 14165 pg_catalog pg_stat_sys_tables relid:oid
    schemaname:name relname:name seq_scan:int8 seq_tup_read:int8 idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8
    n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8 n_live_tup:int8 n_dead_tup:int8 n_mod_since_analyze:int8
    n_ins_since_vacuum:int8 last_vacuum:timestamptz last_autovacuum:timestamptz last_analyze:timestamptz
    last_autoanalyze:timestamptz vacuum_count:int8 autovacuum_count:int8 analyze_count:int8 autoanalyze_count:int8;
    14166 pg_catalog pg_stat_user_functions funcid:oid schemaname:name funcname:name calls:int8 total_time:float8
    self_time:float8; 14167 pg_catalog pg_stat_user_indexes relid:oid indexrelid:oid schemaname:name relname:name
    indexrelname:name idx_scan:int8 idx_tup_read:int8 idx_tup_fetch:int8; 14168 pg_catalog pg_stat_user_tables relid:oid
    schemaname:name relname:name seq_scan:int8 seq_tup_read:int8 idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8
    n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8 n_live_tup:int8 n_dead_tup:int8 n_mod_since_analyze:int8
    n_ins_since_vacuum:int8 last_vacuum:timestamptz last_autovacuum:timestamptz last_analyze:timestamptz
    last_autoanalyze:timestamptz vacuum_count:int8 autovacuum_count:int8 analyze_count:int8 autoanalyze_count:int8;
    14169 pg_catalog pg_stat_wal wal_records:int8 wal_fpi:int8 wal_bytes:numeric wal_buffers_full:int8 wal_write:int8
    wal_sync:int8 wal_write_time:float8 wal_sync_time:float8 stats_reset:timestamptz; 14170 pg_catalog
    pg_stat_wal_receiver pid:int4 status:text receive_start_lsn:pg_lsn receive_start_tli:int4 written_lsn:pg_lsn
    flushed_lsn:pg_lsn received_tli:int4 last_msg_send_time:timestamptz last_msg_receipt_time:timestamptz
    latest_end_lsn:pg_lsn latest_end_time:timestamptz slot_name:text sender_host:text sender_port:int4 conninfo:text;
    14171 pg_catalog pg_stat_xact_all_tables relid:oid schemaname:name relname:name seq_scan:int8 seq_tup_read:int8
    idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8; 14172 pg_catalog
    pg_stat_xact_sys_tables relid:oid schemaname:name relname:name seq_scan:int8 seq_tup_read:int8 idx_scan:int8
    idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8; 14173 pg_catalog
    pg_stat_xact_user_functions funcid:oid schemaname:name funcname:name calls:int8 total_time:float8 self_time:float8;
    14174 pg_catalog pg_stat_xact_user_tables relid:oid schemaname:name relname:name seq_scan:int8 seq_tup_read:int8
    idx_scan:int8 idx_tup_fetch:int8 n_tup_ins:int8 n_tup_upd:int8 n_tup_del:int8 n_tup_hot_upd:int8; 14175 pg_catalog
    pg_statio_all_indexes relid:oid indexrelid:oid schemaname:name relname:name indexrelname:name idx_blks_read:int8
    idx_blks_hit:int8; 14176 pg_catalog pg_statio_all_sequences relid:oid schemaname:name relname:name blks_read:int8
    blks_hit:int8; 14177 pg_catalog pg_statio_all_tables relid:oid schemaname:name relname:name heap_blks_read:int8
    heap_blks_hit:int8 idx_blks_read:int8 idx_blks_hit:int8 toast_blks_read:int8 toast_blks_hit:int8 tidx_blks_read:int8
    tidx_blks_hit:int8; 14178 pg_catalog pg_statio_sys_indexes relid:oid indexrelid:oid schemaname:name relname:name
    indexrelname:name idx_blks_read:int8 idx_blks_hit:int8; 14179 pg_catalog pg_statio_sys_sequences relid:oid
    schemaname:name relname:name blks_read:int8 blks_hit:int8; 14180 pg_catalog pg_statio_sys_tables relid:oid
    schemaname:name relname:name heap_blks_read:int8 heap_blks_hit:int8 idx_blks_read:int8 idx_blks_hit:int8
    toast_blks_read:int8 toast_blks_hit:int8 tidx_blks_read:int8 tidx_blks_hit:int8; 14181 pg_catalog
    pg_statio_user_indexes relid:oid indexrelid:oid schemaname:name relname:name indexrelname:name idx_blks_read:int8
    idx_blks_hit:int8; 14182 pg_catalog pg_statio_user_sequences relid:oid schemaname:name relname:name blks_read:int8
    blks_hit:int8; 14183 pg_catalog pg_statio_user_tables relid:oid schemaname:name relname:name heap_blks_read:int8
    heap_blks_hit:int8 idx_blks_read:int8 idx_blks_hit:int8 toast_blks_read:int8 toast_blks_hit:int8 tidx_blks_read:int8
    tidx_blks_hit:int8; 2619 pg_catalog pg_statistic starelid:oid staattnum:int2 stainherit:bool stanullfrac:float4
    stawidth:int4 stadistinct:float4 stakind1:int2 stakind2:int2 stakind3:int2 stakind4:int2 stakind5:int2 staop1:oid
    staop2:oid staop3:oid staop4:oid staop5:oid stacoll1:oid stacoll2:oid stacoll3:oid stacoll4:oid stacoll5:oid
    stanumbers1:_float4 stanumbers2:_float4 stanumbers3:_float4 stanumbers4:_float4 stanumbers5:_float4
    stavalues1:anyarray stavalues2:anyarray stavalues3:anyarray stavalues4:anyarray stavalues5:anyarray; 3381 pg_catalog
    pg_statistic_ext oid:oid stxrelid:oid stxname:name stxnamespace:oid stxowner:oid stxstattarget:int4
    stxkeys:int2vector stxkind:_char stxexprs:pg_node_tree; 3429 pg_catalog pg_statistic_ext_data stxoid:oid
    stxdinherit:bool stxdndistinct:pg_ndistinct stxddependencies:pg_dependencies stxdmcv:pg_mcv_list
    stxdexpr:_pg_statistic; 14187 pg_catalog pg_stats schemaname:name tablename:name attname:name inherited:bool
    null_frac:float4 avg_width:int4 n_distinct:float4 most_common_vals:anyarray most_common_freqs:_float4
    histogram_bounds:anyarray correlation:float4 most_common_elems:anyarray most_common_elem_freqs:_float4
    elem_count_histogram:_float4; 14188 pg_catalog pg_stats_ext schemaname:name tablename:name
    statistics_schemaname:name statistics_name:name statistics_owner:name attnames:_name exprs:_text kinds:_char
    inherited:bool n_distinct:pg_ndistinct dependencies:pg_dependencies most_common_vals:_text
    most_common_val_nulls:_bool most_common_freqs:_float8 most_common_base_freqs:_float8; 14189 pg_catalog
    pg_stats_ext_exprs schemaname:name tablename:name statistics_schemaname:name statistics_name:name
    statistics_owner:name expr:text inherited:bool null_frac:float4 avg_width:int4 n_distinct:float4
    most_common_vals:anyarray most_common_freqs:_float4 histogram_bounds:anyarray correlation:float4
    most_common_elems:anyarray most_common_elem_freqs:_float4 elem_count_histogram:_float4; 6100 pg_catalog
    pg_subscription oid:oid subdbid:oid subskiplsn:pg_lsn subname:name subowner:oid subenabled:bool subbinary:bool
    substream:bool subtwophasestate:char subdisableonerr:bool subconninfo:text subslotname:name subsynccommit:text
    subpublications:_text; 6102 pg_catalog pg_subscription_rel srsubid:oid srrelid:oid srsubstate:char srsublsn:pg_lsn;
    14192 pg_catalog pg_tables schemaname:name tablename:name tableowner:name tablespace:name hasindexes:bool
    hasrules:bool hastriggers:bool rowsecurity:bool; 1213 pg_catalog pg_tablespace oid:oid spcname:name spcowner:oid
    spcacl:_aclitem spcoptions:_text; 14194 pg_catalog pg_timezone_abbrevs abbrev:text utc_offset:interval is_dst:bool;
    14195 pg_catalog pg_timezone_names name:text abbrev:text utc_offset:interval is_dst:bool; 3576 pg_catalog
    pg_transform oid:oid trftype:oid trflang:oid trffromsql:regproc trftosql:regproc; 2620 pg_catalog pg_trigger oid:oid
    tgrelid:oid tgparentid:oid tgname:name tgfoid:oid tgtype:int2 tgenabled:char tgisinternal:bool tgconstrrelid:oid
    tgconstrindid:oid tgconstraint:oid tgdeferrable:bool tginitdeferred:bool tgnargs:int2 tgattr:int2vector tgargs:bytea
    tgqual:pg_node_tree tgoldtable:name tgnewtable:name; 3602 pg_catalog pg_ts_config oid:oid cfgname:name
    cfgnamespace:oid cfgowner:oid cfgparser:oid; 3603 pg_catalog pg_ts_config_map mapcfg:oid maptokentype:int4
    mapseqno:int4 mapdict:oid; 3600 pg_catalog pg_ts_dict oid:oid dictname:name dictnamespace:oid dictowner:oid
    dicttemplate:oid dictinitoption:text; 3601 pg_catalog pg_ts_parser oid:oid prsname:name prsnamespace:oid
    prsstart:regproc prstoken:regproc prsend:regproc prsheadline:regproc prslextype:regproc; 3764 pg_catalog
    pg_ts_template oid:oid tmplname:name tmplnamespace:oid tmplinit:regproc tmpllexize:regproc; 1247 pg_catalog pg_type
    oid:oid typname:name typnamespace:oid typowner:oid typlen:int2 typbyval:bool typtype:char typcategory:char
    typispreferred:bool typisdefined:bool typdelim:char typrelid:oid typsubscript:regproc typelem:oid typarray:oid
    typinput:regproc typoutput:regproc typreceive:regproc typsend:regproc typmodin:regproc typmodout:regproc
    typanalyze:regproc typalign:char typstorage:char typnotnull:bool typbasetype:oid typtypmod:int4 typndims:int4
    typcollation:oid typdefaultbin:pg_node_tree typdefault:text typacl:_aclitem; 14204 pg_catalog pg_user usename:name
    usesysid:oid usecreatedb:bool usesuper:bool userepl:bool usebypassrls:bool passwd:text valuntil:timestamptz
    useconfig:_text; 1418 pg_catalog pg_user_mapping oid:oid umuser:oid umserver:oid umoptions:_text; 14206 pg_catalog
    pg_user_mappings umid:oid srvid:oid srvname:name umuser:oid usename:name umoptions:_text; 14207 pg_catalog pg_views
    schemaname:name viewname:name viewowner:name definition:text;
    """

  /// The names of the indexes in `pg_catalog`.
  static let indexText = """
    pg_aggregate_fnoid_index pg_am_name_index pg_am_oid_index pg_amop_fam_strat_index pg_amop_oid_index
    pg_amop_opr_fam_index pg_amproc_fam_proc_index pg_amproc_oid_index pg_attrdef_adrelid_adnum_index
    pg_attrdef_oid_index pg_attribute_relid_attnam_index pg_attribute_relid_attnum_index
    pg_auth_members_member_role_index pg_auth_members_role_member_index pg_authid_oid_index pg_authid_rolname_index
    pg_cast_oid_index pg_cast_source_target_index pg_class_oid_index pg_class_relname_nsp_index
    pg_class_tblspc_relfilenode_index pg_collation_name_enc_nsp_index pg_collation_oid_index
    pg_constraint_conname_nsp_index pg_constraint_conparentid_index pg_constraint_conrelid_contypid_conname_index
    pg_constraint_contypid_index pg_constraint_oid_index pg_conversion_default_index pg_conversion_name_nsp_index
    pg_conversion_oid_index pg_database_datname_index pg_database_oid_index pg_db_role_setting_databaseid_rol_index
    pg_default_acl_oid_index pg_default_acl_role_nsp_obj_index pg_depend_depender_index pg_depend_reference_index
    pg_description_o_c_o_index pg_enum_oid_index pg_enum_typid_label_index pg_enum_typid_sortorder_index
    pg_event_trigger_evtname_index pg_event_trigger_oid_index pg_extension_name_index pg_extension_oid_index
    pg_foreign_data_wrapper_name_index pg_foreign_data_wrapper_oid_index pg_foreign_server_name_index
    pg_foreign_server_oid_index pg_foreign_table_relid_index pg_index_indexrelid_index pg_index_indrelid_index
    pg_inherits_parent_index pg_inherits_relid_seqno_index pg_init_privs_o_c_o_index pg_language_name_index
    pg_language_oid_index pg_largeobject_loid_pn_index pg_largeobject_metadata_oid_index pg_namespace_nspname_index
    pg_namespace_oid_index pg_opclass_am_name_nsp_index pg_opclass_oid_index pg_operator_oid_index
    pg_operator_oprname_l_r_n_index pg_opfamily_am_name_nsp_index pg_opfamily_oid_index pg_parameter_acl_oid_index
    pg_parameter_acl_parname_index pg_partitioned_table_partrelid_index pg_policy_oid_index
    pg_policy_polrelid_polname_index pg_proc_oid_index pg_proc_proname_args_nsp_index pg_publication_namespace_oid_index
    pg_publication_namespace_pnnspid_pnpubid_index pg_publication_oid_index pg_publication_pubname_index
    pg_publication_rel_oid_index pg_publication_rel_prpubid_index pg_publication_rel_prrelid_prpubid_index
    pg_range_rngmultitypid_index pg_range_rngtypid_index pg_replication_origin_roiident_index
    pg_replication_origin_roname_index pg_rewrite_oid_index pg_rewrite_rel_rulename_index pg_seclabel_object_index
    pg_sequence_seqrelid_index pg_shdepend_depender_index pg_shdepend_reference_index pg_shdescription_o_c_index
    pg_shseclabel_object_index pg_statistic_ext_data_stxoid_inh_index pg_statistic_ext_name_index
    pg_statistic_ext_oid_index pg_statistic_ext_relid_index pg_statistic_relid_att_inh_index pg_subscription_oid_index
    pg_subscription_rel_srrelid_srsubid_index pg_subscription_subname_index pg_tablespace_oid_index
    pg_tablespace_spcname_index pg_transform_oid_index pg_transform_type_lang_index pg_trigger_oid_index
    pg_trigger_tgconstraint_index pg_trigger_tgrelid_tgname_index pg_ts_config_cfgname_index pg_ts_config_map_index
    pg_ts_config_oid_index pg_ts_dict_dictname_index pg_ts_dict_oid_index pg_ts_parser_oid_index
    pg_ts_parser_prsname_index pg_ts_template_oid_index pg_ts_template_tmplname_index pg_type_oid_index
    pg_type_typname_nsp_index pg_user_mapping_oid_index pg_user_mapping_user_server_index
    """

  /// For each keyword: `word:category`, and `:as` if it can be a column's label only after AS.
  static let keywordText = """
    abort:U absolute:U access:U action:U add:U admin:U after:U aggregate:U all:R also:U alter:U always:U analyse:R
    analyze:R and:R any:R array:R:as as:R:as asc:R asensitive:U assertion:U assignment:U asymmetric:R at:U atomic:U
    attach:U attribute:U authorization:T backward:U before:U begin:U between:C bigint:C binary:T bit:C boolean:C both:R
    breadth:U by:U cache:U call:U called:U cascade:U cascaded:U case:R cast:R catalog:U chain:U char:C:as character:C:as
    characteristics:U check:R checkpoint:U class:U close:U cluster:U coalesce:C collate:R collation:T column:R columns:U
    comment:U comments:U commit:U committed:U compression:U concurrently:T configuration:U conflict:U connection:U
    constraint:R constraints:U content:U continue:U conversion:U copy:U cost:U create:R:as cross:T csv:U cube:U
    current:U current_catalog:R current_date:R current_role:R current_schema:T current_time:R current_timestamp:R
    current_user:R cursor:U cycle:U data:U database:U day:U:as deallocate:U dec:C decimal:C declare:U default:R
    defaults:U deferrable:R deferred:U definer:U delete:U delimiter:U delimiters:U depends:U depth:U desc:R detach:U
    dictionary:U disable:U discard:U distinct:R do:R document:U domain:U double:U drop:U each:U else:R enable:U
    encoding:U encrypted:U end:R enum:U escape:U event:U except:R:as exclude:U excluding:U exclusive:U execute:U
    exists:C explain:U expression:U extension:U external:U extract:C false:R family:U fetch:R:as filter:U:as finalize:U
    first:U float:C following:U for:R:as force:U foreign:R forward:U freeze:T from:R:as full:T function:U functions:U
    generated:U global:U grant:R:as granted:U greatest:C group:R:as grouping:C groups:U handler:U having:R:as header:U
    hold:U hour:U:as identity:U if:U ilike:T immediate:U immutable:U implicit:U import:U in:R include:U including:U
    increment:U index:U indexes:U inherit:U inherits:U initially:R inline:U inner:T inout:C input:U insensitive:U
    insert:U instead:U int:C integer:C intersect:R:as interval:C into:R:as invoker:U is:T isnull:T:as isolation:U join:T
    key:U label:U language:U large:U last:U lateral:R leading:R leakproof:U least:C left:T level:U like:T limit:R:as
    listen:U load:U local:U localtime:R localtimestamp:R location:U lock:U locked:U logged:U mapping:U match:U matched:U
    materialized:U maxvalue:U merge:U method:U minute:U:as minvalue:U mode:U month:U:as move:U name:U names:U national:C
    natural:T nchar:C new:U next:U nfc:U nfd:U nfkc:U nfkd:U no:U none:C normalize:C normalized:U not:R nothing:U
    notify:U notnull:T:as nowait:U null:R nullif:C nulls:U numeric:C object:U of:U off:U offset:R:as oids:U old:U
    on:R:as only:R operator:U option:U options:U or:R order:R:as ordinality:U others:U out:C outer:T over:U:as
    overlaps:T:as overlay:C overriding:U owned:U owner:U parallel:U parameter:U parser:U partial:U partition:U passing:U
    password:U placing:R plans:U policy:U position:C preceding:U precision:C:as prepare:U prepared:U preserve:U
    primary:R prior:U privileges:U procedural:U procedure:U procedures:U program:U publication:U quote:U range:U read:U
    real:C reassign:U recheck:U recursive:U ref:U references:R referencing:U refresh:U reindex:U relative:U release:U
    rename:U repeatable:U replace:U replica:U reset:U restart:U restrict:U return:U returning:R:as returns:U revoke:U
    right:T role:U rollback:U rollup:U routine:U routines:U row:C rows:U rule:U savepoint:U schema:U schemas:U scroll:U
    search:U second:U:as security:U select:R sequence:U sequences:U serializable:U server:U session:U session_user:R
    set:U setof:C sets:U share:U show:U similar:T simple:U skip:U smallint:C snapshot:U some:R sql:U stable:U
    standalone:U start:U statement:U statistics:U stdin:U stdout:U storage:U stored:U strict:U strip:U subscription:U
    substring:C support:U symmetric:R sysid:U system:U table:R tables:U tablesample:T tablespace:U temp:U template:U
    temporary:U text:U then:R ties:U time:C timestamp:C to:R:as trailing:R transaction:U transform:U treat:C trigger:U
    trim:C true:R truncate:U trusted:U type:U types:U uescape:U unbounded:U uncommitted:U unencrypted:U union:R:as
    unique:R unknown:U unlisten:U unlogged:U until:U update:U user:R using:R vacuum:U valid:U validate:U validator:U
    value:U values:C varchar:C variadic:R varying:U:as verbose:T version:U view:U views:U volatile:U when:R where:R:as
    whitespace:U window:R:as with:R:as within:U:as without:U:as work:U wrapper:U write:U xml:U xmlattributes:C
    xmlconcat:C xmlelement:C xmlexists:C xmlforest:C xmlnamespaces:C xmlparse:C xmlpi:C xmlroot:C xmlserialize:C
    xmltable:C year:U:as yes:U zone:U
    """
}
