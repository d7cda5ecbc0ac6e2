import FSSQLTypes

/// The templates, paths, queries and names that a session's functions have parsed most recently. Such an argument is usually the
/// same for all rows, and parsing it takes longer than using it.
///
/// Invariant: what is kept depends only on the argument's bytes, so nothing is ever invalidated.
package final class ParsedArguments {
  fileprivate let dateTimeTemplates = RecentValues<DateTimeTemplate>()
  fileprivate let numberTemplates = RecentValues<NumberTemplate>()
  fileprivate let fields = RecentValues<DateTimeField>()
  fileprivate let zones = RecentValues<SQLTimeZone>()
  fileprivate let paths = RecentValues<PreparedPath>()
  fileprivate let queries = RecentValues<SearchQuery?>()
  fileprivate let pathPatterns = RecentValues<PathPattern>()
  fileprivate let labelQueries = RecentValues<BooleanQuery<LabelPattern>>()
  fileprivate let integerQueries = RecentValues<BooleanQuery<QueryInteger>>()

  package init() {}
}

private final class RecentValues<Value> {
  /// From the newest to the oldest.
  private var entries: [(text: [UInt8], value: Value, memory: MemoryReservation)] = []

  private static var countMax: Int { 6 }
  private static var textBytesMax: Int { 512 }
  /// An estimate of the memory of a value for each byte of its text.
  private static var expansion: Int { 64 }

  func value(for text: [UInt8], _ context: any FunctionContext, parse: () throws -> Value) rethrows -> Value {
    for position in entries.indices where entries[position].text.hasSameBytes(as: text) {
      return entries[position].value
    }
    context.charge(work: 16 * text.count)
    let value = try parse()
    // Without memory for its entry, the value is still usable.
    if text.count <= Self.textBytesMax,
      let memory = try? MemoryReservation(context.memory, bytes: Self.expansion * text.count)
    {
      if entries.count == Self.countMax { entries.removeLast() }
      entries.insert((text, value, memory), at: 0)
    }
    return value
  }
}

// Each of these throws what the parser throws.
extension FunctionContext {
  func dateTimeTemplate(_ text: [UInt8]) throws -> DateTimeTemplate {
    try parsedArguments.dateTimeTemplates.value(for: text, self) { try DateTimeTemplate(text) }
  }

  func numberTemplate(_ text: [UInt8]) throws -> NumberTemplate {
    try parsedArguments.numberTemplates.value(for: text, self) { try NumberTemplate(text) }
  }

  func field(named name: [UInt8]) -> DateTimeField {
    parsedArguments.fields.value(for: name, self) { DateTimeField(String(utf8: name)) }
  }

  func zone(named name: [UInt8]) throws -> SQLTimeZone {
    try parsedArguments.zones.value(for: name, self) {
      // The zone may have to be read from a file.
      leaveLane()
      return try .named(String(utf8: name))
    }
  }

  package func path(_ text: [UInt8]) throws -> PreparedPath {
    try parsedArguments.paths.value(for: text, self) { try PreparedPath(text) }
  }

  func pathPattern(_ value: Datum) throws -> PathPattern {
    try parsedArguments.pathPatterns.value(for: value.bytes, self) { try PathPattern(text: value.bytes) }
  }

  func labelQuery(_ value: Datum) throws -> BooleanQuery<LabelPattern> {
    try parsedArguments.labelQueries.value(for: value.bytes, self) { try BooleanQuery(text: value.bytes) }
  }

  func integerQuery(_ value: Datum) throws -> BooleanQuery<QueryInteger> {
    try parsedArguments.integerQueries.value(for: value.bytes, self) { try BooleanQuery(text: value.bytes) }
  }

  /// Returns nil for an empty query.
  func searchQuery(_ value: Datum) throws -> SearchQuery? {
    try parsedArguments.queries.value(for: value.bytes, self) { try TSQuery.decode(value).map(SearchQuery.init) }
  }
}
