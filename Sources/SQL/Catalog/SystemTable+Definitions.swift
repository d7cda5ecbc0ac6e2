// The system tables, with the columns and OIDs that they have in PostgreSQL 15. Node trees and access privileges are text.

extension SystemTable {
  private static let owner = SystemView.roleOID(DatabaseDescriptor.standard.owner)

  private static func columns(of relation: Relation) -> [ColumnDescriptor] {
    func numbered(_ fields: [Field]) -> [ColumnDescriptor] {
      fields.enumerated().map { ColumnDescriptor(id: UInt16($0 + 1), name: $1.name, type: $1.type) }
    }
    switch relation {
    case .table(let table): return table.columns
    case .system(let table): return numbered(table.columns)
    case .sequence: return numbered(SequenceDescriptor.fields)
    case .index(let index, let table):
      return index.columns.enumerated().map { position, key in
        let column = table.columns[table.position(ofColumn: key.id)]
        return ColumnDescriptor(
          id: UInt16(position + 1), name: column.name, type: column.type, modifier: column.modifier)
      }
    }
  }

  private static func collation(_ type: SQLType) -> Datum {
    .int(type == .name ? 950 : (type.element ?? type).category == .string ? 100 : 0)
  }
  private static func storage(_ type: SQLType) -> Datum { .text(type.length > 0 ? "p" : type == .numeric ? "m" : "x") }
  private static func vector(_ values: [Int], of type: SQLType) -> Datum {
    .array(SQLArray(values.map(Datum.integer), of: type, lowerBound: 0))
  }

  private static func classRow(_ relation: Relation) -> Row {
    let (oid, schema, name) = relation.identity
    var row: Row = [
      "oid": .integer(oid), "relname": .text(name), "relnamespace": .integer(schema), "relowner": owner,
      "relfilenode": .integer(oid),
      "reltuples": .float(-1), "relpersistence": .text("p"), "relnatts": .integer(columns(of: relation).count),
      "relispopulated": .bool(true),
      "relreplident": .text("n"),
    ]
    switch relation {
    case .table(let table):
      (row["relkind"], row["relam"], row["relreplident"], row["relowner"]) = (
        .text("r"), .int(2), .text("d"), SystemView.roleOID(table.owner)
      )
      (row["relhasindex"], row["relchecks"]) = (.bool(!table.allIndexes.isEmpty), .integer(table.checks.count))
    case .index(_, let table):
      (row["relkind"], row["relam"], row["relowner"]) = (.text("i"), .int(403), SystemView.roleOID(table.owner))
    case .sequence(let sequence): (row["relkind"], row["relowner"]) = (.text("S"), SystemView.roleOID(sequence.owner))
    case .system: row["relkind"] = .text(oid < 10_000 ? "r" : "v")
    }
    return row
  }

  private static func attributeRow(_ column: ColumnDescriptor, of oid: OID) -> Row {
    [
      "attrelid": .integer(oid), "attname": .text(column.name), "atttypid": .integer(column.type.oid),
      "attstattarget": .int(-1),
      "attlen": .integer(column.type.length), "attnum": .integer(column.id),
      "attndims": .int(column.type.element == nil ? 0 : 1),
      "atttypmod": .integer(column.modifier), "attstorage": storage(column.type), "attcompression": .text(""),
      "attnotnull": .bool(column.isNotNull), "atthasdef": .bool(column.defaultValue != nil && column.identity == nil),
      "attidentity": .text(column.identity == nil ? "" : column.identity == .always ? "a" : "d"),
      "attgenerated": .text(""),
      "attislocal": .bool(true), "attcollation": collation(column.type),
    ]
  }

  private static func indexRow(_ index: IndexDescriptor, of table: TableDescriptor) -> Row {
    let count = Datum.integer(index.columns.count)
    return [
      "indexrelid": .integer(index.oid), "indrelid": .integer(table.oid), "indnatts": count, "indnkeyatts": count,
      "indisunique": .bool(index.isUnique), "indnullsnotdistinct": .bool(!index.nullsAreDistinct),
      "indisprimary": .bool(index.storage == nil),
      "indimmediate": .bool(true), "indisvalid": .bool(true), "indisready": .bool(true), "indislive": .bool(true),
      "indkey": vector(index.columns.map { Int($0.id) }, of: .int2),
      "indcollation": vector(
        index.columns.map { collation(table.columns[table.position(ofColumn: $0.id)].type).index }, of: .oid),
      "indoption": vector(index.columns.map { ($0.isDescending ? 1 : 0) | ($0.nullsFirst ? 2 : 0) }, of: .int2),
    ]
  }

