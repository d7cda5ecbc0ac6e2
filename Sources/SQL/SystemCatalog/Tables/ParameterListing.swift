import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// The run-time parameters as `pg_settings` and SHOW ALL list them.
struct ParameterListing {
  private let session: SessionState

  init(_ session: SessionState) { self.session = session }

  /// As in PostgreSQL, a few parameters such as `role` are not listed.
  private static let names = Settings.names.filter {
    PostgresBuiltins.parameter(named: $0).map { $0.valueType != nil } ?? true
  }

  static let table = SystemTable("pg_settings", oid: 12_001) { view in
    let listing = ParameterListing(view.session)
    return try listing.readableNames().map(listing.row)
  }

  func readableNames() throws -> [String] { try Self.names.filter(session.mayShow) }

  private func row(_ name: String) throws -> SystemTable.Row {
    let parameter = PostgresBuiltins.parameter(named: name)
    let value = try session.show(name).value
    // A parameter that the session computes has no stored value to return to.
    let boot = (try? Settings().get(name).value) ?? value
    let reset = (try? session.settings.initial.get(name).value) ?? value
    func optional(_ text: String?) -> Datum { text.map(Datum.text) ?? .null }
    func inBaseUnit(_ value: String) -> Datum { .text(ParameterUnit(parameter?.unit).plainText(of: value)) }
    let context =
      parameter.map { $0.isSettable && !SessionAccess.needsSuperuser(name) ? "user" : $0.context }
      ?? (name.hasPrefix("audit_") ? "sighup" : name == PostgresVersion.parameterName ? "backend" : "user")
    let valueType = parameter?.valueType ?? (boot == "on" || boot == "off" ? "bool" : "string")
    let choices = parameter?.choices.map(Datum.text) ?? []
    return [
      "name": .text(name), "setting": inBaseUnit(value), "unit": optional(parameter?.unit),
      "category": .text(parameter?.category ?? "Customized Options"), "short_desc": .text(summary(of: name)),
      "context": .text(context), "vartype": .text(valueType),
      "source": .text(value !== reset ? "session" : session.settings.sources[name.asciiLowercased] ?? "default"),
      "min_val": optional(parameter?.minimum), "max_val": optional(parameter?.maximum),
      "enumvals": choices.isEmpty ? .null : .list(choices, of: .text), "boot_val": inBaseUnit(boot),
      "reset_val": inBaseUnit(reset), "sourceline": .null,
    ]
  }

  /// Returns one sentence about a parameter.
  func summary(of name: String) -> String {
    guard Settings.isDefined(name.asciiLowercased) else {
      return session.node.engine.monitor.parameters.hasEquivalent(name)
        ? "Shows FileStore's equivalent, and cannot be changed."
        : "Has no equivalent in FileStore, and cannot be changed."
    }
    if TuningParameters.contains(name) { return Self.withoutEffect }
    return Self.summaries[name] ?? "Has PostgreSQL's meaning. FileStore supports only this value."
  }

  private static let withoutEffect = "Is accepted, and has no effect in FileStore."

