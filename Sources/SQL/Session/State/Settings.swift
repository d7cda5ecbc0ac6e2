import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes
import FSSchema

/// The run-time parameters of a session, which SET and SHOW work on.
///
/// It is immutable, so its identity can stand for its values.
package final class Settings {
  /// For the whole cluster.
  package static let replicationSlotsMax = 64

  private struct Definition: Sendable {
    let name: String
    let initial: String
    /// Returns the canonical form of a value, or nil if it is invalid. Nil if the parameter cannot be changed.
    let normalize: (@Sendable (String) throws -> String?)?

    init(_ name: String, _ initial: String, _ normalize: (@Sendable (String) throws -> String?)? = nil) {
      self.name = name
      self.initial = initial
      self.normalize = normalize
    }

    /// A parameter that PostgreSQL can change, but of which only one value is supported.
    init(_ name: String, only initial: String, accepts: @escaping @Sendable (String) -> Bool = { _ in false }) {
      self.init(name, initial) { value in
        guard value.asciiLowercased == initial.asciiLowercased || accepts(value) else {
          throw SQLError.unsupported("\(name) = \"\(value)\"")
        }
        return initial
      }
    }

    /// A Boolean parameter of which only one value is supported.
    init(_ name: String, always isOn: Bool) {
      self.init(name, only: isOn ? "on" : "off") { TextFormat.boolean($0) == isOn }
    }
  }

  /// The values that differ from the initial ones, by lower-case name. Iterated only where the order does not matter.
  private var values: [Name: String] = [:]
  private(set) var timeZone = SQLTimeZone.utc
  private(set) var dateTimeStyle = DateTimeStyle.standard
  private(set) var extraFloatDigits = 1
  private(set) var escapesBytes = false
  /// Set if `client_encoding` needs a conversion.
  package private(set) var transcoder: Transcoder?
  private(set) var disabledMethods = Settings.constants.disabledMethods
  private(set) var disabledRules = Settings.constants.disabledRules
  private(set) var planCacheMode = Settings.constants.automaticPlanCacheMode
  package private(set) var searchPath = ["$user", "public"]
  private(set) var statementTimeout: Nanoseconds?
  private(set) var lockTimeout: Nanoseconds?
  private(set) var transactionTimeout: Nanoseconds?
  package private(set) var idleInTransactionTimeout: Nanoseconds?
  package private(set) var idleSessionTimeout: Nanoseconds?
  package private(set) var slowStatementThreshold: Nanoseconds?
  package private(set) var isolationLevel = IsolationLevel.readCommitted
  private(set) var isReadOnly = false
  /// The snapshot that `filestore.as_of` has chosen.
  private(set) var pastSnapshot: Timestamp?
  private(set) var usesResultCache = true
  /// Whether `session_replication_role` is `replica`.
  private(set) var isReplica = false
  private(set) var usesKernels = Settings.constants.allowsKernels
  package private(set) var hasStandardStrings = true
  private(set) var parallelWorkers = (perScan: Settings.constants.allowsParallelScans ? 2 : 0, perLane: 8)
  /// The role of SET ROLE, or else `sessionUser`. `SessionAccess` checks that the user may act as it.
  package private(set) var role: String?
  /// The user of SET SESSION AUTHORIZATION.
  private(set) var sessionUser: String?
  /// False if a policy is an error instead of a filter.
  private(set) var allowsRowSecurity = true
  /// Whether `restrict_nonsystem_relation_kind` includes `view`.
  private(set) var restrictsViews = false
  private(set) var traceParent: TraceParent?
  /// In bytes.
  private(set) var workMemory = min(64 << 20, Settings.constants.workMemoryMax)
  /// In bytes. Nil means no limit.
  private(set) var temporaryFileLimit: Int?
  /// It cannot change within a session.
  private(set) var postgresVersion = PostgresVersion.v15

  private static var constants: SessionConstants { .current }

  package init() {}

  private init(copying other: Settings) {
    values = other.values
    timeZone = other.timeZone
    dateTimeStyle = other.dateTimeStyle
    extraFloatDigits = other.extraFloatDigits
    escapesBytes = other.escapesBytes
    transcoder = other.transcoder
    disabledMethods = other.disabledMethods
    disabledRules = other.disabledRules
    planCacheMode = other.planCacheMode
    searchPath = other.searchPath
    statementTimeout = other.statementTimeout
    lockTimeout = other.lockTimeout
    transactionTimeout = other.transactionTimeout
    idleInTransactionTimeout = other.idleInTransactionTimeout
    idleSessionTimeout = other.idleSessionTimeout
    slowStatementThreshold = other.slowStatementThreshold
    isolationLevel = other.isolationLevel
    isReadOnly = other.isReadOnly
    pastSnapshot = other.pastSnapshot
    usesResultCache = other.usesResultCache
    isReplica = other.isReplica
    usesKernels = other.usesKernels
    hasStandardStrings = other.hasStandardStrings
    parallelWorkers = other.parallelWorkers
    role = other.role
    sessionUser = other.sessionUser
    allowsRowSecurity = other.allowsRowSecurity
    restrictsViews = other.restrictsViews
    traceParent = other.traceParent
    postgresVersion = other.postgresVersion
    workMemory = other.workMemory
    temporaryFileLimit = other.temporaryFileLimit
  }

  /// The parameters whose changes are sent to the client.
  package static let reported = [
    "application_name", "client_encoding", "DateStyle", "default_transaction_read_only", "in_hot_standby",
    "integer_datetimes", "IntervalStyle",
    "is_superuser", "server_encoding", "server_version", "session_authorization", "standard_conforming_strings",
    "TimeZone",
  ]
  /// The lower-case names of the parameters for which SET takes several values.
  package static let lists = [
    "datestyle", "filestore.disabled_rules", "local_preload_libraries", "search_path", "session_preload_libraries",
    "temp_tablespaces", "restrict_nonsystem_relation_kind",
  ]
  /// The lower-case names of the parameters that decide how values are read from text and written as text.
  package static let valueFormats = ["timezone", "datestyle", "intervalstyle", "extra_float_digits", "bytea_output"]
  /// The parameters that the session computes.
  private static let computed = [
    "audit_fail_closed", "audit_log", "audit_retention", "in_hot_standby", "is_superuser", "lc_collate", "lc_ctype",
    "max_connections", "server_version", "session_authorization", "transaction_deferrable", "transaction_isolation",
    "transaction_read_only", "max_wal_senders", "server_version_num", "ssl", "port",
  ]
  /// Includes those of `ServerParameters`.
  package static let names: [String] = {
    let others: [String] = PostgresBuiltins.parameters.map { $0.name }.filter { !isDefined($0.asciiLowercased) }
    return (allDefinitions.map(\.name) + computed + others).sorted { $0.asciiLowercased < $1.asciiLowercased }
  }()

  private static let messageLevels = [
    "debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error",
  ]
  private static let replicationRoles = ["origin", "replica", "local"]
  private static let customMax = 1_000
  /// The prefixes that PostgreSQL's libraries reserve when they are loaded. Here they are always loaded.
  private static let reservedPrefixes = ["hnsw", "ivfflat", "pg_trgm", "plpgsql"]

  private static let definitions: [Definition] = [
    Definition("application_name", "") { String(utf8: $0.utf8.prefix(63).map { (32...126).contains($0) ? $0 : 0x3F }) },
    Definition("client_min_messages", "notice") { value in messageLevels.first { $0 == value.asciiLowercased } },
    Definition("default_transaction_isolation", "read committed") { IsolationLevel(name: $0)?.rawValue },
    Definition("default_transaction_read_only", "off", boolean),
    Definition("default_transaction_deferrable", "off", boolean),
    Definition("enable_kernels", "on", boolean),
    Definition("default_text_search_config", "pg_catalog.english") { value in
      BuiltInAddOns.find(.configuration, named: value.asciiLowercased).map { "pg_catalog." + $0.name } ?? value
    },
    Definition("pg_trgm.similarity_threshold", "0.3", fraction),
    Definition("pg_trgm.word_similarity_threshold", "0.6", fraction),
    Definition("pg_trgm.strict_word_similarity_threshold", "0.5", fraction),
    Definition("pg_hint_plan.enable_hint", "on", boolean),
    Definition("pg_hint_plan.enable_hint_table", "on", boolean),
    Definition("pg_hint_plan.debug_print", always: false),
    Definition("pg_hint_plan.parse_messages", only: "notice"),
    Definition("hnsw.ef_search", "40") { integer($0, in: 1...1_000) },
    Definition("ivfflat.probes", "1") { integer($0, in: 1...32_768) },
    Definition("enable_result_cache", "on", boolean),
    Definition("extra_float_digits", "1") { Int($0).flatMap { (-15...3).contains($0) ? String($0) : nil } },
    // `PastSetting` has replaced any time with its snapshot.
    Definition(PastSetting.name, "") { $0.isEmpty || PastTime.snapshot(in: $0) != nil ? $0 : nil },
    Definition("filestore.disabled_rules", "") { $0 },
    Definition("filestore.dump_expiry", "on", boolean),
    Definition("filestore.dump_sharding", "off", boolean),
    Definition("filestore.expiry_delay", "1min", duration),
    Definition(PostgresVersion.parameterName, "15") { PostgresVersion(setting: $0).map { String($0.rawValue) } },
    Definition(ShardBy.limitName, String(ShardBy.defaultLimit), groupCount),
    Definition(ShardBy.parameterName, ShardBy.database.rawValue) { ShardBy(rawValue: $0.asciiLowercased)?.rawValue },
    Definition("idle_in_transaction_session_timeout", "0", duration),
    Definition("idle_session_timeout", "0", duration),
    Definition("lock_timeout", "0", duration),
    Definition("max_parallel_workers", "8", workerCount),
    Definition("max_parallel_workers_per_gather", "2", workerCount),
    Definition("plan_cache_mode", "auto") { PlanCacheMode(rawValue: $0.asciiLowercased)?.rawValue },
    Definition("plpgsql.check_asserts", "on", boolean),
    Definition("plpgsql.extra_errors", "none") { ProceduralCheck.parse($0) == nil ? nil : $0 },
    Definition("plpgsql.extra_warnings", "none") { ProceduralCheck.parse($0) == nil ? nil : $0 },
    Definition("plpgsql.print_strict_params", "off", boolean),
    Definition("plpgsql.variable_conflict", "error") { value in
      ["error", "use_variable", "use_column"].first { $0 == value.asciiLowercased }
    },
    Definition("restrict_nonsystem_relation_kind", "") { relationKinds(in: $0) == nil ? nil : $0 },
    Definition("row_security", "on", boolean),
    Definition("role", "none") { $0 },
    Definition("log_min_duration_statement", "-1") { $0 == "-1" ? $0 : duration($0) },
    Definition("session_replication_role", "origin") { value in replicationRoles.first { $0 == value.asciiLowercased }
    },
    Definition("statement_timeout", "0", duration),
    Definition("search_path", "\"$user\", public") { Quoting.identifiers(in: $0, separator: ",") == nil ? nil : $0 },
    Definition("temp_file_limit", "-1") { size($0, minimum: -1) },
    Definition("transaction_timeout", "0", duration),
    Definition("traceparent", "") { $0.isEmpty || TraceParent($0.utf8) != nil ? $0 : nil },
    Definition("wal_sender_timeout", "1min", duration),
    Definition("work_mem", "64MB") { size($0, minimum: 64) },
    Definition("TimeZone", "UTC") { try SQLTimeZone.find(setting: $0)?.name },
    Definition("DateStyle", "ISO, MDY") { DateStyle().applying($0) == nil ? nil : $0 },
    Definition("IntervalStyle", "postgres") { IntervalStyle(rawValue: $0.asciiLowercased)?.rawValue },
    Definition("bytea_output", "hex") { value in ["hex", "escape"].first { $0 == value.asciiLowercased } },
    Definition("client_encoding", "UTF8") { TextEncoding(name: $0)?.name },

    Definition("default_table_access_method", only: "heap"),
    Definition("default_tablespace", only: ""),
    Definition("password_encryption", only: "scram-sha-256"),
    Definition("standard_conforming_strings", "on", boolean),
    Definition("xmloption", only: "content"),
    Definition("check_function_bodies", "on", boolean),
    // The search of an approximate index always continues until it has enough rows, and returns them in order.
    Definition("hnsw.iterative_scan", "off") { value in
      ["off", "relaxed_order", "strict_order"].first { $0 == value.asciiLowercased }
    },
    Definition("hnsw.max_scan_tuples", "20000") { integer($0, in: 1...Int(Int32.max)) },
    Definition("hnsw.scan_mem_multiplier", "1") { number($0, in: 1...1_000) },
    Definition("ivfflat.iterative_scan", "off") { value in
      ["off", "relaxed_order"].first { $0 == value.asciiLowercased }
    },
    Definition("ivfflat.max_probes", "32768") { integer($0, in: 1...32_768) },
    // FileStore never gives this warning, so both values behave alike.
    Definition("escape_string_warning", "on", boolean),

    Definition("integer_datetimes", "on"),
    Definition("max_identifier_length", "63"), Definition("max_index_keys", "32"),
    Definition("server_encoding", "UTF8"),

    // These values describe how FileStore always behaves.
    Definition("allow_system_table_mods", always: false),
    Definition("array_nulls", always: true),
    Definition("backslash_quote", only: "safe_encoding"),
    Definition("default_with_oids", always: false),
    Definition("exit_on_error", always: false),
    Definition("gin_fuzzy_search_limit", only: "0"),
    Definition("lc_messages", only: "C.UTF-8", accepts: isPlainLocale),
    Definition("lc_monetary", only: "C.UTF-8", accepts: isPlainLocale),
    Definition("lc_numeric", only: "C.UTF-8", accepts: isPlainLocale),
    Definition("lc_time", only: "C.UTF-8", accepts: isPlainLocale),
    Definition("local_preload_libraries", only: ""),
    Definition("log_duration", always: false),
    Definition("log_statement", only: "none"),
    Definition("quote_all_identifiers", always: false),
    Definition("session_preload_libraries", only: ""),
    Definition("ssl_renegotiation_limit", only: "0"),
    Definition("temp_tablespaces", only: ""),
    Definition("timezone_abbreviations", only: "Default"),
    Definition("track_activities", always: true),
    Definition("track_counts", always: true),
    Definition("track_functions", only: "none"),
    Definition("track_io_timing", always: false),
    Definition("transform_null_equals", always: false),
    Definition("archive_mode", "off"),
    Definition("data_checksums", "on"),
    Definition("hot_standby", "on"),
    Definition("max_function_args", "100"),
    Definition("max_prepared_transactions", "0"),
    Definition("max_replication_slots", String(Settings.replicationSlotsMax)),
    Definition("data_directory_mode", "0700"),
    Definition("wal_level", "logical"),
    Definition("shared_preload_libraries", ""),
    Definition("ssl_library", "OpenSSL"),
    Definition("track_commit_timestamp", "off"),

    // Monitoring tools compute with these. They have PostgreSQL's defaults, although FileStore lacks what they measure.
    Definition("autovacuum_freeze_max_age", "200000000"),
    Definition("block_size", "8192"),
    Definition("wal_block_size", "8192"),
    Definition("wal_segment_size", "16MB"),
  ]
  private static let allDefinitions: [Definition] = {
    var all = definitions
    for (name, _) in PlanMethods.parameters { all.append(Definition(name, "on", boolean)) }
    for (name, initial) in TuningParameters.all {
      all.append(Definition(name, initial) { TuningParameters.normalize($0, of: name) })
    }
    return all
  }()
  private static let byName = Dictionary(uniqueKeysWithValues: allDefinitions.map { ($0.name.asciiLowercased, $0) })

  @Sendable private static func isPlainLocale(_ name: String) -> Bool { ["C", "POSIX", "C.utf8"].contains(name) }

  @Sendable private static func boolean(_ value: String) -> String? {
    TextFormat.boolean(value).map { $0 ? "on" : "off" }
  }

  private static func relationKinds(in value: String) -> [String]? {
    let kinds: [String]? = Quoting.identifiers(in: value, separator: ",")?.map { $0.asciiLowercased }
    return kinds?.allSatisfy { $0 == "view" || $0 == "foreign-table" } == true ? kinds : nil
  }

  @Sendable private static func fraction(_ value: String) -> String? { number(value, in: 0...1) }

  private static func integer(_ value: String, in range: ClosedRange<Int>) -> String? {
    Int(value).flatMap { range.contains($0) ? String($0) : nil }
  }

  private static func number(_ value: String, in range: ClosedRange<Double>) -> String? {
    guard let number = Double(value), range.contains(number) else { return nil }
    return String(utf8: FloatText.format(number, as: .float8, extraDigits: 1))
  }

  @Sendable private static func workerCount(_ value: String) -> String? { integer(value, in: 0...1_024) }

  @Sendable private static func groupCount(_ value: String) -> String? {
    Int(value).flatMap { ShardBy.limits.contains($0) ? String($0) : nil }
  }

  private static func milliseconds(_ value: String) -> Double? {
    ParameterUnit.milliseconds.number(in: value).flatMap { (0...Double(Int32.max)).contains($0) ? $0.rounded() : nil }
  }

  @Sendable private static func duration(_ value: String) -> String? {
    milliseconds(value).map(ParameterUnit.milliseconds.text)
  }

  private static func kilobytes(_ value: String, minimum: Double) -> Int? {
    ParameterUnit.kilobytes.number(in: value).flatMap {
      (minimum...Double(Int32.max)).contains($0) ? Int($0.rounded()) : nil
    }
  }

  /// `minimum` is in kilobytes.
  private static func size(_ value: String, minimum: Double) -> String? {
    kilobytes(value, minimum: minimum).map { ParameterUnit.kilobytes.text(of: Double($0)) }
  }

  /// Joins the values of a SET statement. Throws 22023 if the parameter takes only one.
  package static func value(of name: String, listing values: [String]) throws -> String {
    let key = name.asciiLowercased
    // A parameter that FileStore lacks has its own error, whatever the values are.
    guard values.count == 1 || lists.contains(key) || !key.contains(".") && !isDefined(key) else {
      throw SQLError.invalidParameter("SET \(name) takes only one argument")
    }
    return (key == "search_path" ? values.map(Quoting.identifier) : values).joined(separator: ", ")
  }

  /// Whether setting the parameter with this lower-case name can read a file, and so must not run on the lane.
  static func readsFile(_ key: String, for value: String) -> Bool {
    key == "timezone" || key == "client_encoding" && TextEncoding(name: value)?.isUTF8 == false
  }

  /// Whether FileStore has a parameter with this lower-case name.
  package static func isDefined(_ key: String) -> Bool { byName[key] != nil || computed.contains(key) }

  /// Whether the text could be an identifier without quotes.
  private static func isWord(_ text: Substring.UTF8View) -> Bool {
    func canStart(_ byte: UInt8) -> Bool { byte.isLetter || byte.is("_") || byte >= 0x80 }
    return text.first.map(canStart) == true && text.allSatisfy { canStart($0) || $0.isDigit || $0.is("$") }
  }

  private static func unknown(_ name: String) -> SQLError {
    SQLError(.undefinedObject, "unrecognized configuration parameter \"\(name)\"")
  }

  /// The error for setting a parameter that has no definition: 0A000 if PostgreSQL would allow it, and otherwise its error.
  private static func unchangeable(_ name: String) -> SQLError {
    let key = name.asciiLowercased
    if key == "session_authorization" {
      return .unsupported("a default for session_authorization", hint: "Set role instead.")
    }
    let parameter = PostgresBuiltins.parameter(named: key)
    if parameter?.isChosenByClient == true { return .unsupported("setting the parameter \"\(name)\"") }
    guard parameter != nil || isDefined(key) else { return unknown(name) }
    return SQLError(.cannotChangeParameter, "parameter \"\(name)\" cannot be changed")
  }

  /// Returns the canonical name and the value.
  package func get(_ name: String) throws -> (name: String, value: String) {
    let key = name.asciiLowercased
    let definition = Self.byName[name.asciiLowercased]
    guard let value = values[Name(key)] ?? definition?.initial else { throw Self.unknown(name) }
    return (definition?.name ?? key, value)
  }

  /// Returns the settings with one changed. A name with a dot belongs to the application, and can have any value.
  package func setting(_ name: String, to value: String) throws -> Settings {
    let changed = Settings(copying: self)
    try changed.set(name, to: value)
    return changed
  }

  /// Returns the settings with another session user, and without a role.
  func authorized(as user: String?) -> Settings {
    let changed = Settings(copying: self)
    changed.sessionUser = user
    changed.role = user
    changed.values[Name("role")] = nil
    return changed
  }

  /// Returns the settings with the session user and the role of others, which RESET ALL keeps.
  package func withUsers(of other: Settings) throws -> Settings {
    try authorized(as: other.sessionUser).setting("role", to: other.get("role").value)
  }

  private func set(_ name: String, to value: String) throws {
    let key = name.asciiLowercased
    guard let definition = Self.byName[key] else {
      guard key.contains(".") else { throw Self.unchangeable(name) }
      guard key.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false).allSatisfy(Self.isWord)
      else {
        throw SQLError(
          .invalidName, "invalid configuration parameter name \"\(name)\"",
          detail: "The name of a custom parameter consists of simple identifiers that are separated by dots.")
      }
      guard key != ReplicaChoices.parameterName else {
        throw SQLError(
          .cannotChangeParameter, "parameter \"\(name)\" can be set only for a database",
          hint: "Use ALTER DATABASE … REPLICAS.")
      }
      if let prefix = Self.reservedPrefixes.first(where: { key.hasPrefix($0 + ".") }) {
        throw SQLError(
          .invalidName, "invalid configuration parameter name \"\(name)\"",
          detail: "\"\(prefix)\" is a reserved prefix.")
      }
      guard values[Name(key)] != nil || values.count < Self.customMax, key.utf8.count + value.utf8.count <= 8_192 else {
        throw SQLError(
          .programLimitExceeded, "a session can have \(Self.customMax) custom parameters of up to 8192 bytes")
      }
      values[Name(key)] = value
      return
    }
    guard let normalize = definition.normalize else {
      throw SQLError(.cannotChangeParameter, "parameter \"\(name)\" cannot be changed")
    }
    guard value.utf8.count <= 8_192, let canonical = try normalize(value) else {
      throw SQLError.invalidParameter("invalid value for parameter \"\(definition.name)\": \"\(value)\"")
    }
    values[Name(key)] = canonical
    let timeout = Self.milliseconds(canonical).flatMap { $0 > 0 ? Nanoseconds.milliseconds(UInt64($0)) : nil }
    switch key {
    case "timezone": timeZone = try SQLTimeZone.find(fullName: canonical) ?? .utc
    case "datestyle":
      // A value can name only the format or only the order, and then keeps the other.
      dateTimeStyle.dates = dateTimeStyle.dates.applying(canonical) ?? DateStyle()
      values[Name(key)] = dateTimeStyle.dates.name
    case "intervalstyle": dateTimeStyle.intervals = IntervalStyle(rawValue: canonical) ?? .postgres
    case "extra_float_digits": extraFloatDigits = Int(canonical) ?? 1
    case "bytea_output": escapesBytes = canonical == "escape"
    case "client_encoding": transcoder = try TextEncoding(name: canonical).flatMap { try Transcoder($0) }
    case "standard_conforming_strings": hasStandardStrings = canonical == "on"
    case "enable_kernels": usesKernels = canonical == "on" && Self.constants.allowsKernels
    case "max_parallel_workers": parallelWorkers.perLane = Int(canonical) ?? 0
    case "max_parallel_workers_per_gather":
      parallelWorkers.perScan = Self.constants.allowsParallelScans ? Int(canonical) ?? 0 : 0
    case "session_replication_role": isReplica = canonical == "replica"
    case PastSetting.name: pastSnapshot = PastTime.snapshot(in: canonical)
    case "enable_result_cache": usesResultCache = canonical == "on"
    case "filestore.disabled_rules": disabledRules = try RuleSet(setting: canonical).union(Self.constants.disabledRules)
    case PostgresVersion.parameterName: postgresVersion = PostgresVersion(setting: canonical) ?? .v15
    case "plan_cache_mode":
      let mode = PlanCacheMode(rawValue: canonical) ?? .auto
      planCacheMode = mode == .auto ? Self.constants.automaticPlanCacheMode : mode
    case "search_path": searchPath = Quoting.identifiers(in: canonical, separator: ",") ?? []
    case "role": role = canonical == "none" ? sessionUser : canonical
    case "restrict_nonsystem_relation_kind":
      restrictsViews = Self.relationKinds(in: canonical)?.contains("view") == true
    case "row_security": allowsRowSecurity = canonical == "on"
    case "statement_timeout": statementTimeout = timeout
    case "traceparent": traceParent = TraceParent(canonical.utf8)
    case "lock_timeout": lockTimeout = timeout
    case "transaction_timeout": transactionTimeout = timeout
    case "idle_in_transaction_session_timeout": idleInTransactionTimeout = timeout
    case "idle_session_timeout": idleSessionTimeout = timeout
    case "log_min_duration_statement": slowStatementThreshold = canonical == "-1" ? nil : timeout ?? .zero
    case "work_mem":
      workMemory = min((Self.kilobytes(canonical, minimum: 64) ?? 64) << 10, Self.constants.workMemoryMax)
    case "temp_file_limit": temporaryFileLimit = Self.kilobytes(canonical, minimum: 0).map { $0 << 10 }
    case "default_transaction_isolation": isolationLevel = IsolationLevel(name: canonical) ?? .readCommitted
    case "default_transaction_read_only": isReadOnly = canonical == "on"
    default:
      guard let method = PlanMethods.parameters.first(where: { $0.name == key })?.method else { return }
      if canonical == "on" { disabledMethods.subtract(method) } else { disabledMethods.formUnion(method) }
      disabledMethods.formUnion(Self.constants.disabledMethods)
    }
  }

  /// The parameters that affect plans and differ from their defaults, for `EXPLAIN (SETTINGS)`.
  var changedForPlanning: [(name: String, value: String)] {
    let names =
      PlanMethods.parameters.map { $0.name } + [
        "enable_kernels", "filestore.disabled_rules", "max_parallel_workers", "max_parallel_workers_per_gather",
        "pg_hint_plan.enable_hint", "pg_hint_plan.enable_hint_table", "plan_cache_mode", "search_path", "work_mem",
      ]
    return names.sorted().compactMap { name in
      guard let value = values[Name(name)], value !== Self.byName[name]?.initial else { return nil }
      return (name, value)
    }
  }

  package var shardBy: ShardBy { values[Name(ShardBy.parameterName)].flatMap { ShardBy(rawValue: $0) } ?? .database }

  /// Whether `pg_class.reloptions` has the options for sharding.
  package var dumpsExpiry: Bool { values[Name("filestore.dump_expiry")] != "off" }
  package var dumpsSharding: Bool { values[Name("filestore.dump_sharding")] == "on" }

  var usesHints: Bool { values[Name("pg_hint_plan.enable_hint")] != "off" }
  var usesHintTable: Bool { values[Name("pg_hint_plan.enable_hint_table")] != "off" }

  /// The value of `filestore.expiry_delay`.
  package var expiryDelayMilliseconds: Int64 {
    Int64((try? get("filestore.expiry_delay").value).flatMap(Self.milliseconds) ?? 0)
  }

  /// The value of `filestore.max_groups`.
  package var groupsMax: Int { values[Name(ShardBy.limitName)].flatMap { Int($0) } ?? ShardBy.defaultLimit }

  /// The value of `wal_sender_timeout`, or nil if it is off.
  package var senderTimeout: Nanoseconds? {
    guard let text = try? get("wal_sender_timeout").value, let time = Self.milliseconds(text), time > 0 else {
      return nil
    }
    return .milliseconds(UInt64(time))
  }

  /// The approximate memory of the changed values, in bytes.
  var byteCount: Int {
    values.reduce(transcoder == nil ? 0 : Transcoder.byteCount) {
      $0 + 128 + $1.key.text.utf8.count + $1.value.utf8.count
    }
  }

  func hasSameValues(as other: Settings) -> Bool {
    self === other
      || values.count == other.values.count && values.allSatisfy { $0.value === other.values[$0.key] }
        && role == other.role && sessionUser == other.sessionUser
  }

  func shows(_ severity: SQLError.Severity) -> Bool {
    let level = severity == .debug ? "debug1" : severity.rawValue.asciiLowercased
    return Self.messageLevels.firstIndex(of: level) ?? .max >= Self.messageLevels.firstIndex(
      of: values[Name("client_min_messages")] ?? "notice") ?? 0
  }
}
