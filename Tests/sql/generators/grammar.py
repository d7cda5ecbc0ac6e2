"""The values and expression templates of the differential test. In a template, `<type>` stands for an expression of that type."""

# The SQL name of each type, and literals that include its limits.
TYPES = {
    "bool": ("boolean", ["t", "f", "yes", "off"]),
    "int2": ("smallint", ["0", "1", "-1", "2", "7", "-13", "100", "32767", "-32768"]),
    "int4": ("integer", ["0", "1", "-1", "2", "3", "5", "-4", "42", "1000", "65536", "2147483647", "-2147483648"]),
    "int8": ("bigint", ["0", "1", "-1", "3", "99", "4294967296", "9223372036854775807", "-9223372036854775808"]),
    "float4": ("real", ["0", "-0", "1.5", "-2.25", "0.1", "100", "1e10", "3.4e38", "1e-30", "NaN", "Infinity", "-Infinity"]),
    "float8": ("double precision", ["0", "0.5", "2.5", "-3.5", "0.1", "42", "123456.789", "1e15", "1e300", "1e-300", "NaN", "Infinity"]),
    "numeric": ("numeric", ["0", "0.00", "1", "1.50", "-2.5", "0.001", "3.14159", "42", "99999.99999", "-123456789012345678901234.5678",
                            "1e-20", "NaN", "Infinity", "-Infinity"]),
    "text": ("text", ["", " ", "a", "b", "abc", "Hello World", "  padded  ", "a,b,,c", "héllo", "日本語", "42", "-1.5", "it''s", "a\\b",
                      "50%_", "2020-02-29", "true", "[1, 2]", "{1,2}", "line\nbreak", "\"q\""]),
    "varchar": ("varchar(8)", ["", "a", "abc", "abc ", "ÄÖ", "12"]),
    "char": ("char(4)", ["", "a", "abc", "ab  ", " x", "12"]),
    "bytea": ("bytea", ["", "\\x00", "\\x00ff", "abc", "\\xdeadbeef", "a\\\\b\\001"]),
    "date": ("date", ["2000-01-01", "1999-12-31", "2020-02-29", "2021-01-03", "2024-03-31", "1970-01-01", "0001-01-01", "0044-03-15 BC",
                      "9999-12-31", "infinity", "-infinity"]),
    "time": ("time", ["00:00", "12:34:56.789", "23:59:59.999999", "24:00:00", "01:02:03"]),
    "timestamp": ("timestamp", ["2000-01-01 00:00", "2020-02-29 12:34:56.789", "1969-12-31 23:59:59.999999", "2024-01-31 08:00",
                                "2021-03-14 02:30", "0001-01-01 00:00 BC", "infinity", "-infinity"]),
    "timestamptz": ("timestamptz", ["2000-01-01 00:00+00", "2020-02-29 12:34:56.789+05:30", "2021-11-07 01:30-08", "1900-06-01 12:00Z",
                                    "2021-03-28 01:00 Europe/Berlin", "infinity", "-infinity"]),
    "interval": ("interval", ["0", "1 day", "24 hours", "1 mon", "30 days", "-1 year 2 mons", "1 year 2 mons 3 days 04:05:06.789",
                              "-00:00:01.5", "1 day -1 hour", "P1Y2M3DT4H", "1.5 weeks", "100 years ago"]),
    "uuid": ("uuid", ["00000000-0000-0000-0000-000000000000", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "{FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF}"]),
    "json": ("json", ["null", "1", "\"a\"", "[]", "{}", "[1, \"a\",null, [2.50]]", "{\"b\":1, \"a\": {\"a\": [1,2]}, \"b\": null}",
                      "{\"abc\": \"\\u00e9\\n\"}"]),
    "jsonb": ("jsonb", ["null", "true", "1", "1.0", "\"a\"", "[]", "{}", "[1, \"a\", null, [2.50]]", "[\"a\", \"b\"]", "{\"a\": 1}",
                        "{\"abc\": 1e2, \"a\": {\"a\": [1, 2], \"b\": null}, \"b\": \"x\"}"]),
    "ints": ("integer[]", ["{}", "{1}", "{1,2,3}", "{3,NULL,1}", "{2,2}"]),
    "texts": ("text[]", ["{}", "{a}", "{a,b}", "{a,0}", "{\"a b\",NULL,\"\",\"NULL\"}", "{abc,\"x\\\"y\"}"]),
}
ORDERED = [name for name in TYPES if name != "json"]
NUMBERS = ["int2", "int4", "int8", "float4", "float8", "numeric"]

