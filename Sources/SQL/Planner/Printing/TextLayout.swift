import FSSQLTypes

/// Breaks and indents the lines of printed SQL.
///
/// A part of a statement is printed before it is known how deeply that part is nested, and what its columns will be called. Its text
/// therefore has *marks* for those things, which `finish` replaces. A mark is a letter and a number between two zero bytes, which
/// no name or literal can contain.
struct TextLayout {
  private enum Mark: Character {
    case indent = "i", line = "n", margin = "m"
    case firstItem = "f", nextItem = "x", endOfItem = "e"
    case column = "c", label = "l"
  }

  private struct Item {
    var start: Int
    let isFirst: Bool
    let followsSeveralLines: Bool
  }

  /// The indentation of a query's expressions and subqueries.
  static let step = 8
  /// Deeper levels get less indentation, so that the text does not grow quadratically.
  private static let indentationMax = 40

  /// Lists are wrapped at this column, so 0 gives each item a line. A negative width wraps none. Nil puts everything on one line.
  private let width: Int?
  private var level: Int
  private var output: [UInt8] = []
  private var openItems: [Item] = []
  private var lastItemHadSeveralLines = false

  init(width: Int?, indentation: Int = 0) {
    self.width = width
    level = indentation
  }

  // MARK: - Marks

  private static func mark(_ mark: Mark, _ number: Int = 0) -> String { "\0\(mark.rawValue)\(number)\0" }

  /// The space with which a query starts.
  static let margin = mark(.margin)

  static func line(_ spaces: Int = 0) -> String { mark(.line, spaces) }
  /// Starts a line at the level of the current query's first keyword.
  static func clause(_ keyword: String, _ spaces: Int) -> String { indented(line(spaces), by: -step) + keyword }
  static func indented(_ text: String, by amount: Int = step) -> String {
    mark(.indent, amount) + text + mark(.indent, -amount)
  }
  static func column(_ number: Int) -> String { mark(.column, number) }
  /// Stands for `AS name`, or for nothing if the column gets that name.
  static func label(_ name: String, ofColumn number: Int) -> String { mark(.label, number) + name + mark(.indent) }

  static func list(_ items: [String]) -> String {
    items.indices.map { mark($0 == 0 ? .firstItem : .nextItem) + items[$0] + mark(.endOfItem) }.joined(separator: ", ")
  }

  // MARK: - Replacing marks

  /// `columnNames` are quoted, and indexed by the numbers of the marks.
  consuming func finish(_ text: String, columnNames: [String] = []) -> String {
    var parts = Array(text.utf8).split(separator: 0, omittingEmptySubsequences: false)[...]
    output += parts.removeFirst()
    while let code = parts.popFirst(), let following = parts.popFirst() {
      let number = Int(String(utf8: code.dropFirst())) ?? 0
      switch code.first.flatMap({ Mark(rawValue: Character(Unicode.Scalar($0))) }) {
      case .indent?: level += number
      case .line?: startLine(at: level, plus: number)
      case .margin?: if width != nil { output += " ".utf8 }
      case .firstItem?: openItems.append(Item(start: output.count, isFirst: true, followsSeveralLines: false))
      case .nextItem?:
        openItems.append(Item(start: output.count, isFirst: false, followsSeveralLines: lastItemHadSeveralLines))
      case .endOfItem?: endItem()
      case .column?: output += columnNames[number].utf8
      case .label?:
        if following.elementsEqual(columnNames[number].utf8) { continue }
        output += " AS ".utf8
      case nil: break
      }
      output += following
    }
    return String(utf8: output)
  }

  private mutating func startLine(at level: Int, plus spaces: Int) {
    while output.last?.is(" ") == true { output.removeLast() }
    guard width != nil else {
      if let last = output.last, !last.is("("), !last.is("[") { output += " ".utf8 }
      return
    }
    if let item = openItems.last, item.start > output.count { openItems[openItems.count - 1].start = output.count }
    let limit = Self.indentationMax
    let indentation = level < limit ? max(level, 0) : (level - limit) / 4 % limit
    output += "\n".utf8
    output += repeatElement(UInt8(ascii: " "), count: indentation + spaces)
  }

  /// Moves the item to a new line if it does not fit on the current one.
  private mutating func endItem() {
    guard let item = openItems.popLast(), let width, width >= 0 else { return }
    let text = Array(output[item.start...])
    lastItemHadSeveralLines = text.dropFirst().contains { $0.is("\n") }
    guard !item.isFirst, text.first?.is("\n") != true else { return }
    let lineStart = output[..<item.start].lastIndex { $0.is("\n") }.map { $0 + 1 } ?? 0
    guard item.followsSeveralLines || output.count - max(lineStart, openItems.last?.start ?? 0) > width else { return }
    output.removeLast(text.count)
    startLine(at: level - Self.step, plus: 4)
    output += text
  }
}
