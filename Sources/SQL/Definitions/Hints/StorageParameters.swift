import FSSQLSyntax
import FSSQLTypes

/// The storage parameters that PostgreSQL accepts for one kind of object.
struct StorageParameters {
  private enum Values {
    case boolean
    case booleanOrAuto
    case checkOption
    case number(ClosedRange<Double>)

    func contains(_ text: String) -> Bool {
      switch self {
      case .boolean: TextFormat.boolean(text) != nil
      case .booleanOrAuto: TextFormat.boolean(text) != nil || text.asciiLowercased == "auto"
      case .checkOption: CheckOption(rawValue: text.asciiLowercased) != nil
      case .number(let range): Double(text).map { range.contains($0) } ?? false
      }
    }
  }

  /// Never iterated.
  private var known: [String: Values] = [:]

  private static let integerMax = Double(Int32.max)

  private mutating func add(_ names: String, _ values: Values, prefix: String = "") {
    for name in names.split(separator: " ") { known[prefix + name] = values }
  }

  static let table: StorageParameters = {
    var table = StorageParameters()
    table.add("fillfactor", .number(10...100))
    table.add("toast_tuple_target", .number(128...8_160))
    table.add("parallel_workers", .number(0...1_024))
    table.add("user_catalog_table", .boolean)
    table.add("autovacuum_analyze_threshold", .number(0...integerMax))
    table.add("autovacuum_analyze_scale_factor", .number(0...100))
    for prefix in ["", "toast."] {
      table.add("autovacuum_enabled vacuum_truncate", .boolean, prefix: prefix)
      table.add("vacuum_index_cleanup", .booleanOrAuto, prefix: prefix)
      table.add(
        "log_autovacuum_min_duration autovacuum_vacuum_insert_threshold", .number(-1...integerMax), prefix: prefix)
      let prefix = prefix + "autovacuum_"
      table.add("vacuum_threshold", .number(0...integerMax), prefix: prefix)
      table.add("vacuum_scale_factor vacuum_insert_scale_factor vacuum_cost_delay", .number(0...100), prefix: prefix)
      table.add("vacuum_cost_limit", .number(1...10_000), prefix: prefix)
      table.add("freeze_min_age multixact_freeze_min_age", .number(0...1e9), prefix: prefix)
      table.add("freeze_table_age multixact_freeze_table_age", .number(0...2e9), prefix: prefix)
      table.add("freeze_max_age", .number(1e5...2e9), prefix: prefix)
      table.add("multixact_freeze_max_age", .number(1e4...2e9), prefix: prefix)
    }
    return table
  }()

  static let view: StorageParameters = {
    var view = StorageParameters()
    view.add("security_barrier security_invoker", .boolean)
    view.add("check_option", .checkOption)
    return view
  }()

  static let column: StorageParameters = {
    var column = StorageParameters()
    column.add("n_distinct n_distinct_inherited", .number(-1...Double.greatestFiniteMagnitude))
    return column
  }()

  static func index(_ method: IndexMethod) -> StorageParameters {
    var index = StorageParameters()
    if method != .gin, method != .brin, !method.isApproximate { index.add("fillfactor", .number(10...100)) }
    switch method {
    case .btree:
      index.add("deduplicate_items", .boolean)
      index.add("vacuum_cleanup_index_scale_factor", .number(0...1e10))
    case .gin:
      index.add("fastupdate", .boolean)
      index.add("gin_pending_list_limit", .number(64...integerMax))
    case .gist: index.add("buffering", .booleanOrAuto)
    case .brin:
      index.add("pages_per_range", .number(1...131_072))
      index.add("autosummarize", .boolean)
    case .hnsw:
      index.add("m", .number(2...100))
      index.add("ef_construction", .number(4...1_000))
    case .ivfflat: index.add("lists", .number(1...32_768))
    case .hash, .spgist: break
    }
    return index
  }

  /// Throws 22023. The parameters of a TOAST table are only checked, because there is no such table to show them.
  func apply(_ parameters: [Syntax.StorageParameter], to hints: inout StorageHints?) throws {
    var seen: Set<String> = []
    for parameter in parameters {
      let name = parameter.name
      if name == "oids", let value = parameter.value {
        guard TextFormat.boolean(value) == false else { throw SQLError.unsupported("a table WITH OIDS") }
      } else if let value = parameter.value {
        guard let values = known[name] else { throw SQLError.invalidParameter("unrecognized parameter \"\(name)\"") }
        guard values.contains(value) else {
          throw SQLError.invalidParameter("invalid value for option \"\(name)\": \(value)")
        }
        guard seen.insert(name).inserted else {
          throw SQLError.invalidParameter("parameter \"\(name)\" specified more than once")
        }
      }
      if known[name] != nil, !name.hasPrefix("toast.") { StorageHints.set(name, to: parameter.value, in: &hints) }
    }
  }
}
