import FSAPI
import FSEncoding
import FSSchema
import FSTransport

extension RequestView {
  /// The scope that `fs-database`, `fs-schema` and `fs-lease` name, or nil for the default. Names may be percent-encoded.
  @inline(__always) var scope: TableScope? {
    header(.fsDatabase) == nil && header(.fsSchema) == nil && header(.fsLease) == nil ? nil : namedScope
  }

  @inline(never) private var namedScope: TableScope? {
    func name(_ known: KnownHeader, unless standard: String) -> String? {
      guard let text = header(known) else { return nil }
      let bytes = Percent.decode(text) ?? Array(text)
      let name = String(decoding: bytes.prefix(TableLimits.nameBytesMax + 1), as: UTF8.self)
      return name == standard ? nil : name
    }
    var scope = TableScope(database: name(.fsDatabase, unless: "filestore"), schema: name(.fsSchema, unless: "public"))
    // `ClientLeaseRoutes` rejects the ID zero.
    scope.lease = header(.fsLease).map { ClientLeaseID($0.decimal ?? 0) }
    return scope == TableScope() ? nil : scope
  }
}
