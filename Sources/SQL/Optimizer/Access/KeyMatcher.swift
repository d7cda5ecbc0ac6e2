import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Finds the part of an ordered or a hash index that some restrictions select: values of its leading columns, and then bounds.
///
/// It includes the rule `list_product`, which uses several lists: `a IN (1, 2) AND b IN (7, 8)` has four keys. That is valid because
/// a matching row has one value from each list. It must not apply to `(a, b) IN ((1, 7), (2, 8))`, whose lists are one group.
struct KeyMatcher {
  struct Options {
    var multipliesLists = false
    /// The column whose values a skip scan seeks.
    var skipped: (column: Int, part: Access.KeyPart)?
    /// Whether the last of several bounds is used. Those of an OR's branch come after those of the whole scan.
    var prefersLastBound = false
  }

  private var access: Access
  /// The restrictions in the access, and whether every row that is read satisfies them.
  private var used: [(restriction: Restriction, isExact: Bool)] = []
  /// False after a column at which the scan may end its keys, if there are too many.
  private var isBinding = true

  private init(access: Access) { self.access = access }

  static func access(to rule: IndexRule, of scan: Scan, _ restrictions: Restrictions, _ options: Options) -> Access {
    var matcher = KeyMatcher(access: Access(index: rule.index.storage == nil ? nil : rule.index))
    guard !restrictions.all.isEmpty else { return matcher.access }
    matcher.matchColumns(of: rule, scan, restrictions, options)
    matcher.addConditions()
    return matcher.access
  }

  private mutating func matchColumns(of rule: IndexRule, _ scan: Scan, _ restrictions: Restrictions, _ options: Options)
  {
    for column in rule.keys.indices {
      if let skipped = options.skipped, skipped.column == column {
        access.prefix.append(skipped.part)
        isBinding = false
        continue
      }
      let usable = restrictions.on(rule.keys[column].withoutCasts, under: rule.index.columns[column].collator)
      guard !usable.isEmpty else { return }
      guard let (match, kind) = values(among: usable, options) else {
        return addBounds(among: usable, rule, scan, options)
      }
      access.prefix.append(Access.KeyPart(match.value, kind))
      used.append((match, isExact(match, rule, scan)))
    }
    access.isPoint = rule.index.isUnique && !access.prefix.contains { $0.mayBeNull }
  }

  /// Chooses the restriction that gives the values of the next column.
  private mutating func values(among usable: [Restriction], _ options: Options) -> (Restriction, Access.KeyPart.Kind)? {
    if let match = usable.first(where: { $0.kind == .comparison(.equal) }) { return (match, .equal) }
    if let match = usable.first(where: { $0.kind == .notDistinct }) {
      // A primary key has no nulls.
      return (match, access.index == nil ? .equal : .notDistinct)
    }
    let groups = access.prefix.compactMap { $0.group }
    for match in usable {
      if case .list(let group) = match.kind, groups.isEmpty || groups.contains(group) {
        return (match, .list(group: group))
      }
    }
    guard options.multipliesLists, let match = usable.first(where: { $0.isList }), case .list(let group) = match.kind
    else { return nil }
    access.rules.insert(RuleSet(.listProduct))
    isBinding = false
    return (match, .list(group: group))
  }

  private mutating func addBounds(among usable: [Restriction], _ rule: IndexRule, _ scan: Scan, _ options: Options) {
    guard rule.index.method.hasOrderedKeys, !access.prefix.isEmpty || !scan.isHashed(access.index) else { return }
    let ordered = options.prefersLastBound ? usable.reversed() : usable
    let lower = ordered.first { $0.kind == .comparison(.greater) || $0.kind == .comparison(.greaterOrEqual) }
    let upper = ordered.first { $0.kind == .comparison(.less) || $0.kind == .comparison(.lessOrEqual) }
    access.lower = lower.map { Access.Bound(value: $0.value, isInclusive: $0.kind == .comparison(.greaterOrEqual)) }
    access.upper = upper.map { Access.Bound(value: $0.value, isInclusive: $0.kind == .comparison(.lessOrEqual)) }
    var bounds = [lower, upper].compactMap { $0 }
    let position = rule.keys[access.prefix.count].column.flatMap(scan.columns.firstIndex)
    if access.index != nil, position.map({ scan.table.columns[$0].isNotNull }) != true {
      if let test = usable.first(where: { $0.kind == .notNull }) { bounds.append(test) }
      access.excludesNulls = !bounds.isEmpty
    }
    // The scan leaves out a bound that would make its key too long.
    let fits = rule.keys.prefix(access.prefix.count + 1).allSatisfy { $0.type.hasShortKeys }
    for bound in bounds { used.append((bound, fits && isExact(bound, rule, scan))) }
  }

  /// Whether comparing keys gives exactly the result of a restriction's source, so that the rows need no check.
  ///
  /// A hash index has collisions, and the typed format converts values. As in PostgreSQL, a stable value is computed once for a scan.
  private func isExact(_ restriction: Restriction, _ rule: IndexRule, _ scan: Scan) -> Bool {
    let type = restriction.target.type
    let hasTypedKeys = scan.table.typedStorage != nil && rule.index.storage == nil
    return isBinding && restriction.isEquivalent && !hasTypedKeys && rule.index.method == .btree
      && restriction.target.column != nil
      && (type.hasShortKeys || [.text, .varchar, .bpchar, .bytea, .numeric].contains(type))
  }

  private mutating func addConditions() {
    for var (restriction, isExact) in used {
      if let rule = restriction.rule { access.rules.insert(RuleSet(rule)) }
      if let lists = restriction.lists {
        let group = used.filter { $0.restriction.lists === lists }
        restriction.source = lists.condition(on: group.map { $0.restriction.target })
        isExact = group.allSatisfy { $0.isExact }
      }
      guard !access.conditions.includes(restriction.source) else { continue }
      access.conditions.append(restriction.source)
      if isExact { access.impliedConditions.append(restriction.source) }
    }
  }
}

extension SQLType {
  /// Whether a value takes so few bytes in a key that all columns of an index fit.
  fileprivate var hasShortKeys: Bool {
    isInteger || [.bool, .date, .time, .timestamp, .timestamptz, .uuid].contains(self)
  }
}
