import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Decides whether a routine may match a regular expression, by itself or through anything that it uses (Docs/Decisions/0381). A
/// construct that release 1.2 has bound in another way counts as a match too (Docs/Decisions/0394).
///
/// The catalog has no dependencies for a quoted body, so each of its names counts as that of a routine or a relation in any schema. The
/// answer is false only if that is certain.
package struct PatternSearch {
  private let catalog: CatalogSnapshot
  private let functions: FunctionTable
  private var waiting: [OID] = []
  /// Never iterated.
  private var seen: Set<OID> = []

  /// The names and symbols of the built-in functions that match a regular expression or apply a `jsonpath`. An operator can also be
  /// called by the name of PostgreSQL's function behind it, such as `textregexeq`. Never iterated.
  package static let matchingNames: Set<String> = {
    let matching = FunctionTable.standard.all { PatternPinner.takesPatternOrPath($0) }
    var behindOperators: Set<OID> = []
    for function in matching {
      let inputs: [OID] = function.parameters.map { $0.oid }
      for builtIn in PostgresBuiltins.operators(named: function.name) where builtIn.signature.inputs == inputs {
        behindOperators.insert(builtIn.function)
      }
    }
    let aliases: [String] = PostgresBuiltins.functions.filter { behindOperators.contains($0.oid) }.map { $0.name }
    return Set(matching.map { $0.name } + aliases)
  }()

  /// The keywords that stand for such a function, and the words that run code which the text does not name.
  private static let suspectWords: Set<String> = [
    "similar", "json_exists", "json_query", "json_table", "json_value", "create", "delete", "do", "execute", "insert",
    "merge", "update", "ts_rewrite", "ts_stat",
  ]
  /// A text can use these without their symbols, as in BETWEEN or LIKE.
  private static let impliedOperators: Set<String> = ["=", "<>", "<", "<=", ">", ">=", "~~", "~~*", "!~~", "!~~*"]

  /// A user's routine is examined once for each version of the catalog, so the answer follows a replacement of any function.
  static func mayMatch(_ routine: RoutineDescriptor, in catalog: CatalogSnapshot, _ functions: FunctionTable) -> Bool {
    var search = PatternSearch(catalog: catalog, functions: functions)
    guard routine.language != .c, routine.oid >= 16_384 else { return search.mayMatch(builtIn: routine) }
    let oid = routine.oid
    if let known = catalog.stored.matchingRoutines.withLock({ $0[oid] }) { return known }
    let result = search.findsMatch(from: oid)
    catalog.stored.matchingRoutines.withLock { $0[oid] = result }
    return result
  }

  private init(catalog: CatalogSnapshot, functions: FunctionTable) {
    self.catalog = catalog
    self.functions = functions
  }

  private func mayMatch(builtIn routine: RoutineDescriptor) -> Bool {
    functions.implementation(of: routine).map(PatternPinner.takesPatternOrPath) == true || Self.isSuspect(routine.name)
      || Self.isSuspect(routine.source)
  }

  private static func isSuspect(_ word: String) -> Bool { matchingNames.contains(word) || suspectWords.contains(word) }

  private mutating func findsMatch(from start: OID) -> Bool {
    waiting = [start]
    while let oid = waiting.popLast() {
      if seen.insert(oid).inserted, examine(oid) { return true }
    }
    return false
  }

  /// Returns whether an object itself may match a regular expression. Otherwise it adds the objects that it uses to `waiting`.
  private mutating func examine(_ oid: OID) -> Bool {
    switch catalog.stored.entry(oid) {
    case .routine(let routine)?:
      guard routine.language != .c else { return mayMatch(builtIn: routine) }
      waiting += routine.usedObjects
      let defaults: [String] = routine.parameters.compactMap { $0.defaultValue?.text }
      return routine.aggregate != nil || ([routine.source] + defaults).contains { examine(text: $0) }
    case .view(let view)?:
      waiting += view.references.map { $0.oid }
      return examine(text: view.text)
    case .table(let table)?: return !table.rowSecurity.policies.isEmpty
    case .addOn(let addOn)?:
      guard let support = addOn.operation?.function else { return false }
      if let name = support.builtInName { return Self.isSuspect(name) }
      waiting.append(support.oid)
      return false
    default: return false
    }
  }

  private mutating func examine(text: String) -> Bool {
    catalog.context.charge(work: Parser.work(bytes: text.utf8.count))
    guard let words = Self.words(of: text) else { return true }
    for (position, word) in words.enumerated() {
      let isPositional = word == "substring" && Self.takesPosition(words[(position + 1)...])
      if Self.isSuspect(word), !isPositional { return true }
      if word == "collate", words[..<position].last(where: { $0 != ")" }) == "'" { return true }
      if hasNewNamesake(word) { return true }
      waiting += catalog.routines(named: word).map { $0.oid } + catalog.relations(named: word).map { $0.identity.oid }
    }
    for addOn in catalog.operatorsAndCasts
    where addOn.kind == .cast || Self.impliedOperators.contains(addOn.name) || words.contains(addOn.name) {
      waiting.append(addOn.oid)
    }
    return false
  }

  /// Whether a user's function or type has this name, and a built-in one that release 1.2 lacks has it too.
  private func hasNewNamesake(_ word: String) -> Bool {
    if Binder.functionsOfFourthVersion.contains(word), !catalog.routines(named: word).isEmpty { return true }
    guard let type = SQLType(name: word), (type.element ?? type).isPlanar else { return false }
    // The default schema is not stored until it is changed.
    let schemas: [OID] = [OID.publicSchema] + catalog.stored.schemas.map { $0.oid }
    return schemas.contains { catalog.type(named: word, in: $0)?.dependency != nil }
  }

  /// Returns the tokens of a text, with names in their stored form and every string constant as `'`. Returns nil if the text is
  /// invalid, or has a name with escapes.
  private static func words(of source: String) -> [String]? {
    let text = Array(source.utf8)
    let tokens = Tokens(text)
    guard tokens.failure == nil else { return nil }
    var words: [String] = []
    for range in tokens.list.map({ $0.range }) {
      let token = text[range]
      guard !token.starts(with: "u&\"".utf8), !token.starts(with: "U&\"".utf8) else { return nil }
      let isString = token.first?.is("\"") == false && (token.first?.is("$") == true || token.contains { $0.is("'") })
      words.append(isString ? "'" : Quoting.identifiers(in: String(utf8: token), separator: ".")?.first ?? ".")
    }
    return words
  }

  /// Whether the tokens after `substring` are a list whose second argument is an integer constant, and so no pattern.
  private static func takesPosition(_ words: ArraySlice<String>) -> Bool {
    let separators = [",", "from", "for"]
    var rest = words
    guard rest.popFirst() == "(" else { return false }
    var depth = 1
    while depth > 0, let word = rest.popFirst() {
      if word == "(" || word == "[" { depth += 1 }
      if word == ")" || word == "]" { depth -= 1 }
      guard depth == 1, separators.contains(word) else { continue }
      guard let number = rest.popFirst(), let next = rest.first else { return false }
      return Int(number) != nil && (next == ")" || separators.contains(next))
    }
    return false
  }
}
