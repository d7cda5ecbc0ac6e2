import FSEncoding

// The row API describes a table of SQL with the closest of its own types. Such a description is used to translate requests, and
// no row is stored with it.

extension TableDescription {
  /// Whether this describes a table of SQL. A typed put then has a patch as its body, because only SQL knows the defaults.
  package var isSQL: Bool { schema == 0 }

  /// Parses the response to `GET /v1/tables/{table}`. A table of SQL may have no primary key.
  package static func parse(response json: [UInt8]) throws(Rejection) -> TableDescription {
    let description: TableDescription? = json.withBytes { bytes in
      let table = JSONPart(bytes)
      guard table["storage"] != nil, let name = table["name"]?.string else { return nil }
      let key = (table["primary_key"]?.elements ?? []).map { Name($0.string ?? "") }
      let columns = (table["columns"]?.elements ?? []).prefix(Int(Int16.max)).enumerated().map { position, column in
        let name = column["name"]?.string ?? ""
        let isOptional = column["nullable"] != nil || column["sql_default"] != nil
        return Column(
          id: UInt16(position + 1), name: name, type: column["type"]?.string.flatMap(ColumnType.init) ?? .text,
          nullable: isOptional && !key.contains(Name(name)))
      }
      let ids = key.compactMap { name in columns.first { Name($0.name) == name }?.id }
      var description = TableDescription(id: TableID(0), name: name, columns: columns, primaryKey: ids)
      description.schema = 0
      return description
    }
    guard let description else { return try parse(json) }
    guard !description.columns.isEmpty,
      description.columns.allSatisfy({ $0.name.utf8.count <= TableLimits.nameBytesMax })
    else { throw Rejection(.invalidArgument, "Table \(description.name) has no usable columns.") }
    return description
  }
}

extension Table {
  /// Returns the columns that a patch sets, by index, with their values. Returns nil if the patch is not valid.
  package func values(patch: UnsafeRawBufferPointer) -> [(column: Int, value: Value)]? {
    var values: [(column: Int, value: Value)] = []
    let isValid = PatchFormat.forEach(patch, self) { plan, part in
      guard let index = column(id: plan.id) else { return }
      values.append((index, part.map { Value(plan.type, cell: patch.part($0.start, $0.count)) } ?? .null))
    }
    return isValid ? values : nil
  }

  /// Appends one value for each of `columns` in `ResultFormat`. Throws `type-mismatch` if a column cannot hold its value.
  package func appendResult(_ values: [Value], columns: [Int], to out: inout [UInt8]) throws(Rejection) {
    let start = out.count
    out.appendLittleEndian(UInt32(0))
    for (index, value) in zip(columns, values) {
      let cellStart = out.count
      ResultFormat.appendMissingRow(to: &out)
      guard value != .null else { continue }
      try appendValue(value, ofColumn: index, to: &out)
      out.patch(UInt32(out.count - cellStart - 4), at: cellStart)
    }
    out.patch(UInt32(out.count - start - 4), at: start)
  }
}

extension URLText {
  /// Returns the path key for some values, none of which is null or JSON.
  package static func pathKey(_ values: [Value]) -> [UInt8] {
    var json = Array("[".utf8)
    for value in values {
      value.appendJSON(to: &json)
      json.append(UInt8(ascii: ","))
    }
    return pathKey(json: json.dropLast() + "]".utf8) ?? []
  }
}
