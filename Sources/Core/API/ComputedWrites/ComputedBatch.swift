import FSEncoding
import FSSchema
import FSTables

// A JSON batch can have increments, inserts and deletions of ranges. `BatchReader` does not know them, and nothing looks for them until
// it has rejected a batch. So other batches pay nothing for them.

extension Operation {
  /// Whether this is a JSON batch, with or without an idempotency key, that names an operation of `ComputedWrite`.
  package var isComputedBatch: Bool {
    switch self {
    case .idempotent(_, let write): write.isComputedBatch
    case .batch(let body): body.withBytes { JSONPart($0)["operations"]?.elements.contains(where: isComputed) ?? false }
    default: false
    }
  }

  /// Converts an operation for which `isComputedBatch` holds. Throws a `Problem` or a `Rejection` if it is malformed.
  package func parsingComputedBatch() throws -> Operation {
    switch self {
    case .idempotent(let key, let write): return .idempotent(key, try write.parsingComputedBatch())
    case .batch(let body): return .compute(ComputedWrite(batch: try body.withBytes(steps(ofBatch:))))
    default: preconditionFailure("only a batch is converted")
    }
  }
}

private func isComputed(_ operation: JSONPart) -> Bool {
  operation["op"]?.string.flatMap(ComputedOperation.Kind.init) != nil
}

private func steps(ofBatch json: UnsafeRawBufferPointer) throws -> [ComputedWrite.Step] {
  let members = try Members(JSONPart(json), known: ["operations"])
  let operations = members["operations"]?.elements ?? []
  guard operations.count <= TableLimits.batchOperationsMax else {
    throw Rejection(.tooLarge, "A batch has at most \(TableLimits.batchOperationsMax) operations: split it.")
  }
  return try operations.enumerated().map { position, part in
    do {
      guard let kind = part["op"]?.string.flatMap(ComputedOperation.Kind.init) else { return try plainStep(part) }
      return try ComputedOperation(kind, part).step()
    } catch let error as Rejection {
      throw error.of(operation: position)
    } catch var problem as Problem {
      problem.operation = position
      throw problem
    }
  }
}

private func plainStep(_ part: JSONPart) throws -> ComputedWrite.Step {
  let request = try BatchReader.operation(in: part.text)
  return ComputedWrite.Step(
    .plain(request.kind, .json(Array(part.text[request.key]))), table: request.table,
    row: Array(part.text[request.row ?? 0..<0]), condition: request.condition)
}

/// The members of a JSON object, of which none is unknown or repeated.
private struct Members {
  /// Never iterated.
  private var values: [String: JSONPart] = [:]

  init(_ object: JSONPart, known: [String]) throws {
    let error = try object.forEachMember { bytes, value in
      let name = String(decoding: bytes.prefix(128), as: UTF8.self)
      guard known.contains(name) else {
        throw Rejection(.invalidArgument, "Unknown member \"\(name)\": use \(known.joined(separator: ", ")).")
      }
      guard values.updateValue(value, forKey: name) == nil else {
        throw Rejection(.invalidJSON, "The member \"\(name)\" appears twice: give it once.")
      }
    }
    if let error { throw error.rejection }
  }

  subscript(name: String) -> JSONPart? { values[name] }
}

/// One increment, insert or deletion of a range, as written in a batch.
private struct ComputedOperation {
  enum Kind: String {
    case increment, insert
    case deleteRange = "delete_range"

    var members: [String] {
      switch self {
      case .increment: ["op", "table", "key", "by", "create", "if_match"]
      case .insert: ["op", "table", "row"]
      case .deleteRange: ["op", "table", "start_key", "end_key", "prefix_key", "all", "limit"]
      }
    }
  }

  private let kind: Kind
  private let members: Members

  init(_ kind: Kind, _ object: JSONPart) throws {
    self.kind = kind
    members = try Members(object, known: kind.members)
  }

  func step() throws -> ComputedWrite.Step {
    guard case .string(let table) = try JSONValue.parse(required("table")).withBoundedMarks else {
      throw Rejection(.invalidArgument, "table must be a string with the name of a table.")
    }
    switch kind {
    case .increment:
      return ComputedWrite.Step(
        .increment(.json(try required("key")), creates: try flag("create")), table: table, row: try required("by"),
        condition: try condition())
    case .insert: return ComputedWrite.Step(.insert, table: table, row: try required("row"))
    case .deleteRange:
      var bounds = ScanQuery(table: table)
      bounds.start = try bound("start_key")
      bounds.end = try bound("end_key")
      bounds.prefix = try bound("prefix_key")
      let limit = try members["limit"].map { part in
        guard part.string == nil, let limit = part.unsigned else { throw ComputedWrite.Action.invalidLimit }
        return limit
      }
      return ComputedWrite.Step(try .init(deleting: bounds, isAll: flag("all"), limit: limit), table: table)
    }
  }

  private func required(_ name: String) throws -> [UInt8] {
    guard let part = members[name] else { throw Rejection(.invalidArgument, "The operation has no \(name): add it.") }
    return Array(part.text)
  }

  private func flag(_ name: String) throws -> Bool {
    guard let part = members[name] else { return false }
    guard case .bool(let value) = try JSONValue.parse(part.text) else {
      throw Rejection(.invalidArgument, "\(name) must be true or false.")
    }
    return value
  }

  private func condition() throws -> Condition {
    guard let part = members["if_match"] else { return .none }
    guard let etag = part.string, let version = withText(etag, { Condition.version(etag: $0) }) else {
      throw Rejection(.invalidArgument, "if_match must be a string with an etag from an earlier response.")
    }
    return .ifMatch(version)
  }

  private func bound(_ name: String) throws -> [UInt8]? {
    guard let part = members[name] else { return nil }
    guard let key = URLText.pathKey(json: Array(part.text)) else {
      throw Rejection(.invalidKey, "\(name) must be a string, a number or a Boolean, or an array of them.")
    }
    return key
  }
}
