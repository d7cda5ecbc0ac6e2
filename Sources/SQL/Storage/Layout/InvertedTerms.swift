import FSEncoding
import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

/// The terms by which one column of an inverted index finds a value.
///
///     array     each element
///     tsvector  each lexeme
///     jsonb     each scalar with the keys on its path, and each key or string at the top level
///     hstore    those of the equivalent JSON object
///     text      each trigram
///     range     its `Extent`
///     ltree     its `LabelTerms`
///     cube      its place in a `CubeGrid`
///
/// A key starts with the *code* of a term, which has a fixed length. Codes may collide, so every match is checked against its row.
package struct InvertedTerms {
  /// The terms that a row must have. Nil stands for a search that any row can match.
  package enum Search {
    case code([UInt8])
    /// Any term whose code starts with these bytes.
    case prefix([UInt8])
    /// A code that starts with these bytes, and continues with an extent that overlaps this one.
    case overlapping(Extent, after: [UInt8])
    /// A code that starts with these bytes, and continues with the place of a cube that may match.
    case cubes(CubeSearch, after: [UInt8])
    /// The list is not empty.
    case all([Search])
    /// The number is positive.
    case atLeast(Int, of: [Search])

    package static func every(_ parts: [Search]) -> Search? { parts.isEmpty ? nil : .all(parts) }

    static func anyOf(_ parts: [Search?]) -> Search? {
      let known = parts.compactMap { $0 }
      return known.count < parts.count ? nil : known.count == 1 ? known[0] : .atLeast(1, of: known)
    }
  }

  private let scheme: TermScheme
  private let isOrdered: Bool
  /// As in PostgreSQL, only a GiST index does.
  private let rejectsNullElements: Bool
  /// Whether the bounds of the indexed ranges are ranges themselves.
  private let hasNestedRanges: Bool
  /// The position of the column, if the index has several, or has the entries of a `ConflictGroup`.
  private let start: [UInt8]

  /// The bytes of a lexeme that an ordered code has before its hash.
  private static let orderedBytes = 8
  /// The term of an array of integers that is empty, or has only nulls. No number has this encoding.
  private static let emptyArrayTerm: [UInt8] = []

  package init(_ index: IndexDescriptor, column: Int, type: SQLType) throws {
    guard let scheme = TermScheme(index.columns[column], of: type, in: index.method) else {
      throw SQLError.invalidCatalog
    }
    self.scheme = scheme
    rejectsNullElements = index.method == .gist
    isOrdered = index.columns[column].hasOrderedTerms == true || scheme == .paths
    hasNestedRanges = type.rangeSubtype?.hasRanges == true
    start = index.columns.count > 1 || index.isExclusion ? [UInt8(truncatingIfNeeded: column + 1)] : []
  }

  private var hashesTerms: Bool { scheme != .extent && scheme != .grid }

  /// Some codes may be repeated.
  package func codes(of value: Datum, _ context: any FunctionContext) throws -> [[UInt8]] {
    try value.isNull ? [] : terms(of: value, context).map(code)
  }

  /// Like `codes`, but it allocates nothing for each trigram.
  package func forEachCode(of value: Datum, _ context: any FunctionContext, visit: ([UInt8]) throws -> Void) throws {
    guard !value.isNull else { return }
    guard hashesTerms else { return try codes(of: value, context).forEach(visit) }
    var code = blankCode
    func add(_ term: UnsafeRawBufferPointer) throws {
      fill(&code, with: term)
      try visit(code)
    }
    switch scheme {
    case .trigrams: try Trigrams(value.bytes, context).visit { try add($0) }
    case .lexemes:
      // Declining each entry saves the copies of its lexeme and its positions.
      var outcome: Result<Void, any Error> = .success(())
      _ = TSVector(value) { lexeme in
        if case .success = outcome { outcome = Result { try add(lexeme) } }
        return false
      }
      try outcome.get()
    default: for term in try terms(of: value, context) { try term.withUnsafeBytes(add) }
    }
  }

  private func terms(of value: Datum, _ context: any FunctionContext) throws -> [[UInt8]] {
    switch scheme {
    case .elements: value.array.elements.filter { !$0.isNull }.map(KeyCodec.encode)
    case .json: Self.terms(of: value.jsonb)
    case .paths: try LabelTerms.terms(of: value, context)
    case .integers: try terms(ofIntegers: value.array)
    case .pairs: Self.terms(of: try HStore(value).json)
    case .lexemes: TSVector(value).entries.map { $0.lexeme }
    case .trigrams: try Trigrams(value.bytes, context).distinct
    case .extent: [Extent(value.ranges)?.code ?? Extent.emptyCode]
    case .grid: [CubeGrid.code(of: value.cube)]
    case .scalar: [KeyCodec.encode(value)]
    }
  }

  private func terms(ofIntegers array: SQLArray) throws -> [[UInt8]] {
    let numbers: [Datum] = try rejectsNullElements ? array.elementsWithoutNulls : array.elements.filter { !$0.isNull }
    return numbers.isEmpty ? [Self.emptyArrayTerm] : numbers.map(KeyCodec.encode)
  }

  private func code(of term: [UInt8]) -> [UInt8] {
    guard hashesTerms else { return start + term }
    var code = blankCode
    term.withUnsafeBytes { fill(&code, with: $0) }
    return code
  }

  /// After `start`, a code has the hash of its term. An ordered code has the term's first bytes, and half of the hash.
  private var blankCode: [UInt8] {
    var code = [UInt8](repeating: 0, count: start.count + (isOrdered ? Self.orderedBytes + 4 : 8))
    for position in start.indices { code[position] = start[position] }
    return code
  }

  private func fill(_ code: inout [UInt8], with term: UnsafeRawBufferPointer) {
    let hash = stableHash(term)
    code.withUnsafeMutableBytes { bytes in
      guard isOrdered else { return bytes.storeBytes(of: hash.bigEndian, toByteOffset: start.count, as: UInt64.self) }
      for position in 0..<Self.orderedBytes {
        bytes[start.count + position] = position < term.count ? term[position] : 1
      }
      bytes.storeBytes(of: UInt32(hash >> 32).bigEndian, toByteOffset: start.count + Self.orderedBytes, as: UInt32.self)
    }
  }

  // MARK: - Searches

  /// The symbol is one of the scheme's operators, whose left operand is the indexed value.
  package func search(
    _ symbol: String, _ operand: Datum, _ context: any FunctionContext, threshold: (Trigrams.Measure) throws -> Double
  ) throws -> Search? {
    let nothing = Search.atLeast(1, of: [])
    guard !operand.isNull else { return nothing }
    guard scheme != .extent else { return hasNestedRanges ? nil : searchExtents(symbol, operand) }
    guard scheme != .grid else { return searchGrids(symbol, operand) }
    guard scheme != .paths else { return try labelTerms.search(symbol, operand) }
    guard scheme != .integers else { return try searchIntegers(symbol, operand) }
    func each(_ terms: [[UInt8]]) -> [Search] { terms.map { .code(code(of: $0)) } }
    func names() -> [[UInt8]] { operand.array.elements.filter { !$0.isNull }.map { Self.term(forName: $0.bytes) } }
    func like(_ pattern: [UInt8]) throws -> Search? {
      .every(each(try Trigrams(pattern, isPattern: true, context).distinct))
    }
    switch symbol {
    case "@>" where scheme == .pairs: return .every(each(Self.scalars(in: try HStore(operand).json)))
    case "@>" where scheme == .json: return .every(each(Self.scalars(in: operand.jsonb)))
    case "@>", "=": return .every(each(try terms(of: operand, context)))
    case "&&": return .atLeast(1, of: each(try terms(of: operand, context)))
    case "?": return .code(code(of: Self.term(forName: operand.bytes)))
    case "?|": return .atLeast(1, of: each(names()))
    case "?&": return .every(each(names()))
    case "@?": return try pathTerms.search(forItemsOf: JSONPath(text: operand.bytes))
    case "@@" where scheme == .json: return try pathTerms.search(forTruthOf: JSONPath(text: operand.bytes))
    case "@@", "@@@":
      guard let query = try TSQuery.decode(operand) else { return nothing }
      return try search(for: query)
    case "~~", "~~*": return try like(operand.bytes)
    case "~", "~*": return try like(Self.likePattern(covering: operand.bytes))
    default:
      let wanted = each(try terms(of: operand, context))
      let share = try threshold(symbol == "%" ? .whole : symbol == "%>" ? .word : .strictWord)
      // A similarity is a `real`, which may have been rounded up to the threshold.
      let count = (share * 0.999_999 * Double(wanted.count)).rounded(.up)
      return share > 0 ? .atLeast(max(1, Int(count)), of: wanted) : nil
    }
  }

  private var labelTerms: LabelTerms {
    LabelTerms { term, isPrefix in isPrefix ? .prefix(start + term.prefix(Self.orderedBytes)) : .code(code(of: term)) }
  }

  private func searchIntegers(_ symbol: String, _ operand: Datum) throws -> Search? {
    func element(_ value: Datum) -> Search { .code(code(of: KeyCodec.encode(value))) }
    guard symbol != "@@" else {
      return try BooleanQuery<QueryInteger>(text: operand.bytes).search { element(.int($0.value)) }
    }
    let elements = operand.array.elements.filter { !$0.isNull }.map(element)
    let empty = Search.code(code(of: Self.emptyArrayTerm))
    switch symbol {
    case "&&": return .atLeast(1, of: elements)
    case "<@": return .atLeast(1, of: elements + [empty])
    case "=": return .every(elements) ?? empty
    default: return .every(elements)
    }
  }

  /// The operand of `<@` can also be a range of cubes.
  private func searchGrids(_ symbol: String, _ operand: Datum) -> Search? {
    guard case .cube(let cube) = operand else { return nil }
    return .cubes(CubeSearch(symbol: symbol, operand: cube), after: start)
  }

  private func searchExtents(_ symbol: String, _ operand: Datum) -> Search? {
    guard case .ranges(let ranges) = operand else { return .overlapping(Extent(element: operand), after: start) }
    let empty = Search.code(start + Extent.emptyCode)
    guard let extent = Extent(ranges) else { return symbol == "@>" ? nil : empty }
    switch symbol {
    case "=": return .code(start + extent.code)
    case "<@": return .atLeast(1, of: [empty, .overlapping(extent, after: start)])
    case "<<", "&<": return .overlapping(Extent(lower: 0, upper: extent.upper), after: start)
    case ">>", "&>": return .overlapping(Extent(lower: extent.lower, upper: .max), after: start)
    default: return .overlapping(extent, after: start)
    }
  }

  private func search(for query: TSQuery) throws -> Search? {
    try StackGuard.check()
    switch query.kind {
    case .term(let term) where term.isPrefix:
      return isOrdered ? .prefix(start + term.lexeme.prefix(Self.orderedBytes)) : nil
    case .term(let term): return .code(code(of: term.lexeme))
    case .not: return nil
    case .and, .phrase: return .every(try query.operands.compactMap(search(for:)))
    case .or:
      let parts = try query.operands.compactMap(search(for:))
      return parts.count == 2 ? .atLeast(1, of: parts) : nil
    }
  }

  /// Returns a pattern of LIKE that matches whatever a regular expression does. It keeps only the ASCII letters and digits of an
  /// expression without groups, classes, escapes or alternatives.
  private static func likePattern(covering expression: [UInt8]) -> [UInt8] {
    let anything = UInt8(ascii: "%")
    var pattern = [anything]
    guard !expression.contains(where: "([{\\|".utf8.contains) else { return pattern }
    for byte in expression {
      if byte.is("*") || byte.is("?") { pattern.removeLast() }
      pattern.append(byte.isLetter || byte.isDigit ? byte : anything)
    }
    return pattern + [anything]
  }

  // MARK: - JSON

  private var pathTerms: PathTerms {
    PathTerms { keys, scalar in
      let path = keys.reduce([UInt8]()) { KeyCodec.hash($0 + $1) }
      return .code(code(of: Self.scalars(in: scalar, path: path)[0]))
    }
  }

  private static func terms(of json: JSONB) -> [[UInt8]] { scalars(in: json) + names(in: json).map(term(forName:)) }
  private static func term(forName name: [UInt8]) -> [UInt8] { [0] + name }

  private static func names(in json: JSONB) -> [[UInt8]] {
    json.withView { root in
      if root.kind == .object { return (0..<root.count).map { [UInt8](copying: root.key(at: $0)) } }
      let values = root.kind == .array ? (0..<root.count).map { root[$0] } : [root]
      return values.filter { $0.kind == .string }.map { [UInt8](copying: $0.payload) }
    }
  }

  /// Arrays add nothing to the path, because containment ignores the order of their elements.
  private static func scalars(in json: JSONB, path: [UInt8] = []) -> [[UInt8]] {
    var terms: [[UInt8]] = []
    func visit(_ value: JSONBView, path: [UInt8]) {
      if value.kind.isScalar {
        var term: [UInt8] = []
        term.reserveCapacity(48)
        term.append(1)
        term += path
        KeyCodec.append(value.datum, to: &term)
        terms.append(term)
      }
      for position in 0..<value.count {
        visit(value[position], path: value.kind == .object ? KeyCodec.hash(path + value.key(at: position)) : path)
      }
    }
    json.withView { visit($0, path: path) }
    return terms
  }
}
