import FSSQLSyntax
import FSSQLTypes

/// The collations that every database has in `pg_catalog`: the basic ones, `en-US-x-icu` for each locale of ICU, and `en_US` and
/// `en_US.utf8` for each language of a country. They are not stored, and cannot be changed.
package enum PredefinedCollations {
  private static let firstICU = 12_342
  /// Each locale has two OIDs, one for each of its names.
  private static let firstRegional = 7_000
  private static let icuSuffix = "-x-icu"

  package static var all: [AddOnDescriptor] {
    let icu: [OID] = LanguageTags.all.tags.indices.map { OID(firstICU + $0) }
    let regional: [OID] = (0..<2 * LanguageTags.regional.tags.count).map { OID(firstRegional + $0) }
    return (Collation.basic.map { $0.oid } + icu + regional).compactMap(find)
  }

  package static func find(_ oid: OID) -> AddOnDescriptor? {
    func descriptor(_ name: String, _ locale: TextLocale) -> AddOnDescriptor {
      var addOn = AddOnDescriptor(oid: oid, schema: SchemaDescriptor.system.oid, name: name)
      addOn.collation = CollationDefinition(locale)
      return addOn
    }
    if let basic = Collation.basic.first(where: { $0.oid == oid }) {
      return descriptor(basic.name, TextLocale(libc: basic.locale))
    }
    if LanguageTags.all.tags.indices.contains(Int(oid) - firstICU) {
      let tag = LanguageTags.all.tags[Int(oid) - firstICU]
      return descriptor(tag + icuSuffix, TextLocale(icu: tag))
    }
    let offset = Int(oid) - firstRegional
    guard offset >= 0, offset / 2 < LanguageTags.regional.tags.count else { return nil }
    let name = LanguageTags.regional.tags[offset / 2].split(separator: "-").joined(separator: "_")
    return descriptor(offset % 2 == 0 ? name : name + ".utf8", TextLocale(libc: name + ".utf8"))
  }

  /// Also accepts `.UTF-8` in place of `.utf8`.
  package static func named(_ name: String) -> AddOnDescriptor? {
    let listed = name == TextLocale.unicode ? "C.utf8" : name
    if let basic = Collation.basic.first(where: { $0.name == listed }) { return find(basic.oid) }
    if name.hasSuffix(icuSuffix) {
      return LanguageTags.all.position(of: String(name.dropLast(icuSuffix.count))).flatMap { find(OID(firstICU + $0)) }
    }
    guard let tag = TextLocale.languageTag(of: name), let position = LanguageTags.regional.position(of: tag) else {
      return nil
    }
    return find(OID(firstRegional + 2 * position + (name.count == tag.count ? 0 : 1)))
  }
}

extension CatalogSnapshot {
  package func descriptor(of collation: Collation) -> AddOnDescriptor? {
    let found = collation.dependency == nil ? PredefinedCollations.find(collation.oid) : addOn(collation.oid)
    return found?.collation == nil ? nil : found
  }
}

extension NameResolver {
  /// Throws 42704 or 3F000.
  package func collation(_ name: Syntax.Name) throws -> Collation { Collation(oid: try addOn(.collation, name).oid) }

  /// Returns the quoted name, with the schema if that is necessary.
  package func name(of collation: Collation) -> String {
    catalog.descriptor(of: collation).map { displayName($0) } ?? String(collation.oid)
  }

  package func qualifiedName(of collation: Collation) -> String {
    guard let found = catalog.descriptor(of: collation), let schema = catalog.schema(found.schema) else {
      return name(of: collation)
    }
    return Quoting.identifier(schema.name) + "." + Quoting.identifier(found.name)
  }

  /// Returns the clause that selects a collation, with a leading space.
  package func collateClause(_ collation: Collation) -> String { " COLLATE " + name(of: collation) }
}

extension ColumnDescriptor {
  /// The OIDs of the column's type and collation, if they can be dropped.
  package var typeAndCollation: [OID] { [type.dependency, collation?.dependency].compactMap { $0 } }
}

extension IndexDescriptor {
  package var hasCollators: Bool { columns.contains { $0.collator != nil } }

  /// Records this node's versions of the collators, for an index that is about to be built. Returns whether that of a key
  /// column has changed.
  @discardableResult package mutating func refreshCollators() throws -> Bool {
    if let used = expressionCollators { expressionCollators = try used.map { try $0.open().identity } }
    let old = columns.map { $0.collator }
    for position in columns.indices { columns[position].collator = try old[position]?.open().identity }
    return old != columns.map { $0.collator }
  }
}

extension TableDescriptor {
  /// The table for a reader of all rows in any order, which can have any version of the primary key's collators.
  package var ignoringCollatorVersions: TableDescriptor {
    guard var key = primaryKey, key.hasCollators else { return self }
    for position in key.columns.indices { key.columns[position].collator?.version = nil }
    var table = self
    table.primaryKey = key
    return table
  }
}
