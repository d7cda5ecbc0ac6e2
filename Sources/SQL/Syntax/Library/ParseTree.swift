import FSCPgQuery
import FSSQLTypes

/// The tree of libpg_query for a text, as protobuf-c's structs (Docs/Decisions/0370). Its nodes live as long as this object.
final class ParseTree {
  private typealias Message = UnsafeMutablePointer<ProtobufCMessage>

  private let tree: fs_pg_tree
  /// The strings that have replaced some of the library's. They come from `malloc`.
  private var replacements: [UnsafeMutablePointer<CChar>] = []

  /// Parses a text as PostgreSQL 15 does. Throws the grammar's error.
  ///
  /// The caller has checked the text's `NestingEstimate`.
  static func parse(_ text: [UInt8], _ longStrings: LongStrings) throws -> ParseTree {
    let tree = try parseWithMarkers(text, longStrings)
    try longStrings.restore(in: tree)
    return tree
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
    tree = CriticalSection.run { fs_pg_parse(marked) }
    if let failure = tree.error?.pointee {
      let location = failure.cursorpos > 0 ? longStrings.offset(ofCharacter: Int(failure.cursorpos) - 1) : nil
      let message = Version15Lexis.unmasked(message: Parser.bytes(failure.message), near: text.dropFirst(location ?? 0))
      throw SQLError(Self.state(ofGrammarError: message), message, at: location)
    }
    // The linker may have found the system's library in place of the one that the headers describe.
    guard tree.root.version / 10_000 == PG_VERSION_NUM / 10_000 else {
      throw SQLError(
        .internalError, "FileStore was linked with libpg_query \(tree.root.version), but needs \(PG_VERSION_NUM)")
    }
  }

  deinit {
    for string in replacements { free(string) }
    ParserThread.initializeIfNeeded()
    CriticalSection.run { fs_pg_free_tree(tree) }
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

  var statements: [PgQuery__RawStmt] { (0..<tree.root.n_stmts).compactMap { tree.root.stmts[$0]?.pointee } }

  /// Replaces each string for which `replacement` returns another one. That must come from `malloc`, and then belongs to the tree.
  func replaceStrings(_ replacement: (UnsafePointer<CChar>) throws -> UnsafeMutablePointer<CChar>?) rethrows {
    try walk(strings: { string in
      guard let new = try replacement(string) else { return }
      replacements.append(new)
      string = new
    })
  }

  /// Visits all strings. Those that do not stem from the text may be in read-only memory.
  private func walk(strings visitString: (inout UnsafeMutablePointer<CChar>) throws -> Void) rethrows {
    var pending: [Message] = statements.compactMap {
      UnsafeMutableRawPointer($0.stmt)?.assumingMemoryBound(to: ProtobufCMessage.self)
    }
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
