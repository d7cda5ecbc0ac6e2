"""Random expressions of the special-purpose types and functions, for the differential generator. They need the extension hstore, and no table."""

import re

LITERALS = {
    "inet": ["0.0.0.0/0", "10.1.2.3/8", "10.1.2.3", "10.0.0.0/9", "10.128.0.1/8", "255.255.255.255", "192.168/16", "::", "::1/0",
             "::ffff:1.2.3.4/120", "2001:DB8::8:1/33", "2001:db8:0:0:1::1", "ffff::/1"],
    "cidr": ["10", "10.1", "128", "192.168.1", "224", "240", "0/0", "10.1.2.128/25", "0xA0", "2001:db8::/32", "1::/16", "1:2::/64", "::/0"],
    "macaddr": ["08:00:2b:01:02:03", "8-0-2B-1-2-4", "ffffff:000001", "0800.2b01.0203", "000000000000"],
    "macaddr8": ["08:00:2b:01:02:03", "08002b01:02030405", "0800.2bff.fe01.0204", "FFFFFFFFFFFFFFFF"],
    "timetz": ["00:00+14", "24:00-15:59", "12:00+01", "11:00Z", "4:05:06.789 pm PST", "23:59:59.999999+05:30:15", "040506-08",
               "2021-07-01 01:02 Europe/Paris", "allballs"],
    "varbit": ["", "0", "1", "10", "0101", "1100", "xF", "b100000001", "xDEADBEEF"],
    "money": ["0", "$1,234.565", "(7.5)", "-0.01", "19.99-", "1000000", "92233720368547758.07"],
    "pg_lsn": ["0/0", "0/ff", "16/B374D848", "80000000/0", "FFFFFFFF/FFFFFFFF"],
    "tid": ["(0,0)", "(0,65535)", " (1, 2)", "(-1,1)", "(2147483648,1)"],
    "xid8": ["0", "010", "0x1f", "13", "4294967297", "9223372036854775808", "-1"],
    "xid": ["0", "3", "010", "8", "4294967295", "-1"],
    "cid": ["0", "8", "0x8"],
    "pg_snapshot": ["12:13:", "12:16:13,13,15", "1:9223372036854775809:8,4294967297"],
    "txid_snapshot": ["1:1:", "2:33:3,24"],
    "aclitem": ["=r/admin", "admin=wr*/admin", "user admin=r/admin", '"pg_monitor"=/admin', " admin =arwdDxt*/pg_monitor"],
    "hstore": ["", "a=>1", "b => NULL, a=>1, a=>2", r'"a\"b"=>"NULL", aa=>t,', "é=>-1.5e3,b=>01"],
    "text": ["a", "b", "aa", ""],
    "texts": ["{}", "{a}", "{b,a}", "{a,NULL}", "{{a,1},{b,2}}"],
    "int4": ["0", "1", "2", "3", "-1", "8", "24", "33"],
    "float8": ["0", "0.5", "-2.5", "1e30"],
    "numeric": ["0", "1.005", "-0.5", "4096"],
    "timestamp": ["2000-01-01", "2020-02-29 12:34:56.789", "2020-02-29 13:00", "2021-01-03 23:59:59", "0044-03-15 BC"],
    "varchar": ["", "abcabc", "a,b,,c", "Ab.\"c D\"", "a\u0308\ufb01", r"d\0061t\+000061"],
    "interval": ["1 hour", "-9:30", "0.5 seconds"],
    "jsonb": ['1.5', 'null', '"ab"', '[]', '[1, "2", [3, -4.5], null]', '{"a": 1, "b": [1, 2, {"a": "Ab"}]}', '[{"a": 2}, {"b": true}, {}]',
              '{"a": {"a": [0], "b": "a\\nb"}}', '["2020-02-29", "2020-02-29T01:00:00+01", "2020-02-29 00:00:00.5", "01:02:03", "1:02:03-8:30"]'],
}
ORDERED = ["inet", "cidr", "macaddr", "macaddr8", "timetz", "varbit", "money", "pg_lsn", "tid", "xid8"]

