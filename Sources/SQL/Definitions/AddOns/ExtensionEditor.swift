import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Installs, moves and updates the built-in extensions, and passes the others to `ScriptExtensionEditor`.
///
/// Functions, dictionaries and domains become ordinary objects of the catalog. They belong to the administrator, so that a role that
/// installs an extension cannot replace what others call. Other types, operators and operator classes are built in, and only become visible.
struct ExtensionEditor {
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor) { self.editor = editor }

  func create(_ name: String, _ options: [Syntax.Option], ifNotExists: Bool, requiredBy dependents: [String] = [])
    throws
  {
    guard Set(options.map(\.name)).count == options.count else {
      throw SQLError(.syntaxError, "conflicting or redundant options")
    }
    if catalog.installedExtension(named: name) == nil { try checkIsOutsideScript("CREATE EXTENSION") }
    guard let provider = BuiltInExtension(rawValue: name) else {
      return try ScriptExtensionEditor(editor, requiredBy: dependents).create(name, options, ifNotExists: ifNotExists)
    }
    let exists = SQLError(.duplicateObject, "extension \"\(name)\" already exists")
    guard catalog.installedExtension(named: name) == nil else { return try editor.skip(exists, if: ifNotExists) }
    if provider.needsFourthVersion { try editor.node.require(.fourth, for: "the extension \(name)") }
    try editor.access.require(anyOf: .create, on: Securable(editor.transaction.database))
    try editor.access.require("permission denied to create extension \"\(name)\"") {
      provider.isTrusted || $0.isSuperuser
    }
    let schema = try schema(named: options.first { $0.name == "schema" }?.values.first)
    var installed = AddOnDescriptor(oid: provider.oid, schema: schema, name: name, owner: editor.identity.user)
    installed.comment = provider.summary
    installed.version = try version(
      options.first { $0.name == "new_version" }?.values.first, among: provider.versions[...])
    let required = try ScriptExtensionEditor(editor, requiredBy: dependents).requirements(
      of: name, named: provider.requirements.map { $0.rawValue }, options)
    try AddOnEditor(editor).lock(installed.nameKey, in: schema)
    guard catalog.addOn(provider.oid) == nil else { return try editor.skip(exists, if: ifNotExists) }
    try claimTypeNames(of: installed)
    try editor.save(.addOn(installed))
    let earth = try provider == .earthdistance ? createEarth(of: installed, cube: required[0]) : nil
    for function in editor.statement.functions.members(of: provider) where !function.isOperator {
      try create(function, of: installed, earth: earth)
    }
    if provider == .statementStatistics { try createStatisticsView(of: installed) }
    guard provider == .unaccent else { return }
    var dictionary = AddOnDescriptor(oid: try editor.allocateOID(), schema: schema, name: name)
    dictionary.extensionOID = provider.oid
    dictionary.dictionary = DictionaryDefinition(.unaccent, [.init("rules", name)])
    try AddOnEditor(editor).claimName(of: dictionary)
    try editor.save(.addOn(dictionary))
  }

  private func checkIsOutsideScript(_ command: String) throws {
    guard editor.transaction.runningScript != nil else { return }
    throw SQLError.unsupported("\(command) in the script of an extension", hint: "Use requires in its control file.")
  }

  private func createEarth(of installed: AddOnDescriptor, cube: AddOnDescriptor) throws -> SQLType {
    guard cube.oid == BuiltInExtension.cube.oid else {
      throw SQLError.unsupported("earthdistance beside an extension cube from files", hint: "Install cube again.")
    }
    // The constraints name the schema, so its owner must not put another one in its place meanwhile.
    try editor.depend(on: [cube.schema])
    let schema = Quoting.identifier(catalog.schema(cube.schema)?.name ?? "")
    return try DomainEditor(editor).create(
      member: EarthDistanceFunctions.domainName, of: installed, over: .cube,
      checks: EarthDistanceFunctions.domainChecks(cubeIn: schema))
  }

  /// `earth` is the domain of `earthdistance`, if the function belongs to that extension.
  private func create(_ function: Function, of installed: AddOnDescriptor, earth: SQLType?) throws {
    let (parameters, result): ([SQLType], SQLType) =
      earth.map { EarthDistanceFunctions.signature(of: function, earth: $0) } ?? (function.parameters, function.result)
    var routine = RoutineDescriptor(
      oid: try editor.allocateOID(), schema: installed.schema, name: function.name, owner: Role.administratorName,
      kind: .function, language: .c, source: function.name)
    routine.extensionOID = installed.oid
    routine.parameters = parameters.map { RoutineDescriptor.Parameter(name: nil, mode: .input, type: $0) }
    if function.name == BuiltInExtension.statementStatistics.rawValue { routine.parameters[0].name = "showtext" }
    routine.parameters += function.fields.map {
      RoutineDescriptor.Parameter(name: $0.name, mode: .output, type: $0.type)
    }
    routine.result = result
    routine.returnsSet = function.returnsSet
    routine.rows = function.returnsSet ? 1_000 : 0
    routine.volatility =
      function.traits.contains(.volatile) ? .volatile : function.traits.contains(.stable) ? .stable : .immutable
    routine.isStrict = !function.traits.contains(.acceptsNull)
    routine.cost = 1
    try RoutineEditor(editor).claimName(of: routine)
    try editor.save(.routine(routine))
  }

  private func createStatisticsView(of installed: AddOnDescriptor) throws {
    let schema = catalog.schema(installed.schema)?.name ?? ""
    _ = try editor.claim(Syntax.Name(schema: schema, name: installed.name))
    var view = try ViewEditor(editor).define(
      columns: [], text: "SELECT * FROM \(Quoting.identifier(schema)).\(installed.name)(true)")
    view.oid = try editor.allocateOID()
    view.schema = installed.schema
    view.name = installed.name
    view.owner = Role.administratorName
    view.extensionOID = installed.oid
    try editor.save(.view(view))
  }

  /// Members that have been moved elsewhere stay there.
  func move(_ installed: inout AddOnDescriptor, to name: String) throws {
    let old = installed.schema
    installed.schema = try schema(named: name)
    guard installed.schema != old else { return }
    try AddOnEditor(editor).lock(installed.nameKey, in: installed.schema)
    for other in catalog.addOns(using: installed.oid) where other.contents?.unmovable.contains(installed.oid) == true {
      throw SQLError(
        .featureNotSupported, "extension \"\(other.name)\" needs extension \"\(installed.name)\" to stay in its schema")
    }
    try claimTypeNames(of: installed)
    let members = catalog.members(ofExtension: installed.oid)
    try editor.lock(members.map { .object($0) })
    if let contents = installed.contents, let source = catalog.schema(old) {
      try ExtensionMembers(editor).checkCanMove(installed, contents)
      return try ExtensionMembers(editor).move(members, from: source, to: name)
    }
    for oid in members {
      if var routine = catalog.routine(oid), routine.schema == old {
        routine.schema = installed.schema
        try RoutineEditor(editor).claimName(of: routine)
        try editor.save(.routine(routine))
      } else if case .view(var view)? = catalog.relation(oid), view.schema == old {
        _ = try editor.claim(Syntax.Name(schema: name, name: view.name))
        view.schema = installed.schema
        try editor.save(.view(view))
      } else if var domain = catalog.typeDescriptor(oid), domain.schema == old {
        domain.schema = installed.schema
        try editor.save(.type(domain))
      } else if var dictionary = catalog.addOn(oid), dictionary.schema == old {
        dictionary.schema = installed.schema
        try AddOnEditor(editor).claimName(of: dictionary)
        try editor.save(.addOn(dictionary))
      }
    }
  }

  func update(_ installed: inout AddOnDescriptor, to wanted: String?) throws {
    try checkIsOutsideScript("ALTER EXTENSION … UPDATE")
    guard installed.contents == nil else { return try ScriptExtensionEditor(editor).update(&installed, to: wanted) }
    let old = installed.version
    let new = try version(wanted, among: BuiltInExtension(oid: installed.oid)?.versions.drop { $0 != old } ?? [])
    if new == old { editor.notices.add("version \"\(new)\" of extension \"\(installed.name)\" is already installed") }
    installed.version = new
  }

  /// The default is the latest version.
  private func version(_ wanted: String?, among versions: ArraySlice<String>) throws -> String {
    if let version = wanted ?? versions.last, versions.contains(version) { return version }
    throw SQLError(
      .invalidParameterValue, "the extension has no installation or update path for version \"\(wanted ?? "")\"",
      hint: "Use one of \(versions.joined(separator: ", ")).")
  }

  func schema(named name: String?) throws -> OID {
    if name == SchemaDescriptor.system.name, try editor.access.allows(\.isSuperuser) {
      return SchemaDescriptor.system.oid
    }
    return try editor.creationSchema(for: Syntax.Name(schema: name, name: "extension")).oid
  }

  private func claimTypeNames(of installed: AddOnDescriptor) throws {
    var names = SQLType.ofExtensions.filter { $0.provider?.oid == installed.oid && $0.element == nil }.map { $0.name }
    let hasDomain = installed.oid == BuiltInExtension.earthdistance.oid
    if hasDomain { names.append(EarthDistanceFunctions.domainName) }
    for name in names {
      try editor.lock([.name(schema: installed.schema, name)])
      // A domain also shares its name with indexes and sequences.
      guard catalog.type(named: name, in: installed.schema) == nil,
        !hasDomain || catalog.relation(named: name, in: installed.schema) == nil
      else { throw SQLError(.duplicateObject, "type \"\(name)\" already exists") }
    }
  }
}
