import FSSQLBuiltins

extension PostgresBuiltins {
  /// The functions of PostgreSQL 16 to 19 that FileStore has. Unlike the other built-in ones, they give way to a user's function with
  /// the same name, because applications for PostgreSQL 15 define many of them.
  package static let newerFunctions = PostgresRows.read(newerFunctionRows, as: PostgresFunction.init)

  /// In the form of the generated rows.
  private static let newerFunctionRows = """
    4549;unicode_version;f;i;s;t;f;f;1;0;25;0;;
    6105;unicode_assigned;f;i;s;t;f;f;1;0;16;0;;25
    6210;pg_input_is_valid;f;s;s;t;f;f;1;0;16;0;;25,25
    6211;pg_input_error_info;f;s;s;t;f;f;1;0;2249;0;;25:i:value,25:i:type_name,25:o:message,25:o:detail,25:o:hint,25:o:sql_error_code
    6212;random_normal;f;v;r;t;f;f;1;0;701;0;;701:i:mean:0,701:i:stddev:1
    6215;array_shuffle;f;v;s;t;f;f;1;0;2277;0;;2277
    6216;array_sample;f;v;s;t;f;f;1;0;2277;0;;2277,23
    6219;erf;f;i;s;t;f;f;1;0;701;0;;701
    6220;erfc;f;i;s;t;f;f;1;0;701;0;;701
    6221;date_add;f;s;s;t;f;f;1;0;1184;0;;1184,1186
    6222;date_add;f;i;s;t;f;f;1;0;1184;0;;1184,1186,25
    6223;date_subtract;f;s;s;t;f;f;1;0;1184;0;;1184,1186
    6273;date_subtract;f;i;s;t;f;f;1;0;1184;0;;1184,1186,25
    6274;generate_series;f;i;s;t;f;t;1;1000;1184;0;;1184,1184,1186,25
    6276;json_agg_strict;a;s;s;f;f;f;1;0;114;0;;2283
    6280;json_object_agg_strict;a;s;s;f;f;f;1;0;114;0;;2276,2276
    6281;json_object_agg_unique;a;s;s;f;f;f;1;0;114;0;;2276,2276
    6282;json_object_agg_unique_strict;a;s;s;f;f;f;1;0;114;0;;2276,2276
    6284;jsonb_agg_strict;a;s;s;f;f;f;1;0;3802;0;;2283
    6288;jsonb_object_agg_strict;a;i;s;f;f;f;1;0;3802;0;;2276,2276
    6289;jsonb_object_agg_unique;a;i;s;f;f;f;1;0;3802;0;;2276,2276
    6290;jsonb_object_agg_unique_strict;a;i;s;f;f;f;1;0;3802;0;;2276,2276
    6291;any_value;a;i;s;f;f;f;1;0;2283;0;;2283
    6311;system_user;f;s;s;t;f;f;1;0;25;0;;
    6315;pg_basetype;f;s;s;t;f;f;1;0;2206;0;;2206
    6317;to_regtypemod;f;s;s;t;f;f;1;0;23;0;;25
    6330;to_bin;f;i;s;t;f;f;1;0;25;0;;23
    6331;to_bin;f;i;s;t;f;f;1;0;25;0;;20
    6332;to_oct;f;i;s;t;f;f;1;0;25;0;;23
    6333;to_oct;f;i;s;t;f;f;1;0;25;0;;20
    6334;timezone;f;s;s;t;f;f;1;0;1114;0;;1184
    6335;timezone;f;s;s;t;f;f;1;0;1184;0;;1114
    6336;timezone;f;s;s;t;f;f;1;0;1266;0;;1266
    6338;jsonb_populate_record_valid;f;s;s;f;f;f;1;0;16;0;;2283,3802
    6339;random;f;v;r;t;f;f;1;0;23;0;;23:i:min,23:i:max
    6340;random;f;v;r;t;f;f;1;0;20;0;;20:i:min,20:i:max
    6341;random;f;v;r;t;f;f;1;0;1700;0;;1700:i:min,1700:i:max
    6342;uuid_extract_timestamp;f;i;s;t;t;f;1;0;1184;0;;2950
    6343;uuid_extract_version;f;i;s;t;t;f;1;0;21;0;;2950
    6362;pg_restore_relation_stats;f;v;u;f;f;f;1;0;16;2276;;2276:v:kwargs
    6363;pg_restore_attribute_stats;f;v;u;f;f;f;1;0;16;2276;;2276:v:kwargs
    6364;crc32;f;i;s;t;t;f;1;0;20;0;;17
    6365;crc32c;f;i;s;t;t;f;1;0;20;0;;17
    6381;array_reverse;f;i;s;t;f;f;1;0;2277;0;;2277
    6382;reverse;f;i;s;t;f;f;1;0;17;0;;17
    6383;gamma;f;i;s;t;f;f;1;0;701;0;;701
    6384;lgamma;f;i;s;t;f;f;1;0;701;0;;701
    6388;array_sort;f;i;s;t;f;f;1;0;2277;0;;2277
    6389;array_sort;f;i;s;t;f;f;1;0;2277;0;;2277:i:array,16:i:descending
    6390;array_sort;f;i;s;t;f;f;1;0;2277;0;;2277:i:array,16:i:descending,16:i:nulls_first
    6397;pg_clear_relation_stats;f;v;u;f;f;f;1;0;2278;0;;25:i:schemaname,25:i:relname
    6398;pg_clear_attribute_stats;f;v;u;f;f;f;1;0;2278;0;;25:i:schemaname,25:i:relname,25:i:attname,16:i:inherited
    6413;hashbytea;f;i;s;t;f;f;1;0;23;0;;17
    6414;hashbyteaextended;f;i;s;t;f;f;1;0;20;0;;17,20
    6415;hashdate;f;i;s;t;f;f;1;0;23;0;;1082
    6416;hashdateextended;f;i;s;t;f;f;1;0;20;0;;1082,20
    6417;hashbool;f;i;s;t;f;f;1;0;23;0;;16
    6418;hashboolextended;f;i;s;t;f;f;1;0;20;0;;16,20
    6419;hashxid;f;i;s;t;f;f;1;0;23;0;;28
    6420;hashxidextended;f;i;s;t;f;f;1;0;20;0;;28,20
    6421;hashxid8;f;i;s;t;f;f;1;0;23;0;;5069
    6422;hashxid8extended;f;i;s;t;f;f;1;0;20;0;;5069,20
    6423;hashcid;f;i;s;t;f;f;1;0;23;0;;29
    6424;hashcidextended;f;i;s;t;f;f;1;0;20;0;;29,20
    6425;timestamptz_hash;f;i;s;t;f;f;1;0;23;0;;1184
    6426;timestamptz_hash_extended;f;i;s;t;f;f;1;0;20;0;;1184,20
    6428;uuidv4;f;v;s;t;f;f;1;0;2950;0;;
    6429;uuidv7;f;v;s;t;f;f;1;0;2950;0;;
    6430;uuidv7;f;v;s;t;f;f;1;0;2950;0;;1186:i:shift
    6512;pg_restore_extended_stats;f;v;u;f;f;f;1;0;16;2276;;2276:v:kwargs
    6513;pg_clear_extended_stats;f;v;u;f;f;f;1;0;2278;0;;25:i:schemaname,25:i:relname,25:i:statistics_schemaname,25:i:statistics_name,16:i:inherited
    """
}