  /// Covers the parameters that can have several values. Never iterated.
  private static let summaries: [String: String] = [
    "application_name": "The name of the client in monitoring and logs.",
    "audit_fail_closed": "Whether a node rejects the work that it cannot record in the audit log.",
    "audit_log": "Whether the cluster keeps an audit log.",
    "audit_retention": "The age at which audit records are removed, or 0 to keep them.",
    "check_function_bodies": withoutEffect,
    "bytea_output": "The format in which binary strings are printed.",
    "client_encoding": "The encoding of the text that the client sends and receives.",
    "client_min_messages": "The lowest severity of the messages that are sent to the client.",
    "DateStyle": "The format in which dates are printed, and the order of the fields in ambiguous input.",
    "default_transaction_deferrable": "Whether new transactions are deferrable.",
    "default_transaction_isolation": "The isolation level of new transactions.",
    "default_transaction_read_only": "Whether new transactions are read-only.",
    "enable_bitmapscan": "If off, the planner avoids searching inverted indexes.",
    "enable_hashjoin": "If off, the planner avoids hash joins.",
    "enable_indexonlyscan": "If off, the planner avoids reading values from indexes alone.",
    "enable_indexscan": "If off, the planner avoids reading ordered and hash indexes.",
    "enable_nestloop": "If off, the planner avoids index joins.",
    "enable_seqscan": "If off, the planner avoids reading whole tables.",
    "enable_sort": "If off, the planner avoids sorting rows that an index can order.",
    "default_text_search_config": "The configuration of text search for calls that name none.",
    "pg_trgm.similarity_threshold": "The similarity from which the operator % holds.",
    "pg_trgm.word_similarity_threshold": "The similarity from which the operators <% and %> hold.",
    "pg_trgm.strict_word_similarity_threshold": "The similarity from which the operators <<% and %>> hold.",
    "hnsw.ef_search": "The least number of rows that a search of an hnsw index measures. More improve its recall.",
    "hnsw.iterative_scan": withoutEffect,
    "hnsw.max_scan_tuples": withoutEffect,
    "hnsw.scan_mem_multiplier": withoutEffect,
    "ivfflat.iterative_scan": withoutEffect,
    "ivfflat.max_probes": withoutEffect,
    "ivfflat.probes": "The effort of a search of an ivfflat index. From the index's number of lists on, it is exact.",
    "enable_kernels": "Whether queries may compute on typed vectors.",
    "enable_result_cache": "Whether queries may use the result cache.",
    "escape_string_warning": withoutEffect,
    "extra_float_digits": "The precision with which floating-point numbers are printed.",
    "filestore.disabled_rules": "The rules that the optimizer must not use, or all.",
    "filestore.dump_expiry": "Whether pg_dump sees the expiry columns of tables, which PostgreSQL would reject.",
    "filestore.as_of": "The past time or snapshot at which transactions read. It is empty for the present.",
    "filestore.dump_sharding": "Whether pg_dump sees the options for sharding, which PostgreSQL would reject.",
    "filestore.expiry_delay": "How long expiry waits if rows are due already when it is turned on or changed.",
    "filestore.max_groups":
      "The number of colocation groups in a database from which new schemas and bounds share one.",
    "filestore.postgres_version": "The version of PostgreSQL that the session reports, and whose system tables it has.",
    "filestore.shard_by": "Which new tables share a colocation group: those of a database, a partition or a schema.",
    "idle_in_transaction_session_timeout": "How long a session may be idle in a transaction. 0 means no limit.",
    "idle_session_timeout": "How long a session may be idle outside a transaction. 0 means no limit.",
    "in_hot_standby": "Whether the cluster is a standby.",
    "IntervalStyle": "The format in which intervals are printed.",
    "lc_collate": "The locale by which the database sorts text.",
    "lc_ctype": "The locale that decides which characters are letters in the database.",
    "lock_timeout": "How long a statement may wait for a lock. 0 means no limit.",
    "log_min_duration_statement": "The duration from which a statement is logged as slow.",
    "max_connections": "The most connections that this node accepts.",
    "max_parallel_workers": "The number of helpers from which a scan starts no further one on its lane.",
    "max_parallel_workers_per_gather": "The most helpers that one scan may have. 0 turns parallel scans off.",
    "restrict_nonsystem_relation_kind": "With view, a statement that uses a view of a user is an error.",
    "row_security": "If off, a statement that a policy would restrict is an error.",
    "pg_hint_plan.enable_hint": "Whether the planner follows hints.",
    "pg_hint_plan.enable_hint_table": "Whether the planner follows the hints that are stored in hint_plan.hints.",
    "plan_cache_mode": "How closely a plan must fit the values of its parameters.",
    "plpgsql.check_asserts": "Whether ASSERT checks its condition.",
    "plpgsql.extra_errors": "The optional checks of PL/pgSQL that raise errors.",
    "plpgsql.extra_warnings": "The optional checks of PL/pgSQL that send warnings.",
    "plpgsql.print_strict_params": "Whether the errors of INTO STRICT show the values of parameters.",
    "plpgsql.variable_conflict": "What a name means if it fits both a variable and a column.",
    "search_path": "The schemas in which names without a schema are looked up.",
    "port": "The port to which the client has connected.",
    "ssl": "Whether the connection uses TLS.",
    "server_version_num": "The version of PostgreSQL's dialect as a number.",
    "server_version": "The version of PostgreSQL's dialect, followed by that of FileStore.",
    "session_replication_role": "With replica, ordinary triggers do not fire, and foreign keys are not enforced.",
    "statement_timeout": "How long a statement may run. 0 means no limit.",
    "temp_file_limit": "The total size of a session's temporary files, apart from temporary tables. -1 means no limit.",
    "TimeZone": "The time zone in which timestamps are read and printed.",
    "traceparent": "The distributed trace to which the following statements belong.",
    "transaction_deferrable": "Whether the current transaction is deferrable.",
    "transaction_isolation": "The isolation level of the current transaction.",
    "transaction_read_only": "Whether the current transaction is read-only.",
    "transaction_timeout": "How long a transaction may last before its session is ended. 0 means no limit.",
    "work_mem": "The memory above which an operation such as a sort or a join spills to disk.",
  ]
}