# {name} stands for a literal of a type, or for a production of PRODUCTIONS. {T} is the same ordered type throughout.
EXPRESSIONS = """
    {T}; {T}::text; {T} < {T}; {T} = {T}; array[{T}, {T}]; to_json({T}); greatest({T}, {T})
    (select array_agg(distinct v order by v) from unnest(array[{T}, {T}, {T}, {T}, {T}]) v)
    {inet} << {cidr}; {inet} <<= {inet}; {cidr} >> {inet}; {inet} >>= {cidr}; {inet} && {inet}; ~ {inet}; {inet} & {inet}; {inet} | {cidr}
    {inet} + {int4}; {inet} - {int4}; {inet} - {inet}; {inet}::cidr; abbrev({cidr}); abbrev({inet}); broadcast({inet}); family({inet})
    host({inet}); hostmask({inet}); netmask({cidr}); masklen({inet}); inet_merge({inet}, {inet}); set_masklen({cidr}, {int4})
    trunc({macaddr}); ~ {macaddr8}; {macaddr} & {macaddr}; {macaddr8}::macaddr; macaddr8_set7bit({macaddr})
    {timetz} + {interval}; {timetz} - {interval}; date '2020-02-29' + {timetz}; {timetz}::time; {timetz}::timetz(1)
    {timetz} at time zone {interval}; {timetz}::time at time zone 'JST'; extract(epoch from {timetz}); date_part('timezone_minute', {timetz})
    ({timetz}, {timetz}) overlaps ({timetz}, {timetz})
    {varbit} || {varbit}; {varbit}::bit(4) # B'0110'; {varbit} & {varbit}; ~ {varbit}; {varbit} << {int4}; {varbit} >> {int4}
    {varbit}::varbit(3); {varbit}::bit(32)::int4; {int4}::bit(5); {int4}::bit(70); position({varbit} in {varbit}); bit_count({varbit})
    substring({varbit}, {int4}, {int4}); overlay({varbit} placing {varbit} from {int4}); set_bit({varbit}, {int4}, 1); octet_length({varbit})
    {money} + {money}; {money} * {float8}; {int4} * {money}; {money} / {int4}; {money} / {money}; {money}::numeric; {numeric}::money
    cash_words({money}); {pg_lsn} - {pg_lsn}; {pg_lsn} + {numeric}; {pg_lsn} - {numeric}
    {xid} = {xid}; {xid} <> {xid8}::xid; {xid} = abs({int4}); {cid} = {cid}; to_json({xid}); {pg_snapshot}::text; xidsend({xid}); tidsend({tid})
    (select count(distinct v::text) from (select distinct v from unnest(array[{xid}, {xid}, {xid}]) v) s); pg_snapshot_send({pg_snapshot})
    pg_snapshot_xmax({pg_snapshot}); array(select pg_snapshot_xip({pg_snapshot})); pg_visible_in_snapshot({xid8}, {pg_snapshot})
    txid_snapshot_xmin({txid_snapshot}); txid_visible_in_snapshot({int4}, {txid_snapshot})
    {aclitem}::text; {aclitem} = {aclitem}; array[{aclitem}, {aclitem}] @> {aclitem}; to_json({aclitem})
    {hstore} -> {text}; {hstore} -> {texts}; {hstore} ? {text}; {hstore} ?| {texts}; {hstore} ?& {texts}; {hstore} @> {hstore}
    ({hstore} || {hstore})::text; ({hstore} - {hstore})::text; ({hstore} - {texts})::text; slice({hstore}, {texts})::text; %# {hstore}
    hstore({texts})::text; hstore({text}, {text})::text; avals({hstore}); hstore_to_json_loose({hstore}); to_jsonb({hstore})
"""
FUNCTIONS = """
    ({timestamp}, {timestamp}) overlaps ({timestamp}, {timestamp}); ({timestamp}, {interval}) overlaps ({timestamp}::date, {interval})
    date_bin({interval}, {timestamp}, {timestamp}); date_trunc('day', {timestamp}::timestamptz, 'Asia/Kolkata')
    make_timestamptz(2020, 3, 29, {int4}, 0, 0.5, 'Europe/Paris'); to_char({interval}, 'HH24:MI:SS.FF2')
    to_char({timestamp}, '{timeformat}'); to_timestamp(to_char({timestamp}, 'IYYY-IW-ID SSSS'), 'IYYY-IW-ID SSSS'); to_date(to_char({timestamp}, 'J'), 'J')
    to_char({numeric}, '{digits}'); to_char({int4}, '{digits}'); to_number({numeric}::text, 'S9999D999')
    regexp_count({varchar}, {text}, {int4}); regexp_instr({varchar}, '(a)(.)', 1, {int4}, 1, 'i', 2); regexp_substr({varchar}, '[a-c]+', {int4})
    regexp_like({varchar}, {text}, 'i'); regexp_replace({varchar}, {text}, '-', 1, {int4}); substring({varchar} similar '%#"b_#"%' escape '#')
    normalize({varchar}, nfkc); {varchar} is nfd normalized; unistr({varchar}); parse_ident({varchar}, false); {varchar} ^@ {text}
    array(select string_to_table({varchar}, ',', {text})); trim_array({texts}, {int4}); min_scale({numeric}); width_bucket({numeric}, 0, 5, {int4})
    jsonb_insert({jsonb}, '{"b",1}', {jsonb}, true); jsonb_set_lax({jsonb}, '{"a"}', null, true, 'delete_key'); jsonb_object({texts})
"""
PATH_EXPRESSIONS = """
    jsonb_path_query_array({jsonb}, '{mode}{value}'); jsonb_path_query_array({jsonb}, '{mode}${step}{step}', silent => true)
    jsonb_path_query_array_tz({jsonb}, '{mode}$[*]{step}', silent => true); {jsonb} @? '{mode}{value}'; {jsonb} @@ '{mode}{test}'
    '{mode}{value}'::jsonpath; jsonb_path_query_first({jsonb}, '({path} - 1).abs()')
"""
PRODUCTIONS = {
    "timeformat": ["Y,YYY BC CC", "FMRM DDth", "IDDD W WW", "J SSSS FF3", "DAY a.m."],
    "digits": ["RN", "9.99EEEE", "9999PR", "FM9999th", "99V99", "SG0999.9", "L9G999"],
    "mode": ["", "lax ", "strict "],
    "value": ["{path}", "{path}", "{path}{step}", "-{path}", "{path} + 1", "2 * ({path} % 2)", "1 / {path}"],
    "path": ["$", "${step}", "${step}", "$[*]"],
    "step": [".a", '."b"', ".*", "[*]", "[0]", "[last]", "[1 to last, 0]", "[$.size() - 1.5]", ".**", ".**{1 to 2}", ".**{LAST}", ".type()",
             ".size()", ".double()", ".floor()", ".ceiling()", ".keyvalue().key", ".datetime()", " ? ({test})", " ? (@ {relation} {item})",
             " ? (@{step} {relation} {item})", " ? (@.datetime() {relation} $[1].datetime())"],
    "test": ["{value} {relation} {item}", "{path} {relation} {path}", "exists({value})", '{path} starts with "a"', "!({test})",
             '{path} like_regex "^a.?b" flag "{flags}"', "({test}) is unknown", "{test} && {test}", "{test} || {test}"],
    "relation": ["==", "!=", "<>", "<", ">="],
    "item": ["1", "2e0", "null", "true", '"ab"'],
    "flags": ["", "i", "s", "mi", "q"],
}


def statement(random):
    """Returns a query of one expression."""
    ordered = random.choice(ORDERED)

    def replace(match):
        name = ordered if match[1] == "T" else match[1]
        if name in PRODUCTIONS:
            return fill(random.choice(PRODUCTIONS[name]))
        value = "null" if random.random() < 0.03 else f"'{random.choice(LITERALS[name])}'"
        return f"{value}::{'text[]' if name == 'texts' else name}"

    def fill(template):
        return re.sub(r"\{(T|[a-z]\w*)\}", replace, template)

    templates = random.choice([EXPRESSIONS, EXPRESSIONS, FUNCTIONS, PATH_EXPRESSIONS])
    return "select " + fill(random.choice(re.split(r"[;\n] *", templates.strip())))
