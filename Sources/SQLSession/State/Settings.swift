import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes

/// The run-time parameters of a session, which SET and SHOW work on.
///
/// It is immutable, so its identity can stand for its values.
package final class Settings {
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

  /// The values that differ from the initial ones, by lower-case name. Never iterated.
  private var values: [String: String] = [:]
  private(set) var timeZone = SQLTimeZone.utc
  private(set) var dateTimeStyle = DateTimeStyle.standard
  private(set) var extraFloatDigits = 1
  package private(set) var searchPath = ["$user", "public"]
  private(set) var statementTimeout: Nanoseconds?
  private(set) var lockTimeout: Nanoseconds?
  package private(set) var idleInTransactionTimeout: Nanoseconds?
  package private(set) var idleSessionTimeout: Nanoseconds?
  package private(set) var slowStatementThreshold: Nanoseconds?
  package private(set) var isolation = Isolation.readCommitted
  private(set) var isReadOnly = false
  private(set) var usesResultCache = true
  private(set) var usesKernels = true
  private(set) var parallelWorkers = (perScan: 2, perLane: 8)
  /// The role of SET ROLE. `SessionAccess` checks that the user may act as it.
  package private(set) var role: String?
  private(set) var traceParent: TraceParent?
  /// In bytes.
  private(set) var workMemory = 64 << 20

  package init() {}

  private init(copying other: Settings) {
    values = other.values
    timeZone = other.timeZone
    dateTimeStyle = other.dateTimeStyle
    extraFloatDigits = other.extraFloatDigits
    searchPath = other.searchPath
    statementTimeout = other.statementTimeout
    lockTimeout = other.lockTimeout
    idleInTransactionTimeout = other.idleInTransactionTimeout
    idleSessionTimeout = other.idleSessionTimeout
    slowStatementThreshold = other.slowStatementThreshold
    isolation = other.isolation
    isReadOnly = other.isReadOnly
    usesResultCache = other.usesResultCache
    usesKernels = other.usesKernels
    parallelWorkers = other.parallelWorkers
    role = other.role
    traceParent = other.traceParent
    workMemory = other.workMemory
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
    "datestyle", "local_preload_libraries", "search_path", "session_preload_libraries", "temp_tablespaces",
  ]
  /// The parameters that `SessionState` computes.
  private static let computed = [
    "audit_fail_closed", "audit_log", "audit_retention", "in_hot_standby", "is_superuser", "lc_collate", "lc_ctype",
    "server_version", "session_authorization", "transaction_deferrable", "transaction_isolation",
    "transaction_read_only",
  ]
  package static let names = (definitions.map(\.name) + computed).sorted { $0.asciiLowercased < $1.asciiLowercased }

  private static let messageLevels = [
    "debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error",
  ]
  private static let customMax = 1_000

  private static let definitions: [Definition] = [
    Definition("application_name", "") { String(utf8: $0.utf8.prefix(63).map { (32...126).contains($0) ? $0 : 0x3F }) },
    Definition("client_min_messages", "notice") { value in messageLevels.first { $0 == value.asciiLowercased } },
    Definition("default_transaction_isolation", "read committed") { Isolation(sql: $0)?.sql },
    Definition("default_transaction_read_only", "off", boolean),
    Definition("default_transaction_deferrable", "off", boolean),
    Definition("enable_kernels", "on", boolean),
    Definition("enable_result_cache", "on", boolean),
    Definition("extra_float_digits", "1") { Int($0).flatMap { (-15...3).contains($0) ? String($0) : nil } },
    Definition("idle_in_transaction_session_timeout", "0", duration),
    Definition("idle_session_timeout", "0", duration),
    Definition("lock_timeout", "0", duration),
    Definition("max_parallel_workers", "8", workerCount),
    Definition("max_parallel_workers_per_gather", "2", workerCount),
    Definition("role", "none") { $0 },
    Definition("log_min_duration_statement", "-1") { $0 == "-1" ? $0 : duration($0) },
    Definition("statement_timeout", "0", duration),
    Definition("search_path", "\"$user\", public") { Quoting.identifiers(in: $0, separator: ",") == nil ? nil : $0 },
    Definition("traceparent", "") { $0.isEmpty || TraceParent($0.utf8) != nil ? $0 : nil },
    Definition("work_mem", "64MB", memory),
    Definition("TimeZone", "UTC") { try SQLTimeZone.find(setting: $0)?.name },
    Definition("DateStyle", "ISO, MDY") { DateStyle().applying($0) == nil ? nil : $0 },
    Definition("IntervalStyle", "postgres") { IntervalStyle(rawValue: $0.asciiLowercased)?.rawValue },

    Definition("bytea_output", only: "hex"),
    Definition("client_encoding", only: "UTF8", accepts: EncodingName.isUTF8),
    Definition("default_table_access_method", only: "heap"),
    Definition("default_tablespace", only: ""),
    Definition("password_encryption", only: "scram-sha-256"),
    Definition("standard_conforming_strings", only: "on") { TextFormat.boolean($0) == true },
    Definition("transaction_timeout", only: "0"),
    Definition("xmloption", only: "content"),
    // These control features that FileStore does not have, so both values behave alike.
    Definition("check_function_bodies", "on", boolean),
    Definition("escape_string_warning", "on", boolean),
    Definition("jit", "off", boolean),
    Definition("row_security", "on", boolean),
    Definition("synchronize_seqscans", "on", boolean),
    Definition("synchronous_commit", "on", boolean),

    Definition("integer_datetimes", "on"),
    Definition("max_identifier_length", "63"), Definition("max_index_keys", "32"),
    Definition("server_encoding", "UTF8"),
    Definition("server_version_num", String(SQLEngine.postgresVersion.number)),

    // These values describe how FileStore always behaves.
    Definition("allow_system_table_mods", always: false),
    Definition("array_nulls", always: true),
    Definition("backslash_quote", only: "safe_encoding"),
    Definition("default_with_oids", always: false),
    Definition("enable_hashagg", always: true),
    Definition("enable_hashjoin", always: true),
    Definition("enable_indexscan", always: true),
    Definition("enable_nestloop", always: true),
    Definition("enable_seqscan", always: true),
    Definition("enable_sort", always: true),
    Definition("exit_on_error", always: false),
    Definition("force_parallel_mode", always: false),
    Definition("gin_fuzzy_search_limit", only: "0"),
    Definition("lc_messages", only: "C.UTF-8", accepts: isPlainLocale),
    Definition("lc_monetary", only: "C.UTF-8", accepts: isPlainLocale),
    Definition("lc_numeric", only: "C.UTF-8", accepts: isPlainLocale),
    Definition("lc_time", only: "C.UTF-8", accepts: isPlainLocale),
    Definition("local_preload_libraries", only: ""),
    Definition("max_parallel_maintenance_workers", only: "0"),
    Definition("quote_all_identifiers", always: false),
    Definition("session_preload_libraries", only: ""),
    Definition("session_replication_role", only: "origin"),
    Definition("ssl_renegotiation_limit", only: "0"),
    Definition("temp_tablespaces", only: ""),
    Definition("timezone_abbreviations", only: "Default"),
    Definition("transform_null_equals", always: false),
    Definition("archive_mode", "off"),
    Definition("data_checksums", "on"),
    Definition("hot_standby", "on"),
    Definition("max_function_args", "100"),
    Definition("max_prepared_transactions", "0"),
    Definition("max_replication_slots", "0"),
    Definition("max_wal_senders", "0"),
    Definition("shared_preload_libraries", ""),
    Definition("ssl_library", "OpenSSL"),
    Definition("track_commit_timestamp", "off"),
  ]
  private static let byName = Dictionary(uniqueKeysWithValues: definitions.map { ($0.name.asciiLowercased, $0) })

  @Sendable private static func isPlainLocale(_ name: String) -> Bool { ["C", "POSIX", "C.utf8"].contains(name) }

  @Sendable private static func boolean(_ value: String) -> String? {
    TextFormat.boolean(value).map { $0 ? "on" : "off" }
  }

  @Sendable private static func workerCount(_ value: String) -> String? {
    Int(value).flatMap { (0...1_024).contains($0) ? String($0) : nil }
  }

  private static let units: [(name: String, milliseconds: Double)] = [
    ("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000), ("ms", 1),
  ]

  private static func milliseconds(_ value: String) -> Double? {
    let number = value.prefix { !$0.isLetter && $0 != " " }
    let unit = value.drop { !$0.isLetter }
    guard let count = Double(number),
      let size = unit.isEmpty ? 1 : units.first(where: { $0.name == unit })?.milliseconds
    else { return nil }
    return (0...Double(Int32.max)).contains(count * size) ? (count * size).rounded() : nil
  }

  @Sendable private static func duration(_ value: String) -> String? {
    guard let total = milliseconds(value),
      let unit = units.first(where: { total.truncatingRemainder(dividingBy: $0.milliseconds) == 0 })
    else { return nil }
    return total == 0 ? "0" : "\(Int(total / unit.milliseconds))\(unit.name)"
  }

  private static let memoryUnits: [(name: String, kilobytes: Int)] = [
    ("TB", 1 << 30), ("GB", 1 << 20), ("MB", 1 << 10), ("kB", 1),
  ]

  private static func kilobytes(_ value: String) -> Int? {
    let number = value.prefix(while: \.isNumber)
    let unit = value.drop { $0.isNumber || $0 == " " }
    guard let count = Int32(number),
      let size = unit.isEmpty ? 1 : memoryUnits.first(where: { $0.name == unit })?.kilobytes
    else { return nil }
    return (64...Int(Int32.max)).contains(Int(count) * size) ? Int(count) * size : nil
  }

  @Sendable private static func memory(_ value: String) -> String? {
    guard let total = kilobytes(value), let unit = memoryUnits.first(where: { total % $0.kilobytes == 0 }) else {
      return nil
    }
    return "\(total / unit.kilobytes)\(unit.name)"
  }

  /// Converts a canonical value to a number of `ms` or `kB`, as `pg_settings` shows it. Any other value stays as it is.
  package static func convert(_ value: String, to unit: String?) -> String {
    let number = unit == "ms" ? milliseconds(value).map { Int($0) } : unit == "kB" ? kilobytes(value) : nil
    return number.map { String($0) } ?? value
  }

  /// Whether FileStore has a parameter with this lower-case name.
  package static func isDefined(_ key: String) -> Bool { byName[key] != nil || computed.contains(key) }

  /// Whether the text could be an identifier without quotes.
  private static func isWord(_ text: Substring.UTF8View) -> Bool {
    func canStart(_ byte: UInt8) -> Bool { byte.isLetter || byte.is("_") || byte >= 0x80 }
    return text.first.map(canStart) == true && text.allSatisfy { canStart($0) || $0.isDigit || $0.is("$") }
  }

  private static func unknown(_ name: String) -> SQLError {
    guard PostgresBuiltins.parameter(named: name) == nil else { return .unsupported("the parameter \"\(name)\"") }
    return SQLError(.undefinedObject, "unrecognized configuration parameter \"\(name)\"")
  }

  /// The error for setting a parameter that has no definition: 0A000 if PostgreSQL would allow it, and otherwise its error.
  private static func unchangeable(_ name: String) -> SQLError {
    let key = name.asciiLowercased
    if key == "session_authorization" { return .unsupported("SET SESSION AUTHORIZATION", hint: "Use SET ROLE.") }
    let parameter = PostgresBuiltins.parameter(named: key)
    if parameter?.isChosenByClient == true { return .unsupported("setting the parameter \"\(name)\"") }
    guard parameter != nil || isDefined(key) else { return unknown(name) }
    return SQLError(.cannotChangeParameter, "parameter \"\(name)\" cannot be changed")
  }

  /// Returns the canonical name and the value.
  package func get(_ name: String) throws -> (name: String, value: String) {
    let key = name.asciiLowercased
    let definition = Self.byName[name.asciiLowercased]
    guard let value = values[key] ?? definition?.initial else { throw Self.unknown(name) }
    return (definition?.name ?? key, value)
  }

  /// Returns the settings with one changed. A name with a dot belongs to the application, and can have any value.
  package func setting(_ name: String, to value: String) throws -> Settings {
    let changed = Settings(copying: self)
    try changed.set(name, to: value)
    return changed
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
      guard values[key] != nil || values.count < Self.customMax, key.utf8.count + value.utf8.count <= 8_192 else {
        throw SQLError(
          .programLimitExceeded, "a session can have \(Self.customMax) custom parameters of up to 8192 bytes")
      }
      values[key] = value
      return
    }
    guard let normalize = definition.normalize else {
      throw SQLError(.cannotChangeParameter, "parameter \"\(name)\" cannot be changed")
    }
    guard value.utf8.count <= 8_192, let canonical = try normalize(value) else {
      throw SQLError.invalidParameter("invalid value for parameter \"\(definition.name)\": \"\(value)\"")
    }
    values[key] = canonical
    let timeout = Self.milliseconds(canonical).flatMap { $0 > 0 ? Nanoseconds.milliseconds(UInt64($0)) : nil }
    switch key {
    case "timezone": timeZone = try SQLTimeZone.find(fullName: canonical) ?? .utc
    case "datestyle":
      // A value can name only the format or only the order, and then keeps the other.
      dateTimeStyle.dates = dateTimeStyle.dates.applying(canonical) ?? DateStyle()
      values[key] = dateTimeStyle.dates.name
    case "intervalstyle": dateTimeStyle.intervals = IntervalStyle(rawValue: canonical) ?? .postgres
    case "extra_float_digits": extraFloatDigits = Int(canonical) ?? 1
    case "enable_kernels": usesKernels = canonical == "on"
    case "max_parallel_workers": parallelWorkers.perLane = Int(canonical) ?? 0
    case "max_parallel_workers_per_gather": parallelWorkers.perScan = Int(canonical) ?? 0
    case "enable_result_cache": usesResultCache = canonical == "on"
    case "search_path": searchPath = Quoting.identifiers(in: canonical, separator: ",") ?? []
    case "role": role = canonical == "none" ? nil : canonical
    case "statement_timeout": statementTimeout = timeout
    case "traceparent": traceParent = TraceParent(canonical.utf8)
    case "lock_timeout": lockTimeout = timeout
    case "idle_in_transaction_session_timeout": idleInTransactionTimeout = timeout
    case "idle_session_timeout": idleSessionTimeout = timeout
    case "log_min_duration_statement": slowStatementThreshold = canonical == "-1" ? nil : timeout ?? .zero
    case "work_mem": workMemory = (Self.kilobytes(canonical) ?? 64) << 10
    case "default_transaction_isolation": isolation = Isolation(sql: canonical) ?? .readCommitted
    case "default_transaction_read_only": isReadOnly = canonical == "on"
    default: break
    }
  }

  /// The approximate memory of the changed values, in bytes.
  var byteCount: Int { values.reduce(0) { $0 + 128 + $1.key.utf8.count + $1.value.utf8.count } }

  func shows(_ severity: SQLError.Severity) -> Bool {
    Self.messageLevels.firstIndex(of: severity.rawValue.asciiLowercased) ?? .max >= Self.messageLevels.firstIndex(
      of: values["client_min_messages"] ?? "notice") ?? 0
  }
}

extension Isolation {
  /// Read uncommitted behaves as read committed, as in PostgreSQL.
  init?(sql: String) {
    let name = sql.asciiLowercased
    guard let level = name == "read uncommitted" ? .readCommitted : Self.allCases.first(where: { $0.sql == name })
    else { return nil }
    self = level
  }

  var sql: String { String(rawValue.map { $0 == "-" ? " " : $0 }) }
}
