import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

/// The rows and functions that describe the extensions in the node's directory, and those that were installed from one.
struct ExtensionListing {
  typealias Row = SystemTable.Row

  let view: SystemView

  /// Returns the columns of `pg_extension` that other add-ons lack.
  static func properties(of installed: AddOnDescriptor) -> Row {
    let isRelocatable = installed.contents?.isRelocatable ?? BuiltInExtension(oid: installed.oid)?.isRelocatable
    var row: Row = ["extversion": .text(installed.version ?? ""), "extrelocatable": .bool(isRelocatable ?? false)]
    if let tables = installed.contents?.dumpedTables, !tables.isEmpty {
      row["extconfig"] = .list(tables.map { Datum.integer($0.oid) }, of: .oid)
      row["extcondition"] = .list(tables.map { Datum.text($0.condition) }, of: .text)
    }
    return row
  }

  func available() throws -> [Row] {
    try rows { files in
      let control = try files.control()
      var row: Row = ["name": .text(files.name)]
      row["default_version"] = control.defaultVersion.map(Datum.text)
      row["installed_version"] = view.catalog.installedExtension(named: files.name)?.version.map(Datum.text)
      row["comment"] = control.comment.map(Datum.text)
      return [row]
    }
  }

  func versions() throws -> [Row] {
    try rows { files in
      let installed = view.catalog.installedExtension(named: files.name)?.version
      return try files.versions.filter { files.installationPath(to: $0) != nil }.map { version -> Row in
        let control = try files.control(of: version)
        var row: Row = ["name": .text(files.name), "version": .text(version), "installed": .bool(version == installed)]
        row["superuser"] = .bool(control.needsSuperuser)
        row["relocatable"] = .bool(control.isRelocatable)
        row["schema"] = control.schema.map(Datum.text)
        if !control.requires.isEmpty { row["requires"] = .list(control.requires.map(Datum.text), of: .name) }
        row["comment"] = control.comment.map(Datum.text)
        return row
      }
    }
  }

  /// Tools read these tables whenever they connect, so a file that cannot be read causes only a warning.
  private func rows(_ describe: (ExtensionFiles) throws -> [Row]) throws -> [Row] {
    func warning<Element>(_ list: () throws -> [Element]) throws -> [Element] {
      do { return try list() } catch let error as SQLError {
        view.notices.add(error.message, error.state, severity: .warning)
        return []
      }
    }
    return try warning({ try ExtensionDirectory.extensions(on: view.node) }).flatMap {
      (files: ExtensionFiles) -> [Row] in
      try view.node.checkInterrupt()
      return try warning { try describe(files) }
    }
  }

  /// The rows of `pg_init_privs`.
  var initialPrivileges: [Row] {
    var rows: [Row] = []
    for initial in view.catalog.stored.addOns.flatMap({ $0.contents?.initialPrivileges ?? [] }) {
      let columns: [UInt16?] = Set(initial.list.items.compactMap { $0.column }).sorted()
      for column in [nil] + columns {
        rows.append([
          "objoid": .integer(initial.member), "classoid": .integer(view.catalog.list(ofMember: initial.member)),
          "objsubid": .integer(column ?? 0), "privtype": .text("e"),
          "initprivs": view.datum(of: initial.list, on: column),
        ])
      }
    }
    return rows
  }

  static func addFunctions(to table: inout FunctionTable) {
    table.add("pg_extension_config_dump", [.regclass, .text], .void, .volatile) { call in
      guard let script = call.session.transaction.runningScript else {
        throw SQLError(.featureNotSupported, "pg_extension_config_dump() can only be called from an extension's script")
      }
      let oid = OID(call[0].int)
      guard let relation = try call.session.names().catalog.relation(oid) else {
        throw SQLError(.undefinedTable, "OID \(oid) does not refer to a table")
      }
      guard script.contents.members.contains(oid) else {
        throw SQLError(
          .objectNotInPrerequisiteState, "table \"\(relation.identity.name)\" is not a member of the extension")
      }
      script.contents.dumpedTables.removeAll { $0.oid == oid }
      script.contents.dumpedTables.append(ExtensionContents.DumpedTable(oid: oid, condition: call[1].string))
      return .bytes([])
    }
    let fields = [Field("source", .text), Field("target", .text), Field("path", .text)]
    let paths = Function.Body.rows(fields: fields) { call in
      var rows = try updatePaths(of: call[0].string, call.session.node).makeIterator()
      return { rows.next() }
    }
    table.add("pg_extension_update_paths", [.name], .record, .stable, body: paths)
  }

  /// A built-in extension can be updated to each later version.
  private static func updatePaths(of name: String, _ node: NodeClient) throws -> [[Datum]] {
    func rows(_ versions: [String], path: (String, String) -> [String]?) throws -> [[Datum]] {
      try versions.flatMap { (source: String) -> [[Datum]] in
        try node.checkInterrupt()
        return versions.filter { $0 != source }.map { target -> [Datum] in
          [.text(source), .text(target), path(source, target).map { Datum.text($0.joined(separator: "--")) } ?? .null]
        }
      }
    }
    if let versions = BuiltInExtension(rawValue: name)?.versions {
      return try rows(versions) { source, target in
        guard let first = versions.firstIndex(of: source), let last = versions.firstIndex(of: target), first < last
        else {
          return nil
        }
        return Array(versions[first...last])
      }
    }
    guard let files = try ExtensionDirectory.extensions(on: node).first(where: { $0.name == name }) else {
      throw SQLError(.featureNotSupported, "extension \"\(name)\" is not available")
    }
    return try rows(files.versions, path: files.path)
  }
}

extension CatalogSnapshot {
  /// Returns the OID of the system table that lists a member of an extension.
  func list(ofMember oid: OID) -> OID {
    if let addOn = addOn(oid) { return addOn.kind.list }
    if routine(oid) != nil { return SystemOID.routine }
    if relation(oid) != nil { return SystemOID.relation }
    return schema(oid) != nil ? SystemOID.namespace : SystemOID.type
  }
}
