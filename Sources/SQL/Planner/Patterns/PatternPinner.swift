import FSPrimitives
import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

/// Keeps the stored expressions of tables and domains at their own version of regular expressions (Docs/Decisions/0381).
///
///     catalog ── Binder.bind(_:in:columns:) ──► pins on the calls that may match ── Binder.stored ──► catalog
///
/// The binder passes through here in both directions. So no user of a stored expression can forget its version, and a copy keeps it.
struct PatternPinner {
  private let binder: Binder

  init(_ binder: Binder) { self.binder = binder }

  /// Returns the bound form of `stored` with its pins. It is unchanged if it certainly matches no regular expression.
  func pin(_ expression: Expression, boundFrom stored: StoredExpression) -> Expression {
    guard expression.contains(where: mayMatch) else { return expression }
    let version = stored.patternVersion ?? .pcre2
    var isForeign = version != binder.context.patternVersion
    #if PLANTED_BUGS
      if PlantedBug.indexIgnoresPatternVersion.isPlanted { isForeign = false }
    #endif
    return expression.mappingFunctions { node, function in
      mayMatch(node) ? function.pinned(to: version, isForeign: isForeign) : function
    }
  }

  /// Returns the `patternVersion` with which an expression is stored: that of its pins, or the newest one for a new expression.
  func storedVersion(of expression: Expression) -> PatternVersion? {
    guard !expression.usesPCRE2 else { return nil }
    guard expression.patternVersions.isEmpty else { return .automaton }
    // A routine can get a pattern later.
    let needsVersion = expression.contains { $0.appliedFunction?.definition != nil || Self.takesPattern($0) }
    return needsVersion && binder.context.clusterVersion >= .fourth ? .automaton : nil
  }

  /// Makes the pins of a partitioned table's index foreign unless its parts in all partitions have the same version. A scan that
  /// chooses the index reads each of them.
  func checkingPartitions(_ rule: IndexRule, of table: TableDescriptor) -> IndexRule {
    let keys: [Expression] = zip(rule.keys, rule.index.columns).filter { $0.1.expression != nil }.map { $0.0 }
    let arePinned: [Bool] = (keys + [.all(rule.predicate)]).map { !$0.patternVersions.isEmpty }
    guard arePinned.contains(true) else { return rule }
    func versions(of index: IndexDescriptor) -> [PatternVersion?] {
      zip(index.expressions, arePinned).filter { $0.1 }.map { $0.0.patternVersion }
    }
    let own = versions(of: rule.index)
    var family: Set<OID?> = [rule.index.oid]
    for partition in binder.resolver.catalog.stored.descendants(of: table.oid) {
      binder.context.charge(work: 16)
      guard let part = partition.indexes.first(where: { family.contains($0.inheritedFrom) }) else { continue }
      guard versions(of: part) == own else {
        return IndexRule(
          index: rule.index, keys: rule.keys.map(Self.foreign), predicate: rule.predicate.map(Self.foreign))
      }
      family.insert(part.oid)
    }
    return rule
  }

  private static func foreign(_ expression: Expression) -> Expression {
    expression.mappingFunctions { _, function in
      function.patternPin.map { $0.original.pinned(to: $0.version, isForeign: true) } ?? function
    }
  }

  /// Whether this node itself may match a regular expression.
  private func mayMatch(_ node: Expression) -> Bool {
    if let routine = node.appliedFunction?.definition as? BoundRoutine {
      return PatternSearch.mayMatch(routine.declared, in: binder.resolver.catalog, binder.context.functions)
    }
    guard Self.takesPattern(node) else { return false }
    let paths = node.arguments.filter { $0.type == .jsonpath }
    return paths.isEmpty
      || paths.contains { (path: Expression) -> Bool in
        // The value of a path is its normalized text.
        guard case .bytes(let text)? = path.constant else { return true }
        return text.indices.contains { text[$0...].starts(with: "like_regex".utf8) }
      }
  }

  /// Whether a node calls a built-in function with a regular expression or a `jsonpath`.
  private static func takesPattern(_ node: Expression) -> Bool {
    guard let function = node.appliedFunction, function.comparison == nil else { return false }
    return takesPatternOrPath(function) || node.arguments.contains { $0.type == .jsonpath }
  }

  /// A `jsonpath` can contain a regular expression.
  static func takesPatternOrPath(_ function: Function) -> Bool {
    function.traits.contains(.matchesPattern) || function.parameters.contains(.jsonpath)
  }
}

extension Expression {
  /// The versions of the expression's pins. Never iterated.
  var patternVersions: Set<PatternVersion> {
    var versions: Set<PatternVersion> = []
    forEach { if let pin = $0.appliedFunction?.patternPin { versions.insert(pin.version) } }
    return versions
  }

  var usesPCRE2: Bool { patternVersions.contains(.pcre2) }

  /// The expression as a statement would write it.
  var withoutPatternPins: Expression { mappingFunctions { _, function in function.withoutPatternPin } }

  /// Replaces the function of each call, ANY and ALL. `transform` also gets the node.
  fileprivate func mappingFunctions(_ transform: (Expression, Function) -> Function) -> Expression {
    guard !arguments.isEmpty || function != nil else { return self }
    let mapped = arguments.map { $0.mappingFunctions(transform) }
    var result: Expression
    switch operation {
    case .call(let function): result = Expression(.call(transform(self, function)), mapped, type: type)
    case .arrayComparison(let function, let isAll):
      result = Expression(.arrayComparison(transform(self, function), isAll: isAll), mapped, type: type)
    default: return with(mapped)
    }
    result.modifier = modifier
    result.fields = fields
    result.collation = collation
    result.location = location
    return result
  }
}
