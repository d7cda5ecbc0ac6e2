import Testing

@testable import fscluster

@Suite struct BoundTextTests {
  @Test func truncatedBoundsAreFormatted() {
    let key: [UInt8] = [0x61, 0, 0xFF, 0x2C, 0, 1, 0x80, 0, 0, 0, 0, 0, 0, 7]
    let texts = [1, 2, 6, 8, 14].map { BoundText.text(Array(key.prefix($0)), types: ["text", "int64"]) }
    #expect(texts == ["a", "a", "a%00%2C", "a%00%2C,0x8000", "a%00%2C,7"])
  }

  @Test func negativeValuesAreFormatted() {
    let key: [UInt8] = [0x7F, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF]
    #expect(BoundText.text(key + key, types: ["int64", "timestamp"]) == "-1,1969-12-31T23:59:59.999999Z")
  }
}