  private static func constraintRows(_ table: TableDescriptor, _ view: SystemView) throws -> [Row] {
    let common: Row = [
      "connamespace": .integer(table.schema), "convalidated": .bool(true), "conrelid": .integer(table.oid),
      "conislocal": .bool(true),
      "confupdtype": .text(" "), "confdeltype": .text(" "), "confmatchtype": .text(" "),
    ]
    let keys = table.allIndexes.compactMap { index in
      index.constraint.map { oid -> Row in
        [
          "oid": .integer(oid), "conname": .text(index.name), "contype": .text(index.storage == nil ? "p" : "u"),
          "conindid": .integer(index.oid),
          "connoinherit": .bool(true), "conkey": .list(index.columns.map { .integer($0.id) }, of: .int2),
        ]
      }
    }
    let checks = try table.checks.map { check -> Row in
      [
        "oid": .integer(check.oid), "conname": .text(check.name), "contype": .text("c"),
        "conbin": .text(try view.display(check.expression, in: table)),
      ]
    }
    return (keys + checks).map { $0.merging(common) { own, _ in own } }
  }

  static let relationTables: [SystemTable] = [
    SystemTable(2615, "pg_namespace", "oid nspname:name nspowner nspacl:_text") { view in
      view.catalog.stored.schemas.map { ["oid": .integer($0.oid), "nspname": .text($0.name), "nspowner": owner] }
    },
    SystemTable(
      1259, "pg_class",
      """
      oid relname:name relnamespace reltype reloftype relowner relam relfilenode reltablespace relpages:int4 reltuples:float4
      relallvisible:int4 reltoastrelid relhasindex:bool relisshared:bool relpersistence:char relkind:char relnatts:int2 relchecks:int2
      relhasrules:bool relhastriggers:bool relhassubclass:bool relrowsecurity:bool relforcerowsecurity:bool relispopulated:bool
      relreplident:char relispartition:bool relrewrite relacl:_text reloptions:_text relpartbound:text
      """
    ) { $0.catalog.relations.map(classRow) },
    SystemTable(
      1249, "pg_attribute",
      """
      attrelid attname:name atttypid attstattarget:int4 attlen:int2 attnum:int2 attndims:int4 atttypmod:int4 attstorage:char
      attcompression:char attnotnull:bool atthasdef:bool atthasmissing:bool attidentity:char attgenerated:char attisdropped:bool
      attislocal:bool attinhcount:int4 attcollation attacl:_text attoptions:_text attfdwoptions:_text
      """
    ) { view in
      view.catalog.relations.flatMap { relation in
        columns(of: relation).map { attributeRow($0, of: relation.identity.oid) }
      }
    },
    SystemTable(2604, "pg_attrdef", "adrelid adnum:int2 adbin:text") { view in
      try view.catalog.tables.flatMap { table in
        try table.columns.filter { $0.identity == nil }.compactMap { column in
          try column.defaultValue.map { text -> Row in
            [
              "adrelid": .integer(table.oid), "adnum": .integer(column.id),
              "adbin": .text(try view.display(text, in: table)),
            ]
          }
        }
      }
    },
    SystemTable(
      2610, "pg_index",
      """
      indexrelid indrelid indnatts:int2 indnkeyatts:int2 indisunique:bool indnullsnotdistinct:bool indisprimary:bool indisexclusion:bool
      indimmediate:bool indisclustered:bool indisvalid:bool indcheckxmin:bool indisready:bool indislive:bool indisreplident:bool
      indkey:int2vector indcollation:oidvector indoption:int2vector indexprs:text indpred:text
      """
    ) { view in view.catalog.tables.flatMap { table in table.allIndexes.map { indexRow($0, of: table) } } },
    SystemTable(
      2606, "pg_constraint",
      """
      oid conname:name connamespace contype:char condeferrable:bool condeferred:bool convalidated:bool conrelid contypid conindid
      conparentid confrelid confupdtype:char confdeltype:char confmatchtype:char conislocal:bool coninhcount:int4 connoinherit:bool
      conkey:_int2 confkey:_int2 conbin:text
      """
    ) { view in try view.catalog.tables.flatMap { try constraintRows($0, view) } },
    SystemTable(
      2224, "pg_sequence",
      "seqrelid seqtypid seqstart:int8 seqincrement:int8 seqmax:int8 seqmin:int8 seqcache:int8 seqcycle:bool"
    ) { view in
      view.catalog.sequences.map { sequence -> Row in
        [
          "seqrelid": .integer(sequence.oid), "seqtypid": .integer(sequence.type.oid), "seqstart": .int(sequence.start),
          "seqincrement": .int(sequence.increment), "seqmax": .int(sequence.maximum), "seqmin": .int(sequence.minimum),
          "seqcache": .int(sequence.cache), "seqcycle": .bool(sequence.cycles),
        ]
      }
    },
    // Only the ownership of sequences is listed.
    SystemTable(2608, "pg_depend", "classid objid objsubid:int4 refclassid refobjid refobjsubid:int4 deptype:char") {
      view in
      view.catalog.sequences.compactMap { sequence -> Row? in
        guard let owner = sequence.column, case .table(let table)? = view.catalog.relation(owner.table) else {
          return nil
        }
        let isIdentity = table.columns.contains { $0.id == owner.column && $0.identity != nil }
        return [
          "classid": .int(1259), "objid": .integer(sequence.oid), "refclassid": .int(1259),
          "refobjid": .integer(owner.table),
          "refobjsubid": .integer(owner.column), "deptype": .text(isIdentity ? "i" : "a"),
        ]
      }
    },
  ]

