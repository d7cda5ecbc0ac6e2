import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// The table or the index that a stored table holds. It converts stored keys to and from the form of a URL's path: values that
/// are percent-encoded and separated by commas.
package struct StoredRelation {
  package let database: DatabaseDescriptor
  let schemaName: String
  package let table: TableDescriptor
  /// Nil for the table's rows.
  let index: IndexDescriptor?

  /// Stands for the part of a key that has no text.
  static let omission = "..."

  /// `name`, `schema.name` or `database.schema.name`, whichever is the shortest.
  package var name: String { RelationName(index?.name ?? table.name, schema: schemaName, in: database).text }

  /// The leading key columns that are stored as their values, rather than as an expression, a hash or a collation key.
  private var keyColumns: [IndexDescriptor.Column] {
    guard let order = index ?? table.primaryKey, order.method == .btree else { return [] }
    return Array(order.columns.prefix { $0.id != 0 && $0.collator == nil })
  }

  private var hasBuckets: Bool { index == nil && table.isHashed }

  /// Names the leading parts of a key-value key, as far as a client can compute them (Docs/API.md, "Client-side routing").
  package var keyEncoding: [String] {
    var parts = hasBuckets ? ["hash"] : []
    for column in keyColumns.prefix(while: { !$0.isDescending }) {
      switch table.column(column.id).type {
      case .int2, .int4, .int8: parts.append(ColumnType.int64.name)
      case .text, .varchar: parts.append(ColumnType.text.name)
      case .bytea: parts.append(ColumnType.bytes.name)
      case .uuid: parts.append(ColumnType.uuid.name)
      default: return parts
      }
    }
    return parts
  }

  /// Formats the column `key` of a stored row, or its start.
  func text(ofKey key: [UInt8]) -> String {
    if index == nil, TableLayout.isChunk(key: key) { return "(large values)" }
    if hasBuckets, key.count == KeyBucket.byteCount, let bucket = KeyBucket(startOf: key) {
      return "(hash \(bucket.number) of \(KeyBucket.count))"
    }
    var printer = KeyPrinter(hasBuckets ? Array(key.dropFirst(KeyBucket.byteCount)) : key)
    var values: [String] = []
    for column in keyColumns where !printer.isAtEnd {
      guard let value = printer.next(table.column(column.id).type, isDescending: column.isDescending) else {
        return (values + [Self.omission]).joined(separator: ",")
      }
      values.append(Percent.encode(value, isPlain: URLText.isPlainInKey))
    }
    return (values + (printer.isAtEnd ? [] : [Self.omission])).joined(separator: ",")
  }

  /// Encodes the values of one or more leading key columns. Throws `invalid-key`.
  package func key(path: String, _ context: any TypeContext) throws(Problem) -> [UInt8] {
    let columns = keyColumns
    guard !columns.isEmpty else {
      throw invalidKey("\(name) is not ordered by a column, so its shards are only split automatically.")
    }
    let parts = path.utf8.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
    guard parts.count <= columns.count else {
      let names = columns.map { table.column($0.id).name }.joined(separator: ", ")
      throw invalidKey("The key columns of \(name) are \(names), but \(parts.count) values were given.")
    }
    var key: [UInt8] = []
    for (part, column) in zip(parts, columns) {
      let value = try value(Array(part), of: table.column(column.id), context)
      if hasBuckets, key.isEmpty { TableLayout.appendBucket(of: value, to: &key) }
      KeyCodec.append(value, isDescending: column.isDescending, to: &key)
    }
    return key
  }

  private func value(_ part: [UInt8], of column: ColumnDescriptor, _ context: any TypeContext) throws(Problem) -> Datum
  {
    guard let text = part.withBytes(Percent.decode) else {
      throw invalidKey("The key has a % without two hexadecimal digits.")
    }
    if column.type == .bytea {
      guard let bytes = text.withBytes(Base64.lenientURL.decode) else {
        throw invalidKey("A value of column \(column.name) must be base64.")
      }
      return .bytes(bytes)
    }
    do { return try TextFormat.parse(text.validatedText(), as: column.type.isOID ? .oid : column.type, context) } catch
    {
      throw invalidKey("The value of column \(column.name) is not valid: \(SQLError(error).message).")
    }
  }

  private func invalidKey(_ detail: String) -> Problem {
    var problem = Problem(.invalidKey, detail)
    problem.table = name
    return problem
  }
}
