import FSYAML
import Testing

@Suite struct YAMLTests {
  @Test(arguments: ["", "# a comment\n"])
  func aStreamMayHaveNoDocument(text: String) throws {
    #expect(try YAMLNode.parse(text) == nil)
  }

  @Test(arguments: [
    ("a: 1\nb: [\n", "line 3: did not find expected node content"),
    ("a: 1\nb: c: d\n", "line 2: mapping values are not allowed in this context"),
    ("z: 1\nb: 1\nz: 2\n\"b\": 2\n", "line 2: set twice: b, z"),
    ("a: 1\nb: *c\n", "line 2: found undefined alias"),
    ("a: 1\n---\nb: 2\n", "line 2: but found another document"),
    ("a: 1\nb: \u{1}\n", "line 2: control characters are not allowed"),
  ])
  func errorsNameTheirLine(text: String, message: String) {
    let error = #expect(throws: YAMLError.self) { try YAMLNode.parse(text) }
    #expect(error?.description == message)
  }

  @Test func deepNestingIsAnErrorInsteadOfAStackOverflow() {
    let text = String(repeating: "- ", count: 200_000) + "a"
    let error = #expect(throws: YAMLError.self) { try YAMLNode.parse(text) }
    #expect(error?.description == "line 1: collections are nested more than 64 levels deep")
  }

  @Test func scalarsKeepTheirText() throws {
    let mapping = try YAMLMapping("a: 007\nb: \"x\\0y\"\nc: ~\nd: 'null'\ne:\nf: [1]\n")
    #expect(try ["a", "b", "c", "d", "e", "absent"].map(mapping.string) == ["007", "x\0y", nil, "null", nil, nil])
    #expect(throws: YAMLError.self) { try mapping.string("f") }
  }

  @Test func onlyPlainScalarsAreBooleans() throws {
    let mapping = try YAMLMapping("a: Yes\nb: off\nc: \"true\"\nd: !!str true\n")
    #expect(try ["a", "b", "absent"].map(mapping.bool) == [true, false, nil])
    #expect(throws: YAMLError.self) { try mapping.bool("c") }
    #expect(throws: YAMLError.self) { try mapping.bool("d") }
  }

  @Test func anAliasRefersToTheLatestAnchor() throws {
    #expect(try YAMLMapping("a: &x 1\nb: &x 2\nc: *x\n").string("c") == "2")
  }

  @Test func ownEntriesOverrideMergedOnes() throws {
    let mapping = try YAMLMapping("x: &x {a: 1, b: 1}\ny: &y {b: 2, c: 2}\nz: {<<: [*x, *y], a: 3}\n")
    #expect(try mapping.strings("z") == ["a": "3", "b": "1", "c": "2"])
  }
}
