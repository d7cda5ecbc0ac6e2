extension SystemTable {
  /// The tables for kinds of objects that cannot be created in FileStore. Clients such as pg_dump query them anyway.
  static let emptyTables: [SystemTable] =
    ([
      (
        1417, "pg_foreign_server",
        "oid srvname:name srvowner srvfdw srvtype:text srvversion:text srvacl:_text srvoptions:_text"
      ),
      (
        2328, "pg_foreign_data_wrapper",
        "oid fdwname:name fdwowner fdwhandler fdwvalidator fdwacl:_text fdwoptions:_text"
      ),
      (2396, "pg_shdescription", "objoid classoid description:text"),
      (2602, "pg_amop", "oid amopfamily"),
      (2603, "pg_amproc", "oid amprocfamily"),
      (2607, "pg_conversion", "oid conname:name connamespace conowner"),
      (2611, "pg_inherits", "inhrelid inhparent inhseqno:int4 inhdetachpending:bool"),
      (
        2620, "pg_trigger",
        "oid tgrelid tgparentid tgname:name tgfoid tgtype:int2 tgenabled:char tgisinternal:bool tgconstraint"
      ),
      (2753, "pg_opfamily", "oid opfmethod opfname:name opfnamespace opfowner"),
      (2995, "pg_largeobject_metadata", "oid lomowner lomacl:_text"),
      (
        3079, "pg_extension",
        "oid extname:name extowner extnamespace extrelocatable:bool extversion:text extconfig:_oid extcondition:_text"
      ),
      (3118, "pg_foreign_table", "ftrelid ftserver ftoptions:_text"),
      (
        3256, "pg_policy",
        "oid polname:name polrelid polcmd:char polpermissive:bool polroles:_oid polqual:text polwithcheck:text"
      ),
      (3350, "pg_partitioned_table", "partrelid partstrat:char partnatts:int2 partdefid partclass:oidvector"),
      (
        3381, "pg_statistic_ext",
        "oid stxrelid stxname:name stxnamespace stxowner stxstattarget:int4 stxkeys:int2vector stxkind:_char"
      ),
      (3394, "pg_init_privs", "objoid classoid objsubid:int4 privtype:char initprivs:_text"),
      (3466, "pg_event_trigger", "oid evtname:name evtevent:name evtowner evtfoid evtenabled:char evttags:_text"),
      (3541, "pg_range", "rngtypid rngsubtype rngmultitypid rngcollation"),
      (3576, "pg_transform", "oid trftype trflang trffromsql:regproc trftosql:regproc"),
      (3600, "pg_ts_dict", "oid dictname:name dictnamespace dictowner dicttemplate dictinitoption:text"),
      (
        3601, "pg_ts_parser",
        "oid prsname:name prsnamespace prsstart:regproc prstoken:regproc prsend:regproc prsheadline:regproc prslextype:regproc"
      ),
      (3602, "pg_ts_config", "oid cfgname:name cfgnamespace cfgowner cfgparser"),
      (3764, "pg_ts_template", "oid tmplname:name tmplnamespace tmplinit:regproc tmpllexize:regproc"),
      (
        6100, "pg_subscription",
        """
        oid subdbid subname:name subowner subenabled:bool subbinary:bool substream:bool subtwophasestate:char subdisableonerr:bool
        subconninfo:text subslotname:name subsynccommit:text subpublications:_text
        """
      ),
      (
        6104, "pg_publication",
        "oid pubname:name pubowner puballtables:bool pubinsert:bool pubupdate:bool pubdelete:bool pubtruncate:bool pubviaroot:bool"
      ),
      (6106, "pg_publication_rel", "oid prpubid prrelid prqual:text prattrs:int2vector"),
      (6237, "pg_publication_namespace", "oid pnpubid pnnspid"),
      (12_006, "pg_seclabels", "objoid classoid objsubid:int4 provider:text label:text"),
      (12_007, "pg_matviews", "schemaname:name matviewname:name matviewowner:name ispopulated:bool definition:text"),
    ] as [(OID, String, String)]).map { SystemTable($0, $1, $2) { _ in [] } }
}
