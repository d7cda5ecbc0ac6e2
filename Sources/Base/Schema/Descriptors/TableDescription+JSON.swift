// The JSON form of a table description (API.md, section 2). Printing and parsing round-trip.

import FSEncoding

extension TableDescription {
  /// Parses the body of `POST /v1/tables`. The id is 0 until the table is created.
  package static func parse(_ json: UnsafeRawBufferPointer) throws(Rejection) -> TableDescription {
    guard case .object(let members) = try JSONValue.parse(json).withBoundedMarks else {
      throw Rejection(.invalidArgument, "A table description must be a JSON object with name, columns and primary_key.")
    }
    var parser = DescriptionParser()
    for member in members { try parser.take(member) }
    return try parser.finish()
  }

  package static func parse(_ json: [UInt8]) throws(Rejection) -> TableDescription {
    try json.withBytes { (raw) throws(Rejection) in try parse(raw) }
  }

  package func appendJSON(to out: inout [UInt8]) {
    append("{\"name\":", to: &out)
    appendJSONString(name, to: &out)
    append(",\"columns\":[", to: &out)
    for (i, column) in columns.enumerated() {
      if i > 0 { out.append(UInt8(ascii: ",")) }
      column.appendJSON(to: &out)
    }
    append("],\"primary_key\":[", to: &out)
    for (i, id) in primaryKey.enumerated() {
      if i > 0 { out.append(UInt8(ascii: ",")) }
      guard let index = index(ofColumn: id) else { preconditionFailure("the primary key must name existing columns") }
      appendJSONString(columns[index].name, to: &out)
    }
    append("],\"partition\":", to: &out)
    appendJSONString(isHashed ? "hash" : "range", to: &out)
    append(",\"shards\":", to: &out)
    appendDecimalDigits(UInt64(shards), to: &out)
    append(",\"replicas\":", to: &out)
    appendDecimalDigits(UInt64(replicas), to: &out)
    if ownsDefaultReplicas { append(",\"own_replicas\":true", to: &out) }
    if !autoSplits { append(",\"auto_split\":false", to: &out) }
    if let colocation {
      append(",\"colocation\":", to: &out)
      appendJSONString(colocation.group, to: &out)
    }
    if let database {
      append(",\"database\":", to: &out)
      appendJSONString(database, to: &out)
    }
    out.append(UInt8(ascii: "}"))
  }
}

extension Column {
  fileprivate func appendJSON(to out: inout [UInt8]) {
    append("{\"name\":", to: &out)
    appendJSONString(name, to: &out)
    append(",\"type\":", to: &out)
    appendJSONString(type.name, to: &out)
    if nullable { append(",\"nullable\":true", to: &out) }
    if defaultValue != .null {
      append(",\"default\":", to: &out)
      defaultValue.appendJSON(to: &out)
    }
    out.append(UInt8(ascii: "}"))
  }
}

/// Parses the members of a description one by one, then checks them against each other.
private struct DescriptionParser {
  var name: String?
  var columns: [Column]?
  var keyNames: [String]?
  var sharding = Sharding()
  var database: String?
  var ownsReplicas = false

  mutating func take(_ member: JSONValue.Member) throws(Rejection) {
    if let option = Sharding.Option(rawValue: member.name) { return try sharding.set(option, to: member.value) }
    switch member.name {
    case "name": name = try tableName(member.value)
    case "columns": columns = try parseColumns(member.value)
    case "primary_key": keyNames = try parseKeyNames(member.value)
    case "own_replicas" where member.value == .bool(true): ownsReplicas = true
    case "database" where name?.utf8.starts(with: KeyValueTable.namePrefix.utf8) == true:
      guard case .string(let group) = member.value, Name(group).isValid else {
        throw invalid("database must name a group.")
      }
      database = group
    default:
      throw invalid(
        "Unknown table description member \"\(member.name)\": use name, columns, primary_key, partition, shards, "
          + "replicas, auto_split, colocation and expiry_column.")
    }
  }

  func finish() throws(Rejection) -> TableDescription {
    guard let name else { throw invalid("The table description has no name: add \"name\".") }
    guard let columns else { throw invalid("The table description has no columns: add \"columns\".") }
    guard let keyNames else { throw invalid("The table description has no primary key: add \"primary_key\".") }
    var primaryKey: [UInt16] = []
    for keyName in keyNames {
      let id = try keyColumn(keyName, of: columns)
      guard !primaryKey.contains(id) else {
        throw invalid("primary_key names column \(keyName) twice: name it once.", column: keyName)
      }
      primaryKey.append(id)
    }
    var description = TableDescription(id: TableID(0), name: name, columns: columns, primaryKey: primaryKey)
    description.isHashed = sharding.isHashed
    description.shards = sharding.shards
    if ownsReplicas || sharding.replicas != TableDescription.defaultReplicas {
      description.ownReplicas = sharding.replicas
    }
    description.autoSplits = sharding.autoSplits
    description.colocation = sharding.colocation.map { Colocation(group: $0) }
    description.database = database
    // SQL hashes the keys of its storage itself.
    if database == nil || sharding.colocation != nil { try sharding.validate() }
    try checkSize(description.encoded().count, TableLimits.descriptionBytesMax)
    var json: [UInt8] = []
    description.appendJSON(to: &json)
    try checkSize(json.count, TableLimits.descriptionJSONBytesMax)
    return description
  }

