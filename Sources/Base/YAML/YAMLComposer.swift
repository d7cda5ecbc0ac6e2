import FSCYaml

/// Builds the tree of a document from libyaml's events. libyaml's own composer would reject an anchor that is defined twice, which
/// YAML allows.
final class YAMLComposer {
  private struct Event {
    enum Kind {
      case alias(String)
      case scalar(String, YAMLNode.ScalarStyle)
      case sequenceStart
      case mappingStart
      case collectionEnd
      /// The start of the stream, or the start or end of a document.
      case boundary
      case streamEnd
    }

    var kind: Kind
    var line: Int
    var anchor: String?
  }

  /// Bounds the recursion, because libyaml 0.2.5 has no limit of its own. Configuration files have two levels.
  private static let depthMax = 64

  // libyaml keeps pointers to both, so they must not move.
  private let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
  private let input: UnsafeMutableBufferPointer<UInt8>
  private var anchors: [String: YAMLNode] = [:]
  /// The number of collections that have started and not ended.
  private var depth = 0

  init(_ text: String) {
    input = .allocate(capacity: text.utf8.count)
    _ = input.initialize(fromContentsOf: text.utf8)
    guard yaml_parser_initialize(parser) == 1 else { preconditionFailure("libyaml has memory for a parser") }
    yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
    yaml_parser_set_input_string(parser, input.baseAddress, input.count)
  }

  deinit {
    yaml_parser_delete(parser)
    parser.deallocate()
    input.deallocate()
  }

  /// Returns the root of the stream's document, or nil if it has none. Throws if it has several.
  func singleDocument() throws(YAMLError) -> YAMLNode? {
    try skipBoundary()
    if case .streamEnd = try nextEvent().kind { return nil }
    let root = try node(startingWith: nextEvent())
    try skipBoundary()
    let last = try nextEvent()
    guard case .streamEnd = last.kind else { throw YAMLError(line: last.line, problem: "but found another document") }
    return root
  }

  private func skipBoundary() throws(YAMLError) { _ = try nextEvent() }

  private func node(startingWith event: Event) throws(YAMLError) -> YAMLNode {
    let content: YAMLNode.Content
    switch event.kind {
    case .alias(let name):
      guard let node = anchors[name] else { throw YAMLError(line: event.line, problem: "found undefined alias") }
      return node
    case .scalar(let text, let style): content = .scalar(text, style)
    case .sequenceStart: content = .sequence(try children(of: event))
    case .mappingStart:
      let nodes = try children(of: event)
      let entries = stride(from: 0, to: nodes.count, by: 2).map { (key: nodes[$0], value: nodes[$0 + 1]) }
      try Self.checkAreUnique(entries.map(\.key))
      content = .mapping(entries)
    case .collectionEnd, .boundary, .streamEnd: preconditionFailure("libyaml emits a node where the grammar needs one")
    }
    let node = YAMLNode(content: content, line: event.line)
    if let anchor = event.anchor { anchors[anchor] = node }
    return node
  }

  /// Returns the nodes up to the end of the collection that begins with `start`. In a mapping, keys and values alternate.
  private func children(of start: Event) throws(YAMLError) -> [YAMLNode] {
    guard depth < Self.depthMax else {
      throw YAMLError(line: start.line, problem: "collections are nested more than \(Self.depthMax) levels deep")
    }
    depth += 1
    defer { depth -= 1 }
    var nodes: [YAMLNode] = []
    while true {
      let event = try nextEvent()
      if case .collectionEnd = event.kind { return nodes }
      nodes.append(try node(startingWith: event))
    }
  }

  private static func checkAreUnique(_ keys: [YAMLNode]) throws(YAMLError) {
    var seen: Set<String> = []
    let duplicates = Set(keys.compactMap(\.text).filter { !seen.insert($0).inserted }).sorted()
    guard let name = duplicates.first, let key = keys.first(where: { $0.text == name }) else { return }
    throw YAMLError(line: key.line, problem: "set twice: \(duplicates.joined(separator: ", "))")
  }

  private func nextEvent() throws(YAMLError) -> Event {
    var raw = yaml_event_t()
    guard yaml_parser_parse(parser, &raw) == 1 else { throw lastError }
    defer { yaml_event_delete(&raw) }
    func event(_ kind: Event.Kind, anchor: UnsafeMutablePointer<UInt8>? = nil) -> Event {
      Event(kind: kind, line: raw.start_mark.line + 1, anchor: anchor.map { String(cString: $0) })
    }
    switch raw.type {
    case YAML_ALIAS_EVENT: return event(.alias(String(cString: raw.data.alias.anchor)))
    case YAML_SCALAR_EVENT:
      let scalar = raw.data.scalar
      let text = String(decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length), as: UTF8.self)
      let isPlain = scalar.style == YAML_PLAIN_SCALAR_STYLE && scalar.tag.map { String(cString: $0) } != YAML_STR_TAG
      return event(.scalar(text, isPlain ? .plain : .string), anchor: scalar.anchor)
    case YAML_SEQUENCE_START_EVENT: return event(.sequenceStart, anchor: raw.data.sequence_start.anchor)
    case YAML_MAPPING_START_EVENT: return event(.mappingStart, anchor: raw.data.mapping_start.anchor)
    case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT: return event(.collectionEnd)
    case YAML_STREAM_END_EVENT: return event(.streamEnd)
    default: return event(.boundary)
    }
  }

  private var lastError: YAMLError {
    let state = parser.pointee
    // For a forbidden character, libyaml reports an offset instead of a line.
    let precedingLines =
      state.error == YAML_READER_ERROR
      ? input.prefix(state.problem_offset).count { $0 == UInt8(ascii: "\n") } : state.problem_mark.line
    return YAMLError(line: precedingLines + 1, problem: state.problem.map { String(cString: $0) } ?? "out of memory")
  }
}
