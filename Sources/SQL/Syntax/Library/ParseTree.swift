import FSCPgQuery
import FSSQLTypes

/// The tree of libpg_query for a text, as unpacked protobuf messages. Its owner calls `free` once.
struct ParseTree {
  private typealias Message = UnsafeMutablePointer<ProtobufCMessage>

  private let root: UnsafeMutablePointer<PgQuery__ParseResult>

  /// Parses a text as PostgreSQL 15 does. Throws the grammar's error.
  ///
  /// The caller has checked the text's `NestingEstimate`.
  static func parse(_ text: [UInt8], _ longStrings: LongStrings) throws -> ParseTree {
    let tree = try parseWithMarkers(text, longStrings)
    do {
      try longStrings.restore(in: tree)
      return tree
    } catch {
      tree.free()
      throw error
    }
  }

  /// A text that 15 rejects is parsed again with the keywords of SQL/JSON, as in `a IS JSON` (Docs/Decisions/0226).
  private static func parseWithMarkers(_ text: [UInt8], _ longStrings: LongStrings) throws -> ParseTree {
    var marked = longStrings.markedText
    let hasMasks = try Version15Lexis.adapt(&marked, of: text)
    let tree: ParseTree
    do {
      tree = try ParseTree(marked, of: text, longStrings)
    } catch let first as SQLError where hasMasks {
      marked = longStrings.markedText
      _ = try Version15Lexis.adapt(&marked, of: text, keepsJSONKeywords: true)
      do {
        tree = try ParseTree(marked, of: text, longStrings)
      } catch let second as SQLError {
        // The reading that gets further is the intended one.
        throw second.state != .syntaxError || second.location ?? 0 > first.location ?? 0 ? second : first
      }
    }
    if hasMasks { tree.walk(strings: { Version15Lexis.unmask($0) }) }
    return tree
  }

  private init(_ marked: [UInt8], of text: [UInt8], _ longStrings: LongStrings) throws {
    ParserThread.initializeIfNeeded()
    let result = CriticalSection.run { pg_query_parse_protobuf(marked) }
    defer { CriticalSection.run { pg_query_free_protobuf_parse_result(result) } }
    if let failure = result.error?.pointee {
      let location = failure.cursorpos > 0 ? longStrings.offset(ofCharacter: Int(failure.cursorpos) - 1) : nil
      let message = Version15Lexis.unmasked(message: Parser.bytes(failure.message), near: text.dropFirst(location ?? 0))
      throw SQLError(Self.state(ofGrammarError: message), message, at: location)
    }
    let bytes = UnsafeRawPointer(result.parse_tree.data)?.assumingMemoryBound(to: UInt8.self)
    guard let root = CriticalSection.run({ pg_query__parse_result__unpack(nil, result.parse_tree.len, bytes) }) else {
      throw SQLError(.internalError, "could not read the parse tree")
    }
    self.root = root
    // The linker may have found the system's library in place of the one that the headers describe.
    guard root.pointee.version / 10_000 == PG_VERSION_NUM / 10_000 else {
      defer { free() }
      throw SQLError(
        .internalError, "FileStore was linked with libpg_query \(root.pointee.version), but needs \(PG_VERSION_NUM)")
    }
  }

  /// libpg_query reports no SQLSTATE, so it is derived from the message.
  private static func state(ofGrammarError message: String) -> SQLState {
    // These messages quote the client's text, which may contain anything.
    guard !message.contains(" at or near ") else { return .syntaxError }
    let phrases: [(text: String, state: SQLState)] = [
      ("not supported", .featureNotSupported), ("not implemented", .featureNotSupported),
      ("not yet implemented", .featureNotSupported), ("is no longer ", .featureNotSupported),
      ("is only supported", .featureNotSupported), ("cannot be marked", .featureNotSupported),
      ("cannot include schema elements", .featureNotSupported), ("database cannot be changed", .featureNotSupported),
      ("column number must be", .invalidParameterValue), ("precision for type float", .invalidParameterValue),
      ("only string constants", .featureNotSupported), ("unrecognized JSON encoding", .invalidParameterValue),
      ("role name ", .reservedName), ("unrecognized partitioning strategy", .invalidParameterValue),
    ]
    return message.hasPrefix("frame ")
      ? .windowingError : phrases.first { message.contains($0.text) }?.state ?? .syntaxError
  }

  private var rootMessage: Message { UnsafeMutableRawPointer(root).assumingMemoryBound(to: ProtobufCMessage.self) }

  var statements: [PgQuery__RawStmt] { (0..<root.pointee.n_stmts).compactMap { root.pointee.stmts[$0]?.pointee } }

  func free() { CriticalSection.run { fs_pg_free_tree(rootMessage) } }

  /// Visits all strings. A string that is not empty comes from `malloc`.
  func walk(strings visitString: (inout UnsafeMutablePointer<CChar>) throws -> Void) rethrows {
    var pending = [rootMessage]
    while let message = pending.popLast() {
      if fs_pg_is_node(message) {
        let node = UnsafeMutableRawPointer(message).assumingMemoryBound(to: PgQuery__Node.self)
        if let contents = fs_pg_node_contents(node) { pending.append(contents) }
        continue
      }
      let descriptor = message.pointee.descriptor.pointee
      for field in UnsafeBufferPointer(start: descriptor.fields, count: Int(descriptor.n_fields)) {
        if field.type == PROTOBUF_C_TYPE_MESSAGE {
          for child in Self.values(of: field, in: message, as: ProtobufCMessage.self) { pending.append(child) }
        } else if field.type == PROTOBUF_C_TYPE_STRING {
          let strings = Self.values(of: field, in: message, as: CChar.self)
          for index in strings.indices { try visitString(&strings[index]) }
        }
      }
    }
  }

  /// Returns the pointers in a field of messages or strings.
  private static func values<Value>(
    of field: ProtobufCFieldDescriptor, in message: UnsafeMutableRawPointer, as _: Value.Type
  ) -> UnsafeMutableBufferPointer<UnsafeMutablePointer<Value>> {
    let quantifier = message + Int(field.quantifier_offset)
    let place = message + Int(field.offset)
    let isAlternative = field.flags & PROTOBUF_C_FIELD_FLAG_ONEOF.rawValue != 0
    guard !isAlternative || quantifier.load(as: UInt32.self) == field.id,
      let pointer = place.load(as: UnsafeMutableRawPointer?.self)
    else { return UnsafeMutableBufferPointer(start: nil, count: 0) }
    let isRepeated = field.label == PROTOBUF_C_LABEL_REPEATED
    return UnsafeMutableBufferPointer(
      start: (isRepeated ? pointer : place).assumingMemoryBound(to: UnsafeMutablePointer<Value>.self),
      count: isRepeated ? quantifier.load(as: Int.self) : 1)
  }
}
