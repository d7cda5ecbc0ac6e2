import FSPrimitives
import FSSQLTypes

/// One step of a plan as EXPLAIN shows it, independent of the format. The names are those of PostgreSQL's `explain.c`.
struct ExplainNode {
  /// The node's first line in the text format.
  var title: String
  /// What the other formats show in place of the title. The first is the node's type.
  var attributes: [ExplainProperty]
  /// Every format shows these. In the text format, each has a line.
  var details: [ExplainProperty]
  /// For the top node of a subquery or a common table: the line that precedes it in the text format.
  var heading: String?
  var children: [ExplainNode] = []

  /// The title defaults to the type.
  init(_ type: String, title: String? = nil, attributes: [ExplainProperty] = [], details: [ExplainProperty] = []) {
    self.title = title ?? type
    self.attributes = [.text("Node Type", type), .flag("Parallel Aware", false), .flag("Async Capable", false)]
    self.attributes += attributes
    self.details = details
  }

  mutating func add(_ node: ExplainNode, as relationship: String) {
    var child = node
    child.attributes.insert(.text("Parent Relationship", relationship), at: 1)
    children.append(child)
  }

  /// Returns the node and its children as the structured formats show them.
  func properties() throws -> [ExplainProperty] {
    try StackGuard.check()
    guard !children.isEmpty else { return attributes + details }
    let plans: [ExplainValue] = try children.map { .group(try $0.properties()) }
    return attributes + details + [ExplainProperty(name: "Plans", value: .sequence(tag: "Plan", plans))]
  }
}

enum ExplainValue {
  case text(String)
  /// A number or a Boolean, which has no quotes.
  case bare(String)
  case list([String])
  case group([ExplainProperty])
  /// XML encloses each group in the tag.
  case sequence(tag: String, [ExplainValue])
}

struct ExplainProperty {
  let name: String
  let value: ExplainValue
  /// Replaces `name: value` in the text format.
  var line: String?

  static func text(_ name: String, _ text: String) -> Self { Self(name: name, value: .text(text)) }
  static func list(_ name: String, _ items: [String]) -> Self { Self(name: name, value: .list(items)) }
  static func flag(_ name: String, _ isOn: Bool) -> Self { Self(name: name, value: .bare(String(isOn))) }
  static func count(_ name: String, _ count: Int) -> Self { Self(name: name, value: .bare(String(count))) }
  static func kilobytes(_ name: String, bytes: Int) -> Self { count(name, (bytes + 1_023) / 1_024) }

  /// Shows the number with this many digits after the point.
  static func number(_ name: String, _ number: Double, digits: Int = 0) -> Self {
    let scaled = (0..<digits).reduce(number < 1e15 ? max(0, number) : 1e15) { value, _ in value * 10 }
    return Self(name: name, value: .bare(String(utf8: Numeric(UInt64(scaled.rounded()), scale: digits).text)))
  }

  /// Shows the time of one loop, in milliseconds.
  static func time(_ name: String, _ time: Nanoseconds, loops: Int = 1) -> Self {
    var property = number(name, Double(time.rawValue) / 1e6 / Double(loops), digits: 3)
    property.line = "\(name): \(property.plainValue) ms"
    return property
  }

  /// The value as the text format shows it.
  var plainValue: String {
    switch value {
    case .text(let text), .bare(let text): text
    case .list(let items): items.joined(separator: ", ")
    case .group(let members): members.map { "\($0.name) = '\($0.plainValue)'" }.joined(separator: ", ")
    case .sequence: preconditionFailure("the text format shows nodes instead of sequences")
    }
  }
}
