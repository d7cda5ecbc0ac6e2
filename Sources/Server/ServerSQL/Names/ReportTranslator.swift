import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSchema
import FSTables

/// Rewrites the JSON of the node's listings and reports, in which SQL's tables have their stored names and keys.
///
/// All reports use the same members for these: `table`, and beside it `key`, `start`, `end` and `colocation`. So a new report needs
/// no code here.
struct ReportTranslator {
  let names: StorageNames

  func translate(_ json: [UInt8]) -> [UInt8] {
    guard let report = json.withBytes({ try? JSONValue(parsing: $0) }) else { return json }
    return translate(report).bytes
  }

  private func translate(_ value: JSONValue) -> JSONValue {
    switch value {
    case .array(let elements): .array(elements.filter { !$0.isShardOfMarker }.map(translate))
    case .object(let members): .object(members.flatMap { translate($0, of: value) })
    default: value
    }
  }

  /// Returns the members that replace one.
  private func translate(_ member: JSONValue.Member, of object: JSONValue) -> [JSONValue.Member] {
    func text(_ value: String, as name: String = member.name) -> JSONValue.Member {
      JSONValue.Member(name: name, value: .string(value))
    }
    if member.name == "databases", object.has("health"), case .array(let entries) = member.value {
      return [JSONValue.Member(name: member.name, value: .array(entries.compactMap(database)))]
    }
    if ["limits", "unavailable", "unrecoverable"].contains(member.name), case .array(let sentences) = member.value {
      return [JSONValue.Member(name: member.name, value: .array(sentences.map(translateSentence)))]
    }
    guard case .string(let value) = member.value else {
      return [
        JSONValue.Member(name: member.name, value: member.name == "keys" ? keys(of: object) : translate(member.value))
      ]
    }
    switch member.name {
    // A session has named this table already.
    case "table" where object.has("object") && !object.has("lock"): return [member]
    case "table": return [text(names.name(of: value))]
    case "colocation": return [text(names.name(ofGroup: value))]
    case "key": return [text(names.text(ofPathKey: value, in: object.table))]
    case "start", "end":
      guard !StorageName.isTyped(object.table), let bound = Array(value.utf8).withBytes(Base64.standard.decode) else {
        return [member]
      }
      let key = bound.isEmpty ? "" : names.text(ofKey: KeyValueTable.key(inEncoded: bound), in: object.table)
      let shown = [member, text(key, as: member.name + "_key")]
      guard !bound.isEmpty, object.member("start") == .string("") else { return shown }
      // The first shard of a split table tells clients how to compare keys with the bounds.
      let encoding = names.relation(storedIn: object.table)?.keyEncoding ?? []
      // A client of release 1.2 would apply the `key_encoding` of the first leaf to the shards of all leaves.
      let name = object.member("leaf") == .null ? "key_encoding" : "leaf_key_encoding"
      return shown + [JSONValue.Member(name: name, value: .array(encoding.map(JSONValue.string)))]
    // It only joins the reports of different nodes.
    case "object": return [text(StorageName.isStored(value) ? String(withText(value) { stableHash($0) }) : value)]
    case "reason", "waits_for", "note", "problem", "failure": return [text(names.translate(sentence: value))]
    default: return [member]
    }
  }

  /// Names an entry of the cluster's status. Returns nil for the storage of a database that is dropped, or not created yet.
  private func database(_ entry: JSONValue) -> JSONValue? {
    guard case .object(let members) = entry, case .string(let group) = entry.member("name"),
      Sharding.isReserved(group: group)
    else { return entry }
    guard names.database(ofGroup: group) != nil || !names.isCurrent else { return nil }
    let name = JSONValue.Member(name: "name", value: .string(names.name(ofGroup: group)))
    return .object(members.map { $0.name == name.name ? name : $0 })
  }

  /// Replaces stored tables, and the colocation groups that follow the word `database`.
  private func translateSentence(_ value: JSONValue) -> JSONValue {
    guard case .string(let sentence) = value else { return value }
    var words = sentence.split(separator: " " as Character, omittingEmptySubsequences: false).map { String($0) }
    for index in words.indices.dropFirst() where words[index - 1] == "database" {
      let group = String(words[index].prefix { $0 != "," })
      words[index] = names.name(ofGroup: group) + words[index].dropFirst(group.count)
    }
    return .string(names.translate(sentence: words.joined(separator: " ")))
  }

  /// `GET /v1/diagnostics` keeps keys apart from their tables, in lists of the same order.
  private func keys(of report: JSONValue) -> JSONValue {
    guard case .object(let lists) = report.member("keys") else { return report.member("keys") }
    return .object(
      lists.map { list in
        let owners = (list.name == "rows" ? report.member("load") : report).member(list.name)
        guard case .array(let keys) = list.value, case .array(let entries) = owners else { return list }
        let texts = zip(keys, entries).map { key, entry -> JSONValue in
          guard case .string(let path) = key else { return key }
          return .string(names.text(ofPathKey: path, in: entry.table))
        }
        return JSONValue.Member(name: list.name, value: .array(texts))
      })
  }
}

extension JSONValue {
  fileprivate func member(_ name: String) -> JSONValue {
    guard case .object(let members) = self else { return .null }
    return members.first { $0.name == name }?.value ?? .null
  }

  fileprivate func has(_ name: String) -> Bool { if case .string = member(name) { true } else { false } }
  fileprivate var isShardOfMarker: Bool { FenceMarker.isName(table) && has("start") }

  fileprivate var table: String { if case .string(let name) = member("table") { name } else { "" } }
}