  private static func typeRow(_ info: SQLType.Info) -> Row {
    [
      "oid": .integer(info.type.oid), "typname": .text(info.name), "typnamespace": .int(11), "typowner": owner,
      "typlen": .integer(info.length),
      "typbyval": .bool((1...8).contains(info.length)),
      "typtype": .text(info.category == .pseudo || info.type == .unknown ? "p" : "b"),
      "typcategory": .text(info.category.rawValue), "typispreferred": .bool(info.isPreferred),
      "typisdefined": .bool(true),
      "typdelim": .text(","), "typelem": .integer(info.element?.oid ?? 0), "typarray": .integer(info.array?.oid ?? 0),
      "typinput": .integer(info.type.inputFunction.oid),
      "typstorage": storage(info.type), "typtypmod": .int(-1), "typcollation": collation(info.type),
    ]
  }

  static let typeTables: [SystemTable] = [
    SystemTable(
      1247, "pg_type",
      """
      oid typname:name typnamespace typowner typlen:int2 typbyval:bool typtype:char typcategory:char typispreferred:bool typisdefined:bool
      typdelim:char typrelid typelem typarray typinput:regproc typstorage:char typnotnull:bool typbasetype typtypmod:int4 typndims:int4 typcollation
      typdefault:text typacl:_text
      """
    ) { _ in SQLType.all.map(typeRow) },
    SystemTable(3456, "pg_collation", "oid collname:name collnamespace collowner collisdeterministic:bool") { _ in
      [(100, "default"), (950, "C"), (951, "POSIX")].map { oid, name -> Row in
        [
          "oid": .int(oid), "collname": .text(name), "collnamespace": .int(11), "collowner": owner,
          "collisdeterministic": .bool(true),
        ]
      }
    },
    SystemTable(2601, "pg_am", "oid amname:name amtype:char") { _ in
      [
        ["oid": .int(2), "amname": .text("heap"), "amtype": .text("t")],
        ["oid": .int(403), "amname": .text("btree"), "amtype": .text("i")],
      ]
    },
  ]

  static let clusterTables: [SystemTable] = [
    SystemTable(
      1262, "pg_database",
      """
      oid datname:name datdba encoding:int4 datlocprovider:char datistemplate:bool datallowconn:bool datconnlimit:int4 dattablespace
      datcollate:text datctype:text daticulocale:text datacl:_text
      """
    ) { view in
      try view.session.databases().map { database -> Row in
        [
          "oid": .integer(database.oid), "datname": .text(database.name), "datdba": SystemView.roleOID(database.owner),
          "encoding": .int(6),
          "datlocprovider": .text("c"), "datallowconn": .bool(true), "datconnlimit": .int(-1),
          "dattablespace": .int(1663),
          "datcollate": .text("C.UTF-8"), "datctype": .text("C.UTF-8"),
        ]
      }
    },
    SystemTable(1213, "pg_tablespace", "oid spcname:name spcowner spcacl:_text spcoptions:_text") { _ in
      [["oid": .int(1663), "spcname": .text("pg_default"), "spcowner": owner]]
    },
    SystemTable(
      12_000, "pg_roles",
      """
      rolname:name rolsuper:bool rolinherit:bool rolcreaterole:bool rolcreatedb:bool rolcanlogin:bool rolreplication:bool
      rolconnlimit:int4 rolvaliduntil:timestamptz rolbypassrls:bool oid
      """
    ) { view in
      view.roles.map { name -> Row in
        [
          "rolname": .text(name), "rolsuper": .bool(true), "rolinherit": .bool(true), "rolcreatedb": .bool(true),
          "rolcanlogin": .bool(true),
          "rolconnlimit": .int(-1), "oid": SystemView.roleOID(name),
        ]
      }
    },
    SystemTable(12_001, "pg_settings", "name:text setting:text") { view in
      try Settings.names.map { name -> Row in
        ["name": .text(name), "setting": .text(try view.session.show(name).value)]
      }
    },
  ]

