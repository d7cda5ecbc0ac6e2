import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

// Functions that say what an access method, an index or one of its columns can do. An unknown property gives null.

extension FunctionTable {
  mutating func addIndexProperties() {
    add("pg_indexam_has_property", [.oid, .text], .bool, .stable) { call in
      guard let method = IndexMethod.allCases.first(where: { $0.oid == call[0].int }) else { return .null }
      switch call[1].string.asciiLowercased {
      case "can_order", "can_unique": return .bool(method == .btree)
      case "can_include": return .bool(method.allowsInclude)
      case "can_multi_col": return .bool(method.allowsSeveralColumns)
      case "can_exclude": return .bool(method.allowsExclusion)
      default: return .null
      }
    }
    add("pg_index_has_property", [.regclass, .text], .bool, .stable) { call in
      guard let method = try Self.index(in: call)?.method else { return .null }
      switch call[1].string.asciiLowercased {
      case "clusterable": return .bool(method == .btree || method == .gist)
      case "index_scan": return .bool(method != .gin && method != .brin)
      case "bitmap_scan": return .bool(!method.isApproximate)
      case "backward_scan": return .bool(method == .btree)
      default: return .null
      }
    }
    add("pg_index_column_has_property", [.regclass, .int4, .text], .bool, .stable) { call in
      guard let index = try Self.index(in: call), call[1].index > 0,
        call[1].index <= index.columns.count + index.included.count
      else { return .null }
      let isOrdered = index.method == .btree
      let key = index.columns.dropFirst(call[1].index - 1).first
      switch (call[2].string.asciiLowercased, key) {
      case ("asc", let key?): return .bool(isOrdered && !key.isDescending)
      case ("desc", let key?): return .bool(isOrdered && key.isDescending)
      case ("nulls_first", let key?): return .bool(isOrdered && key.nullsFirst)
      case ("nulls_last", let key?): return .bool(isOrdered && !key.nullsFirst)
      case ("orderable", .some), ("search_array", .some), ("search_nulls", .some), ("returnable", _):
        return .bool(isOrdered)
      case ("distance_orderable", .some): return .bool(index.method.isApproximate)
      case ("orderable", _), ("distance_orderable", _): return .bool(false)
      default: return .null
      }
    }
  }

  private static func index(in call: Call) throws -> IndexDescriptor? {
    guard case .index(let index, _)? = try call.session.names().catalog.relation(OID(call[0].int)) else { return nil }
    return index
  }
}
