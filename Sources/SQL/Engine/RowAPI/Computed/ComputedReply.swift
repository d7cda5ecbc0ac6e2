import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

extension Reply {
  /// The reply to a computed write that has succeeded. Each operation has an outcome and a part, which is a JSON object, or empty
  /// for a put, a patch, a delete and a check. Returns nil if they belong to another request.
  init?(_ outcomes: [RowOutcome], _ values: ReturnedValues, to write: ComputedWrite) {
    guard outcomes.count == write.steps.count, values.parts.count == write.steps.count else { return nil }
    guard write.isBatch else {
      self.init(outcome: Outcome(outcomes[0]), etag: outcomes[0].committedETag, body: values.parts[0])
      if case .insert = write.steps[0].action, let key = Self.pathKey(columns: body) {
        resource = .row(RowPath(table: write.steps[0].table, key: key))
      }
      return
    }
    var json = JSONObjectWriter()
    json.add(
      "results", outcomes.indices.map { Self.result(of: write.steps[$0].action, outcomes[$0], values.parts[$0]) })
    self.init(outcome: .result, body: json.finish())
  }

  /// Returns an element of a batch's `results`.
  private static func result(of action: ComputedWrite.Action, _ outcome: RowOutcome, _ part: [UInt8]) -> [UInt8] {
    var json = JSONObjectWriter()
    let kind = Outcome(outcome)
    json.add("status", UInt64(kind == .created ? 201 : kind == .done ? 204 : 200))
    if let etag = outcome.committedETag { json.add("etag", etag.description) }
    switch action {
    case .plain: break
    case .increment, .insert: json.add("row", json: part)
    case .deleteRange:
      part.withBytes { for (name, value) in JSONPart($0).members { json.add(name, json: Array(value.text)) } }
    }
    return json.finish()
  }

  /// Converts the object with a row's key columns. Returns nil if a value has no form in a path.
  private static func pathKey(columns: [UInt8]) -> [UInt8]? {
    let values: [[UInt8]] = columns.withBytes { JSONPart($0).members.map { Array($0.value.text) } }
    return URLText.pathKey(
      json: [UInt8(ascii: "[")] + values.joined(separator: [UInt8(ascii: ",")]) + [UInt8(ascii: "]")])
  }
}

extension RowOutcome {
  /// Nil within a client's transaction.
  fileprivate var committedETag: Timestamp? { etag == .zero ? nil : etag }
}
