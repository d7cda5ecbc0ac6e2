import FSEncoding
import FSSQLTypes

/// The trigrams of a text (PostgreSQL's manual, appendix F.35). Each word is changed to lower case, and gets two spaces before it and
/// one after it. Every three consecutive characters are a trigram.
package struct Trigrams {
  /// The raw values are the names of the functions.
  package enum Measure: String, CaseIterable, Sendable {
    case whole = "similarity"
    /// The similarity to the best run of the other text's trigrams, or of its whole words.
    case word = "word_similarity"
    case strictWord = "strict_word_similarity"

    package var thresholdParameter: String { "pg_trgm.\(rawValue)_threshold" }

    /// The operators that test the threshold and that compute the distance. The second pair takes its operands in reverse.
    package var operators: [(test: String, distance: String)] {
      switch self {
      case .whole: [("%", "<->")]
      case .word: [("<%", "<<->"), ("%>", "<->>")]
      case .strictWord: [("<<%", "<<<->"), ("%>>", "<->>>")]
      }
    }
  }

  /// In the order of the text. A trigram has 24 bits: three ASCII characters, or else a checksum.
  private var sequence: [UInt32] = []
  private var endsWord: [Bool] = []

  private static let uninterruptedBytesMax = 64 << 10

  /// For a pattern of LIKE, these are the trigrams that every matching text has.
  package init(_ text: [UInt8], isPattern: Bool = false, _ context: any FunctionContext) throws {
    try SQLLimits.checkMemory(16 * text.count)
    if !isPattern, text.count <= Self.uninterruptedBytesMax, text.allSatisfy({ $0 < 0x80 }) {
      context.charge(work: text.count)
      add(ascii: text)
      return
    }
    let letters = context.letters
    var word: [Unicode.Scalar] = [" ", " "]
    var isEscaped = false
    for scalar in String(verbatim: letters.lowercased(text)).unicodeScalars {
      try context.checkInterruptOccasionally()
      let isSpecial = isPattern && !isEscaped
      isEscaped = isSpecial && scalar == "\\"
      if scalar.isAlphanumeric, scalar.isASCII || letters != .ascii {
        word.append(scalar)
      } else if !isEscaped {
        // The word may continue within a wildcard, so that side gets no spaces.
        let isWildcard = isSpecial && (scalar == "%" || scalar == "_")
        add(word, isComplete: !isWildcard)
        word = isWildcard ? [] : [" ", " "]
      }
    }
    add(word, isComplete: true)
  }

  /// Moves a window of three bytes over each word.
  private mutating func add(ascii text: [UInt8]) {
    let blanks: UInt32 = 0x20_2020
    var window = blanks
    sequence.reserveCapacity(text.count + 1)
    endsWord.reserveCapacity(text.count + 1)
    for position in 0...text.count {
      let isInWord = position < text.count && (text[position].isLetter || text[position].isDigit)
      guard isInWord || window != blanks else { continue }
      // This bit makes a letter lowercase. Digits and the blank already have it.
      window = (window << 8 | UInt32(isInWord ? text[position] : 0) | 0x20) & 0xFF_FFFF
      sequence.append(window)
      endsWord.append(!isInWord)
      if !isInWord { window = blanks }
    }
  }

  /// Visits the three bytes of each trigram. A small table of recent ones suppresses most repetitions.
  package func visit(_ body: (UnsafeRawBufferPointer) throws -> Void) rethrows {
    var recent = [UInt32](repeating: .max, count: 512)
    for trigram in sequence {
      guard exchange(&recent[Int((trigram &* 0x9E37_79B1) >> 23)], with: trigram) != trigram else { continue }
      try withUnsafeBytes(of: trigram.bigEndian) { try body(UnsafeRawBufferPointer(rebasing: $0[1...])) }
    }
  }

  private mutating func add(_ word: [Unicode.Scalar], isComplete: Bool) {
    guard word.last != " " else { return }
    let padded: [Unicode.Scalar] = isComplete ? word + [" "] : word
    for start in 0..<max(0, padded.count - 2) {
      let three = padded[start..<start + 3]
      if three.allSatisfy(\.isASCII) {
        sequence.append(three.reduce(0) { $0 << 8 | $1.value })
      } else {
        sequence.append([UInt8](scalars: three).searchChecksum.byteSwapped >> 8)
      }
      endsWord.append(start + 3 == padded.count)
    }
  }

  /// Three bytes for each distinct trigram, sorted as signed bytes.
  package var distinct: [[UInt8]] {
    Set(sequence).sorted { $0 ^ 0x80_8080 < $1 ^ 0x80_8080 }.map { (trigram: UInt32) -> [UInt8] in
      [trigram >> 16, trigram >> 8, trigram].map { UInt8(truncatingIfNeeded: $0) }
    }
  }

  /// The result of `show_trgm`.
  package var shown: [Datum] {
    distinct.map { bytes in
      bytes.allSatisfy { $0.isLetter || $0.isDigit || $0.is(" ") } ? .bytes(bytes) : .text("0x" + Hex.encode(bytes))
    }
  }

  /// Returns the number of shared trigrams, divided by the number of all. It never exceeds the share of these trigrams that the other
  /// text has, which is what an index tests.
  package func similarity(to other: Trigrams, _ measure: Measure, _ context: any FunctionContext) throws -> Float {
    if measure == .whole, !sequence.isEmpty, sequence.count + other.sequence.count <= Self.tableSlots / 2 {
      return similarity(toShort: other)
    }
    let own = Set(sequence)
    guard !own.isEmpty else { return 0 }
    guard measure == .whole else { return try other.bestRun(for: own, ofWords: measure == .strictWord, context) }
    return Float(own.intersection(other.sequence).count) / Float(own.union(other.sequence).count)
  }

  private static var tableSlots: Int { 256 }

  /// Counts the trigrams in a small hash table. A slot has a trigram, and above it one bit for each text that has the trigram.
  private func similarity(toShort other: Trigrams) -> Float {
    withUnsafeTemporaryAllocation(of: UInt32.self, capacity: Self.tableSlots) { table in
      table.initialize(repeating: 0)
      var shared = 0
      var all = 0
      func insert(_ trigram: UInt32, bit: UInt32) {
        var slot = Int((trigram &* 0x9E37_79B1) >> 24)
        while table[slot] != 0, table[slot] & 0xFF_FFFF != trigram { slot = (slot + 1) % Self.tableSlots }
        if table[slot] == 0 { all += 1 } else if table[slot] & bit == 0 { shared += 1 }
        table[slot] |= trigram | bit
      }
      for trigram in sequence { insert(trigram, bit: 1 << 24) }
      for trigram in other.sequence { insert(trigram, bit: 1 << 25) }
      return Float(shared) / Float(all)
    }
  }

  /// A greedy search: for each possible end of the run, its start moves forward to where the similarity is highest.
  private func bestRun(for wanted: Set<UInt32>, ofWords: Bool, _ context: any FunctionContext) throws -> Float {
    let isShared = sequence.map(wanted.contains)
    // Counting only the latest occurrence of each trigram counts the distinct ones of any run that ends here.
    var isLatest = [Bool](repeating: true, count: sequence.count)
    var latest: [UInt32: Int] = [:]
    var best: Float = 0
    var start = 0
    for end in sequence.indices {
      if let previous = latest.updateValue(end, forKey: sequence[end]) { isLatest[previous] = false }
      guard ofWords ? endsWord[end] : isShared[end] else { continue }
      try context.checkInterrupt()
      var shared = 0
      var all = wanted.count
      var highest: Float = 0
      for first in (start...end).reversed() {
        if isLatest[first], isShared[first] { shared += 1 }
        if isLatest[first], !isShared[first] { all += 1 }
        let similarity = Float(shared) / Float(all)
        guard similarity >= highest, !ofWords || first == 0 || endsWord[first - 1] else { continue }
        highest = similarity
        start = first
      }
      best = max(best, highest)
    }
    return best
  }
}