# Placeholders that stand for one of several constants.
CHOICES = {
    "small": ["0", "1", "2", "3", "5", "-1", "-2"],
    "comparison": ["=", "<>", "<", "<=", ">", ">="],
    "arithmetic": ["+", "-", "*", "/"],
    "field": ["year", "month", "day", "hour", "minute", "second", "milliseconds", "microseconds", "epoch", "dow", "isodow", "doy", "week",
              "quarter", "decade", "century", "millennium", "isoyear"],
    "unit": ["'year'", "'quarter'", "'month'", "'week'", "'day'", "'hour'", "'minute'", "'second'", "'decade'", "'century'"],
    "zone": ["'UTC'", "'America/New_York'", "'Asia/Kolkata'", "'Europe/Berlin'"],
    "like": ["'a%'", "'%b%'", "'_'", "'%'", "''", "'h_llo%'", "'50\\%\\_'", "'%C'"],
    "regex": ["'a'", "'^[a-z]+$'", "'(l+)(o)'", "'\\d+'", "'\\s'", "'^$'", "'[,.]'"],
    "format": ["'YYYY-MM-DD HH24:MI:SS'", "'Dy, DD Mon YY'", "'FMMonth FMDD, HH12 AM'", "'IYYY-IW Q MS US'"],
    "digits": ["'FM999,990.00'", "'999.99'", "'0000'", "'S99999'", "'9G999D9MI'", "'FM9999.99'"],
    "encoding": ["'hex'", "'base64'", "'escape'"],
    "key": ["'a'", "'b'", "'abc'"],
}

