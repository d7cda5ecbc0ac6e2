import FSAPI
import FSEncoding
import FSSchema

/// The form of `POST /v1/lookup` for several tables: `{"lookups":[{"table":…,"keys":[…]},…]}`.
enum LookupRoutes {
  /// Divides a lookup of that form into its parts. Returns any other route unchanged.
  static func divided(_ route: Route) -> Route {
    guard case .operation(.lookup(let body)) = route else { return route }
    return body.withBytes { json in
      var (scanner, first) = (JSONScanner(json), true)
      guard scanner.take(UInt8(ascii: "{")), (try? scanner.another(first: &first, close: UInt8(ascii: "}"))) == true,
        let name = try? scanner.string(), scanner.keyword(name) == "lookups"
      else { return route }
      do throws(JSONError) {
        try scanner.expect(UInt8(ascii: ":"))
        let lookups = try parts(&scanner, json)
        guard (1...Operation.lookupsMax).contains(lookups.count),
          try !scanner.another(first: &first, close: UInt8(ascii: "}"))
        else { return .rejected(wrongShape) }
        try scanner.expectEnd()
        return .operation(.lookups(lookups))
      } catch { return .rejected(Problem(.invalidJSON, error.rejection.detail)) }
    }
  }

  /// Returns the elements of the array, but at most one more than the limit. Returns none for any other value.
  private static func parts(_ scanner: inout JSONScanner, _ json: UnsafeRawBufferPointer) throws(JSONError)
    -> [Operation]
  {
    var (lookups, first) = ([Operation](), true)
    guard scanner.take(UInt8(ascii: "[")) else { return [] }
    while lookups.count <= Operation.lookupsMax, try scanner.another(first: &first, close: UInt8(ascii: "]")) {
      lookups.append(.lookup(body: Array(json[try scanner.skipValue()])))
    }
    return lookups
  }

  private static let wrongShape = Problem(
    .invalidArgument, "`lookups` must be the only member, with an array of 1 to \(Operation.lookupsMax) lookups.")
}
