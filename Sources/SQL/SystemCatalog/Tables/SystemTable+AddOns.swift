import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

// The system tables of extensions and of text search.

extension SystemTable {
  static let addOnTables: [SystemTable] = [
    SystemTable("pg_extension") { rows(of: .extension, prefix: "ext", $0, ExtensionListing.properties) },
    SystemTable("pg_available_extensions") { try availableExtensions($0) + ExtensionListing(view: $0).available() },
    SystemTable("pg_available_extension_versions") {
      try availableVersions($0) + ExtensionListing(view: $0).versions()
    },
    SystemTable("pg_ts_config") { view in
      rows(of: .configuration, prefix: "cfg", view) { _ in ["cfgparser": .integer(BuiltInAddOns.parser)] }
    },
    SystemTable("pg_ts_config_map", rows: mappings),
    SystemTable("pg_ts_dict") { view in rows(of: .dictionary, prefix: "dict", view, dictionaryRow) },
    SystemTable("pg_ts_parser") { _ in [builtIn("prs", BuiltInAddOns.parser, "default", [:])] },
    SystemTable("pg_ts_template") { view in
      DictionaryDefinition.Template.allCases.compactMap { template in
        view.catalog.schema(providedBy: template.provider).map {
          builtIn("tmpl", template.oid, template.rawValue, in: $0, [:])
        }
      }
    },
  ]

  private static func rows(of kind: AddOnKind, prefix: String, _ view: SystemView, _ own: (AddOnDescriptor) -> Row)
    -> [Row]
  {
    view.addOns.filter { $0.kind == kind }.map { addOn in
      var row = builtIn(prefix, addOn.oid, addOn.name, in: addOn.schema, own(addOn))
      row[prefix + "owner"] = SystemView.roleOID(addOn.owner)
      return row
    }
  }

  private static func dictionaryRow(_ addOn: AddOnDescriptor) -> Row {
    guard let dictionary = addOn.dictionary else { return [:] }
    let options = dictionary.options.map { "\($0.name) = \(Quoting.standardLiteral($0.value))" }.joined(separator: ", ")
    return [
      "dicttemplate": .integer(dictionary.template.oid), "dictinitoption": options.isEmpty ? .null : .text(options),
    ]
  }

  @Sendable private static func mappings(_ view: SystemView) -> [Row] {
    var rows: [Row] = []
    for addOn in view.addOns {
      for (list, type) in zip(addOn.mappings ?? [], Int64(1)...) {
        for (dictionary, number) in zip(list, Int64(1)...) {
          rows.append([
            "mapcfg": .integer(addOn.oid), "maptokentype": .int(type), "mapseqno": .int(number),
            "mapdict": .integer(dictionary),
          ])
        }
      }
    }
    return rows
  }

  @Sendable private static func availableExtensions(_ view: SystemView) -> [Row] {
    BuiltInExtension.allCases.map { provider -> Row in
      let installed: Datum = view.catalog.addOn(provider.oid)?.version.map(Datum.text) ?? .null
      return [
        "name": .text(provider.rawValue), "default_version": .text(provider.defaultVersion),
        "installed_version": installed,
        "comment": .text(provider.summary),
      ]
    }
  }

  @Sendable private static func availableVersions(_ view: SystemView) -> [Row] {
    BuiltInExtension.allCases.flatMap { provider -> [Row] in
      let installed = view.catalog.addOn(provider.oid)?.version
      let schema: Datum = provider.isRelocatable ? .null : .text(SchemaDescriptor.system.name)
      let required: [Datum] = provider.requirements.map { Datum.text($0.rawValue) }
      let requires: Datum = required.isEmpty ? .null : .list(required, of: .name)
      return provider.versions.map { version -> Row in
        [
          "name": .text(provider.rawValue), "version": .text(version), "installed": .bool(version == installed),
          "superuser": .bool(true), "trusted": .bool(provider.isTrusted), "relocatable": .bool(provider.isRelocatable),
          "schema": schema, "requires": requires,
          "comment": .text(provider.summary),
        ]
      }
    }
  }
}

extension SystemView {
  var addOns: [AddOnDescriptor] { BuiltInAddOns.all + catalog.stored.addOns }
}

extension AddOnKind {
  /// The OID of the system table that lists objects of this kind.
  var list: OID {
    switch self {
    case .extension: 3_079
    case .configuration: 3_602
    case .dictionary: 3_600
    case .operator: 2_617
    case .cast: 2_605
    case .collation: 3_456
    case .statistics: 3_381
    }
  }
}

/// A member of an extension that is built in, and only becomes visible with it.
struct ProvidedObject {
  /// The OID of the system table that lists it.
  let list: OID
  let oid: OID
  let provider: BuiltInExtension?
  let description: String

  static let all: [ProvidedObject] = {
    var all = SQLType.ofExtensions.filter { $0.element == nil }.map {
      ProvidedObject(list: SystemOID.type, oid: $0.oid, provider: $0.provider, description: "type \($0.name)")
    }
    for (list, noun) in [(SystemOID.operatorClass, "class"), (SystemOID.operatorFamily, "family")] {
      all += OperatorClass.all.map {
        let description = "operator \(noun) \($0.name) for access method \($0.method.rawValue)"
        return ProvidedObject(list: list, oid: $0.oid, provider: $0.provider, description: description)
      }
    }
    all += IndexMethod.allCases.map {
      ProvidedObject(
        list: SystemOID.accessMethod, oid: $0.oid, provider: $0.provider, description: "access method \($0.rawValue)")
    }
    all += DictionaryDefinition.Template.allCases.map {
      ProvidedObject(
        list: SystemOID.template, oid: $0.oid, provider: $0.provider, description: "text search template \($0.rawValue)"
      )
    }
    return all.filter { $0.provider != nil }
  }()
}