TEMPLATES = {
    "bool": [
        "<bool> and <bool>", "<bool> or <bool>", "not <bool>", "<any> is null", "<any> is not null", "<bool> is true",
        "<bool> is not false", "<bool> is unknown", "<number> <comparison> <number>", "<date> <comparison> <timestamp>",
        "<timestamp> <comparison> <timestamptz>", "<char> <comparison> <text>", "<varchar> <comparison> <char>", "<text> like <like>",
        "<text> not ilike <like>", "<char> like <like>", "<text> ~ <regex>", "<text> !~* <regex>", "<text> similar to '(a|b)%'",
        "starts_with(<text>, <text>)", "<jsonb> @> <jsonb>", "<jsonb> <@ <jsonb>", "<jsonb> ? <key>", "<jsonb> ?| <texts>",
        "(<jsonb> -> <key> ->> <key>) = <text>", "(<jsonb> #>> '{a,a,1}')::numeric <comparison> <numeric>",
        "<jsonb> ?& <texts>", "<ints> @> <ints>", "<ints> && <ints>", "<texts> <@ <texts>", "<int4> <comparison> any(<ints>)",
        "<int4> <comparison> all(<ints>)", "<text> = any(<texts>)", "(<int4>, <text>) <comparison> (<int4>, <text>)", "isfinite(<date>)",
        "<int4>::boolean", "<number> between <number> and <number>", "<number> not in (<number>, <number>)"],
    "int2": ["<int2> <arithmetic> <int2>", "<int2> % <int2>", "- <int2>", "abs(<int2>)", "<int2> & <int2>", "<number>::smallint"],
    "int4": [
        "<int4> <arithmetic> <int4>", "<int4> <arithmetic> <int2>", "<int4> % <int4>", "- <int4>", "abs(<int4>)", "<int4> | <int4>",
        "<int4> # <int4>", "~ <int4>", "<int4> << 2", "<int4> >> 3", "gcd(<int4>, <int4>)", "lcm(<int4>, <int4>)", "<number>::integer",
        "<text>::integer", "<bool>::integer", "length(<text>)", "length(<char>)", "octet_length(<text>)", "length(<bytea>)",
        "position(<text> in <text>)", "ascii(<text>)", "<date> - <date>", "cardinality(<ints>)", "array_length(<texts>, 1)",
        "array_position(<ints>, <int4>)", "(<ints>)[<small>]", "jsonb_array_length(<jsonb>)", "json_array_length(<json>)",
        "scale(<numeric>)", "get_byte(<bytea>, <small>)", "<jsonb>::integer", "num_nulls(<any>, <any>)"],
    "int8": ["<int8> <arithmetic> <int8>", "<int4> <arithmetic> <int8>", "<int8> % <int4>", "- <int8>", "abs(<int8>)", "<number>::bigint",
             "<int8> & <int8>"],
    "float4": ["<float4> <arithmetic> <float4>", "- <float4>", "abs(<float4>)", "<number>::real"],
    "float8": [
        "<float8> <arithmetic> <number>", "<float4> <arithmetic> <int4>", "<number>::float8", "<text>::float8", "sqrt(<float8>)",
        "round(<float8>)", "floor(<float8>)", "ceil(<float8>)", "trunc(<float8>)", "sign(<float8>)", "exp(<float8>)", "ln(<float8>)",
        "power(<float8>, <small>)", "<int4> ^ 2", "sin(<float8>)", "atan2(<float8>, <float8>)", "degrees(<float8>)",
        "date_part('<field>', <timestamp>)", "round(<int4>)"],
    "numeric": [
        "<numeric> <arithmetic> <numeric>", "<numeric> <arithmetic> <int8>", "<numeric> % <numeric>", "- <numeric>", "abs(<numeric>)",
        "round(<numeric>)", "round(<numeric>, <small>)", "trunc(<numeric>, <small>)", "floor(<numeric>)", "ceil(<numeric>)",
        "sign(<numeric>)", "div(<numeric>, <numeric>)", "sqrt(<numeric>)", "ln(<numeric>)", "log(<numeric>)", "power(<numeric>, <small>)",
        "exp(<small>::numeric / 3)", "trim_scale(<numeric>)", "<number>::numeric", "<number>::numeric(10, 2)", "<text>::numeric",
        "extract(<field> from <timestamp>)", "extract(<field> from <timestamptz>)", "extract(<field> from <date>)",
        "extract(<field> from <interval>)", "extract(<field> from <time>)"],
    "text": [
        "<text> || <text>", "<text> || <number>", "<char> || <varchar>", "<any>::text", "<any>::text", "upper(<text>)", "lower(<text>)",
        "initcap(<text>)", "reverse(<text>)", "md5(<text>)", "substr(<text>, <small>)", "substring(<text> from <small> for <small>)",
        "substring(<text> from <regex>)", "left(<text>, <small>)", "right(<text>, <small>)", "lpad(<text>, <small>, <text>)",
        "rpad(<text>, 8)", "trim(<text>)", "trim(leading <text> from <text>)", "rtrim(<text>, <text>)", "repeat(<text>, <small>)",
        "replace(<text>, <text>, <text>)", "translate(<text>, <text>, <text>)", "split_part(<text>, ',', <small>)",
        "overlay(<text> placing <text> from <small>)", "concat(<any>, <any>)", "concat_ws(<text>, <any>, <any>)",
        "format('%s %L %I', <any>, <any>, <text>)", "quote_ident(<text>)", "quote_literal(<text>)", "quote_nullable(<text>)",
        "regexp_replace(<text>, <regex>, '<\\&>', 'g')", "encode(<bytea>, <encoding>)", "to_hex(<int4>)", "to_char(<timestamp>, <format>)", "to_char(<int4>, <digits>)",
        "to_char(<int2> / 7.0, <digits>)",
        "<json> ->> <key>", "<jsonb> ->> <small>", "<jsonb> #>> <texts>", "jsonb_typeof(<jsonb>)",
        "json_typeof(<json>)", "jsonb_pretty(<jsonb>)", "array_to_string(<texts>, <text>)", "array_to_string(<ints>, ',', '*')",
        "(<texts>)[<small>]", "pg_typeof(<any>)::text", "row(<any>, <any>)::text"],
    "varchar": ["<any>::varchar(3)", "<text>::varchar"],
    "char": ["<text>::char(5)", "<number>::char(2)"],
    "bytea": ["<bytea> || <bytea>", "substr(<bytea>, <small>, 2)", "sha256(<bytea>)", "convert_to(<text>, 'UTF8')", "<text>::bytea",
              "decode(encode(<bytea>, 'base64'), 'base64')"],
    "date": ["<date> + <int2>", "<date> - <small>", "<timestamp>::date", "<timestamptz>::date", "<date>::text::date",
             "make_date(2020, <small>, 28)"],
    "time": ["<time> + <interval>", "<time> - <interval>", "<timestamp>::time", "<time>::time(2)", "make_time(<small>, 30, 1.5)"],
    "timestamp": [
        "<timestamp> + <interval>", "<timestamp> - <interval>", "<date> + <interval>", "<date> + <time>", "date_trunc(<unit>, <timestamp>)",
        "<timestamptz> at time zone <zone>", "<date>::timestamp", "<timestamptz>::timestamp", "<timestamp>::timestamp(1)",
        "<timestamp>::text::timestamp"],
    "timestamptz": ["<timestamptz> + <interval>", "<timestamptz> - <interval>", "<timestamp> at time zone <zone>", "to_timestamp(<int4>)",
                    "date_trunc(<unit>, <timestamptz>)", "<date>::timestamptz", "<timestamptz>::text::timestamptz"],
    "interval": [
        "<interval> + <interval>", "<interval> - <interval>", "- <interval>", "<interval> * <small>", "<interval> * 1.5", "<interval> / 7",
        # PostgreSQL 15 has no infinite intervals. newer_forms.py has the other differences.
        "nullif(nullif(<timestamp>, 'infinity'), '-infinity') - nullif(nullif(<timestamp>, 'infinity'), '-infinity')",
        "<time> - <time>", "justify_days(<interval>)", "justify_hours(<interval>)",
        "justify_interval(<interval>)", "date_trunc(<unit>, <interval>)", "<interval>::text::interval",
        "age(date '2020-03-31' + <int2>, timestamp '2000-02-29 12:00')", "make_interval(<small>, <small>, 0, <small>)"],
    "uuid": ["md5(<text>)::uuid", "<uuid>::text::uuid"],
    "json": ["to_json(<any>)", "<json> -> <key>", "<json> -> <small>", "<json> #> <texts>", "json_build_array(<any>, <any>)",
             "json_build_object(<key>, <any>)", "<jsonb>::json", "row_to_json(row(<any>, <any>))", "json_strip_nulls(<json>)"],
    "jsonb": [
        "to_jsonb(<any>)", "<jsonb> -> <key>", "<jsonb> -> <small>", "<jsonb> #> <texts>", "<jsonb> || <jsonb>", "<jsonb> - <key>::text",
        "<jsonb> - <small>", "<jsonb> #- <texts>", "jsonb_set(<jsonb>, <texts>, <jsonb>)", "jsonb_build_object(<key>, <any>, <key>, <any>)",
        "jsonb_build_array(<any>)", "jsonb_strip_nulls(<jsonb>)", "<json>::jsonb", "<text>::jsonb"],
    "ints": ["array[<int4>, <int4>]", "<ints> || <ints>", "<ints> || <int4>", "array_prepend(<int4>, <ints>)", "(<ints>)[<small>:<small>]",
             "array_remove(<ints>, <int4>)", "array_replace(<ints>, <int4>, <int4>)", "array_positions(<texts>, <text>)",
             "array[<numeric>]::integer[]", "array(select generate_series(<small>, <small>))"],
    "texts": ["array[<text>, <text>]", "array_cat(<texts>, <texts>)", "array_append(<texts>, <text>)", "string_to_array(<text>, <text>)",
              "regexp_split_to_array(<text>, <regex>)", "regexp_match(<text>, <regex>)", "<ints>::text[]", "<texts>::text::text[]"],
}