  /// The tables of features that FileStore does not have, which clients query anyway.
  static let emptyTables: [SystemTable] = [
    (2611, "pg_inherits", "inhrelid inhparent inhseqno:int4 inhdetachpending:bool"),
    (2609, "pg_description", "objoid classoid objsubid:int4 description:text"),
    (1261, "pg_auth_members", "roleid member grantor admin_option:bool"),
    (3350, "pg_partitioned_table", "partrelid partstrat:char partnatts:int2 partdefid"),
    (
      3256, "pg_policy",
      "oid polname:name polrelid polcmd:char polpermissive:bool polroles:_oid polqual:text polwithcheck:text"
    ),
    (
      3381, "pg_statistic_ext",
      "oid stxrelid stxname:name stxnamespace stxowner stxstattarget:int4 stxkeys:int2vector stxkind:_char"
    ),
    (6104, "pg_publication", "oid pubname:name pubowner puballtables:bool"),
    (6237, "pg_publication_namespace", "oid pnpubid pnnspid"),
    (6106, "pg_publication_rel", "oid prpubid prrelid prqual:text prattrs:int2vector"),
    (3541, "pg_range", "rngtypid rngsubtype rngmultitypid rngcollation"),
    (3501, "pg_enum", "oid enumtypid enumsortorder:float4 enumlabel:name"),
    (3079, "pg_extension", "oid extname:name extowner extnamespace extrelocatable:bool extversion:text"),
  ].map { (oid: OID, name: String, columns: String) in SystemTable(oid, name, columns) { _ in [] } }

  static let views: [SystemTable] = [
    SystemTable(12_002, "pg_tables", "schemaname:name tablename:name tableowner:name tablespace:name hasindexes:bool") {
      view in
      view.catalog.tables.map { table -> Row in
        [
          "schemaname": view.schemaName(table.schema), "tablename": .text(table.name), "tableowner": .text(table.owner),
          "hasindexes": .bool(!table.allIndexes.isEmpty),
        ]
      }
    },
    SystemTable(12_003, "pg_indexes", "schemaname:name tablename:name indexname:name tablespace:name indexdef:text") {
      view in
      view.catalog.tables.flatMap { table in
        table.allIndexes.map { index -> Row in
          [
            "schemaname": view.schemaName(table.schema), "tablename": .text(table.name), "indexname": .text(index.name),
            "indexdef": .text(view.definition(index, of: table)),
          ]
        }
      }
    },
    SystemTable(
      13_001, "tables", in: .information, "table_catalog:name table_schema:name table_name:name table_type:varchar"
    ) { view in
      view.catalog.tables.map { table -> Row in
        [
          "table_catalog": .text(view.names.database), "table_schema": view.schemaName(table.schema),
          "table_name": .text(table.name),
          "table_type": .text("BASE TABLE"),
        ]
      }
    },
    SystemTable(
      13_002, "columns", in: .information,
      """
      table_catalog:name table_schema:name table_name:name column_name:name ordinal_position:int4 column_default:varchar
      is_nullable:varchar data_type:varchar character_maximum_length:int4 udt_name:name
      """
    ) { view in
      try view.catalog.tables.flatMap { table in try table.columns.map { try columnRow($0, of: table, view) } }
    },
  ]

  private static func columnRow(_ column: ColumnDescriptor, of table: TableDescriptor, _ view: SystemView) throws -> Row
  {
    let defaultValue =
      column.identity == nil ? try column.defaultValue.map { Datum.text(try view.display($0, in: table)) } : nil
    let length: Datum = column.type.category == .string && column.modifier >= 0 ? .integer(column.modifier - 4) : .null
    return [
      "table_catalog": .text(view.names.database), "table_schema": view.schemaName(table.schema),
      "table_name": .text(table.name),
      "column_name": .text(column.name), "ordinal_position": .integer(column.id),
      "column_default": defaultValue ?? .null,
      "is_nullable": .text(column.isNotNull ? "NO" : "YES"),
      "data_type": .text(column.type.element == nil ? column.type.displayName : "ARRAY"),
      "character_maximum_length": length, "udt_name": .text(column.type.name),
    ]
  }
}

extension SequenceDescriptor {
  /// The columns of a sequence when it is read like a table.
  static let fields = [Field("last_value", .int8), Field("log_cnt", .int8), Field("is_called", .bool)]
}
