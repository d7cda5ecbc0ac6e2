import FSSQLTypes

/// The functions that may run on the event loop. A statement moves to a worker thread before it calls any other (`WorkCounter`).
///
/// A bounded function takes a time that is about linear in the size of its arguments, or else checks for interrupts as it goes. Its
/// result is not much larger than its arguments, unless it counts that work.
///
/// It blocks only by waiting for the node or by sleeping in `SessionHost`. A new
/// function is unbounded until it is listed here, which costs two switches of threads for a statement that calls it.
enum BoundedFunctions {
  /// The names of which every signature is bounded. Never iterated.
  private static let names = set(
    """
    = <> < <= > >= + - * / % @ & | # << >> || ^@ ~~ !~~ ~~* !~~* -> ->> #> #>> ? @> <@
    <<= >>= abbrev broadcast family host masklen network inet_client_addr
    abs ceil ceiling div floor mod round sign trunc num_nonnulls num_nulls
    ascii bit_length btrim char_length character_length chr gen_random_uuid initcap left length like_escape lower ltrim
    hashtext hashtextextended md5 octet_length position right rtrim split_part starts_with strpos substr to_hex upper
    age clock_timestamp date_part extract isfinite make_date make_interval make_time make_timestamp now
    statement_timestamp to_timestamp transaction_timestamp date_bin date_trunc timezone to_char to_date
    array_append array_cat array_length array_lower array_position array_prepend array_upper cardinality
    daterange int4range int8range isempty lower_inc lower_inf numrange tsrange tstzrange upper_inc upper_inf -|- &< &>
    generate_series unnest jsonb_array_length jsonb_typeof row_to_json to_json to_jsonb array_to_json json_typeof ?| ?& #-
    json_build_array json_build_object jsonb_build_array jsonb_build_object jsonb_insert jsonb_set jsonb_strip_nulls
    jsonb_array_elements jsonb_array_elements_text jsonb_each jsonb_each_text jsonb_object_keys
    jsonb_extract_path jsonb_extract_path_text concat concat_ws replace reverse
    json_agg_strict json_object_agg_strict json_object_agg_unique json_object_agg_unique_strict
    jsonb_agg_strict jsonb_object_agg_strict jsonb_object_agg_unique jsonb_object_agg_unique_strict
    array_agg json_agg json_object_agg jsonb_agg jsonb_object_agg string_agg
    avg bool_and bool_or count every max min sum dense_rank rank row_number
    current_database current_schema current_setting current_user pg_backend_pid pg_is_in_recovery session_user version
    collation_key collation_pair collation_value
    icount idx intset ltree2text nlevel subltree subpath text2ltree binary_quantize l2_norm l2_normalize subvector vector_dims vector_norm
    any_value date_add date_subtract to_bin to_oct crc32 crc32c uuidv4 uuidv7 uuid_extract_timestamp uuid_extract_version
    hashint2 hashint4 hashint8 hashint2extended hashint4extended hashint8extended uuid_hash uuid_hash_extended
    currval lastval nextval pg_notify pg_sleep pg_trigger_depth
    """)

  /// The names that are bounded if no argument is a text, a name or a `numeric`. Never iterated.
  private static let namesForSmallValues = set("~ ^ cbrt exp gcd lcm ln log log10 pow power sqrt")

  private static func set(_ text: String) -> Set<String> {
    Set(text.split(whereSeparator: \.isWhitespace).map(String.init))
  }

  static func contains(_ name: String, _ parameters: [SQLType]) -> Bool {
    switch name {
    // The other signatures take a regular expression.
    case "substring": parameters.contains(.int4)
    case "point", CheckedComparisons.isDistinctName: true
    case _ where (parameters.first == .point || parameters.first == .cube) && name.utf8.allSatisfy(\.isPunctuation):
      true
    case "&&":
      parameters.first?.isPolymorphicRange == true || parameters.first == .anyArray || parameters.first == .int4Array
    case "random": !parameters.contains(.numeric)
    // The operator of pg_trgm.
    case "%": !parameters.contains(.text)
    case _ where namesForSmallValues.contains(name):
      !parameters.contains { [.text, .bpchar, .name, .citext, .numeric].contains($0) }
    default: names.contains(name) || name.hasPrefix("pg_advisory_") || name.hasPrefix("pg_try_advisory_")
    }
  }
}
