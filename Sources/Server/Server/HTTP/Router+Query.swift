import FSAPI
import FSEncoding
import FSFindings
import FSNode
import FSPrimitives
import FSSchema

// Query strings, decoded as application/x-www-form-urlencoded (Docs/Decisions/0037).

extension Router {
  static func noQuery(_ target: Target) -> Problem? {
    target.hasQuery ? Problem(.invalidArgument, "This call takes no query parameters.") : nil
  }

  /// The `columns` of `GET …/rows/{key}`, as `ScanQuery.columns` holds them.
  static func onlyColumns(_ target: Target) throws(Problem) -> [UInt8]? {
    guard target.hasQuery else { return nil }
    var columns: [UInt8]?
    try eachParameter(target) { (name, value) throws(Problem) in
      guard name == "columns" else { throw unknownParameter(name, "columns") }
      add(value, to: &columns)
    }
    return columns
  }

  /// The parameters of `…/row`: the key, converted to the path form, and `columns` if `takesColumns`.
  static func rowQuery(_ target: Target, takesColumns: Bool) throws(Problem) -> (key: [UInt8], columns: [UInt8]?) {
    var key: [UInt8]?
    var columns: [UInt8]?
    try eachParameter(target) { (name, value) throws(Problem) in
      switch name {
      case "key": key = try pathKey(json: value, parameter: name)
      case "columns" where takesColumns: add(value, to: &columns)
      default: throw unknownParameter(name, takesColumns ? "key and columns" : "key")
      }
    }
    guard let key else { throw missingKey }
    return (key, columns)
  }