  private func checkSize(_ count: Int, _ limit: Int) throws(Rejection) {
    guard count > limit else { return }
    throw Rejection(.tooLarge, "The table description is over \(limit) bytes: shorten its defaults.", limit: limit)
  }

  private func invalid(_ detail: String, column: String? = nil) -> Rejection {
    Rejection(.invalidArgument, detail, column: column)
  }

  private func tableName(_ value: JSONValue) throws(Rejection) -> String {
    guard case .string(let name) = value else { throw invalid("A table name must be a string.") }
    if let error = Name(name).tableNameError { throw invalid(error) }
    guard !Name(name).isReserved else {
      throw invalid("Names that begin with fs_ are reserved for system tables: choose another name.")
    }
    return name
  }

  private func parseColumns(_ value: JSONValue) throws(Rejection) -> [Column] {
    guard case .array(let elements) = value, !elements.isEmpty else {
      throw invalid("columns must be an array of at least one column, such as {\"name\":\"id\",\"type\":\"int64\"}.")
    }
    guard elements.count <= TableLimits.columnsMax else {
      throw Rejection(
        .tooLarge, "A table has at most \(TableLimits.columnsMax) columns, not \(elements.count).",
        limit: TableLimits.columnsMax)
    }
    var columns: [Column] = []
    for element in elements {
      var parser = ColumnParser(position: columns.count)
      columns.append(try parser.parse(element))
    }
    let sorted = columns.map { Name($0.name) }.sorted()
    for i in 1..<max(sorted.count, 1) where sorted[i] == sorted[i - 1] {
      throw invalid("Two columns are named \(sorted[i].text): rename one.", column: sorted[i].text)
    }
    return columns
  }

  private func parseKeyNames(_ value: JSONValue) throws(Rejection) -> [String] {
    var names: [String] = []
    if case .array(let elements) = value {
      for case .string(let name) in elements { names.append(name) }
      if names.count == elements.count, !names.isEmpty { return names }
    }
    throw invalid("primary_key must be an array of at least one column name.")
  }

  private func keyColumn(_ name: String, of columns: [Column]) throws(Rejection) -> UInt16 {
    guard let column = columns.first(where: { Name($0.name) == Name(name) }) else {
      throw Rejection(
        .unknownColumn, "primary_key names \(name), which is not among the columns: add it, or correct the name.",
        column: name)
    }
    guard column.type.canBeKey else {
      throw invalid("Column \(name) of type \(column.type.name) cannot be in the primary key.", column: name)
    }
    guard !column.nullable else {
      throw invalid("Column \(name) is in the primary key and cannot be nullable.", column: name)
    }
    return column.id
  }
}

private struct ColumnParser {
  /// The column's zero-based position.
  let position: Int
  var name: String?
  var type: ColumnType?
  var nullable = false
  var defaultText: JSONValue = .null

  mutating func parse(_ element: JSONValue) throws(Rejection) -> Column {
    guard case .object(let members) = element else {
      throw invalid("is not an object: write it as {\"name\":…,\"type\":…}.")
    }
    for member in members { try take(member) }
    guard let name else { throw invalid("has no name: add \"name\".") }
    guard let type else { throw invalid("has no type: add \"type\".") }
    let value = try defaultValue(type)
    guard value == .null || nullable else {
      throw invalid("has a default but is not nullable: a default is for nullable columns, add \"nullable\":true.")
    }
    return Column(id: UInt16(position + 1), name: name, type: type, nullable: nullable, defaultValue: value)
  }

  private mutating func take(_ member: JSONValue.Member) throws(Rejection) {
    switch (member.name, member.value) {
    case ("name", .string(let text)) where Name(text).isValid: name = text
    case ("name", _):
      throw invalid("needs a name of 1 to \(TableLimits.nameBytesMax) bytes of UTF-8 without NUL.")
    case ("type", .string(let text)):
      guard let known = ColumnType(name: text) else {
        let all = ColumnType.allCases.map(\.name).joined(separator: ", ")
        throw invalid("has the unknown type \"\(text)\": use one of \(all).")
      }
      type = known
    case ("nullable", .bool(let value)): nullable = value
    case ("default", let value): defaultText = value
    case ("type", _): throw invalid("needs its type as a string.")
    case ("nullable", _): throw invalid("has a nullable that is neither true nor false.")
    default: throw invalid("has an unknown member \"\(member.name)\": use name, type, nullable and default.")
    }
  }

  private func defaultValue(_ type: ColumnType) throws(Rejection) -> Value {
    do throws(CellError) {
      return try defaultText.bytes.withBytes { (raw) throws(CellError) in try Value(type, json: raw) }
    } catch {
      switch error {
      case .json(let fault): throw fault.rejection
      case .mismatch(let mismatch):
        throw Rejection(
          .typeMismatch, "The default of column \(name ?? "\(position + 1)") \(mismatch.text).", column: name)
      }
    }
  }

  private func invalid(_ detail: String) -> Rejection {
    Rejection(.invalidArgument, "Column \(name ?? "number \(position + 1)") \(detail)", column: name)
  }
}
