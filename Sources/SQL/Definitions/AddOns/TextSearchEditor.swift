import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Defines the configurations and dictionaries of text search.
struct TextSearchEditor {
  private let editor: SchemaEditor
  private var names: NameResolver { editor.names }

  private static let dictionariesPerTokenMax = 100

  init(_ editor: SchemaEditor) { self.editor = editor }

  func create(_ kind: AddOnKind, _ name: Syntax.Name, _ options: [Syntax.Option]) throws {
    let schema = try editor.creationSchema(for: name).oid
    var addOn = AddOnDescriptor(
      oid: try editor.allocateOID(), schema: schema, name: name.name, owner: editor.identity.user)
    if kind == .configuration {
      addOn.mappings = try initialMappings(options)
    } else {
      addOn.dictionary = DictionaryDefinition(try template(options.last { $0.name == "template" }))
      try set(options.filter { $0.name != "template" }, of: &addOn)
    }
    // PostgreSQL notices a duplicate only in the index of its catalog.
    try AddOnEditor(editor).claimName(of: addOn, orThrow: .uniqueViolation)
    try editor.depend(on: addOn.dependencies)
    try editor.save(.addOn(addOn))
  }

  private func name(in option: Syntax.Option) throws -> Syntax.Name {
    guard !option.values.isEmpty else { throw SQLError(.syntaxError, "\(option.name) requires a parameter") }
    return try Parser.name(option.values)
  }

  private func initialMappings(_ options: [Syntax.Option]) throws -> [[OID]] {
    guard options.count == 1, options[0].name == "parser" || options[0].name == "copy" else {
      throw SQLError(.syntaxError, "a text search configuration takes either PARSER or COPY")
    }
    let source = try name(in: options[0])
    if options[0].name == "copy", let mappings = try names.addOn(.configuration, source).mappings { return mappings }
    try BuiltInAddOns.checkParser(source)
    return Array(repeating: [], count: AddOnDescriptor.tokenTypeCount)
  }

  private func template(_ option: Syntax.Option?) throws -> DictionaryDefinition.Template {
    guard let option else { throw SQLError(.invalidObjectDefinition, "text search template is required") }
    let name = try name(in: option)
    if let template = DictionaryDefinition.Template(rawValue: name.name), names.reaches(template.provider, by: name) {
      return template
    }
    guard !["ispell", "synonym", "thesaurus"].contains(name.name) else {
      throw SQLError.unsupported("the text search template \(name.name), which reads files on the server,")
    }
    throw SQLError(.undefinedObject, "text search template \"\(name.description)\" does not exist")
  }

  /// An option without a value is removed.
  func set(_ options: [Syntax.Option], of addOn: inout AddOnDescriptor) throws {
    guard var dictionary = addOn.dictionary else { preconditionFailure("the add-on is a dictionary") }
    for option in options { dictionary.options.removeAll { $0.name == option.name } }
    for option in options where !option.values.isEmpty {
      dictionary.options.append(.init(option.name, option.values.joined(separator: ".")))
    }
    _ = try SearchDictionary(dictionary)
    addOn.dictionary = dictionary
  }

  func map(_ aliases: [String], _ change: Syntax.MappingChange, to list: [Syntax.Name], in addOn: inout AddOnDescriptor)
    throws
  {
    guard var mappings = addOn.mappings else { preconditionFailure("the add-on is a configuration") }
    for alias in aliases where !TokenType.allCases.contains(where: { $0.alias == alias }) {
      throw SQLError(.invalidParameterValue, "token type \"\(alias)\" does not exist")
    }
    guard list.count <= Self.dictionariesPerTokenMax else {
      throw SQLError(
        .programLimitExceeded, "a token type can have at most \(Self.dictionariesPerTokenMax) dictionaries")
    }
    let dictionaries = try list.map { try names.addOn(.dictionary, $0).oid }
    for (index, type) in TokenType.allCases.enumerated() where aliases.isEmpty || aliases.contains(type.alias) {
      let subject = "mapping for token type \"\(type.alias)\""
      switch change {
      case .add where !mappings[index].isEmpty: throw SQLError(.uniqueViolation, "\(subject) already exists")
      case .drop(let ifExists) where mappings[index].isEmpty:
        try editor.skip(SQLError(.undefinedObject, "\(subject) does not exist"), if: ifExists)
      case .add, .set, .drop: mappings[index] = dictionaries
      case .replace: mappings[index] = mappings[index].map { $0 == dictionaries[0] ? dictionaries[1] : $0 }
      }
    }
    addOn.mappings = mappings
    try editor.depend(on: addOn.dependencies)
  }

  /// A writer finds a row's old entries by computing them again, so an index must follow a change of its lexemes.
  func rebuildIndexes(using oid: OID) throws {
    try editor.refresh()
    let changed = [oid] + names.catalog.addOns(using: oid).map { $0.oid }
    try editor.lock(changed.map { .object($0) })
    for table in Set(changed.flatMap { names.catalog.tables(using: $0) }.map { $0.oid }).sorted() {
      for index in try editor.lockTable(table).indexes where index.usedObjects.contains(where: changed.contains) {
        guard index.isValid else {
          throw SQLError(.objectInUse, "index \"\(index.name)\" is being built with this object")
        }
        try IndexEditor(editor).rebuild(index.oid, of: table)
      }
    }
  }
}
