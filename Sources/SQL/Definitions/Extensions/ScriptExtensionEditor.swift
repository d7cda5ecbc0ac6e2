import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Installs and updates the extensions in the node's `ExtensionDirectory` (Docs/Decisions/0228).
///
/// A script runs within the statement, with the rights of the current role. The objects that it creates become members.
struct ScriptExtensionEditor {
  private let editor: SchemaEditor
  /// The extensions whose installation has cascaded to this one.
  private let dependents: [String]
  private var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor, requiredBy dependents: [String] = []) {
    self.editor = editor
    self.dependents = dependents
  }

  func create(_ name: String, _ options: [Syntax.Option], ifNotExists: Bool) throws {
    let exists = SQLError(.duplicateObject, "extension \"\(name)\" already exists")
    guard catalog.installedExtension(named: name) == nil else { return try editor.skip(exists, if: ifNotExists) }
    if name == StoredHint.extensionName { try editor.session.require(.fourth, for: "the extension \(name)") }
    let files = try files(of: name)
    let version = try version(options.first { $0.name == "new_version" }?.values.first, of: files)
    guard let path = files.installationPath(to: version) else {
      throw SQLError.invalidParameter(
        "extension \"\(name)\" has no installation script nor update path for version \"\(version)\"")
    }
    let control = try control(of: path[0], in: files, to: "create")
    let schema = try schema(of: name, control, options)
    var installed = AddOnDescriptor(
      oid: try editor.allocateOID(), schema: schema, name: name, owner: editor.identity.user)
    installed.comment = control.comment
    try AddOnEditor(editor).lock(installed.nameKey, in: schema)
    guard catalog.installedExtension(named: name) == nil else { return try editor.skip(exists, if: ifNotExists) }
    for next in path { try bring(&installed, to: next, files, options) }
  }

  /// `installed` is locked. The default is the version that the control file names.
  func update(_ installed: inout AddOnDescriptor, to wanted: String?) throws {
    let files = try files(of: installed.name)
    let old = installed.version ?? ""
    let new = try version(wanted, of: files)
    guard new != old else {
      return editor.notices.add("version \"\(new)\" of extension \"\(installed.name)\" is already installed")
    }
    guard let path = files.path(from: old, to: new) else {
      throw SQLError.invalidParameter(
        "extension \"\(installed.name)\" has no update path from version \"\(old)\" to version \"\(new)\"")
    }
    for next in path.dropFirst() { try bring(&installed, to: next, files, []) }
  }

  // MARK: - Files and options

  private func files(of name: String) throws -> ExtensionFiles {
    try checkName(name, of: "extension")
    guard let files = try ExtensionDirectory.extensions(on: editor.node).first(where: { $0.name == name }) else {
      throw SQLError(
        .featureNotSupported, "extension \"\(name)\" is not available",
        detail: "It is not built in, and the extension-directory of this node has no file \(name).control.",
        hint: "pg_available_extensions lists the available ones.")
    }
    return files
  }

  private func checkName(_ name: String, of noun: String) throws {
    guard !ExtensionFiles.isValidName(name) else { return }
    throw SQLError(
      .invalidParameterValue, "invalid \(noun) name: \"\(name)\"",
      detail: "It must not be empty, contain \"/\" or \"--\", or begin or end with \"-\".")
  }

  private func version(_ wanted: String?, of files: ExtensionFiles) throws -> String {
    let control = try files.control()
    if let feature = control.unsupportedFeature { throw SQLError.unsupported(feature) }
    guard let version = wanted ?? control.defaultVersion else {
      throw SQLError.invalidParameter("version to install must be specified")
    }
    try checkName(version, of: "extension version")
    return version
  }

  /// Throws 42501 unless the current role may run the version's script.
  private func control(of version: String, in files: ExtensionFiles, to verb: String) throws -> ExtensionControl {
    let control = try files.control(of: version)
    if let feature = control.unsupportedFeature { throw SQLError.unsupported(feature) }
    try editor.access.require(
      "permission denied to \(verb) extension \"\(files.name)\"", hint: "Its control file requires a superuser."
    ) { $0.isSuperuser || !control.needsSuperuser }
    return control
  }

  /// Creates the schema if the control file names one that is missing.
  private func schema(of name: String, _ control: ExtensionControl, _ options: [Syntax.Option]) throws -> OID {
    let given = options.first { $0.name == "schema" }?.values.first
    if let required = control.schema {
      guard given ?? required == required || options.contains(where: { $0.name == "cascade" }) else {
        throw SQLError(.featureNotSupported, "extension \"\(name)\" must be installed in schema \"\(required)\"")
      }
      if catalog.schema(named: required) == nil {
        try editor.createSchema(required, owner: editor.identity.user, [], ifNotExists: true)
        try editor.refresh()
      }
    }
    return try ExtensionEditor(editor).schema(named: control.schema ?? given)
  }

  /// Returns the extensions that one requires, and keeps them from being dropped. CASCADE installs those that are missing.
  func requirements(of name: String, named required: [String], _ options: [Syntax.Option]) throws -> [AddOnDescriptor] {
    for other in required where catalog.installedExtension(named: other) == nil {
      guard options.contains(where: { $0.name == "cascade" }) else {
        throw SQLError(
          .undefinedObject, "required extension \"\(other)\" is not installed",
          hint: "Install it first, or use CREATE EXTENSION … CASCADE.")
      }
      guard other != name, !dependents.contains(other) else {
        throw SQLError(.invalidRecursion, "extensions \"\(other)\" and \"\(name)\" require each other")
      }
      editor.notices.add("installing required extension \"\(other)\"")
      try ExtensionEditor(editor).create(
        other, options.filter { $0.name != "new_version" }, ifNotExists: true, requiredBy: dependents + [name])
      try editor.refresh()
    }
    let oids: [OID] = required.compactMap { catalog.installedExtension(named: $0)?.oid }
    try editor.depend(on: oids.filter { !$0.isBuiltIn })
    let locked = oids.compactMap { catalog.addOn($0) }
    guard locked.count == required.count else { throw SQLError.droppedConcurrently }
    return locked
  }

  // MARK: - Scripts

  /// Runs the script that leads from the extension's version, if it has one, to another. Saves the extension.
  private func bring(
    _ installed: inout AddOnDescriptor, to version: String, _ files: ExtensionFiles, _ options: [Syntax.Option]
  ) throws {
    let control = try control(of: version, in: files, to: installed.version == nil ? "create" : "update")
    let required = try requirements(of: installed.name, named: control.requires, options)
    editor.node.leaveLane()
    let text = try expand(
      files.script(from: installed.version, to: version), control, of: installed, requiring: required)
    let script = RunningScript(of: installed, contents: installed.contents ?? ExtensionContents())
    script.contents.isRelocatable = control.isRelocatable
    script.contents.required = Set(required.map { $0.oid }).filter { !$0.isBuiltIn }.sorted()
    script.contents.unmovable = required.filter { !$0.oid.isBuiltIn && control.unmovable.contains($0.name) }.map {
      $0.oid
    }
    let members = ExtensionMembers(editor)
    let earlierPrivileges = try members.privileges(of: script.contents.members)

    installed.version = version
    installed.contents = script.contents
    installed.contents?.removeMembers { _ in true }
    try editor.save(.addOn(installed))
    try editor.refresh()
    let schemas: [OID] = [installed.schema] + required.map { $0.schema }.filter { $0 != SchemaDescriptor.system.oid }
    try run(text, as: script, searching: schemas)
    try editor.refresh()

    // The script may have changed the extension's comment or its owner.
    guard let current = catalog.addOn(installed.oid) else {
      throw SQLError(.objectNotInPrerequisiteState, "the script has dropped its extension \"\(installed.name)\"")
    }
    installed = current
    var contents = script.contents
    let remaining = Set(contents.members.filter(members.canBeMember))
    contents.removeMembers { !remaining.contains($0) }
    // Privileges that the script has left alone may come from an administrator, and must remain in dumps.
    for new in try members.privileges(of: contents.members)
    where earlierPrivileges.first(where: { $0.member == new.member })?.list != new.list {
      contents.initialPrivileges.removeAll { $0.member == new.member }
      contents.initialPrivileges.append(new)
    }
    installed.contents = contents
    try editor.save(.addOn(installed))
    try editor.refresh()
  }

  /// The search path ends with `pg_temp`, so that no temporary table hides a member. All settings are restored afterwards.
  private func run(_ text: [UInt8], as script: RunningScript, searching schemas: [OID]) throws {
    let changes = editor.transaction.changes
    let statement = editor.statement
    let settings = editor.settings.values
    let routineAccess = exchange(&statement.routineAccess, with: .everything)
    changes.runningScript = script
    defer {
      changes.runningScript = nil
      statement.routineAccess = routineAccess
      editor.settings.values = settings
      editor.settings.version += 1
    }
    let path: [String] = schemas.compactMap { catalog.schema($0)?.name }.map(Quoting.identifier)
    try editor.session.set(
      "search_path", to: (path + [SchemaDescriptor.temporaryAlias]).joined(separator: ", "), isLocal: true)
    try editor.session.set("check_function_bodies", to: "off", isLocal: true)
    try editor.session.set("standard_conforming_strings", to: "on", isLocal: true)
    if try editor.session.show("client_min_messages").value != "error" {
      try editor.session.set("client_min_messages", to: "warning", isLocal: true)
    }
    try editor.session.routines.run(script: text)
  }

  /// Removes the lines with psql's `\echo`, and replaces the placeholders in one pass, so that no name is taken for one.
  ///
  /// A placeholder may be inside any kind of string, where no quoting would be safe. So a name with quotes is an error.
  private func expand(
    _ script: [UInt8], _ control: ExtensionControl, of installed: AddOnDescriptor, requiring required: [AddOnDescriptor]
  ) throws -> [UInt8] {
    func schemaName(of addOn: AddOnDescriptor) -> String { catalog.schema(addOn.schema)?.name ?? "" }
    var names: [(placeholder: String, name: String)] = [("@extowner@", installed.owner)]
    if !control.isRelocatable { names.append(("@extschema@", schemaName(of: installed))) }
    for other in required { names.append(("@extschema:\(other.name)@", schemaName(of: other))) }
    let module = "MODULE_PATHNAME"

    var expanded: [UInt8] = []
    for line in script.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false) {
      var rest = line.starts(with: "\\echo".utf8) ? [] : line
      while let byte = rest.first {
        if byte.is("@"), let (placeholder, name) = names.first(where: { rest.starts(with: $0.placeholder.utf8) }) {
          guard !name.utf8.contains(where: { "\"$'\\\n\r".utf8.contains($0) }) else {
            throw SQLError(
              .invalidTextRepresentation, "\"\(name)\" cannot replace \(placeholder) in the script of an extension",
              detail: "The name must not contain quotes, dollar signs, backslashes or line breaks.")
          }
          expanded += Quoting.identifier(name).utf8
          rest = rest.dropFirst(placeholder.utf8.count)
        } else if byte.is("M"), let path = control.modulePath, rest.starts(with: module.utf8) {
          expanded += path.utf8
          rest = rest.dropFirst(module.utf8.count)
        } else {
          expanded.append(rest.removeFirst())
        }
      }
      expanded.append(UInt8(ascii: "\n"))
    }
    return expanded
  }
}