  private static let missingKey = Problem(
    .invalidKey, #"The parameter `key` is missing. Give the key as JSON: key="bash" or key=["eu",17]."#)

  /// The parameters of an increment. The key is one of them unless it is `inPath`.
  static func incrementQuery(_ target: Target, key inPath: [UInt8]?) throws(Problem) -> ComputedWrite.Action {
    var key = inPath
    var creates = false
    try eachParameter(target) { (name, value) throws(Problem) in
      switch name {
      case "key" where inPath == nil: key = try pathKey(json: value, parameter: name)
      case "create": creates = try flag(value, name: name)
      default: throw unknownParameter(name, inPath == nil ? "key and create" : "create")
      }
    }
    guard let key else { throw missingKey }
    return .increment(.path(key), creates: creates)
  }

  static func deletionQuery(_ target: Target, table: String) throws(Problem) -> ComputedWrite.Action {
    var bounds = ScanQuery(table: table)
    var hasJSONBounds = false
    var isAll = false
    var limit: UInt64?
    try eachParameter(target) { (name, value) throws(Problem) in
      if try setBound(name, value, of: &bounds, hasJSONBounds: &hasJSONBounds) { return }
      switch name {
      case "all": isAll = try flag(value, name: name)
      case "limit":
        guard let rows = value.decimal else { throw ComputedWrite.Action.invalidLimit }
        limit = rows
      default: throw unknownParameter(name, "start, end, prefix, start_key, end_key, prefix_key, all and limit")
      }
    }
    guard !(hasJSONBounds && bounds.hasTextBounds) else { throw mixedBounds }
    return try ComputedWrite.Action(deleting: bounds, isAll: isAll, limit: limit)
  }

  /// Throws unless `confirm` repeats the name of the table.
  static func checkConfirmation(_ target: Target, table: String) throws(Problem) {
    var confirmed: String?
    try eachParameter(target) { (name, value) throws(Problem) in
      guard name == "confirm" else { throw unknownParameter(name, "confirm") }
      confirmed = try text(value)
    }
    guard confirmed.map(Name.init) != Name(table) else { return }
    var problem = Problem(
      .invalidArgument,
      "Dropping a table must be confirmed with its name: DELETE \(URLText.dropTarget(table)). Nothing was changed. "
        + "To delete a row whose key is `..`, use DELETE …/row?key=%22..%22.")
    problem.table = table
    throw problem
  }

  static func diagnosticsQuery(_ target: Target) throws(Problem) -> DiagnosticsQuery {
    var query = DiagnosticsQuery()
    try eachParameter(target) { (name, value) throws(Problem) in
      switch name {
      case "keys": query.includesKeys = try flag(value, name: name)
      case "details": query.includesDetails = try flag(value, name: name)
      default: throw unknownParameter(name, "keys and details")
      }
    }
    return query
  }

  static func snapshotAgeSeconds(_ target: Target) throws(Problem) -> UInt64 {
    var seconds = WorkloadRules.snapshotAgeSecondsDefault
    try eachParameter(target) { (name, value) throws(Problem) in
      guard name == "snapshot_age" else { throw unknownParameter(name, "snapshot_age") }
      guard let given = UInt32(try text(value)), given > 0 else {
        throw Problem(.invalidArgument, "`snapshot_age` must be a number of seconds from 1 to \(UInt32.max).")
      }
      seconds = UInt64(given)
    }
    return seconds
  }

  /// The `database` of `/leaderz`, or nil for the default database.
  static func leaderProbeDatabase(_ target: Target) throws(Problem) -> String? {
    var database: String?
    try eachParameter(target) { (name, value) throws(Problem) in
      guard name == "database" else { throw unknownParameter(name, "database") }
      database = try text(value)
    }
    return database
  }

  static func profileSeconds(_ target: Target) throws(Problem) -> Int {
    var seconds = Profiler.secondsDefault
    try eachParameter(target) { (name, value) throws(Problem) in
      guard name == "seconds" else { throw unknownParameter(name, "seconds") }
      guard let given = Int(try text(value)), Profiler.secondsRange.contains(given) else {
        throw Problem(.invalidArgument, "`seconds` must be from 1 to \(Profiler.secondsRange.upperBound).")
      }
      seconds = given
    }
    return seconds
  }

  /// Returns the table whose shards are requested (nil for all tables), and whether to watch for changes.
  static func shardsQuery(_ target: Target) throws(Problem) -> (table: String?, watches: Bool) {
    var query: (table: String?, watches: Bool) = (nil, false)
    try eachParameter(target) { (name, value) throws(Problem) in
      switch name {
      case "table": query.table = try text(value)
      case "watch": query.watches = try flag(value, name: name)
      default: throw unknownParameter(name, "table and watch")
      }
    }
    return query
  }

  static func feedQuery(_ target: Target) throws(Problem) -> FeedOptions {
    var options = FeedOptions()
    try eachParameter(target) { (name, value) throws(Problem) in
      switch name {
      case "table": options.table = try text(value)
      case "bookmark", "subscription": options.subscription = try text(value)
      case "after": options.after = try ChangeRoutes.timestamp(text(value), name: name)
      case "snapshot": options.startsWithSnapshot = try flag(value, name: name)
      case "follow": options.follows = try flag(value, name: name)
      default: throw unknownParameter(name, "table, bookmark, after, snapshot and follow")
      }
    }
    return options
  }

  /// Returns the snapshot in `?at=`.
  static func replicationQuery(_ target: Target) throws(Problem) -> Timestamp? {
    var snapshot: Timestamp?
    try eachParameter(target) { (name, value) throws(Problem) in
      guard name == "at" else { throw unknownParameter(name, "at") }
      snapshot = try ChangeRoutes.timestamp(text(value), name: name)
    }
    return snapshot
  }

  static func scanQuery(_ target: Target, table: String) throws(Problem) -> ScanQuery {
    var query = ScanQuery(table: table)
    var hasJSONBounds = false
    try eachParameter(target) { (name, value) throws(Problem) in
      if try setBound(name, value, of: &query, hasJSONBounds: &hasJSONBounds) { return }
      switch name {
      case "limit": query.limit = try decoded(value)
      case "order": query.order = try decoded(value)
      case "cursor": query.cursor = try decoded(value)
      case "columns": add(value, to: &query.columns)
      case "index": query.index = String(decoding: try text(value).utf8.prefix(128), as: UTF8.self)
      default:
        throw unknownParameter(
          name, "start, end, prefix, start_key, end_key, prefix_key, limit, order, columns, index and cursor")
      }
    }
    guard !(hasJSONBounds && query.hasTextBounds) else { throw mixedBounds }
    return query
  }

  static func watchQuery(_ target: Target) throws(Problem) -> WatchRequest {
    var options = FeedOptions()
    var key: [UInt8]?
    var bounds = ScanQuery(table: "")
    var hasJSONBounds = false
    try eachParameter(target) { (name, value) throws(Problem) in
      if try setBound(name, value, of: &bounds, hasJSONBounds: &hasJSONBounds) { return }
      switch name {
      case "table": options.table = try text(value)
      case "key": key = try pathKey(json: value, parameter: name)
      case "after": options.after = try ChangeRoutes.timestamp(text(value), name: name)
      case "snapshot": options.startsWithSnapshot = try flag(value, name: name)
      case "follow": options.follows = try flag(value, name: name)
      default:
        throw unknownParameter(
          name, "table, key, start, end, prefix, start_key, end_key, prefix_key, after, snapshot and follow")
      }
    }
    guard let table = options.table else {
      throw Problem(.invalidArgument, "The parameter `table` is missing. GET /v1/changes follows all tables.")
    }
    guard !(hasJSONBounds && bounds.hasTextBounds) else { throw mixedBounds }
    guard key == nil || !hasJSONBounds && !bounds.hasTextBounds else {
      throw Problem(.invalidArgument, "Give either `key`, or the bounds of a range.")
    }
    bounds.table = table
    return WatchRequest(options: options, selection: key.map(KeySelection.key) ?? .range(bounds))
  }

  /// Returns false if the parameter is not a bound.
  private static func setBound(
    _ name: String, _ value: UnsafeRawBufferPointer, of query: inout ScanQuery, hasJSONBounds: inout Bool
  ) throws(Problem) -> Bool {
    func bound() throws(Problem) -> [UInt8] {
      name.hasSuffix("_key") ? try pathKey(json: value, parameter: name) : replacingPlus(value)
    }
    switch name {
    case "start", "start_key": query.start = try bound()
    case "end", "end_key": query.end = try bound()
    case "prefix", "prefix_key": query.prefix = try bound()
    default: return false
    }
    if name.hasSuffix("_key") { hasJSONBounds = true } else { query.hasTextBounds = true }
    return true
  }

  private static let mixedBounds = Problem(
    .invalidArgument, "Use either `start`, `end` and `prefix`, or `start_key`, `end_key` and `prefix_key`.")

  /// Returns the row limit of a whole stream, or nil if it is unlimited.
  static func streamLimit(_ query: ScanQuery) throws(Problem) -> UInt64? {
    guard let text = query.limit else { return nil }
    guard let rows = text.withUnsafeBytes({ $0.decimal }), rows > 0 else {
      throw Problem(.invalidArgument, "`limit` must be a positive number of rows.")
    }
    return rows
  }

  /// Calls `body` with each decoded name and its raw value. Only `columns` may be repeated.
  static func eachParameter(
    _ target: Target, _ body: (String, UnsafeRawBufferPointer) throws(Problem) -> Void
  ) throws(Problem) {
    var problem: Problem?
    var seen: [String] = []
    target.forEachParameter { rawName, value in
      do throws(Problem) {
        let name = try text(rawName)
        guard !seen.contains(name) else { throw Problem(.invalidArgument, "The parameter `\(name)` is given twice.") }
        if name != "columns" { seen.append(name) }
        try body(name, value)
        return true
      } catch {
        problem = error
        return false
      }
    }
    if let problem { throw problem }
  }

  static func unknownParameter(_ name: String, _ known: String) -> Problem {
    let shown = String(decoding: name.utf8.prefix(128), as: UTF8.self)
    return Problem(.invalidArgument, "Unknown parameter `\(shown)`; this call takes \(known).")
  }

  // MARK: - Values

  /// The first half of form decoding. Percent escapes stay, for lists in which a literal comma is a separator.
  private static func replacingPlus(_ value: UnsafeRawBufferPointer) -> [UInt8] {
    value.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
  }

  private static func decoded(_ value: UnsafeRawBufferPointer) throws(Problem) -> [UInt8] {
    guard let bytes = replacingPlus(value).withUnsafeBytes(Percent.decode) else { throw .badEncoding }
    return bytes
  }

  private static func text(_ value: UnsafeRawBufferPointer) throws(Problem) -> String {
    guard let text = replacingPlus(value).withUnsafeBytes(decodedText) else { throw .badEncoding }
    return text
  }

  static func flag(_ value: UnsafeRawBufferPointer, name: String) throws(Problem) -> Bool {
    guard let flag = ["": true, "true": true, "false": false][try text(value)] else {
      throw Problem(.invalidArgument, "`\(name)` must be `true` or `false`.")
    }
    return flag
  }

  private static func add(_ value: UnsafeRawBufferPointer, to columns: inout [UInt8]?) {
    var list = columns.take().map { $0 + [UInt8(ascii: ",")] } ?? []
    list += replacingPlus(value)
    columns = list
  }

  private static func pathKey(json value: UnsafeRawBufferPointer, parameter: String) throws(Problem) -> [UInt8] {
    guard let key = URLText.pathKey(json: try decoded(value)) else {
      throw Problem(
        .invalidKey,
        "`\(parameter)` must be JSON: a string with its quotes, a number, a boolean, or an array of these for a composite key, "
          + #"such as "bash" or ["eu",17]."#)
    }
    return key
  }
}

extension Problem {
  static let badEncoding = Problem(.invalidArgument, "The path or query is not percent-encoded UTF-8.")
}
