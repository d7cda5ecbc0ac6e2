import FSCheckers
import Testing

@Suite struct HistoryTextTests {
  @Test(arguments: [
    ("put 5 if-version 27 -> replaced 30", "put 5 if version 27 -> replaced at version 30"),
    ("put 5 if-absent -> condition-failed 30", "put 5 if absent -> condition failed at version 30"),
    ("delete if-version 27 -> condition-failed absent", "delete if version 27 -> condition failed: no row"),
    ("get -> found 5 30", "get -> 5 at version 30"),
    ("delete -> failed", "delete -> not executed"),
  ])
  func aLineIsParsed(line: String, description: String) {
    #expect(Operation(id: 7, line: "2 k 14 19 " + line)?.description == "#7 client 2 [14, 19] " + description)
  }

  @Test(arguments: ["", "->", "2 k 14 19 get", "2 k 19 14 get -> failed", "2 k 1 2 put -> failed", "2 k 1 2 get ->"])
  func aMalformedLineIsRejected(line: String) { #expect(Operation(id: 0, line: line) == nil) }
}