# Templates for any type. `<same>` is the type of the result.
GENERIC = ["coalesce(<same>, <same>)", "case when <bool> then <same> else <same> end", "case <int4> when <int4> then <same> end"]
# Templates for types with an order.
GENERIC_ORDERED = ["nullif(<same>, <same>)", "greatest(<same>, <same>)", "least(<same>, <same>)"]
# Predicates on any type with an order. `<same>` is that type.
PREDICATES = ["<same> <comparison> <same>", "<same> <comparison> <same>", "<same> is distinct from <same>", "<same> in (<same>, <same>)",
              "<same> between <same> and <same>"]

# Aggregates whose result does not depend on the order of their input.
AGGREGATES = [
    "count(*)", "count(<any>)", "count(distinct <ordered>)", "sum(<int2>)", "sum(<int4>)", "sum(<int8>)", "sum(<numeric>)", "avg(<int4>)",
    "avg(<numeric>)", "sum(<interval>)", "avg(<interval>)", "min(<int4>)", "max(<int8>)", "min(<text>)", "max(<date>)", "min(<time>)",
    "max(<timestamptz>)", "bool_and(<bool>)", "bool_or(<bool>)", "bit_or(<int4>)", "stddev(<int2>)", "var_pop(<int4>)",
    "sum(<int2>::float8)"]
# Aggregates that need ORDER BY. `{order}` is the place for it.
ORDERED_AGGREGATES = ["string_agg(<text>, ',' {order})", "array_agg(<int4> {order})", "array_agg(<date> {order})", "json_agg(<any> {order})",
                      "jsonb_agg(<any> {order})", "jsonb_object_agg(<key>, <any> {order})"]
WINDOW_FUNCTIONS = ["row_number()", "rank()", "dense_rank()", "percent_rank()", "cume_dist()", "ntile(3)", "lag(<any>)",
                    "lead(<int4>, <small>, 0)", "first_value(<any>)", "last_value(<any>)", "nth_value(<any>, 2)"]
FRAMES = ["", "", "rows between 1 preceding and 1 following", "rows between 2 following and unbounded following", "rows 2 preceding",
          "range between unbounded preceding and unbounded following", "groups between 1 preceding and current row exclude current row"]
SET_FUNCTIONS = ["generate_series(<small>, <small>)", "unnest(<ints>)", "unnest(<texts>)", "jsonb_array_elements(jsonb_build_array(<any>))",
                 "jsonb_object_keys(<jsonb>)", "regexp_split_to_table(<text>, <regex>)", "json_array_elements_text(<json>)",
                 "generate_series(timestamp '2020-01-31', '2020-05-01', '1 mon')"]
