import Node
import Tables
import Testing

@testable import Server

@Suite struct OpenAPITests {
  @Test func theDescriptionHasItsPath() {
    #expect(route(.get, "/v1/openapi.json") == .openAPI)
    #expect(refusal(.post, "/v1/openapi.json") == .methodNotAllowed)
    #expect(refusal(.get, "/v1/openapi.json?a=b") == .invalidArgument)
  }

  @Test func theDescriptionNamesEachCodeOfErrors() {
    let codes = Array(openAPIDescription.utf8).withUnsafeBytes {
      JSONPart($0)["components"]?["schemas"]?["Problem"]?["properties"]?["code"]?["enum"]?.elements.compactMap(\.string)
    }
    #expect(codes?.sorted() == ErrorCode.allCases.map(\.name).sorted())
  }
}
