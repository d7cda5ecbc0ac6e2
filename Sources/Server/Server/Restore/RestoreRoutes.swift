import FSAPI
import FSSQLCatalog
import FSSchema
import FSTables

/// Routes under `/v1/restore`, which `fscluster restore` calls.
enum RestoreRoutes {
  private static let bodyBytesMax = 2 * TableLimits.partBytesMax

  /// Returns nil for any other path.
  static func route(_ head: RequestHead, _ target: Target) -> Route? {
    let collection = target.count > 2 ? target[2].text : nil
    switch (collection, target.count) {
    case (nil, 2): return posted(head, target) { (try? RestoreCall(json: Array($0))).map(Route.restore) }
    case ("tables", 3): return posted(head, target) { .restoreStorage(.createTable(body: Array($0)), key: nil) }
    case ("rows", 3):
      return posted(head, target) { body in
        (try? PackedRows(body)).map { .restoreStorage(.write(TypedWrite(packed: $0)), key: nil) }
      }
    case ("tables", 4):
      guard head.method == .delete else { return Router.notAllowed("DELETE") }
      if let problem = Router.noBody(head) ?? Router.noQuery(target) ?? Router.noCondition(head) {
        return .rejected(problem)
      }
      return decodedText(target[3]).map { .restoreStorage(.dropTable($0), key: nil) } ?? .rejected(.badEncoding)
    default: return nil
    }
  }

  /// `parse` returns nil for a malformed body.
  private static func posted(_ head: RequestHead, _ target: Target, parse: (UnsafeRawBufferPointer) -> Route?) -> Route
  {
    guard head.method == .post else { return Router.notAllowed("POST") }
    if let problem = Router.noQuery(target) ?? Router.noCondition(head) { return .rejected(problem) }
    guard head.body.count <= bodyBytesMax else {
      return .rejected(Problem(.tooLarge, "A request of a restore has at most \(bodyBytesMax) bytes."))
    }
    return parse(head.body)
      ?? .rejected(Problem(.invalidArgument, "Malformed request. Use `fscluster restore` of the cluster's release."))
  }
}
