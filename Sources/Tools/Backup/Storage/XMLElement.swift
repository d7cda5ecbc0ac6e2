import FSCExpat

/// An element of an XML document, read with expat. Attributes and namespaces are dropped, because S3's responses do not need them.
struct XMLElement: Equatable {
  /// The local name, without a namespace.
  let name: String
  /// The character data directly inside the element, with entities and CDATA sections resolved.
  fileprivate(set) var text = ""
  fileprivate(set) var children: [XMLElement] = []

  /// Returns the first child with this name.
  subscript(name: String) -> XMLElement? { children.first { $0.name == name } }

  /// Returns the first element with this name at any depth. Some servers wrap their `Error` element in others.
  func descendant(_ name: String) -> XMLElement? {
    for child in children {
      if let found = child.name == name ? child : child.descendant(name) { return found }
    }
    return nil
  }

  /// Returns the root element, or nil unless `document` is well-formed XML.
  static func parse(_ document: [UInt8]) -> XMLElement? {
    guard let count = Int32(exactly: document.count) else { return nil }
    guard let parser = XML_ParserCreateNS(nil, CChar(TreeBuilder.namespaceSeparator)) else {
      preconditionFailure("expat has memory for a parser")
    }
    defer { XML_ParserFree(parser) }
    let builder = TreeBuilder(parser)
    XML_SetUserData(parser, Unmanaged.passUnretained(builder).toOpaque())
    XML_SetStartElementHandler(parser) { context, name, _ in
      if let name { TreeBuilder.of(context)?.start(String(cString: name)) }
    }
    XML_SetEndElementHandler(parser) { context, _ in TreeBuilder.of(context)?.end() }
    XML_SetCharacterDataHandler(parser) { context, start, count in
      TreeBuilder.of(context)?.append(UnsafeRawBufferPointer(start: start, count: Int(count)))
    }
    let status = document.withUnsafeBytes {
      XML_Parse(parser, $0.baseAddress?.assumingMemoryBound(to: CChar.self), count, 1)
    }
    return status == XML_STATUS_OK ? builder.root : nil
  }
}

/// Assembles elements from expat's callbacks.
private final class TreeBuilder {
  /// expat puts it between a namespace and a local name.
  static let namespaceSeparator = UInt8(ascii: " ")
  /// Bounds the recursion over a tree. S3's responses have four levels.
  private static let depthMax = 64

  private(set) var root: XMLElement?
  private let parser: XML_Parser
  /// The elements that have started and not ended, outermost first.
  private var open: [XMLElement] = []

  init(_ parser: XML_Parser) { self.parser = parser }

  static func of(_ context: UnsafeMutableRawPointer?) -> TreeBuilder? {
    context.map { Unmanaged<TreeBuilder>.fromOpaque($0).takeUnretainedValue() }
  }

  func start(_ qualifiedName: String) {
    let name = qualifiedName.utf8.split(separator: Self.namespaceSeparator).last.flatMap { String($0) }
    open.append(XMLElement(name: name ?? qualifiedName))
    if open.count > Self.depthMax { XML_StopParser(parser, 0) }
  }

  /// expat passes whole characters, and only inside an element.
  func append(_ text: UnsafeRawBufferPointer) { open[open.count - 1].text += String(decoding: text, as: UTF8.self) }

  func end() {
    let element = open.removeLast()
    if open.isEmpty { root = element } else { open[open.count - 1].children.append(element) }
  }
}
