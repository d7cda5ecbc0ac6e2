import Testing

@testable import FSBackup

@Suite struct XMLElementTests {
  private func parse(_ text: String) -> XMLElement? { XMLElement.parse(Array(text.utf8)) }

  @Test func entitiesAndCDATAAreResolved() {
    let root = parse("<a><b>&lt;&amp;amp;&#34;&#xE9;</b><c>x<![CDATA[</c>&amp;]]>y</c><d/></a>")
    #expect(root?.children.map(\.text) == ["<&amp;\"é", "x</c>&amp;y", ""])
  }

  @Test(arguments: [
    #"<?xml version="1.0"?><List xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Key id="1">k</Key></List>"#,
    #"<s3:List xmlns:s3="urn:s3"><!-- <Key>no</Key> --><s3:Key>k</s3:Key></s3:List>"#,
  ])
  func namespacesAndAttributesAreDropped(text: String) {
    #expect(parse(text)?.name == "List")
    #expect(parse(text)?["Key"]?.text == "k")
  }

  @Test(arguments: ["", "Bad Gateway", "<html><hr></html>", "<Error><Code>NoSuchKey</Code>", "<a>&unknown;</a>"])
  func otherBodiesAreNotXML(text: String) {
    #expect(parse(text) == nil)
  }

  @Test func anErrorCodeIsFoundAtAnyDepth() {
    let root = parse("<ErrorResponse><Id/><Error><Code>NoSuchKey</Code></Error></ErrorResponse>")
    #expect(root?.descendant("Code")?.text == "NoSuchKey")
    #expect(root?["Code"] == nil)
  }

  @Test func deepNestingIsRejected() {
    #expect(parse(String(repeating: "<a>", count: 100_000) + String(repeating: "</a>", count: 100_000)) == nil)
  }
}
