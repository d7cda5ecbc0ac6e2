import FSAPI
import FSEncoding
import FSNode
import FSTables
import Testing

@testable import FSServer

@Suite struct OpenAPITests {
  @Test func theDescriptionIsRouted() {
    #expect(route(.get, "/v1/openapi.json") == .openAPI)
    #expect(errorCode(.post, "/v1/openapi.json") == .methodNotAllowed)
    #expect(errorCode(.get, "/v1/openapi.json?a=b") == .invalidArgument)
  }

  @Test func theDescriptionListsEveryErrorCode() {
    let codes = Array(openAPIDescription.utf8).withUnsafeBytes {
      JSONPart($0)["components"]?["schemas"]?["Problem"]?["properties"]?["code"]?["enum"]?.elements.compactMap(\.string)
    }
    #expect(codes?.sorted() == ErrorCode.allCases.map(\.name).sorted())
  }
}
