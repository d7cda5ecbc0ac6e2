import FSSchema
import FSTransport

/// Makes a response use the term of its request: "bookmark", or "subscription" as in release 1.1 (Docs/Decisions/0247).
///
/// The leader that renders a reply may run either release, so replies have the older term until they reach the edge.
enum BookmarkNames {
  /// Returns the body for `GET /v1/bookmarks`, or nil if the request or the reply is another one.
  static func renamedListing(_ body: [UInt8], for request: RequestView) -> [UInt8]? {
    let member = #"{"subscriptions":"#.utf8
    guard isUsed(by: request), body.starts(with: member) else { return nil }
    return Array(#"{"bookmarks":"#.utf8) + body.dropFirst(member.count)
  }

  /// Returns the `location` header for a bookmark that the request has created.
  @inline(never) static func location(of name: String, for request: RequestView?) -> [UInt8] {
    guard let request, isUsed(by: request) else { return Array(URLText.subscriptionPath(name).utf8) }
    return Array((collection + "/" + URLText.encoded(name)).utf8)
  }

  private static var collection: String { "/v1/bookmarks" }

  private static func isUsed(by request: RequestView) -> Bool { request.path.starts(with: collection.utf8) }
}
