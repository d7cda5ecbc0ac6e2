import FSSQLTypes

/// Writes the output of EXPLAIN in one of PostgreSQL's four formats.
struct ExplainRenderer {
  private var lines: [String] = []
  /// The indentation makes the output of a deep plan quadratic in its size.
  private let memory: MemoryReservation

  /// Returns the rows of the result. `totals` are the properties of the whole statement. Throws 53200.
  static func rows(
    of plan: ExplainNode, totals: [ExplainProperty], as format: ExplainOptions.Format, _ account: MemoryAccount
  ) throws -> [String] {
    var renderer = ExplainRenderer(memory: MemoryReservation(account))
    func document() throws -> ExplainValue {
      .sequence(tag: "Query", [.group([ExplainProperty(name: "Plan", value: .group(try plan.properties()))] + totals)])
    }
    switch format {
    case .text:
      try renderer.addText(plan, indent: 0)
      try renderer.addText(totals, indent: 0)
      return renderer.lines
    case .json: try renderer.addJSON(document(), label: "", isLast: true, indent: 0)
    case .yaml: try renderer.addYAML(contentsOf: document(), indent: 0)
    case .xml:
      try renderer.addXML(document(), named: "explain", indent: 0)
      renderer.lines[0] = "<explain xmlns=\"http://www.postgresql.org/2009/explain\">"
    }
    return [renderer.lines.joined(separator: "\n")]
  }

  private mutating func add(_ line: String, indent: Int) throws {
    try StackGuard.check()
    try memory.add(indent + line.utf8.count)
    lines.append(String(repeating: " ", count: indent) + line)
  }

  // MARK: - Text

  private mutating func addText(_ node: ExplainNode, indent outer: Int) throws {
    var indent = outer
    if let heading = node.heading {
      try add(heading, indent: indent)
      indent += 2
    }
    try add(indent == 0 ? node.title : "->  " + node.title, indent: indent)
    indent += indent == 0 ? 2 : 6
    try addText(node.details, indent: indent)
    for child in node.children { try addText(child, indent: indent) }
  }

  private mutating func addText(_ properties: [ExplainProperty], indent: Int) throws {
    for property in properties { try add(property.line ?? "\(property.name): \(property.plainValue)", indent: indent) }
  }

  // MARK: - JSON

  private static func quoted(_ text: String) -> String {
    var bytes: [UInt8] = []
    bytes.append(jsonString: Array(text.utf8))
    return String(utf8: bytes)
  }

  private mutating func addJSON(_ value: ExplainValue, label: String, isLast: Bool, indent: Int) throws {
    let end = isLast ? "" : ","
    switch value {
    case .text(let text): try add(label + Self.quoted(text) + end, indent: indent)
    case .bare(let text): try add(label + text + end, indent: indent)
    case .list(let items): try add("\(label)[\(items.map(Self.quoted).joined(separator: ", "))]\(end)", indent: indent)
    case .group(let members):
      try add(label + "{", indent: indent)
      for (position, member) in members.enumerated() {
        try addJSON(
          member.value, label: Self.quoted(member.name) + ": ", isLast: position == members.count - 1,
          indent: indent + 2)
      }
      try add("}" + end, indent: indent)
    case .sequence(_, let items):
      try add(label + "[", indent: indent)
      for (position, item) in items.enumerated() {
        try addJSON(item, label: "", isLast: position == items.count - 1, indent: indent + 2)
      }
      try add("]" + end, indent: indent)
    }
  }

  // MARK: - YAML

  /// A scalar continues the line of its name. The first member of an item shares its line with the dash.
  private mutating func addYAML(contentsOf value: ExplainValue, isItem: Bool = false, indent: Int) throws {
    switch value {
    case .text(let text): lines[lines.count - 1] += Self.quoted(text)
    case .bare(let text): lines[lines.count - 1] += text
    case .list(let items): for item in items { try add("- " + Self.quoted(item), indent: indent) }
    case .group(let members):
      for (position, member) in members.enumerated() {
        let dash = isItem && position == 0 ? "- " : ""
        try add("\(dash)\(member.name): ", indent: indent - dash.count)
        try addYAML(contentsOf: member.value, indent: indent + 2)
      }
    case .sequence(_, let items): for item in items { try addYAML(contentsOf: item, isItem: true, indent: indent + 2) }
    }
  }

  // MARK: - XML

  private static func escaped(_ text: String) -> String {
    var result = ""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "&": result += "&amp;"
      case "<": result += "&lt;"
      case ">": result += "&gt;"
      case "\r": result += "&#x0d;"
      default: result.unicodeScalars.append(scalar)
      }
    }
    return result
  }

  private mutating func addXML(_ value: ExplainValue, named name: String, indent: Int) throws {
    let tag = name.split(separator: " ").joined(separator: "-")
    let members: [ExplainProperty]
    switch value {
    case .text(let text), .bare(let text): return try add("<\(tag)>\(Self.escaped(text))</\(tag)>", indent: indent)
    case .list(let items): members = items.map { .text("Item", $0) }
    case .group(let own): members = own
    case .sequence(let itemTag, let items): members = items.map { ExplainProperty(name: itemTag, value: $0) }
    }
    try add("<\(tag)>", indent: indent)
    for member in members { try addXML(member.value, named: member.name, indent: indent + 2) }
    try add("</\(tag)>", indent: indent)
  }
}
