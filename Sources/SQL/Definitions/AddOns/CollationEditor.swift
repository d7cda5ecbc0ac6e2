import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Defines collations, and chooses the collators of indexes.
struct CollationEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  func create(_ name: Syntax.Name, _ options: [Syntax.Option], ifNotExists: Bool) throws {
    let schema = try editor.creationSchema(for: name).oid
    var addOn = AddOnDescriptor(
      oid: try editor.allocateOID(), schema: schema, name: name.name, owner: editor.identity.user)
    var definition = try definition(options)
    let current = try definition.makeCollator()?.identity.version
    definition.version = options.first { $0.name == "version" }?.values.first ?? current
    addOn.collation = definition
    do { try AddOnEditor(editor).claimName(of: addOn) } catch let error as SQLError
      where error.state == .duplicateObject
    {
      if ifNotExists, let existing = editor.names.catalog.addOn(.collation, named: addOn.name, in: addOn.schema) {
        try editor.transaction.runningScript?.checkIsMember(existing.oid, "collation \(addOn.name)")
      }
      return try editor.skip(error, if: ifNotExists)
    }
    try editor.save(.addOn(addOn))
  }

  private func definition(_ options: [Syntax.Option]) throws -> CollationDefinition {
    try Self.checkNames(of: options)
    func value(_ name: String) -> String? { options.first { $0.name == name }?.values.joined(separator: ".") }
    func invalid(_ message: String) -> SQLError { SQLError(.invalidObjectDefinition, message) }
    if let source = options.first(where: { $0.name == "from" }) {
      let original = try editor.names.addOn(.collation, Parser.name(source.values))
      guard original.oid != Collation.default.oid, let definition = original.collation else {
        throw invalid("collation \"default\" cannot be copied")
      }
      return definition
    }
    let deterministic = value("deterministic") ?? ""
    guard let isDeterministic = deterministic.isEmpty ? true : TextFormat.boolean(deterministic) else {
      throw SQLError(.syntaxError, "deterministic requires a Boolean value")
    }
    var definition = CollationDefinition(TextLocale())
    definition.isDeterministic = isDeterministic
    switch value("provider")?.asciiLowercased ?? "libc" {
    case "icu":
      guard let locale = value("locale") else { throw invalid("parameter \"locale\" must be specified") }
      definition.locale.icu = locale
    case "libc":
      guard let collate = value("locale") ?? value("lc_collate"), let ctype = value("locale") ?? value("lc_ctype")
      else {
        throw invalid("parameter \"locale\", or both \"lc_collate\" and \"lc_ctype\", must be specified")
      }
      guard isDeterministic else {
        throw SQLError.unsupported("a nondeterministic collation with this provider", hint: "Add PROVIDER = icu.")
      }
      for name in [collate, ctype] where !TextLocale.exists(name) {
        throw SQLError(
          .invalidParameterValue, "could not create locale \"\(name)\"",
          hint: "Use a name like 'en_US.UTF-8', or PROVIDER = icu.")
      }
      definition.locale.collate = collate
      definition.locale.ctype = ctype
    case let other: throw invalid("unrecognized collation provider: \(other)")
    }
    return definition
  }

  private static func checkNames(of options: [Syntax.Option]) throws {
    for option in options where option.name != "deterministic" {
      guard ["from", "locale", "lc_collate", "lc_ctype", "provider", "version"].contains(option.name) else {
        throw SQLError(.syntaxError, "collation attribute \"\(option.name)\" not recognized", at: option.location)
      }
      guard !option.values.isEmpty else { throw SQLError(.syntaxError, "\(option.name) requires a parameter") }
    }
    let names = Set(options.map { $0.name })
    guard names.count == options.count, !names.contains("from") || names.count == 1,
      !names.contains("locale") || names.isDisjoint(with: ["lc_collate", "lc_ctype"])
    else { throw SQLError(.syntaxError, "conflicting or redundant options") }
  }

  /// Changes only what `pg_collation` reports. Indexes still need REINDEX.
  func refreshVersion(of addOn: inout AddOnDescriptor) throws {
    let old = addOn.collation?.version
    let new = try addOn.collation?.makeCollator()?.identity.version
    addOn.collation?.version = new
    editor.notices.add(
      old == new ? "version has not changed" : "changing version from \(old ?? "none") to \(new ?? "none")")
  }

  /// Sets the collators of the expressions and of each key column. One that stays the same keeps its version.
  static func assignCollators(to index: inout IndexDescriptor, boundAs rule: IndexRule, _ binder: Binder) throws {
    let recorded: [CollatorIdentity] = index.expressionCollators ?? []
    let used: [CollatorIdentity] = rule.expressionCollators.map { new in recorded.first { $0.hasRules(of: new) } ?? new
    }
    index.expressionCollators = used.isEmpty ? nil : used
    guard !index.method.isInverted || index.isExclusion else { return }
    for (position, column) in index.columns.enumerated() {
      var key = rule.keys[position]
      key.collation = column.collation ?? key.collation
      let collation = CollationDerivation(of: [key], columns: binder.columns).effective
      var collator = try CollationBinder(binder).collator(collation ?? .default, for: key.type)?.identity
      guard !index.isExclusion || index.method == .btree || collator?.isDeterministic != false else {
        throw SQLError.unsupported("a nondeterministic collation in an exclusion constraint that does not use btree")
      }
      let comparesBytes = column.operatorClass?.hasSuffix("_pattern_ops") == true
      guard !comparesBytes || collator?.isDeterministic != false else {
        throw SQLError.unsupported("a pattern operator class with a nondeterministic collation")
      }
      if collator?.isDeterministic == true, comparesBytes || !index.method.hasOrderedKeys { collator = nil }
      if collator?.hasRules(of: column.collator) != true { index.columns[position].collator = collator }
    }
  }

  /// Returns the locale of a new database. Throws 22023 or 42P17.
  static func locale(of new: Syntax.NewDatabase, template: TextLocale) throws -> TextLocale {
    var locale = template
    locale.collate = new.collate ?? template.collate
    locale.ctype = new.ctype ?? template.ctype
    locale.icu = nil
    if new.usesICU ?? (template.icu != nil) {
      locale.icu = new.icuLocale ?? template.icu
      guard locale.icu != nil else { throw SQLError.invalidParameter("ICU locale must be specified") }
    } else if new.icuLocale != nil {
      throw SQLError(.invalidObjectDefinition, "ICU locale cannot be specified unless locale provider is ICU")
    }
    _ = try CollationDefinition(locale).makeCollator()
    return locale
  }
}
