extension SQLType {
  /// Whether this is a built-in type, or one of an extension, that release 1.1 lacks (`UpgradeGate`).
  package var isNew: Bool { definition == nil && !Self.namesInRelease11.contains((element ?? self).name) }

  /// This list never changes.
  private static let namesInRelease11: Set<String> = [
    "any", "anyarray", "anycompatible", "anycompatiblearray", "anycompatiblemultirange", "anycompatiblenonarray",
    "anycompatiblerange", "anyelement", "anyenum", "anymultirange", "anynonarray", "anyrange", "bit", "bool", "bpchar",
    "bytea", "char", "cidr", "citext", "date", "datemultirange", "daterange", "float4", "float8", "hstore", "inet",
    "int2", "int4", "int4multirange", "int4range", "int8", "int8multirange", "int8range", "interval", "json", "jsonb",
    "jsonpath", "macaddr", "macaddr8", "money", "name", "numeric", "nummultirange", "numrange", "oid", "pg_lsn",
    "record", "refcursor", "regclass", "regconfig", "regdictionary", "regnamespace", "regoper", "regoperator",
    "regproc", "regprocedure", "regrole", "regtype", "text", "time", "timestamp", "timestamptz", "timetz", "trigger",
    "tsmultirange", "tsquery", "tsrange", "tstzmultirange", "tstzrange", "tsvector", "unknown", "uuid", "varbit",
    "varchar", "void",
  ]
}
