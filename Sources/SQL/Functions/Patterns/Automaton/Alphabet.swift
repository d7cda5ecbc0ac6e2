import FSSQLTypes

/// Divides the code points into the symbols that a pattern can distinguish, so that the table of a DFA needs few columns.
///
/// For `[a-z]+x`, there are three symbols: `x`, the other lower-case letters, and everything else.
final class Alphabet {
  typealias Symbol = Int

  /// What an assertion needs to know about the character on one side of a position.
  enum Side: UInt8, CaseIterable {
    /// The position is an end of the text.
    case edge
    case newline, word, other
  }

  /// The first code point of each interval, in ascending order, and the symbol of its code points.
  private let starts: [UInt32]
  private let intervalSymbols: [Int32]
  /// The symbols of the ASCII characters.
  let asciiSymbols: [Int32]
  /// For each symbol but `edge`: one of its code points.
  private(set) var representatives: [UInt32] = []
  /// For each symbol.
  private(set) var sides: [Side] = []

  /// Stands for the missing character beyond an end of the text. It is the last symbol.
  var edge: Symbol { representatives.count }
  var count: Int { sides.count }
  var byteCount: Int { 1_024 + 8 * starts.count + 8 * count }

  /// Throws the session's interruption.
  init(_ tree: PatternTree, _ rules: CharacterRules, _ context: any FunctionContext) throws {
    let seesLines = tree.assertions.contains { $0 == .lineStart || $0 == .lineEnd }
    let seesWords = tree.assertions.contains { ![.textStart, .textEnd, .lineStart, .lineEnd].contains($0) }
    let newlines = seesLines ? CodePointSet("\n") : CodePointSet([])
    let words = seesWords ? rules[.word] : CodePointSet([])
    let sets = tree.sets + [newlines, words]
    var starts: [UInt32] = [0]
    for boundary in sets.flatMap(\.boundaries).sorted() where boundary != starts.last { starts.append(boundary) }

    // Each set splits the blocks of intervals that it overlaps. The blocks that remain are the symbols.
    var blocks = [Int](repeating: 0, count: starts.count)
    var blockCount = 1
    for set in sets {
      var splits: [Int: Int] = [:]
      for range in set.ranges {
        let intervals = starts.count(atMost: range.lowerBound) - 1..<starts.count(atMost: range.upperBound) - 1
        if intervals.count > 64 { try context.checkInterrupt() } else { try context.checkInterruptOccasionally() }
        for interval in intervals {
          let part = splits[blocks[interval]] ?? blockCount + splits.count
          splits[blocks[interval]] = part
          blocks[interval] = part
        }
      }
      blockCount += splits.count
    }

    var symbols: [Int: Int32] = [:]
    for (start, block) in zip(starts, blocks) where symbols[block] == nil {
      symbols[block] = Int32(representatives.count)
      representatives.append(start)
      sides.append(newlines.contains(start) ? .newline : words.contains(start) ? .word : .other)
    }
    sides.append(.edge)
    let intervalSymbols = blocks.compactMap { symbols[$0] }
    asciiSymbols = (0..<0x80).map { intervalSymbols[starts.count(atMost: $0) - 1] }
    self.intervalSymbols = intervalSymbols
    self.starts = starts
  }

  /// Returns the symbol of the character that starts at an offset, and the offset of its end.
  func symbol(at offset: Int, in text: Subject.Text) -> (symbol: Symbol, end: Int) {
    guard offset < text.count else { return (edge, offset) }
    let (point, end) = text.character(at: offset)
    return (Int(point < 0x80 ? asciiSymbols[Int(point)] : intervalSymbols[starts.count(atMost: point) - 1]), end)
  }

  /// Returns the symbol of the character that ends at an offset, and the offset of its start.
  func symbol(before offset: Int, in text: Subject.Text) -> (symbol: Symbol, start: Int) {
    guard offset > 0 else { return (edge, offset) }
    var start = offset - 1
    while start > 0, !text[start].startsCharacter { start -= 1 }
    return (symbol(at: start, in: text).symbol, start)
  }
}
