import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// The functions and operators of the type `aclitem`. They take access lists as `text[]`, which is their type in the system tables.
enum AccessItemFunctions {
  static func add(to table: inout FunctionTable) {
    table.add("= aclitemeq", [.aclitem, .aclitem], .bool) { .bool($0[0] == $0[1]) }
    table.add("@> aclcontains", [.textArray, .aclitem], .bool) { call in
      let wanted = try AccessItem(text: call[1].bytes)
      let found = try call[0].array.elements.contains { item in
        guard !item.isNull else { throw SQLError(.nullValueNotAllowed, "an access list must not contain null values") }
        call.context.charge(work: 64)
        return try AccessItem(text: item.bytes).includes(wanted)
      }
      return .bool(found)
    }
    table.add("makeaclitem", [.oid, .oid, .text, .bool], .aclitem, .stable) { call in
      let view = SystemView(session: call.session, names: try call.session.names())
      func name(_ oid: Datum) throws -> String { try view.roleName(oid) ?? String(oid.int) }
      var item = try AccessItem(grantee: call[0].int == 0 ? "" : name(call[0]), grantor: name(call[1]))
      for word in call[2].string.split(separator: ",", omittingEmptySubsequences: false) {
        let named = Privileges(name: String(utf8: Array(word.utf8).trimmed))
        guard let letter = Privileges.all.first(where: { $0.privilege == named })?.letter else {
          throw SQLError.invalidParameter("unrecognized privilege type: \"\(word)\"")
        }
        item.privileges.insert(letter)
      }
      if call[3].isTrue { item.grantable = item.privileges }
      return .text(item.text)
    }
  }
}
